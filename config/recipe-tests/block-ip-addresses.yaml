domain: shop
tests:
  remote_address=192.0.2.66: refused
  remote_address=198.51.100.12: refused
  remote_address=192.0.2.67: no limit
