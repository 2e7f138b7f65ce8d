domain: shop
tests:
  each subject has its own limit:
    - user=ann: 20 pass, then refused
    - user=bob: passes
