# The limits of envoy/starter.yaml. See docs/getting-started/starter.md.
domain: starter
costs: upfront
on_limit: { problem: true } # A 429 says why, and when to retry.
descriptors:
  # Every request, even with a wrong key. An IPv6 /64 counts as one address. The address limits are hidden, so that
  # rate limit headers describe only the key's limit.
  - key: masked_remote_address
    rate_limit: { name: per-address, unit: minute, requests_per_unit: 300, algorithm: sliding_window, hidden: true }

  # Requests with a valid API key.
  - key: api_key
    rate_limits:
      - { name: per-key, unit: minute, requests_per_unit: 100, algorithm: sliding_window }
      # Shadow mode counts what this limit would reject, and rejects nothing.
      - { name: per-key-hourly, unit: hour, requests_per_unit: 1000, shadow_mode: true }

  # Failed logins. Keep them under this descriptor: in the first rule, five ordinary requests would lock a visitor out.
  - key: limit
    value: failed-logins
    descriptors:
      - key: masked_remote_address
        charge: all
        rate_limit:
          name: failed-logins
          unit: minute
          unit_multiplier: 10
          requests_per_unit: 5
          algorithm: sliding_window
          block_for: 1h
          hidden: true
