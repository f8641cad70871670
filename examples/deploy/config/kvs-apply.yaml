# `kvs apply config` deploys these stages in order. Each prefix gets the values of the layers in `from`.
stages:
  - {name: canary, prefix: shop/canary, from: [base, canary]}
  - {name: main, prefix: shop/main, from: [base]}
merge: true # cart.yaml becomes JSON in the key cart, and later layers override its fields
schemas:
  cart: cart.schema.json
ignore: ["*.md"]
