domain: shop
tests:
  requests are limited:
    - customer=ann,meter=requests: 60 allowed, then rejected
  an exhausted budget rejects the next request:
    - customer=ann,meter=tokens,weir_cost=reported: costs 5000
    - customer=ann,meter=tokens: costs 0, allowed
    - customer=ann,meter=tokens,weir_cost=reported: costs 1000
    - customer=ann,meter=tokens: costs 0, rejected
