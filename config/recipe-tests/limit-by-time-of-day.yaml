domain: shop
tests:
  period=peak,user=ann: 10 pass, then refused
  period=off-peak,user=ann: 50 pass, then refused
