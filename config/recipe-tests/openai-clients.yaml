domain: shop
tests:
  a burst is limited:
    - user=ann: 10 pass, then refused
  an exhausted budget rejects the next request:
    - budget=ann: costs 5000
    - budget=ann: costs 0, passes
    - budget=ann: costs 1000
    - budget=ann: costs 0, refused
