domain: shop
tests:
  each tool has its own limit:
    - user=ann,tool=send_email: 5 allowed, then rejected
    - user=ann,tool=search: 20 allowed, then rejected
    - user=bob,tool=send_email: allowed
  body=unreadable: rejected
