# Adds Envoy's rate limit filter to an Istio ingress gateway. See docs/getting-started/istio.md.
#
# Install Weir in the namespace weir (docs/guides/kubernetes.md) with --set limits.existingConfigMap=gateway-limits.
# Istio balances across the pods, so it doesn't need the headless Service. The calls are plaintext, because
# these steps don't add Weir's pods to the mesh.
#
# Also apply istio-values.yaml. Without its proxyStatsMatcher, Istio drops Envoy's rate limit statistics and the
# WeirBypassed alert cannot fire.
#
# If you limit individual paths, set `meshConfig.pathNormalization.normalization: DECODE_AND_MERGE_SLASHES` in Istio. By
# default, //login bypasses a limit on /login.
#
# Istio silently drops the fields of a patch that its version doesn't know, so check a recipe's minimum version first
# (docs/guides/recipes.md#istio-and-envoy-gateway). If Envoy rejects a patch, `istioctl proxy-status` reports it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: gateway-limits
  namespace: weir
data:
  istio.yaml: |
    # This must equal the filter's domain below. Recipes say `shop`.
    domain: istio
    costs: upfront
    descriptors:
      # One counter per user.
      - key: user
        rate_limit: { unit: minute, requests_per_unit: 100 }
      # One counter shared by all routes.
      - key: route
        value: api
        rate_limit: { unit: second, requests_per_unit: 5000 }
---
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata:
  name: weir
  # The namespace of the gateway's pods.
  namespace: istio-system
  annotations:
    # With PILOT_FILTER_GATEWAY_CLUSTER_CONFIG=true, the gateway would otherwise have no cluster for Weir and fail open.
    envoyfilter.istio.io/referenced-services: weir/weir.weir.svc.cluster.local
spec:
  # These labels must match the gateway's pods, or the gateway gets no filter and no error.
  workloadSelector:
    labels: { istio: ingressgateway }
  configPatches:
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
          name: envoy.filters.http.ratelimit
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
            domain: istio
            timeout: 0.1s
            failure_mode_deny: false # Fail open if the call to Weir fails.
            rate_limit_service:
              transport_api_version: V3
              grpc_service:
                envoy_grpc:
                  cluster_name: outbound|8081||weir.weir.svc.cluster.local
                  authority: weir.weir.svc.cluster.local
                retry_policy:
                  retry_on: connect-failure,refused-stream,reset-before-request
                  num_retries: 3
                  retry_back_off: { base_interval: 0.005s, max_interval: 10s }
                  retry_host_predicate:
                    - name: envoy.retry_host_predicates.previous_hosts
                      typed_config:
                        "@type": type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate
                  host_selection_retry_max_attempts: 10
    # The descriptors for every route of the gateway, on all ports and hosts.
    - applyTo: VIRTUAL_HOST
      match:
        context: GATEWAY
        routeConfiguration: { vhost: { route: { action: ANY } } }
      patch:
        operation: MERGE
        value:
          rate_limits:
            - actions:
                - request_headers: { header_name: x-user-id, descriptor_key: user }
            - actions:
                - generic_key: { descriptor_key: route, descriptor_value: api }
---
# Envoy ejects a pod that refuses connections or lets many concurrent calls time out: for 1 s, plus 1 s for each repeat.
# Refused calls are retried on another pod, and error responses don't eject a pod. If every pod is ejected, Envoy calls
# all of them. Istio has no active health checks, so a frozen pod stays in rotation until its readiness probe fails.
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata:
  name: weir
  namespace: istio-system
spec:
  host: weir.weir.svc.cluster.local
  trafficPolicy:
    loadBalancer: { simple: RANDOM }
    connectionPool:
      http: { maxRetries: 256, http2MaxRequests: 100000, http1MaxPendingRequests: 100000 }
    outlierDetection:
      interval: 1s
      splitExternalLocalOriginErrors: true
      consecutiveLocalOriginFailures: 5
      consecutive5xxErrors: 0
      minHealthPercent: 1
      baseEjectionTime: 1s
      maxEjectionPercent: 100
