/** Follows docs/getting-started/starter.md, with free ports and with days instead of minutes. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { runAdminCli } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { startApplication } from '../../support/servers/application.ts';
import { Envoy } from '../../support/servers/envoy.ts';
import { createTestBootstrap, readBootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { startService } from '../../support/service.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { SHIPPED_LIMITS } from './fixture.ts';

const PAGE = readFileSync('docs/getting-started/starter.md', 'utf8');
const CALLS = 'cluster.weir.upstream_rq_total';
/** The shadow limit is lowered, so that the page's requests exceed it. */
const LIMITS = (SHIPPED_LIMITS['starter.yaml'] as string)
  .replaceAll('unit: minute', 'unit: day')
  .replace('unit: hour, requests_per_unit: 1000', 'unit: year, requests_per_unit: 60');

test("Envoy calls the ports of the page's two replicas", () => {
  const ports = (PAGE.match(/^ *REDIS_URL.* npm start$/gm) ?? []).map((line) =>
    Number(/GRPC_PORT=(\d+)/.exec(line)?.[1] ?? 8081),
  );
  const cluster = readBootstrap('starter.yaml').static_resources.clusters.at(-1);
  const endpoints = cluster?.load_assignment.endpoints[0]?.lb_endpoints ?? [];
  expect(endpoints.map(({ endpoint }) => endpoint.address.socket_address.port_value)).toEqual(
    ports,
  );
  expect(new Set(ports).size).toBe(2);
});

describeWithEnvoy('the starter', (envoyPath) => {
  test('enforces its limits on two replicas, and on one', { timeout: 300_000 }, async () => {
    await using redis = await startRedis();
    const ADMIN_PORT = String(await freePort());
    const options = { files: { 'starter.yaml': LIMITS }, redisPort: redis.port };
    await using first = await startService({ ...options, env: { ADMIN_PORT } });
    await using second = await startService(options);
    const weir = [first.ports.grpc, second.ports.grpc];
    const application = [(await startApplication()).port];
    await using envoy = await Envoy.start(
      envoyPath,
      createTestBootstrap('starter.yaml', { weir, application }),
    );
    await envoy.waitForStat('cluster.weir.membership_healthy', (healthy) => healthy === 2);
    await ensureTimeInWindow(86_400, 120);
    const [perKey = '', logins = ''] = PAGE.match(/curl -so.*/g) ?? [];
    const run = async (command: string): Promise<string> => {
      const local = command.replace('localhost:10000', envoy.url);
      return (await promisify(execFile)('sh', ['-c', local])).stdout.replaceAll(/\s+/g, ' ').trim();
    };

    expect(await run(perKey)).toBe('100 200 10 429');
    const shadowed = await Promise.all(
      [first, second].map((replica) =>
        replica.metricSum('ratelimit_service_rate_limit_shadow_mode'),
      ),
    );
    expect(Math.min(...shadowed)).toBeGreaterThan(0);
    expect(await envoy.statuses(10, '/login')).toEqual(Array(10).fill(200));

    // Envoy reports a failure after the response, so each attempt waits for the previous report.
    for (let attempt = 0; attempt < 5; attempt++) {
      const calls = await envoy.stat(CALLS);
      expect(await run(logins.replace('[1-10]', '[1-1]'))).toBe('1 401');
      await envoy.waitForStat(CALLS, (now) => now === calls + 2);
      await envoy.waitForStat('cluster.weir.upstream_rq_active', (now) => now === 0);
    }
    expect(await run(logins)).toBe('10 429');

    await second.child.stop('SIGTERM');
    await envoy.waitForStat('cluster.weir.membership_healthy', (healthy) => healthy === 1);
    expect(await envoy.statuses(1, '//Login')).toEqual([429]);
    const lift = /`weir (lockout lift[^`]*)`/.exec(PAGE)?.[1] ?? '';
    await runAdminCli({ ADMIN_PORT }, lift.replace('192.0.2.7', '127.0.0.1').split(' '));
    expect(await envoy.statuses(1, '/login')).toEqual([200]);

    // The address has used 116 of its 300 requests, because rejected requests are free.
    expect((await envoy.statuses(185, '/')).indexOf(429)).toBe(184);
  });
});
