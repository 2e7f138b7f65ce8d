domain: starter
tests:
  an address has 300 requests per minute:
    - masked_remote_address=192.0.2.7/32: 300 allowed, then rejected by per-address
    - masked_remote_address=192.0.2.8/32: allowed

  a key has 100 requests per minute:
    - api_key=k1: 100 allowed, then rejected by per-key
    - api_key=k2: allowed

  the hourly limit rejects nothing:
    - api_key=k1,weir_cost=reported: costs 1000
    - wait: 2m
    - api_key=k1: 100 allowed

  successful logins start no lockout:
    - masked_remote_address=192.0.2.7/32 + limit=failed-logins,masked_remote_address=192.0.2.7/32: costs 1 + 0, 300 allowed

  five failed logins lock the address out of logins for an hour:
    - limit=failed-logins,masked_remote_address=192.0.2.7/32,weir_cost=reported: costs 5
    - wait: 59m
    - limit=failed-logins,masked_remote_address=192.0.2.7/32: costs 0, rejected by failed-logins
    - masked_remote_address=192.0.2.7/32: allowed
    - wait: 1m
    - limit=failed-logins,masked_remote_address=192.0.2.7/32: costs 0, allowed
