domain: shop
tests:
  the budget resets on the billing day, not on the 1st:
    - customer=acme,billing_day=15,weir_cost=reported: costs 6000
    - customer=acme,billing_day=2025-12-15: costs 0, rejected
    - wait: 13d
    - customer=acme,billing_day=15: costs 0, rejected
    - wait: 1d
    - customer=acme,billing_day=15: costs 0, allowed
