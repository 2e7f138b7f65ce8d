domain: shop
tests:
  each subject has its own limit:
    - user=ann: 20 allowed, then rejected
    - user=bob: allowed
