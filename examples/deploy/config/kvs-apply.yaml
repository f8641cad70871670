# `kvs apply config` makes these prefixes equal to their layers, one after the other.
stages:
  - {name: canary, prefix: shop/canary, from: [base, canary]}
  - {name: main, prefix: shop/main, from: [base]}
merge: true # cart.yaml becomes JSON in the key cart, and later layers override its fields
schemas:
  cart: cart.schema.json
ignore: ["*.md"]
