# The file shop.yaml becomes the key `shop`, and so the properties shop.cart-limit and so on.
stages:
  - {prefix: shop/test, from: [base]}
  - {prefix: shop/prod, from: [base, prod]}
merge: true
