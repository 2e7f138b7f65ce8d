# Limits for envoy/replaces-and-shadow.yaml.
domain: replaces-and-shadow
on_limit: { problem: true } # A 429 says why, and when to retry.
descriptors:
  # A limit of 0 blocks this client.
  - key: client
    value: crawler
    rate_limit: { name: banned, unit: minute, requests_per_unit: 0 }

  # Requests with this partner key are exempt from the block. `banned` is neither checked nor charged,
  # and a limit of 2 per minute applies instead.
  - key: partner
    value: acme
    rate_limit:
      name: partner-acme
      unit: minute
      requests_per_unit: 2
      replaces:
        - name: banned

  # A limit in shadow mode rejects nothing, but appears in these metrics:
  #   ratelimit_service_rate_limit_over_limit{domain="replaces-and-shadow",key1="search"}
  #   ratelimit_service_rate_limit_shadow_mode{domain="replaces-and-shadow",key1="search"}
  - key: search
    shadow_mode: true
    rate_limit: { name: search-trial, unit: minute, requests_per_unit: 1 }
