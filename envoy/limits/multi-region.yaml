# Limits for envoy/multi-region.yaml. Deploy the same file to every region.
domain: multi-region
on_limit: { problem: true } # A 429 says why, and when to retry.
costs: upfront # Applies to costs without the weir_cost entry.
descriptors:
  # The total across all regions. Any algorithm works, as do multiple limits. Don't set `charge: all`, which would also
  # count rejected requests.
  - key: user
    rate_limit: { unit: minute, requests_per_unit: 100 }
  # Each region allows this many requests in flight.
  - key: tenant
    concurrent: { requests: 5, expires: 5m }
