# Makes an Istio gateway export Envoy's rate limit statistics. Istio drops them by default, and then the WeirBypassed
# alert cannot fire. These are values for Istio's gateway chart, to use together with istio.yaml.
# docs/getting-started/istio.md has the command, and says where the annotation goes for a Gateway API gateway or a sidecar.
#
# With istioctl, put `podAnnotations` under `spec.components.ingressGateways[].k8s` in the IstioOperator. A proxy reads
# these settings only at startup. Changing the annotation restarts the pods, whereas changing meshConfig does not.
#
# This annotation replaces the one that the pods have, with all its settings, so copy those here. Also copy the entries
# of the mesh's proxyStatsMatcher.
# A sidecar.istio.io/statsInclusionSuffixes or statsInclusionPrefixes annotation overrides the corresponding list.
podAnnotations:
  proxy.istio.io/config: |
    # For limits per address, set the number of proxies in front of the gateway that append to x-forwarded-for.
    # gatewayTopology: { numTrustedProxies: 1 }
    proxyStatsMatcher:
      # The filter counts its results under the cluster of each route, not under Weir's cluster.
      inclusionSuffixes:
        - .ratelimit.ok
        - .ratelimit.over_limit
        - .ratelimit.error
        - .ratelimit.failure_mode_allowed
        # WeirCallsChanged compares Weir's calls with the gateway's requests.
        - .downstream_rq_total
      # These are the latency, timeouts and circuit breaker overflows of the calls to Weir.
      inclusionPrefixes:
        - cluster.outbound|8081||weir.weir.svc.cluster.local
