domain: shop
tests:
  successful logins use only the attempt limit:
    - route=login,masked_remote_address=192.0.2.7/32 + limit=failed-logins,masked_remote_address=192.0.2.7/32: costs 1 + 0, 20 allowed, then rejected
    - wait: 1m
    - route=login,masked_remote_address=192.0.2.7/32 + limit=failed-logins,masked_remote_address=192.0.2.7/32: costs 1 + 0, allowed
  five failed logins start a lockout:
    - limit=failed-logins,masked_remote_address=192.0.2.7/32,weir_cost=reported: costs 5
    - wait: 11m
    - route=login,masked_remote_address=192.0.2.7/32 + limit=failed-logins,masked_remote_address=192.0.2.7/32: costs 1 + 0, rejected
