domain: shop
tests:
  each team has a budget for each model:
    - team=search,model=large,weir_cost=reported: costs 6000
    - team=search,model=large: costs 0, rejected
    - team=search,model=small: costs 0, allowed
    - team=ads,model=large: costs 0, allowed
    - wait: 1d
    - team=search,model=large: costs 0, allowed
  an unlisted name uses the most expensive model's budget:
    - team=search,model=large-latest,weir_cost=reported: costs 6000
    - team=search,model=large: costs 0, rejected
    - team=search,model=unknown: costs 0, rejected
  a team has 20 requests in flight:
    - team=search: 20 allowed, then rejected
