# The rules of one BackendTrafficPolicy for each path. Windows last a year, so that none ends during a test.
exact-header:
  - clientSelectors: [{ headers: [{ name: x-plan, value: free }] }]
    limit: &two { requests: 2, unit: Year }
inverted-header:
  - clientSelectors: [{ headers: [{ name: x-plan, value: pro, invert: true }] }]
    limit: *two
each-address:
  - clientSelectors: [{ sourceCIDR: { value: 192.0.2.0/24, type: Distinct } }]
    limit: *two
whole-network:
  - clientSelectors: [{ sourceCIDR: { value: 192.0.2.0/24, type: Exact } }]
    limit: *two
shared:
  - clientSelectors: &per-user [{ headers: [{ name: x-user-id, type: Distinct }] }]
    limit: *two
    shared: true
request-cost:
  - clientSelectors: *per-user
    limit: { requests: 10, unit: Year }
    cost: { request: { from: Number, number: 4 } }
response-cost:
  - clientSelectors: *per-user
    limit: { requests: 10, unit: Year }
    cost: { request: { from: Number, number: 0 }, response: { from: Number, number: 4 } }
shadow:
  - clientSelectors: *per-user
    limit: { requests: 1, unit: Year }
    shadowMode: true
  - clientSelectors: *per-user
    limit: { requests: 3, unit: Year }
