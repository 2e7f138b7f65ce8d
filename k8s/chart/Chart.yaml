apiVersion: v2
name: weir
description: Global rate limit service for Envoy, and a drop-in replacement for envoyproxy/ratelimit
type: application
version: 0.18.0
appVersion: 0.18.0
kubeVersion: ">=1.27.0-0"
keywords: [envoy, rate-limit, istio, envoy-gateway]
