# The routes and the limits file of "Combine recipes", as copied from the manual of 0.13.0.
routes:
  - match: { prefix: /checkout, case_sensitive: false }
    route: { cluster: application }
    typed_per_filter_config:
      envoy.filters.http.ratelimit:
        "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute
        rate_limits:
          - actions:
              - request_headers: { header_name: x-user-id, descriptor_key: user }
          - actions:
              - generic_key: { descriptor_key: route, descriptor_value: checkout }
  - match: { prefix: / }
    route: { cluster: application }
    typed_per_filter_config:
      envoy.filters.http.ratelimit:
        "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute
        rate_limits:
          - actions:
              - request_headers: { header_name: x-user-id, descriptor_key: user }
---
domain: shop
charge: all_or_nothing
descriptors:
  - key: user
    rate_limit: { unit: minute, requests_per_unit: 100 }
  - key: route
    value: checkout
    rate_limit: { unit: minute, requests_per_unit: 20 }
