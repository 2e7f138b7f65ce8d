# The items and the limits file of "Combine recipes", as copied from the manual of 0.14.0.
rate_limits:
  - actions:
      - request_headers: { header_name: x-user-id, descriptor_key: user }
    hits_addend: { format: "%CEL(request.url_path.matches('(?i)^/search') ? 5 : 1)%" }
  - actions:
      - request_headers: { header_name: x-user-id, descriptor_key: user }
      - header_value_match:
          descriptor_key: route
          descriptor_value: export
          headers: [{ name: ":path", string_match: { prefix: /export, ignore_case: true } }]
  - actions:
      - masked_remote_address: { v6_prefix_mask_len: 64 }
  - actions:
      - header_value_match:
          descriptor_key: method
          descriptor_value: write
          headers: [{ name: ":method", string_match: { safe_regex: { regex: POST|PUT } } }]
      - request_headers: { header_name: x-user-id, descriptor_key: user }
  - actions:
      - header_value_match:
          descriptor_key: route
          descriptor_value: checkout
          headers: [{ name: ":path", string_match: { prefix: /checkout, ignore_case: true } }]
  - actions:
      - header_value_match:
          descriptor_key: crawler
          descriptor_value: gptbot
          headers: [{ name: user-agent, string_match: { contains: GPTBot, ignore_case: true } }]
  - actions:
      - remote_address: {}
---
domain: shop
on_limit: { problem: true }
costs: upfront
charge: all_or_nothing
descriptors:
  - key: user
    rate_limit: { name: per-user, unit: minute, requests_per_unit: 100, replaces: [{ name: anonymous }] }
    descriptors: &user-routes
      - key: route
        value: export
        rate_limit: { name: export, unit: minute, requests_per_unit: 10 }
  - key: user
    value: acme
    rate_limit: { name: partner, unit: minute, requests_per_unit: 500, replaces: [{ name: anonymous }] }
    descriptors: *user-routes
  - key: masked_remote_address
    rate_limit: { name: anonymous, unit: minute, requests_per_unit: 20 }
  - key: method
    value: write
    descriptors:
      - key: user
        rate_limit: { name: writes, unit: minute, requests_per_unit: 20 }
  - key: route
    value: checkout
    rate_limit: { name: checkout, unit: minute, requests_per_unit: 20 }
  - key: crawler
    rate_limit: { name: crawler, unit: minute, requests_per_unit: 10 }
  - key: remote_address
    cidr: [10.0.0.0/8]
    rate_limit:
      unlimited: true
      replaces: [{ name: per-user }, { name: export }, { name: partner }, { name: anonymous }, { name: writes }, { name: checkout }, { name: crawler }]
