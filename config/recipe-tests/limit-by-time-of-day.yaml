domain: shop
tests:
  period=peak,user=ann: 10 allowed, then rejected
  period=off-peak,user=ann: 50 allowed, then rejected
