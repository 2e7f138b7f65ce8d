# Limits for envoy/response-headers.yaml. The names appear in x-ratelimit-limit.
domain: response-headers
descriptors:
  - key: user
    rate_limit: { name: per-user, unit: minute, requests_per_unit: 2 }

  - key: plan
    value: free
    rate_limit: { name: free-plan, unit: hour, requests_per_unit: 1000 }
