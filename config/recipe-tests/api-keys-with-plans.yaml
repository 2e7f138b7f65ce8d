domain: shop
tests:
  plan=free, customer=ann: 10 allowed, then rejected
  customers on the same plan have separate counters:
    - plan=pro, customer=acme: 50 allowed, then rejected
    - plan=pro, customer=bits: 50 allowed, then rejected
