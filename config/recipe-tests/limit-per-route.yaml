domain: shop
tests:
  route=checkout: 20 allowed, then rejected
