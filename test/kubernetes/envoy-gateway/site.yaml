# A Gateway with two listeners, and an application with three routes. The test adds the policies.
apiVersion: v1
kind: List
items:
  - apiVersion: gateway.envoyproxy.io/v1alpha1
    kind: EnvoyProxy
    metadata: { name: fixture, namespace: envoy-gateway-system }
    spec:
      concurrency: 2
      shutdown: { drainTimeout: 5s, minDrainDuration: 1s }
      provider:
        type: Kubernetes
        kubernetes:
          envoyDeployment:
            container: { image: "localhost/envoy:1" }
          # Nothing in this cluster assigns a LoadBalancer address.
          envoyService:
            type: ClusterIP
            patch: { type: StrategicMerge, value: { spec: { clusterIP: 198.18.12.200 } } }
  - apiVersion: gateway.networking.k8s.io/v1
    kind: GatewayClass
    metadata: { name: eg }
    spec:
      controllerName: gateway.envoyproxy.io/gatewayclass-controller
      parametersRef: { group: gateway.envoyproxy.io, kind: EnvoyProxy, name: fixture, namespace: envoy-gateway-system }
  - apiVersion: gateway.networking.k8s.io/v1
    kind: Gateway
    metadata: { name: eg }
    spec:
      gatewayClassName: eg
      listeners:
        - { name: http, port: 80, protocol: HTTP }
        - { name: https, port: 443, protocol: HTTPS, tls: { certificateRefs: [{ name: site }] } }
  - apiVersion: gateway.networking.k8s.io/v1
    kind: HTTPRoute
    metadata: { name: shop }
    spec:
      parentRefs: [{ name: eg }]
      rules: [{ backendRefs: &application [{ name: application, port: 8000 }] }]
  - apiVersion: gateway.networking.k8s.io/v1
    kind: HTTPRoute
    metadata: { name: daily }
    spec:
      parentRefs: [{ name: eg }]
      rules: [{ matches: [{ path: { value: /daily } }], backendRefs: *application }]
  - apiVersion: gateway.networking.k8s.io/v1
    kind: HTTPRoute
    metadata: { name: tally }
    spec:
      parentRefs: [{ name: eg }]
      rules: [{ matches: [{ path: { value: /tally } }], backendRefs: *application }]
  - apiVersion: v1
    kind: Service
    metadata: { name: application }
    spec: { selector: { app: application }, ports: [{ port: 8000 }] }
  - apiVersion: v1
    kind: Pod
    metadata: { name: application, labels: { app: application } }
    spec:
      containers:
        - name: application
          image: localhost/pause:1
          command: [node, -e, "http.createServer({ keepAliveTimeout: 0 }, (_, response) => response.end()).listen(8000)"]
