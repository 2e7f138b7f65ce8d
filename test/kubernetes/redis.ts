import type { Manifest } from './cluster.ts';

/** Returns a pod and a Service, which pods reach as `redis.NAMESPACE:6379`. `args` go to the server. */
export function buildRedis(namespace: string, args: readonly string[] = []): Manifest[] {
  const labels = { app: 'redis' };
  return [
    {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name: 'redis', namespace, labels },
      spec: {
        containers: [
          {
            name: 'redis',
            image: 'localhost/redis:7',
            imagePullPolicy: 'Never',
            command: ['redis-server', '--save', '', '--protected-mode', 'no', ...args],
          },
        ],
      },
    },
    {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name: 'redis', namespace },
      spec: { selector: labels, ports: [{ port: 6379 }] },
    },
  ];
}
