domain: shop
tests:
  site=all: 150 allowed, then rejected
