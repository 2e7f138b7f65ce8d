/** `weir explain --server`: the active rules of a replica, which here come from an xDS control plane. */
import { expect, onTestFinished, test } from 'vitest';
import { RateLimitUnit } from '../../../src/gen/ratelimit/config/ratelimit/v3/rls_conf_pb.ts';
import { startControlPlane } from '../../integration/integrators/control-plane.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { type Service, startService } from '../../support/service.ts';
import { weirAsync } from '../run-weir.ts';

/** Clears the screen. */
const HOSTILE = '\u001b[2J';
const YEARLY = { rateLimit: { unit: RateLimitUnit.YEAR, requestsPerUnit: 3 } };

const explain = (...args: readonly string[]) => weirAsync(['explain', ...args]);

async function startWithXds(env = {}): Promise<Service> {
  const descriptors = [
    { key: 'user', ...YEARLY },
    { key: `k${HOSTILE}`, ...YEARLY },
  ];
  const server = await startControlPlane([{ name: 'shop', domain: 'shop', descriptors }]);
  const service = await startService({
    redisPort: (await startOwnRedis()).port,
    env: {
      CONFIG_TYPE: 'GRPC_XDS_SOTW',
      CONFIG_GRPC_XDS_SERVER_URL: `127.0.0.1:${server.port}`,
      ...env,
    },
  });
  onTestFinished(() => service[Symbol.asyncDispose]());
  return service;
}

test.each(['1', '2'])(
  'with %s process(es): shows the rule and its count without charging',
  async (WORKERS) => {
    const service = await startWithXds({ WORKERS });
    const from = ['--server', `127.0.0.1:${service.ports.debug}`, 'shop'];
    const lines = (count: number, used = ''): unknown[] => [
      '1. user=ann',
      '     ✗ user_ann',
      '     ✓ user',
      'rule: user',
      'limit: 3 per year',
      'counter: y4:shop,4:user=ann',
      'on store failure: local',
      'costs: upfront, inferred because the rule has no recent zero-hit check (only in calls without CHECK or CONSUME)',
      expect.stringMatching(new RegExp(`^count: ${count}${used}, the window ends in \\d+ \\w+$`)),
    ];
    expect(await explain(...from, 'user=ann')).toEqual({
      code: 0,
      printed: lines(0),
      errors: [expect.stringContaining('For recent rejections, pass the ADMIN_PORT')],
    });
    const send = () => service.check('shop', { user: 'ann' });
    await send();
    for (const _ of [1, 2]) expect((await explain(...from, 'user=ann')).printed).toEqual(lines(1));
    for (const _ of [2, 3]) await send();
    expect((await explain(...from, 'user=ann')).printed).toEqual(lines(3, ', used up'));
    expect((await explain(...from, `k${HOSTILE}=v`)).printed[0]).toBe(String.raw`1. k\u001b[2J=v`);
    expect(await explain(...from, 'path=/')).toMatchObject({
      code: 0,
      printed: ['1. path=/', '     ✗ path_/', '     ✗ path', expect.stringContaining('no limit: ')],
    });
    expect(await explain(...from.slice(0, 2), `x${HOSTILE}`, 'user=ann')).toEqual({
      code: 1,
      printed: [],
      errors: [
        String.raw`weir: no active limits file defines the domain 'x\u001b[2J'; known domains: shop`,
      ],
    });
    expect((await explain(...from, '=ann')).errors).toEqual([
      "weir: invalid descriptor '=ann': use key=value,key=value",
    ]);
    const { errors } = await explain('--server', `127.0.0.1:${service.ports.http}`, 'shop', 'user');
    expect(errors).toEqual([
      expect.stringMatching(
        /unexpected response from .+ \(status 404\)\. Check that this is the ADMIN_PORT or DEBUG_PORT/,
      ),
    ]);
  },
);

test('reports an unreachable or invalid address with advice', async () => {
  const unreachable = `127.0.0.1:${await freePort()}`;
  expect(await explain('--server', unreachable, 'shop', 'user=ann')).toEqual({
    code: 1,
    printed: [],
    errors: [
      `weir: no response from ${unreachable} (ECONNREFUSED). Check that this is the ADMIN_PORT or DEBUG_PORT (default 6070) of a running replica`,
    ],
  });
  for (const invalid of ['http://x/', '127.0.0.1:70000']) {
    expect(await explain('--server', invalid, 'shop', 'user=ann')).toEqual({
      code: 2,
      printed: [],
      errors: [`weir: invalid address '${invalid}': expected HOST:PORT, such as localhost:6071`],
    });
  }
  expect((await explain('--server', unreachable, 'shop')).code).toBe(2);
});
