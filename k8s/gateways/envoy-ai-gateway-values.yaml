# Values for Weir's chart that deploy the rate limit service for Envoy AI Gateway's QuotaPolicy. The name and namespace
# match quotaRateLimitServiceAddr in AI Gateway's chart.
#
#   helm install quota k8s/chart --namespace envoy-gateway-system --values k8s/gateways/envoy-ai-gateway-values.yaml
#
# If that service already exists, don't install this chart over it. Change its image instead, which keeps its variables,
# and add KEY_FORMAT=reference, or every quota starts again (docs/getting-started/migrating.md#keep-the-existing-counters).
#
# Token limits in a BackendTrafficPolicy use Envoy Gateway's service instead. See envoy-gateway-values.yaml.
fullnameOverride: envoy-ai-gateway-ratelimit
redis:
  url: redis.redis-system.svc.cluster.local:6379
settings:
  # Limits come from AI Gateway's controller, not from files.
  CONFIG_TYPE: GRPC_XDS_SOTW
  CONFIG_GRPC_XDS_NODE_ID: envoy-ai-gateway-ratelimit
  CONFIG_GRPC_XDS_SERVER_URL: ai-gateway-controller.envoy-ai-gateway-system.svc.cluster.local:18002
