# `kvs apply config` makes these prefixes equal to their folders, one after the other.
stages:
  - {prefix: shop/canary, from: [base, canary]}
  - {prefix: shop/main, from: [base]}
schemas:
  cart: cart.schema.json
retention: 30d
read:
  parse: true # cart.yaml becomes JSON in the key cart
