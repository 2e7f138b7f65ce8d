domain: shop
tests:
  user=bits: 10 allowed, then rejected
  user=acme: 50 allowed, then rejected
