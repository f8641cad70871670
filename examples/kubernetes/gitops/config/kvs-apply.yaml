stages: [{ prefix: shop/config }]
merge: true
schemas: { cart: cart.schema.json }
