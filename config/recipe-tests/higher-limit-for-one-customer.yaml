domain: shop
tests:
  user=bits: 10 pass, then refused
  user=acme: 50 pass, then refused
