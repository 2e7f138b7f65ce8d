# Limits for envoy/uploads.yaml.
domain: uploads
on_limit: { problem: true } # A 429 says why, and when to retry.
descriptors:
  - key: tenant
    concurrent: { requests: 20, expires: 5m }
