/** What clients learn about limits from the standard headers and from problem details. */
import { expect, test } from 'vitest';
import { Code } from '../../src/core/verdict/response.ts';
import type { LimiterOptions } from '../../src/limiter/limiter.ts';
import { runScenario } from './scenario.ts';

const CLOSED = 'unit: day, requests_per_unit: 0';
const FILE = `on_limit: { problem: true }
descriptors:
  - { key: path, rate_limit: { name: checkout, unit: minute, requests_per_unit: 1 } }
  - { key: tick, rate_limit: { unit: second, requests_per_unit: 1 } }
  - { key: login, on_store_failure: local, rate_limit: { unit: hour, requests_per_unit: 1, block_for: 2h } }
  - key: search
    rate_limit: { unit: minute, unit_multiplier: 10, requests_per_unit: 1 }
    on_limit: { body: 'You have {limit} for {seconds} s', headers: { retry-after: '7' } }
  - key: user
    rate_limits:
      - { name: burst, unit: second, requests_per_unit: 1000 }
      - { name: 'da"ily', unit: day, requests_per_unit: 10000 }
      - { name: next, unit: day, requests_per_unit: 1, shadow_mode: true }
      - { name: flood, unit: hour, requests_per_unit: 1, hidden: true }
  - key: secret
    rate_limit: { unit: hour, requests_per_unit: 1, hidden: true }
    on_limit: { problem: false, body: '{limit}', headers: { x-by: '{name}', x-wait: '{seconds}' } }
  - { key: day, rate_limit: { name: checkout, unit: day, requests_per_unit: 2 } }
  - { key: month, rate_limit: { unit: month, calendar: true, requests_per_unit: 9 } }
  - { key: bucket, rate_limit: { unit: minute, requests_per_unit: 10, algorithm: token_bucket, burst: 3 } }
  - { key: upload, concurrent: { requests: 20, expires: 5m } }
  - { key: main, quota_mode: true, rate_limits: [{ unit: day, requests_per_unit: 9 }, { unit: hour, requests_per_unit: 2, shadow_mode: true }] }
  - { key: spare, quota_mode: true, rate_limit: { unit: day, requests_per_unit: 5 } }
  - { key: most, rate_limit: { name: most, unit: day, requests_per_unit: 1000000000000000 } }
  - { key: banned, rate_limit: { ${CLOSED} } }
  - { key: free, rate_limit: { unlimited: true } }
  - { key: text, rate_limit: { ${CLOSED} }, on_limit: { problem: false, body: 'Send {"a"}' } }
  - { key: bare, rate_limit: { ${CLOSED} }, on_limit: { problem: false, headers: { x-a: b } } }
  - key: rpc
    rate_limit: { name: 'a "call"', ${CLOSED} }
    on_limit:
      headers: { x-by: '{name}', content-type: application/json }
      body: ' { "message":"{name} allows {limit}","after":{seconds},"at":"{time}"}'`;

test.each([
  [
    'path=a;user=a',
    '"checkout";q=1;w=60, "burst";q=1000;w=1, "da\\"ily";q=10000;w=86400',
    '"checkout";r=0;t=60, "burst";r=999;t=1, "da\\"ily";r=9999;t=79200',
  ],
  [
    'bucket=a;upload=a',
    '"10/minute";q=10;w=60, "20 at once";q=20;qu="concurrent-requests"',
    '"10/minute";r=2;t=6, "20 at once";r=19',
  ],
  // Structured header integers have at most 15 digits.
  ['most=a', '"most";q=999999999999999;w=86400', '"most";r=999999999999999;t=79200'],
  ['month=a', '"9/month";q=9;w=2678400', '"9/month";r=8;t=1893600'],
  // Limits with one name show the least remaining quota, and then the longest wait.
  ['day=a;path=a', '"checkout";q=1;w=60', '"checkout";r=0;t=60'],
  ['path=a;day=a', '"checkout";q=1;w=60', '"checkout";r=0;t=60'],
  ['day=a@2;path=a', '"checkout";q=2;w=86400', '"checkout";r=0;t=79200'],
  ['path=a;day=a@2', '"checkout";q=2;w=86400', '"checkout";r=0;t=79200'],
  // A limit in shadow mode does not make its quota group look fuller.
  ['main=a;spare=a', '"9/day";q=9;w=86400', '"9/day";r=8;t=79200'],
  ['free=a;other=a;banned=a@-1'],
])('the policy headers of %s list the enforced, visible limits', (request, ...values) => {
  const headers = { response: null, request: null, perUnit: false, policy: true };
  const { responseHeaders } = runScenario(FILE, request, { headers }).response;
  expect(responseHeaders ?? []).toEqual(
    values.map((value, index) => ({ key: ['ratelimit-policy', 'ratelimit'][index], value })),
  );
});

test.each([
  ['day=a;most=a', '2', '1'],
  ['most=a;day=a', '2', '1'],
  ['upload=a;day=a', '2', '1'],
  ['day=a@2;banned=a@0 rejected', '0', '0', 'application/problem+json'],
  ['day=a@2;banned=a@-1', '2', '0'],
])('the per-unit headers of %s show the first of the tightest limits', (request, ...values) => {
  const headers = { response: null, request: null, perUnit: true };
  const { responseHeaders } = runScenario(FILE, request, { headers }).response;
  expect(responseHeaders?.map(({ value }) => value)).toEqual(values);
});

const PROBLEM = 'content-type: application/problem+json';
const IS_BLOCKED = 'x-ratelimit-blocked: true';
const BLOCKED = 'This client is blocked. Retrying does not help.';
const formatFinal = (detail: string) =>
  `{"type":"about:blank","title":"Too many requests","detail":"${detail}"}`;
