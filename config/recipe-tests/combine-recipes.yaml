domain: shop
tests:
  a rejected checkout leaves the user's other requests:
    - user=ann + route=checkout: 20 allowed, then rejected
    - user=ann: 80 allowed, then rejected
  the partner keeps the export limit, and is not anonymous:
    - user=acme + user=acme, route=export: 10 allowed, then rejected by export
    - user=acme + masked_remote_address=192.0.2.7/32: 490 allowed, then rejected by partner
  user=acme + route=checkout + remote_address=10.1.2.3: no limit
