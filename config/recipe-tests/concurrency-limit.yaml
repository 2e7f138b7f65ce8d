domain: shop
tests:
  a finished upload releases its slot:
    - tenant=acme: 20 pass, then refused
    - tenant=acme: gives back 1
    - tenant=acme: 1 pass, then refused
