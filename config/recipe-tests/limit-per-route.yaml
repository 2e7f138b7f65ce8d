domain: shop
tests:
  route=checkout: 20 pass, then refused
