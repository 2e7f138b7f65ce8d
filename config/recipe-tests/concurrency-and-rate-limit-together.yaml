domain: shop
tests:
  tenant=acme: 10 allowed, then rejected by tenant.concurrent
  the rate limit allows 30 hits per minute:
    - tenant=acme: costs 10, 3 allowed, then rejected
