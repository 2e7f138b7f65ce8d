domain: shop
tests:
  refunded tokens can be used again:
    - user=ann: costs 4000, 2 allowed, then rejected
    - user=ann: gives back 3000
    - user=ann: costs 4000, 1 allowed, then rejected
