domain: shop
tests:
  host=api: 20 pass, then refused
