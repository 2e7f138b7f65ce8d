domain: shop
tests:
  each project has its own limit:
    - project=7: 20 allowed, then rejected
    - project=8: allowed
