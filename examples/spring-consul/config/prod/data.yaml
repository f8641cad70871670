shop:
  cart-limit: 50
  offer: Free shipping