const listProblem = (detail: string, seconds: number, ...policies: string[]) => [
  PROBLEM,
  `retry-after: ${seconds}`,
  `{"type":"https://iana.org/assignments/http-problem-types#quota-exceeded","title":"Too many requests","detail":"${detail}","violated-policies":${JSON.stringify(policies)},"retry_after":${seconds}}`,
];
const block = (key: string) => `customer ${key}=a blocked, ${key}=a`;

test.each([
  [
    'path=a@2;tick=a',
    listProblem('checkout allows 1/minute. Retry in 60 seconds.', 60, 'checkout'),
  ],
  ['tick=a@2', listProblem('The limit is 1/second. Retry in 1 second.', 1, '1/second')],
  ['search=a@2', listProblem('You have 1/10 minutes for 7 s', 7, '1/10 minutes')],
  ['user=a, user=a', listProblem('Retry in 3600 seconds.', 3600)],
  ['force closed, day=a', listProblem('Retry in 3600 seconds.', 3600)],
  [
    'login=a@2 rejected lockout, down, login=a',
    listProblem('The limit is 1/hour. Retry in 7200 seconds.', 7200, '1/hour'),
  ],
  ['banned=a;path=a@2', [PROBLEM, formatFinal('Retrying does not help.')]],
  ['secret=a@2', ['x-wait: 3600', 'retry-after: 3600', '']],
  [
    'rpc=a',
    [
      'content-type: application/json',
      'x-by: a "call"',
      'retry-after: 79200',
      ' { "message":"a \\"call\\" allows 0/day","after":79200,"at":"2030-01-11T00:00:00Z"}',
    ],
  ],
  [`${block('day')};path=a`, [PROBLEM, IS_BLOCKED, formatFinal(BLOCKED)]],
  [`force closed, ${block('bare')}`, ['x-a: b', 'retry-after: 3600', '']],
  [block('path'), [PROBLEM, IS_BLOCKED, formatFinal(BLOCKED)]],
  [block('text'), ['retry-after: 79200', IS_BLOCKED, BLOCKED]],
  [block('bare'), ['x-a: b', 'retry-after: 79200', IS_BLOCKED, '']],
  [block('secret'), ['x-wait: 3600', 'retry-after: 3600', '']],
  [
    block('rpc'),
    [
      'content-type: application/json',
      'retry-after: 79200',
      IS_BLOCKED,
      `{"error":{"message":"${BLOCKED}","code":"blocked"}}`,
    ],
  ],
])('the rejection after %s', (steps, expected) => {
  const { responseHeaders, rawBody } = runScenario(FILE, `${steps} rejected`).response;
  const lines = responseHeaders?.map(({ key, value }) => `${key}: ${value}`) ?? [];
  expect([...lines.toSorted(), rawBody]).toEqual([
    ...expected.slice(0, -1).toSorted(),
    expected.at(-1),
  ]);
});

test.each([
  ["{ body: No, headers: { x-a: b, x-wait: '{seconds}', retry-after: '7' } }", 'x-a: b', 'No'],
  ["{ body: '{seconds}', headers: { x-a: b } }", 'x-a: b', ''],
  ['{ problem: true, body: No }', PROBLEM, formatFinal('No')],
  [
    '{ problem: true }',
    PROBLEM,
    formatFinal('The request lacks a value that rate limiting requires. Retrying does not help.'),
  ],
])('a request without a required key gets no delay from on_limit: %s', (onLimit, header, body) => {
  const file = `required_keys: [user]\non_limit: ${onLimit}\ndescriptors: [{ key: user }]`;
  const [key, value] = header.split(': ');
  expect(runScenario(file, 'site=a;site=b@-1 rejected keyless').response).toMatchObject({
    responseHeaders: [{ key, value }],
    rawBody: body,
    statuses: [
      { code: Code.OVER_LIMIT, rule: null },
      { code: Code.OK, rule: null },
    ],
  });
});

const NAMES = { limit: 'limit', remaining: 'remaining', reset: 'reset' };
test.each<[string, string, Partial<LimiterOptions>, object]>([
  [
    'a block without on_limit',
    `${block('k')} rejected`,
    {},
    { responseHeaders: [{ key: 'x-ratelimit-blocked' }], rawBody: '' },
  ],
  [
    'a missing key',
    'with required_keys: [u], k=a rejected keyless',
    { addsMetadata: true },
    { dynamicMetadata: { domain: 'd' }, rawBody: '' },
  ],
  [
    'a missing key in shadow mode',
    'with required_keys: [u], with on_limit: { body: No }, with SHADOW_MODE, k=a keyless',
    {},
    { dynamicMetadata: null, rawBody: '' },
  ],
  [
    'an outage with metadata',
    'down, k=a',
    { addsMetadata: true },
    { dynamicMetadata: { degraded: 'unavailable' }, responseHeaders: null },
  ],
  [
    'an outage with headers',
    'down, k=a',
    { headers: { response: NAMES, request: NAMES, perUnit: false } },
    {
      responseHeaders: [{}, {}, {}, { value: 'unavailable' }],
      requestHeaders: [{}, { value: '8' }, {}],
    },
  ],
])('the response to %s has only the enabled parts', (_, steps, options, expected) => {
  const file =
    'descriptors: [{ key: k, on_store_failure: local, rate_limit: { unit: day, requests_per_unit: 9 } }]';
  expect(runScenario(file, steps, { addsRetryAfter: false, ...options }).response).toMatchObject(
    expected,
  );
});
