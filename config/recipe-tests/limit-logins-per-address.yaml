domain: shop
tests:
  route=login, masked_remote_address=192.0.2.7/32: 5 allowed, then rejected
  route=login, masked_remote_address=2001:db8::/64: 5 allowed, then rejected
