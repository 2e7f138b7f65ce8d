/** `weir explain DOMAIN ID` still names the limit that rejected a client after every replica has been replaced. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { type RealFleet, type ReplicaOptions, startFleet } from '../../monitoring/real-fleet.ts';
import { PREFIXED_RULES } from '../../support/docs/redis-user.ts';
import { StallWatch } from '../../support/runner/stall-watch.ts';
import { expectUnlessStalled } from '../../support/timing.ts';
import { until } from '../../support/waiting.ts';

const limits = `domain: shop
customer_key: customer
descriptors:
  - { key: user, rate_limit: { name: per-user, unit: second, requests_per_unit: 1 } }
  - { key: address, rate_limit: { name: per-address, unit: year, requests_per_unit: 1000 } }`;
const REQUEST = 'user=ann + address=192.0.2.7';

/** Gets at least one rejection from each replica, and returns their number. */
async function exhaust({ replicas }: RealFleet): Promise<number> {
  let rejected = 0;
  for (const replica of replicas) {
    const send = async () => 3 - (await replica.send(REQUEST, 3));
    rejected += await until(send, (count) => count > 0);
  }
  return rejected;
}

/** As in Kubernetes, each new replica starts before an old one stops. */
async function rollOut(fleet: RealFleet, own: ReplicaOptions = {}): Promise<void> {
  for (const [index, old] of fleet.replicas.entries()) {
    fleet.replicas[index] = await fleet.start(own);
    await old.child?.stop('SIGTERM');
  }
}

/** On a busy machine, a replica may answer late. */
function explain({ a }: RealFleet, id: string): Promise<string> {
  return until(
    () => a.run(`weir explain shop ${id}`),
    (text) => !/no response|timed out/.test(text),
  );
}

const readCount = (text: string): number => Number(/(\d+) +the limit per-user /.exec(text)?.[1]);

test('rejections outlast two rollouts and their window, also from two workers', async () => {
  await using watch = new StallWatch();
  await using fleet = await startFleet({ limits, replicas: [{ env: { WORKERS: '2' } }, {}] });
  const first = await exhaust(fleet);
  await rollOut(fleet);
  const rejected = first + (await exhaust(fleet));
  await rollOut(fleet);

  // The verdict on the next request goes when the window resets.
  await until(
    () => explain(fleet, 'user=ann'),
    (text) => !text.includes('next request:'),
  );
  const [text, ofAddress] = await Promise.all([explain(fleet, 'ann'), explain(fleet, '192.0.2.7')]);
  expectUnlessStalled(watch.wasStalled, () => {
    expect(readCount(text), text).toBe(rejected);
    expect(text).toContain(', and on 4 stopped replicas:');
    expect(text).not.toMatch(/^!/m);
    expect(ofAddress).toMatch(/^! stopped replicas kept each rejection only under the descriptor/m);
  });
  const stored = await fleet.redis.xrange('weir:overrides:rejections{weir:overrides}', '-', '+');
  expect(stored.join()).not.toContain('192.0.2.7');
});

test("with the guide's ACL, a prefix and hashing, a replica keeps only hashed values", async () => {
  await using watch = new StallWatch();
  await using fleet = await startFleet({ limits, replicas: [] });
  await fleet.redis.call('ACL', 'SETUSER', 'weir', ...PREFIXED_RULES);
  const env = {
    REDIS_AUTH: 'weir:password',
    CACHE_KEY_PREFIX: 'weir:',
    VALUE_HASH_KEY_FILE: join(createLimitsDirectory({ key: '0123456789abcdef' }), 'key'),
  };
  fleet.replicas.push(await fleet.start({ env }));
  const rejected = await exhaust(fleet);
  await rollOut(fleet, { env });

  const text = await explain(fleet, 'ann');
  expectUnlessStalled(watch.wasStalled, () => expect(readCount(text), text).toBe(rejected));
  const [key = ''] = await fleet.redis.keys('weir:weir:*rejections*');
  expect((await fleet.redis.xrange(key, '-', '+')).join()).not.toContain('"ann"');
});
