limit: 20
currency: EUR
