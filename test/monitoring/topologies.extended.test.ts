/** Each edit is one entry in the history and one line in each replica's log, however the service is deployed. */
import { expect, test } from 'vitest';
import { RateLimitUnit } from '../../src/gen/ratelimit/config/ratelimit/v3/rls_conf_pb.ts';
import { ControlPlane } from '../config/xds/control-plane.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import {
  buildLimits,
  PAIR,
  readEdits,
  readSettledEdits,
  startFleet,
  WITHOUT_REDIS,
} from './real-fleet.ts';

const EDITS = ['20/year (was 50/year)', '50/year (was 1000/year)'];

test.each([
  ['without Redis or ADMIN_PORT', { ...WITHOUT_REDIS, env: { ADMIN_PORT: '' } }],
  ['with workers', { env: { WORKERS: '2' } }],
])('%s, the log has one line', async (_name, options) => {
  await using fleet = await startFleet(options);
  const { a } = fleet;
  for (const requests of [50, 20]) await a.edit(buildLimits(requests));
  await a.awaitLog(/20\/year \(was/);
  if ('WORKERS' in options.env) await expect.poll(() => readEdits(a)).toEqual(EDITS);
  await a.child?.stop('SIGTERM');
  expect(a.child?.output.match(/msg="limits changed".*/g)).toEqual([
    expect.stringContaining('shop user: 50/year (was 1000/year), 20 times lower'),
    expect.stringContaining('shop user: 20/year (was 50/year)'),
  ]);
});

test('an edit through xDS is one entry, and the first or a repeated response is none', async () => {
  using server = new ControlPlane();
  await server.listen(0);
  const publish = (requestsPerUnit: number) => {
    const rule = { key: 'user', rateLimit: { unit: RateLimitUnit.YEAR, requestsPerUnit } };
    server.set([{ name: 'shop', domain: 'shop', descriptors: [rule] }]);
  };
  const env = {
    CONFIG_TYPE: 'GRPC_XDS_SOTW',
    CONFIG_GRPC_XDS_SERVER_URL: `127.0.0.1:${server.port}`,
  };
  await using fleet = await startFleet({ replicas: PAIR, env });
  for (const requests of [1000, 50, 50, 20]) {
    publish(requests);
    await fleet.awaitMetric(new RegExp(`weir_rule_limit.* ${requests}$`));
  }
  for (const replica of fleet.replicas) await expect.poll(() => readEdits(replica)).toEqual(EDITS);
});

test.each(['before', 'after'])(
  'the edits during an outage from %s the start are one entry each',
  async (when) => {
    await using fleet = await startFleet({ replicas: when === 'after' ? PAIR : [] });
    await fleet.server.kill();
    if (when === 'before') fleet.replicas.push(await fleet.start(), await fleet.start());
    for (const requests of [50, 20]) await fleet.edit(buildLimits(requests));
    await using _ = await startRedis({ port: fleet.server.port });
    expect(await readSettledEdits(fleet)).toEqual(EDITS);
  },
);
