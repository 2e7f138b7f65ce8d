domain: shop
tests:
  a finished upload releases its slot:
    - tenant=acme: 20 allowed, then rejected
    - tenant=acme: gives back 1
    - tenant=acme: 1 allowed, then rejected
