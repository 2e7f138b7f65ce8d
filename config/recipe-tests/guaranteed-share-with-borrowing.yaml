domain: shop
tests:
  a team that borrows leaves another its share:
    - team=search + pool=all + capacity=all: 70 pass, then refused
    - team=ads + pool=all + capacity=all: 30 pass, then refused
