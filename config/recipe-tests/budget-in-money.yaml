domain: shop
tests:
  the budget of $0.10 resets each month:
    - user=ann,weir_cost=reported: costs 99999
    - user=ann: costs 0, allowed
    - user=ann,weir_cost=reported: costs 1925
    - user=ann: costs 0, rejected
    - at: 2026-02-01 00:00
    - user=ann: costs 0, allowed
