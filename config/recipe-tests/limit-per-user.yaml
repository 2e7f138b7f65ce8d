domain: shop
tests:
  each user has a separate counter:
    - user=ann: 100 allowed, then rejected
    - user=bob: 100 allowed, then rejected
