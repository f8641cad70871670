discount: 50
