# Limits for envoy/token-quota.yaml. The limit counts LLM tokens, not requests.
domain: token-quota
costs: upfront # Applies to costs without the weir_cost entry.
descriptors:
  - key: user
    rate_limit: { name: tokens-per-user, unit: day, requests_per_unit: 2000 }
    on_limit:
      headers: { x-should-retry: "false", content-type: application/json }
      body: '{"message":"Budget {name} is exhausted until {time}.","error":{"message":"Budget {name} is exhausted until {time}.","code":"insufficient_quota"}}'
