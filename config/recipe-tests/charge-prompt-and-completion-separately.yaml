domain: shop
tests:
  a completion that exceeds the remaining budget is counted in full:
    - user=ann: costs 50, allowed
    - user=ann,weir_cost=reported: costs 5000
    - user=ann: costs 50, allowed
    - user=ann,weir_cost=reported: costs 2000
    - user=ann: costs 50, rejected
  a prompt that exceeds the whole budget costs nothing:
    - user=bob: costs 25000, rejected
    - user=bob: costs 5500, allowed
