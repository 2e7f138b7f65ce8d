domain: shop
tests:
  a team that borrows leaves another its share:
    - team=search + pool=all + capacity=all: 70 allowed, then rejected
    - team=ads + pool=all + capacity=all: 30 allowed, then rejected
  a request without a team uses no capacity:
    - pool=all + capacity=all: rejected
    - team=search + pool=all + capacity=all: 70 allowed, then rejected
