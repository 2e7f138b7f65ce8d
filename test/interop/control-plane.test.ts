/**
 * Runs Weir as Envoy Gateway runs envoyproxy/ratelimit: limits come from go-control-plane, and requests from a real
 * Envoy.
 */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { CERTIFICATE_FILES } from '../integration/integrators/control-plane.ts';
import { ENVOY_GATEWAY } from '../integration/integrators/environments.ts';
import { Pod } from '../integration/integrators/pod.ts';
import { describeWithControlPlane, describeWithEnvoy } from '../support/programs.ts';
import { type RedisServer, startRedis } from '../support/redis/redis-server.ts';
import { ControlPlane } from '../support/servers/control-plane.ts';
import { Envoy } from '../support/servers/envoy.ts';
import { buildUsageBody, GENERATION_PATH, Upstream } from '../support/servers/upstream.ts';
import { until } from '../support/waiting.ts';
import { ensureTimeInWindow } from '../support/window.ts';
import { gatewayBootstrap, gatewayLimits } from './gateway-envoy.ts';

const START_MS_MAX = 180_000;
const TOKENS = 420;
const FILES = {
  ...CERTIFICATE_FILES,
  'etc/statsd-exporter/conf.yaml': `mappings:
  - match: ratelimit.service.rate_limit.*.*.*.total_hits
    name: total_hits
    labels: { domain: "$1" }
`,
};
const BAD_ROUTE = {
  key: 'httproute/shop/search/rule/0/match/0/shop_example_org',
  rateLimit: { requestsPerUnit: 1, unit: 'UNKNOWN' },
};

describeWithControlPlane('go-control-plane', (program) => {
  describeWithEnvoy('a real Envoy', (envoyPath) => {
    let [plane, redis, pod, application, envoy]: [
      ControlPlane?,
      RedisServer?,
      Pod?,
      Upstream?,
      Envoy?,
    ] = [];

    beforeAll(async () => {
      plane = await ControlPlane.start(program, gatewayLimits(3));
      redis = await startRedis();
      const addresses = {
        REDIS_URL: `127.0.0.1:${redis.port}`,
        CONFIG_GRPC_XDS_SERVER_URL: `localhost:${plane.port}`,
      };
      pod = await Pod.start(ENVOY_GATEWAY, addresses, FILES);
      application = await Upstream.start({ body: buildUsageBody(TOKENS) });
      envoy = await Envoy.start(envoyPath, gatewayBootstrap(pod.ports.grpc, application.port));
      await until(
        () => plane?.readEvents(),
        (events) => events?.includes('accepted 1') === true,
      );
    }, START_MS_MAX);
    afterAll(async () => {
      for (const resource of [envoy, application, pod, redis, plane]) {
        await resource?.[Symbol.asyncDispose]();
      }
    });

    /** Returns the status and the lowest remaining quota. */
    async function send(domain: string, headers: Record<string, string>): Promise<string> {
      const response = await fetch(`${envoy?.urls.get(domain)}${GENERATION_PATH}`, {
        method: 'POST',
        headers,
      });
      await response.arrayBuffer();
      return `${response.status} ${response.headers.get('x-ratelimit-remaining')}`;
    }
    const checkOut = (user: string): Promise<string> =>
      send('edge/public/https', { 'x-plan': 'trial', 'x-user-id': user });
    let users = 0;
    /** Sends a request as a new user. */
    const sendAsNewUser = (): Promise<string> => {
      users += 1;
      return checkOut(`user${users}`);
    };
    async function tokensCounted(): Promise<number> {
      const lines = (await pod?.metrics())?.split('\n') ?? [];
      const line = lines.find((candidate) =>
        candidate.startsWith('total_hits{domain="edge/public/ai"}'),
      );
      return Number(line?.split(' ').at(-1) ?? 0);
    }

    describe('with the limits of three policies', () => {
      test('responds like envoyproxy/ratelimit', async () => {
        // An hour also ends on a minute boundary.
        await ensureTimeInWindow(60, 10);
        const paid = [];
        for (let time = 0; time < 4; time += 1) paid.push(await checkOut('ada'));
        expect(paid).toEqual(['200 2', '200 1', '200 0', '429 0']);

        const perIp = () => send('shop/per-ip', { 'x-forwarded-for': '10.1.2.3' });
        expect([await perIp(), await perIp()]).toEqual(['200 0', '200 0']);

        const streamed = [];
        for (let time = 1; time <= 4; time += 1) {
          streamed.push(await send('edge/public/ai', { 'x-tenant': 'red' }));
          // Envoy charges after the response, and does not charge rejected requests.
          if (time < 4) await expect.poll(tokensCounted).toBe(time * TOKENS);
        }
        expect(streamed).toEqual(['200 1000', '200 580', '200 160', '429 0']);
      });

      test('rejects an invalid route once, applies the valid ones, and accepts the fix', async () => {
        await plane?.set(gatewayLimits(5, BAD_ROUTE));
        await expect.poll(sendAsNewUser).toBe('200 4');
        await expect.poll(() => plane?.readEvents()).toContain('accepted 2');
        await plane?.set(gatewayLimits(7));
        await expect.poll(sendAsNewUser).toBe('200 6');
        await expect.poll(() => plane?.readEvents()).toContain('accepted 3');
        // The control plane immediately resends a rejected version.
        expect(await plane?.readEvents()).toEqual([
          'opened',
          'asked by envoy-ratelimit',
          'answered 1',
          'accepted 1',
          'answered 2',
          expect.stringMatching(
            /^refused "edge\/public\/https: .*invalid rate limit unit 'UNKNOWN'/,
          ),
          'answered 2',
          'accepted 2',
          'answered 3',
          'accepted 3',
        ]);
      });

      // The length of the outage does not matter, because rules never expire (see test/config/xds/xds-feed.test.ts).
      test('keeps its rules while the control plane is down, and reconnects', async () => {
        const port = plane?.port;
        await plane?.[Symbol.asyncDispose]();
        await expect.poll(() => pod?.metrics()).toContain('weir_xds_connected 0');
        expect(await sendAsNewUser()).toBe('200 6');
        // The restarted control plane reuses the first version number.
        plane = await ControlPlane.start(program, gatewayLimits(9), port);
        await expect.poll(sendAsNewUser).toBe('200 8');
      });
    });
  });
});
