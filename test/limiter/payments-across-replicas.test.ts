/** A payment is counted in full whichever replica received its zero-hit check, and with or without the required keys. */
import { Redis } from 'ioredis';
import { describe, expect, onTestFinished, test } from 'vitest';
import { startReplica, startReplicaPair } from '../support/replica-pair.ts';

const BUDGET = 'unit: day, requests_per_unit: 5500';
const LIMITS = `domain: pay
descriptors:
  - { key: sliding, rate_limit: { ${BUDGET}, algorithm: sliding_window } }
  - { key: bucket, rate_limit: { unit: year, requests_per_unit: 5500, algorithm: token_bucket } }
  - { key: list, rate_limits: [{ ${BUDGET} }, { unit: month, requests_per_unit: 1000000 }] }
  - { key: plain, rate_limit: { ${BUDGET} } }
  - { key: calls, rate_limit: { unit: day, requests_per_unit: 100 } }
  - { key: slots, concurrent: { requests: 2, expires: 5m }, rate_limit: { ${BUDGET} } }
`;

describe('zero-hit checks at one replica and payments at the other', () => {
  test('6 of 40 requests are allowed, at every kind of limit', async () => {
    const { a, b } = await startReplicaPair(LIMITS);
    for (const key of ['sliding', 'bucket', 'list', 'plain']) {
      let allowed = 0;
      for (let sent = 0; sent < 40; sent += 1) {
        if ((await a.send(`${key}=ann@0`)).status !== 200) continue;
        allowed += 1;
        await b.send(`${key}=ann@1000`);
      }
      expect([key, allowed]).toEqual([key, 6]);
    }
    expect(await b.counts('list=ann')).toEqual([6000, 6000]);
    expect(await b.metrics()).not.toContain('weir_costs_dropped_total{');
  });

  test('a replica that starts later recognizes payments too', async () => {
    const { a, start } = await startReplicaPair(LIMITS);
    await a.send('sliding=ann@0');
    await a.send('sliding=ann@5000');
    await (await start()).send('sliding=ann@1000');
    expect(await a.counts('sliding=ann')).toEqual([6000]);
  });

  test.each([
    ['all-or-nothing', 'list', {}],
    [
      'STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT',
      'plain',
      { STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT: 'true' },
    ],
    ['the over-limit cache', 'list', { LOCAL_CACHE_SIZE_IN_BYTES: '100000' }],
  ])('with %s, a payment beyond the limit blocks no other charge', async (_, key, env) => {
    const { a, b } = await startReplicaPair(LIMITS, env);
    await a.send(`${key}=ann@0`);
    for (const cost of [5000, 1000, 1000]) await b.send(`${key}=ann@${cost} + calls=ann`);
    expect((await a.counts(`${key}=ann`))[0]).toBe(7000);
    expect(await a.counts('calls=ann')).toEqual([3]);
  });

  test('a payment beyond a shadow limit is counted although another limit stops the charges', async () => {
    const limits = `${LIMITS}  - { key: trial, shadow_mode: true, rate_limit: { ${BUDGET} } }
  - { key: closed, rate_limit: { unit: day, requests_per_unit: 0 } }
`;
    const env = { STOP_CACHE_KEY_INCREMENT_WHEN_OVERLIMIT: 'true' };
    const { a, b } = await startReplicaPair(limits, env);
    await a.send('trial=ann@0');
    await a.send('trial=ann@6000');
    await b.send('trial=ann@1000 + closed=ann');
    expect(await a.counts('trial=ann')).toEqual([7000]);
  });

  test('a refund is applied once although a payment beside it is charged again', async () => {
    const { a, b } = await startReplicaPair(LIMITS);
    await a.send('list=ann@0 + calls=ann@10');
    await b.send('list=ann@6000 + calls=ann@-3');
    expect([await a.counts('list=ann'), await a.counts('calls=ann')]).toEqual([[6000, 6000], [7]]);
  });

  test('a payment takes no concurrency slot', async () => {
    const { a, b } = await startReplicaPair(LIMITS);
    await a.send('slots=ann@0');
    await b.send('slots=ann@1000');
    expect((await a.counts('slots=ann')).toSorted((x, y) => x - y)).toEqual([1, 1000]);
  });

  test('a request keeps its concurrency slot when one of its costs turns out to be a payment', async () => {
    const { a, b } = await startReplicaPair(`${LIMITS}  - key: trial
    concurrent: { requests: 5, expires: 5m }
    rate_limits:
      - { ${BUDGET} }
      - { unit: day, requests_per_unit: 1, algorithm: sliding_window, shadow_mode: true }
`);
    await a.send('trial=ann@0');
    await a.send('trial=ann@1');
    expect((await b.send('trial=ann@1')).metadata).toHaveProperty('weir_place');
  });

  test('a payment counts if its marker arrives while the cost is being charged', async () => {
    // A request without an open required key reads the marker in the background.
    const { a, b } = await startReplicaPair(
      `${LIMITS}required_keys: [user]\non_missing_key: open\n`,
    );
    await a.send('sliding=ann@0');
    await a.send('sliding=ann@5000');
    await b.send('sliding=ann@1000');
    expect(await a.counts('sliding=ann')).toEqual([6000]);
  });

  test('a rejected cost consumes nothing at a rule without zero-hit checks', async () => {
    const { a, b } = await startReplicaPair(LIMITS);
    await a.send('list=ann@0');
    expect(await b.allowed('sliding=ann@4000', 3)).toBe(1);
    expect(await a.counts('sliding=ann')).toEqual([4000]);
  });

  test('a marker is two prefixed keys, of which one lasts at least 12 hours', async () => {
    const { a, redis } = await startReplicaPair(LIMITS, { CACHE_KEY_PREFIX: 'weir:' });
    const client = new Redis(redis.port);
    onTestFinished(() => client.disconnect());
    await a.allowed('sliding=ann@0', 3);
    const keys = (await client.keys('*payments*')).toSorted();
    expect(keys).toEqual(['weir:d#payments,3:pay=sliding', 'weir:dnoon#payments,3:pay=sliding']);
    expect(await client.mget(keys)).toEqual(['1', '1']);
    const seconds = await Promise.all(keys.map((key) => client.ttl(key)));
    expect(Math.max(...seconds)).toBeGreaterThan(12 * 3600 - 60);
  });
});

