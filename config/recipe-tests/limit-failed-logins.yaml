domain: shop
tests:
  five failed logins lock the address out for an hour:
    - limit=failed-logins,masked_remote_address=192.0.2.7/32: costs 0, 100 allowed
    - limit=failed-logins,masked_remote_address=192.0.2.7/32,weir_cost=reported: costs 5
    - wait: 11m
    - limit=failed-logins,masked_remote_address=192.0.2.7/32: costs 0, rejected
    - wait: 48m
    - limit=failed-logins,masked_remote_address=192.0.2.7/32: costs 0, rejected
    - wait: 1m
    - limit=failed-logins,masked_remote_address=192.0.2.7/32: costs 0, allowed
