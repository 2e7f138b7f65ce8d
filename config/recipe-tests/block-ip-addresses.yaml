domain: shop
tests:
  remote_address=192.0.2.66: rejected
  remote_address=198.51.100.12: rejected
  remote_address=192.0.2.67: no limit
