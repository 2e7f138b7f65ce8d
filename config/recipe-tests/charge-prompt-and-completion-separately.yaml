domain: shop
tests:
  a completion that exceeds the remaining budget is counted in full:
    - user=ann: costs 50, passes
    - user=ann: costs 5000
    - user=ann: costs 50, passes
    - user=ann: costs 2000
    - user=ann: costs 50, refused
