domain: shop
tests:
  host=api: 20 allowed, then rejected
