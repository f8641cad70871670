greeting: Grüße aus 東京 🛒
cart-limit: 20
