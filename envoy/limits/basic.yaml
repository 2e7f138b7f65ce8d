# Limits for envoy/basic.yaml.
domain: basic
on_limit: { problem: true } # A 429 says why, and when to retry.
descriptors:
  # A limit per user: each value of `user` has its own counter.
  - key: user
    rate_limit: { unit: minute, requests_per_unit: 3 }

  # A limit for the whole route, across all users.
  - key: route
    value: api
    rate_limit: { unit: second, requests_per_unit: 5000 }

  # detailed_metric gives each tenant its own metric series:
  #   ratelimit_service_rate_limit_over_limit{domain="basic",key1="tenant_acme"}
  # Use it only for a small, known set of values, never for values that clients choose.
  - key: tenant
    detailed_metric: true
    rate_limit: { unit: minute, requests_per_unit: 2 }
