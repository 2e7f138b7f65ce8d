domain: shop
tests:
  an upload that does not fit costs nothing:
    - user=ann: costs 512001, rejected
    - user=ann: costs 102400, 5 allowed, then rejected
