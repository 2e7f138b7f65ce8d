domain: shop
tests:
  internal requests are neither limited nor counted:
    - user=ann + site=all + remote_address=192.0.2.7: 100 allowed, then rejected by per-user
    - user=ann + site=all + remote_address=10.1.2.3: no limit
    - user=ann + site=all + route=health: no limit
    - user=bob + site=all + remote_address=192.0.2.8: 50 allowed, then rejected by site-wide
  a block applies to internal requests too:
    - user=eve: set blocked
    - user=eve + site=all + remote_address=10.1.2.3: rejected
