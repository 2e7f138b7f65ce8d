/** `weir explain` and `weir customer get` begin with the recent rejections of all replicas. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { until } from '../../support/child.ts';
import { startOwnCluster } from '../../support/redis/redis-access.ts';
import { startReplica, startReplicaPair } from '../../support/replica-pair.ts';

const LIMITS = `domain: shop
customer_key: customer
on_limit: { problem: true }
descriptors:
  - key: customer
    rate_limit: { name: yearly, unit: year, requests_per_unit: 1, plans: { pro: 2 } }
    descriptors: [{ key: model, rate_limit: { name: models, unit: year, requests_per_unit: 0 } }]
  - { key: next, rate_limit: { unit: year, requests_per_unit: 0 }, shadow_mode: true }
  - { key: secret, rate_limit: { unit: year, requests_per_unit: 1, hidden: true } }
`;
const REASON = ['--reason', 'test'];

type Replica = Awaited<ReturnType<typeof startReplica>>;

/** Returns the lines about rejections, without times and alignment. On a busy machine, a replica may answer late. */
function readLead(replica: Replica, descriptor: string, command = ['explain'], isOutage = false) {
  const read = async () => {
    const lines = (await replica.weir(...command, 'shop', descriptor)).slice(1).map(String);
    return lines.slice(0, lines.indexOf('')).map((line) =>
      line
        .replaceAll(/ +\d{4}-\d\d-\d\d \d\d:\d\d:\d\d/g, '')
        .trim()
        .replaceAll(/ {2,}/g, ' | '),
    );
  };
  return until(read, (lines) => isOutage || !/no response|timed out/.test(lines.join()));
}

test('adds up two replicas across a reload, and admits an outage', { tags: 'slow' }, async () => {
  const { a, b, redis } = await startReplicaPair(LIMITS);
  expect([await a.allowed('customer=acme', 3), await b.allowed('customer=acme', 4)]).toEqual([
    1, 0,
  ]);
  await b.send('customer=acme,model=\x1b[2J');
  await b.send(`customer=acme,model=${'x'.repeat(100)}`);
  await b.allowed('customer=other', 2);
  writeFileSync(join(b.directory, 'limits.yaml'), LIMITS.replace('pro: 2', 'pro: 2, new: 3'));
  await until(
    () => b.explain('customer=acme'),
    (text) => text.includes('new'),
  );
  await b.send('customer=acme');
  const [head, header, first, ...rest] = await readLead(a, 'customer=acme,model=m', [
    'customer',
    'get',
  ]);
  expect([head, header, first, ...rest.toSorted()]).toEqual([
    'recent rejections on 2 running replicas since UTC:',
    'REQUESTS | REJECTED BY | DESCRIPTOR | FIRST | LAST',
    '7 | the limit yearly (1/year) | customer=acme',
    '1 | the limit models (0/year) | customer=acme,model=\\u001b[2J',
    expect.stringMatching(/^1 \| the limit models \(0\/year\) \| customer=acme,model=x{24}…\w+$/),
  ]);

  await redis.stop();
  const [scope, , row, gap] = await readLead(a, 'customer=acme', ['explain'], true);
  expect([scope, row]).toEqual([
    'recent rejections on 1 running replica since UTC:',
    '2 | the limit yearly (1/year) | customer=acme',
  ]);
  expect(gap).toMatch(/^! other replicas are unreachable: /);
});

test('asks the other replica through a Redis Cluster, with hashed values', {
  tags: 'slow',
}, async () => {
  const env = {
    ...(await startOwnCluster()).env,
    VALUE_HASH_KEY_FILE: join(createLimitsDirectory({ key: '0123456789abcdef' }), 'key'),
  };
  const [a, b] = await Promise.all([startReplica(LIMITS, { env }), startReplica(LIMITS, { env })]);
  await b.send('customer=acme,model=private');
  const lines = await until(
    () => readLead(a, 'customer=acme'),
    ([head]) => head?.includes('2 running') === true,
  );
  expect(lines[2]).toMatch(/^1 \| the limit models \(0\/year\) \| customer=acme,model=[\w-]{22}$/);
});

test('names plans, blocks and shadow mode, and tells a blocked customer unless the limit is hidden', {
  tags: 'slow',
}, async () => {
  const replica = await startReplica(LIMITS, { redisPort: (await startOwnRedis()).port });
  await replica.weir('customer', 'set', 'shop', 'customer=acme', '--plan', 'pro', ...REASON);
  await replica.allowed('customer=acme + next=1', 2);
  expect((await replica.send('customer=acme')).headers).not.toHaveProperty('x-ratelimit-blocked');
  for (const descriptor of ['customer=acme', 'secret=1'])
    await replica.weir('customer', 'block', 'shop', descriptor, ...REASON);
  const { headers, body } = await replica.send('customer=acme');
  expect(headers['x-ratelimit-blocked']).toBe('true');
  expect(JSON.parse(body).detail).toBe('This client is blocked. Retrying does not help.');
  const hidden = await replica.send('secret=1');
  expect([hidden.status, JSON.stringify(hidden).includes('blocked')]).toEqual([429, false]);

  expect((await readLead(replica, 'customer=acme')).slice(2)).toEqual([
    '1 | a block of the client (at yearly) | customer=acme',
    "1 | the customer's limit yearly (2/year) | customer=acme",
    '2 | shadow mode only: the limit next (0/year) | next=1',
  ]);
  expect((await readLead(replica, 'next=1'))[2]).toBe(
    '2 | shadow mode only: the limit next (0/year) | next=1',
  );
  const [, ...json] = await replica.weir('explain', 'shop', 'next=1', '--json');
  expect(JSON.parse(json.join('')).recentRejections).toMatchObject({
    rejections: [{ cause: 'limit', isShadow: true, requests: 2 }],
    gaps: [],
  });
});

test('names a missing required key, without Redis', async () => {
  const replica = await startReplica(`${LIMITS}required_keys: [customer]\n`);
  expect(await readLead(replica, 'secret=1')).toEqual([
    'no rejections recorded on 1 running replica since UTC',
  ]);
  await replica.send('secret=1');
  expect((await readLead(replica, 'secret=1'))[2]).toBe(
    '1 | the lack of the required key customer | secret=1',
  );
});
