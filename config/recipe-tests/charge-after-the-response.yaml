domain: shop
tests:
  the response that exceeds the budget is delivered, and the next request is rejected:
    - user=ann,weir_cost=reported: costs 5000
    - user=ann: costs 0, allowed
    - user=ann,weir_cost=reported: costs 5000
    - user=ann: costs 0, rejected
