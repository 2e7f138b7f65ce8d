domain: shop
tests:
  each project has its own limit:
    - project=7: 20 pass, then refused
    - project=8: passes
