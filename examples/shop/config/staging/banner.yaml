Test shop
