# Limits for envoy/metadata-routing.yaml. Requires RESPONSE_DYNAMIC_METADATA=true.
#
# Every rule is in quota mode, so a request is rejected only when all of its quotas are exhausted.
# Weir returns the `metadata` of the rules that allowed the request. If two rules set the same key,
# the descriptor that Envoy sent first wins.
domain: metadata-routing
on_limit: { problem: true } # A 429 says why, and when to retry.
costs: upfront # Applies to costs without the weir_cost entry.
descriptors:
  # Token budgets for two services, charged after each response. The check costs nothing and fails only
  # once the budget is exceeded, so a budget of 1,000 allows two responses of 1,000 tokens.
  - key: budget
    value: service_1
    quota_mode: true
    metadata: { service: service_1 }
    rate_limit: { name: budget-1, unit: day, requests_per_unit: 1000 }
    # Without problem: false, a client that obeys retry-after would sleep until the next day.
    on_limit: &used-up { problem: false, body: "The budget is used up until {time}." }
  - key: budget
    value: service_2
    quota_mode: true
    metadata: { service: service_2 }
    rate_limit: { name: budget-2, unit: day, requests_per_unit: 2000 }
    on_limit: *used-up

  # Every request is charged to both quotas, so the larger one determines when rejections start.
  - key: calls
    value: small
    quota_mode: true
    rate_limit: { name: calls-small, unit: minute, requests_per_unit: 1 }
  - key: calls
    value: large
    quota_mode: true
    rate_limit: { name: calls-large, unit: minute, requests_per_unit: 2 }
