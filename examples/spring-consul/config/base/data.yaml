shop:
  greeting: Grüße aus 東京 🛒
  payments: https://pay.example.com/v1?shop=a%20b&lang=de#cart
  cart-limit: 20
