domain: shop
tests:
  site=all: 150 pass, then refused