describe('prompt tokens first and completion tokens later', () => {
  const run = async (limits: string, key: string) => {
    const replica = await startReplica(limits);
    let allowedCount = 0;
    for (let sent = 0; sent < 100; sent += 1) {
      if ((await replica.send(`${key}=a@50`)).status !== 200) continue;
      allowedCount += 1;
      await replica.send(`${key}=a@2000`);
    }
    return { answers: allowedCount, metrics: await replica.metrics() };
  };

  test.each(['sliding', 'list', 'bucket'])('`charge: all` allows 3 requests at %s', async (key) => {
    const { answers: allowedCount, metrics } = await run(`charge: all\n${LIMITS}`, key);
    expect(allowedCount).toBe(3);
    expect(metrics).not.toContain('weir_costs_dropped_total{');
  });

  test('without `charge: all`, the metric counts the dropped costs', async () => {
    const { answers: allowedCount, metrics } = await run(LIMITS, 'sliding');
    expect(allowedCount).toBe(30);
    expect(metrics).toContain('weir_costs_dropped_total{domain="pay",rule="sliding"} 27');
  });
});

const required = (mode: string): string => `required_keys: [user]
on_missing_key: ${mode}
on_limit: { problem: true, headers: { x-why: limit, x-wait: "{seconds}" } }
${LIMITS}  - { key: user, rate_limit: { unit: hour, requests_per_unit: 100 } }
  - { key: quota, quota_mode: true, rate_limit: { ${BUDGET} } }
`;
const MISSING = 'weir_unmatched_descriptors_total{domain="pay",cause="key"}';

describe.each(['closed', 'open'])('with on_missing_key: %s', (mode) => {
  test('payments, refunds and slot releases are applied, and not reported as missing a key', async () => {
    const { a, b } = await startReplicaPair(required(mode));
    expect((await a.send('user=ann + plain=a@0')).status).toBe(200);
    await b.send('plain=a@3000');
    await b.send('plain=a');
    await b.send('plain=a@3000 + unlisted=a@3000');
    expect(await a.counts('plain=a')).toEqual([6001]);
    expect((await a.send('user=ann + plain=a@0')).status).toBe(429);

    await a.send('user=ann + sliding=a@4000');
    expect((await b.send('sliding=a@-3000')).status).toBe(200);
    expect(await a.counts('sliding=a')).toEqual([1000]);

    const { metadata } = await a.send('user=ann + slots=a');
    await b.send(`slots=a,weir_place=${metadata.weir_place}@-1`);
    expect((await a.counts('slots=a')).toSorted((x, y) => x - y)).toEqual([0, 1]);

    await b.send('calls=a');
    await expect.poll(async () => (await b.metrics()).includes(`${MISSING} 1\n`)).toBe(true);
  });
});

describe('a request without a closed key', () => {
  test('is rejected even if it looks like a payment, and a reservation is not charged', async () => {
    const { a, b } = await startReplicaPair(required('closed'));
    await a.send('user=ann + plain=a@0 + quota=a@0');
    for (const text of [
      'plain=a@0',
      'plain=a@5',
      'quota=a@5 + quota=b@-1',
      'sliding=a@4000',
      'slots=a',
      'calls=a~1/UNKNOWN',
    ]) {
      expect([text, (await b.send(text)).status]).toEqual([text, 429]);
    }
    expect(await a.counts('sliding=a')).toEqual([0]);
    expect(await a.counts('slots=a')).toEqual([0, 0]);
  });

  test("gets the file's on_limit, and no retry delay", async () => {
    const env = { LIMIT_RETRY_AFTER: 'true', LIMIT_RESPONSE_HEADERS_ENABLED: 'true' };
    const { headers, body, statuses } = await (
      await startReplica(required('closed'), { env })
    ).send('site=all');
    expect(headers).toEqual({ 'content-type': 'application/problem+json', 'x-why': 'limit' });
    expect(JSON.parse(body)).toEqual({
      type: 'about:blank',
      title: 'Too many requests',
      detail: expect.stringContaining('Retrying does not help'),
    });
    expect(statuses).toEqual([{ code: 'OVER_LIMIT' }]);
  });
});
