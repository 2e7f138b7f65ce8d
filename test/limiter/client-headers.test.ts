/** What clients learn about limits from the standard headers and from problem details. */
import { expect, test } from 'vitest';
import { startAdminReplica } from '../support/admin-replica.ts';
import { ensureTimeInWindow } from '../support/window.ts';

const FILES = {
  'shop.yaml': `domain: shop
on_limit: { problem: true }
descriptors:
  - key: path
    rate_limit: { name: checkout, unit: minute, requests_per_unit: 1 }
  - key: search
    rate_limit: { unit: minute, unit_multiplier: 10, requests_per_unit: 1 }
    on_limit: { body: 'You have {limit}. Go on in {seconds} seconds' }
  - key: user
    rate_limits:
      - { name: burst, unit: second, requests_per_unit: 1000 }
      - { name: 'da"ily', unit: day, requests_per_unit: 10000 }
      - { name: next, unit: day, requests_per_unit: 1, shadow_mode: true }
      - { name: flood, unit: week, requests_per_unit: 1, hidden: true }
  - key: month
    rate_limit: { unit: month, calendar: true, requests_per_unit: 9, algorithm: fixed_window }
  - key: bucket
    rate_limit: { unit: minute, requests_per_unit: 10, algorithm: token_bucket, burst: 3 }
  - key: upload
    concurrent: { requests: 20, expires: 5m }
  - { key: most, rate_limit: { name: most, unit: day, requests_per_unit: 1000000000000000 } }
  - { key: banned, rate_limit: { unit: day, requests_per_unit: 0 } }
  - { key: free, rate_limit: { unlimited: true } }
  - key: rpc
    rate_limit: { name: 'a "call"', unit: day, requests_per_unit: 0 }
    on_limit:
      headers: { content-type: application/json, x-by: '{name}' }
      body: '{"message":"{name} allows {limit}","data":{"after":{seconds},"at":"{time}"}}'
`,
};
const descriptor = (key: string) => [[{ key, value: 'a' }]];
/** Masks times, which differ between runs. */
const maskTimes = (lines: readonly string[]) =>
  lines.map((line) =>
    line
      .replaceAll(/(;t=|retry-after: |retry_after":| in )\d+/g, '$1N')
      .replace(/second\b/, 'seconds'),
  );

test('lists exactly the enforced, visible limits in the policy headers', async () => {
  const { getClientResponse } = await startAdminReplica({
    files: FILES,
    env: { LIMIT_POLICY_HEADERS: 'draft-10' },
  });
  const headers = async (...keys: string[]) =>
    maskTimes(await getClientResponse(keys.flatMap(descriptor)));
  expect(await headers('path', 'user')).toEqual([
    'ratelimit-policy: "checkout";q=1;w=60, "burst";q=1000;w=1, "da\\"ily";q=10000;w=86400',
    'ratelimit: "checkout";r=0;t=N, "burst";r=999;t=N, "da\\"ily";r=9999;t=N',
  ]);
  expect(await headers('bucket', 'upload')).toEqual([
    'ratelimit-policy: "10/minute";q=10;w=60, "20 at once";q=20;qu="concurrent-requests"',
    'ratelimit: "10/minute";r=2;t=N, "20 at once";r=19',
  ]);
  // Structured header integers have at most 15 digits.
  expect(await headers('most')).toEqual([
    'ratelimit-policy: "most";q=999999999999999;w=86400',
    'ratelimit: "most";r=999999999999999;t=N',
  ]);
  const [policy = ''] = await headers('month');
  const days = Number(/w=(\d+)/.exec(policy)?.[1]) / 86_400;
  expect([28, 29, 30, 31]).toContain(days);
  expect(await headers('free')).toEqual([]);
});

test('names the rejecting limit and the retry delay', async () => {
  const { getClientResponse, weir } = await startAdminReplica({ files: FILES });
  await ensureTimeInWindow(60, 4);
  const rejection = async (key: string) => {
    await getClientResponse(descriptor(key));
    return maskTimes(await getClientResponse(descriptor(key)));
  };
  const head = ['content-type: application/problem+json', 'retry-after: N'];
  const type = 'https://iana.org/assignments/http-problem-types#quota-exceeded';
  const body = (detail: string, policies: readonly string[]) =>
    `{"type":"${type}","title":"Too many requests","detail":"${detail}","violated-policies":${JSON.stringify(policies)},"retry_after":N}`;
  expect(await rejection('path')).toEqual([
    ...head,
    body('checkout allows 1/minute. Retry in N seconds.', ['checkout']),
  ]);
  expect(await rejection('search')).toEqual([
    ...head,
    body('You have 1/10 minutes. Go on in N seconds', ['1/10 minutes']),
  ]);
  // Only the hidden limit is exhausted.
  expect(await rejection('user')).toEqual([...head, body('Retry in N seconds.', [])]);
  expect(await rejection('banned')).toEqual([
    head[0],
    '{"type":"about:blank","title":"Too many requests","detail":"Retrying does not help."}',
  ]);
  // A closed domain violates no policy, and reopens before the window ends.
  await weir('override', 'set', 'shop', '--mode', 'closed', '--for', '10s', '--reason', 'rest');
  const [, wait = '', closed = ''] = await getClientResponse(descriptor('search'));
  expect(Number(wait.slice('retry-after: '.length))).toBeLessThanOrEqual(10);
  expect(JSON.parse(closed)).toMatchObject({ 'violated-policies': [] });
  await weir('override', 'clear', 'shop', '--reason', 'done');
  const [, , text = ''] = await getClientResponse(descriptor('rpc'));
  expect(JSON.parse(text)).toMatchObject({
    message: 'a "call" allows 0/day',
    data: { after: expect.any(Number), at: expect.stringMatching(/^\d{4}-.*T00:00:00Z$/) },
  });
});
