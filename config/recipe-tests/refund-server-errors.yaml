domain: shop
tests:
  a refunded request can be made again:
    - user=ann: 100 pass, then refused
    - user=ann: gives back 1
    - user=ann: 1 pass, then refused
