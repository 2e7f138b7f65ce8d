domain: shop
tests:
  a refunded request can be made again:
    - user=ann: 100 allowed, then rejected
    - user=ann: gives back 1
    - user=ann: 1 allowed, then rejected
