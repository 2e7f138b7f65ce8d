domain: shop
tests:
  a month ends at midnight in Berlin:
    - at: 2026-01-31 23:59 Europe/Berlin
    - user=ann: 150 allowed, then rejected
    - at: 2026-02-01 00:00 Europe/Berlin
    - user=ann: 150 allowed, then rejected
