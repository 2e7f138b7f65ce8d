domain: shop
tests:
  refunded tokens can be used again:
    - user=ann: costs 4000, 2 allowed, then rejected
    - user=ann: gives back 3000
    - user=ann: costs 4000, 1 allowed, then rejected
  the used tokens are exhausted when no reservation fits:
    - user=ann,meter=used,weir_cost=reported: costs 6000
    - user=ann,meter=used: costs 0, allowed
    - user=ann,meter=used,weir_cost=reported: costs 1
    - user=ann,meter=used: costs 0, rejected
