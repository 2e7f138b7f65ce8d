domain: shop
tests:
  each user has a separate counter:
    - user=ann: 100 pass, then refused
    - user=bob: 100 pass, then refused
