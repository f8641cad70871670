cents: 400
currency: EUR
discount: 0
