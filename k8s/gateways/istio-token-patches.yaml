# Counts LLM tokens on an Istio gateway, as the recipe "Charge after the response" does. These three patches replace the
# VIRTUAL_HOST patch in istio.yaml, so don't apply this file by itself. See docs/getting-started/istio.md#count-llm-tokens.
- applyTo: HTTP_FILTER
  match:
    context: GATEWAY
    listener:
      filterChain:
        filter:
          name: envoy.filters.network.http_connection_manager
          subFilter: { name: envoy.filters.http.ratelimit }
  patch:
    operation: INSERT_BEFORE
    value:
      name: envoy.filters.http.header_to_metadata
      typed_config:
        "@type": type.googleapis.com/envoy.extensions.filters.http.header_to_metadata.v3.Config
        request_rules:
          - { header: x-user-id, on_header_present: { metadata_namespace: identity, key: user, value: unknown } }
          - { header: x-user-id, on_header_present: { metadata_namespace: identity, key: user } }
- applyTo: HTTP_FILTER
  match:
    context: GATEWAY
    listener:
      filterChain:
        filter:
          name: envoy.filters.network.http_connection_manager
          subFilter: { name: envoy.filters.http.router }
  patch:
    operation: INSERT_BEFORE
    value:
      name: envoy.filters.http.lua
      typed_config:
        "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
        default_source_code:
          inline_string: |
            Replace this line with envoy/llm-usage.lua.
- applyTo: VIRTUAL_HOST
  match: { context: GATEWAY }
  patch:
    operation: MERGE
    value:
      request_body_buffer_limit: 8388608
      typed_per_filter_config:
        envoy.filters.http.lua:
          "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.LuaPerRoute
          filter_context: { refuse_uncounted: true }
        envoy.filters.http.ratelimit:
          "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute
          rate_limits:
            - actions:
                - metadata: { descriptor_key: user, metadata_key: { key: identity, path: [{ key: user }] } }
                - header_value_match:
                    descriptor_key: weir_cost
                    descriptor_value: upfront
                    headers:
                      - { name: ":method", string_match: { exact: POST, ignore_case: true } }
                      - { name: ":path", string_match: { safe_regex: { regex: '[\w/-]+[/:]cancel(\?.*)?' } }, invert_match: true }
              hits_addend: { number: 0 }
            - actions:
                - metadata: { descriptor_key: user, metadata_key: { key: identity, path: [{ key: user }] } }
                - metadata: { descriptor_key: weir_cost, default_value: reported, metadata_key: { key: token.usage, path: [{ key: cost }] } }
              hits_addend: { format: "%DYNAMIC_METADATA(token.usage:total)%" }
              apply_on_stream_done: true
