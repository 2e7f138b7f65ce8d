domain: shop
tests:
  plan=free, customer=ann: 10 pass, then refused
  customers on the same plan have separate counters:
    - plan=pro, customer=acme: 50 pass, then refused
    - plan=pro, customer=bits: 50 pass, then refused
