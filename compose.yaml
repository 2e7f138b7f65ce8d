# Runs Weir, Redis, Envoy and a demo application. The fourth of these requests returns 429:
#
#   docker compose up --detach --wait
#   for i in 1 2 3 4; do curl -si -H 'x-user-id: ann' localhost:10000 | head -1; done
#
# The limits are in envoy/limits. Weir reloads an edited file within a second.
services:
  redis:
    image: redis:7
    command: [redis-server, --save, "", --appendonly, "yes", --maxmemory, 200mb, --maxmemory-policy, volatile-ttl]
    volumes: ["redis:/data"]

  weir:
    image: weir
    build: .
    environment:
      REDIS_SOCKET_TYPE: tcp
      REDIS_URL: redis:6379
      LIMITS_DIRECTORY: /limits
      ADMIN_PORT: 6071
      SNAPSHOT_DIR: /var/lib/weir/snapshot # Keeps customer limits and overrides even if Redis loses its data.
    volumes: ["./envoy/limits:/limits:ro", "snapshot:/var/lib/weir/snapshot"]
    mem_limit: 512m
    # Envoy's listener, and Weir's HTTP and debug ports. The containers share a network namespace.
    ports: ["127.0.0.1:10000:10000", "127.0.0.1:8080:8080", "127.0.0.1:6070:6070"]
    depends_on: [redis]

  # Envoy shares Weir's network namespace, so envoy/basic.yaml works unchanged.
  envoy:
    image: envoyproxy/envoy:v1.40-latest
    command: [envoy, --config-path, /etc/envoy/weir.yaml]
    volumes: ["./envoy/basic.yaml:/etc/envoy/weir.yaml:ro"]
    network_mode: service:weir
    depends_on: [weir]

  # A placeholder for your application. It borrows Node from the image that the weir service builds.
  application:
    image: weir
    pull_policy: never
    command: [node, -e, "require('node:http').createServer((_, answer) => answer.end('hello\\n')).listen(8000)"]
    network_mode: service:weir
    depends_on: [weir]

volumes:
  redis:
  snapshot:
