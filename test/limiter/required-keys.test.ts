/** `required_keys`: a client cannot bypass a limit by omitting its key. */
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { parseLimits } from '../../src/config/parse-limits.ts';
import { startAdminReplica, startOwnRedis } from '../support/admin-replica.ts';
import { startReplica } from '../support/replica-pair.ts';

const file = (fields: string) => ({
  'shop.yaml': `domain: shop
${fields}
descriptors:
  - { key: user, rate_limit: { unit: day, requests_per_unit: 2 } }
  - { key: site, rate_limit: { unit: day, requests_per_unit: 100 } }
`,
});

test('rejects and counts a request without a required key', async () => {
  const { check, metrics, weir } = await startAdminReplica({
    files: file('required_keys: [user]'),
  });
  expect([await check('user', 'ann'), await check('site', 'a'), await check('site', 'a')]).toEqual([
    200, 429, 429,
  ]);
  expect(await metrics()).toContain(
    'weir_unmatched_descriptors_total{domain="shop",cause="key"} 2',
  );
  // An override takes precedence.
  await weir('override', 'set', 'shop', '--mode', 'open', '--reason', 'wrong keys');
  expect(await check('site', 'a')).toBe(200);
});

test('with on_missing_key: open, applies the other limits and still counts the request', async () => {
  const files = file('required_keys: [user, site]\non_missing_key: open');
  const { check, metrics } = await startAdminReplica({ files });
  const answers = [
    await check('user', 'ann'),
    await check('user', 'ann'),
    await check('user', 'ann'),
  ];
  expect(answers).toEqual([200, 200, 429]);
  expect(await metrics()).toContain(
    'weir_unmatched_descriptors_total{domain="shop",cause="key"} 3',
  );
});

test('with on_missing_key: open, only a possible payment reads payment markers', async () => {
  const { port } = await startOwnRedis();
  const limits = file('required_keys: [tenant]\non_missing_key: open')['shop.yaml'];
  const client = new Redis(port);
  // ioredis fails if another client's command arrives together with the reply to MONITOR, so the replica starts later.
  const monitor = await client.monitor();
  onTestFinished(() => {
    monitor.disconnect();
    client.disconnect();
  });
  const firstRead = new Promise<string>((resolve) => {
    monitor.on('monitor', (_time: string, args: string[]) => {
      const key = args.find((arg) => arg.includes('#payments,'));
      if (key !== undefined) resolve(key);
    });
  });
  const { send } = await startReplica(limits, { redisPort: port });
  await send('user=ann + unlisted=a');
  await send('site=a@5');
  expect(await firstRead).toBe('d#payments,4:shop=site');
});

test.each([
  ['on_missing_key: open', 'on_missing_key has no effect without required_keys'],
  [
    'required_keys:\n  - user\n  -',
    'required_keys has an empty entry, which no request can satisfy: remove it',
  ],
])('reports an ineffective or always rejecting setting: %s', (terms, expected) => {
  const text = file(terms)['shop.yaml'];
  expect(parseLimits('f', text).problems.map(({ message }) => message)).toEqual([expected]);
});
