domain: shop
tests:
  user=ann: 100 pass, then refused by now
