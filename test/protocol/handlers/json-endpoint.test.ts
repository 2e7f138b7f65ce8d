import { beforeEach, describe, expect, it } from 'vitest';
import {
  createJsonEndpoint,
  type JsonResponse,
} from '../../../src/protocol/handlers/json-endpoint.ts';
import { DEFAULT_RATE_LIMIT_OPTIONS } from '../../support/request-bounds.ts';
import { CountingDecider, THROWING, UNDECIDED, UNSENDABLE } from './counting-decider.ts';
import { RecordingObserver } from './recording-observer.ts';

let decider: CountingDecider;
let observer: RecordingObserver;
beforeEach(() => {
  decider = new CountingDecider();
  observer = new RecordingObserver();
});

const post = (body: string): Promise<JsonResponse> =>
  createJsonEndpoint({ decider, ...DEFAULT_RATE_LIMIT_OPTIONS, observer })(body);
const BAD_REQUEST = {
  status: 400,
  contentType: 'text/plain; charset=utf-8',
  body: expect.stringMatching(/^Bad Request\n[^\n]+\n$/),
};
const decision = (code: string): string =>
  `{"overallCode":"${code}","statuses":[{"code":"${code}",` +
  '"currentLimit":{"requestsPerUnit":1,"unit":"HOUR"},"durationUntilReset":"58s"}]}';

describe('the JSON endpoint', () => {
  // Recorded from envoyproxy/ratelimit, except for the seconds until reset.
  it('returns 200 within the limit and 429 above it, as recorded', async () => {
    const body = '{"domain":"modes","descriptors":[{"entries":[{"key":"hard","value":"j"}]}]}';
    expect(await post(body)).toEqual({
      status: 200,
      contentType: 'application/json',
      body: decision('OK'),
      reason: null,
    });
    expect(await post(body)).toEqual({
      status: 429,
      contentType: 'application/json',
      body: decision('OVER_LIMIT'),
      reason: null,
    });
  });

  it('accepts 64-bit numbers as strings, as recorded', async () => {
    const response = await post(
      '{"domain":"modes","descriptors":[{"entries":[{"key":"hard","value":"k"}],"hitsAddend":"1"}]}',
    );
    expect(response).toMatchObject({ status: 200, body: decision('OK') });
  });

  it.each([
    ['a refund', '"isNegativeHits":true'],
    ['a limit in the request', '"limit":{"requestsPerUnit":1000000,"unit":"DAY"}'],
  ])('accepts %s unless JSON_REFUNDS_AND_LIMITS is false', async (_name, field) => {
    const entries = '"entries":[{"key":"hard","value":"r"}]';
    const body = `{"domain":"modes","descriptors":[{${entries},${field}}]}`;
    expect((await post(body)).status).toBe(200);
    const options = { decider, ...DEFAULT_RATE_LIMIT_OPTIONS, observer };
    const strict = createJsonEndpoint({ ...options, allowsRefundsAndLimits: false });
    const response = await strict(body);
    expect(response).toMatchObject({ status: 403, body: 'Forbidden\n' });
    expect(response.reason).toContain('JSON_REFUNDS_AND_LIMITS=false');
    const mixed = `{"domain":"modes","descriptors":[{${entries}},{${entries},${field}}]}`;
    expect((await strict(mixed)).status).toBe(403);
    const plain = `{"domain":"modes","descriptors":[{${entries.replace('"r"', '"s"')}}]}`;
    expect((await strict(plain)).status).toBe(200);
  });

  it('returns OVER_LIMIT for a request that is too large to read', async () => {
    const response = await post(request('d'.repeat(1_100_000)));
    expect(response).toMatchObject({
      status: 429,
      body: '{"overallCode":"OVER_LIMIT"}',
      reason: null,
    });
    expect([observer.serviceErrors, observer.tooLarge]).toEqual([0, 1]);
    expect(observer.responses).toEqual(['over_limit']);
  });

  it.each([
    ['invalid JSON', '{bad', ''],
    ['an empty domain', '{"domain":""}', 'rate limit domain must not be empty'],
    ['an unknown field', '{"domain":"modes","nope":1}', 'nope'],
  ])('returns 400 for %s, as recorded', async (_name, body, reason) => {
    const response = await post(body);
    expect(response).toMatchObject(BAD_REQUEST);
    expect(response.reason).toContain(reason);
    expect(response.body).toContain(reason);
    expect(response.reason).toMatch(/./);
  });

  it.each([
    ['duplicate object key "domain"', '{"domain":"a","domain":"modes"}'],
    ['descriptors: 5001 exceeds', `{"domain":"d","descriptors":[${'{},'.repeat(5000)}{}]}`],
    [
      'values (REQUEST_DESCRIPTORS_MAX, REQUEST_ENTRIES_MAX)',
      `{"domain":"d","descriptors":[${'{},'.repeat(300_000)}{}]}`,
    ],
    ['values (REQUEST_DESCRIPTORS_MAX', `[${'[[[[[[[[]]]]]]]],'.repeat(20_000)}0]`],
    ['nested more than 16 levels', '['.repeat(5000) + ']'.repeat(5000)],
    [
      'more than 64 distinct field names',
      `{${Array.from({ length: 999 }, (_, index) => `"k${index}":0`).join()}}`,
    ],
    ['not a 64-bit number', request('d', `"hits_addend":"${'9'.repeat(5000)}"`)],
  ])('rejects a body with the reason: %s', async (reason, body) => {
    expect(await post(body)).toMatchObject({
      status: 400,
      reason: expect.stringContaining(reason),
    });
  });

  it('accepts the maximum number of descriptors and entries, with every field set', {
    tags: 'slow',
  }, async () => {
    const { descriptorsMax, entriesMax } = DEFAULT_RATE_LIMIT_OPTIONS.bounds;
    const descriptor = {
      entries: Array.from({ length: entriesMax }, () => ({ key: 'k', value: ',,:' })),
      limit: { requestsPerUnit: 1000, unit: 'DAY', unitMultiplier: 1 },
      hitsAddend: 1,
      isNegativeHits: false,
    };
    const descriptors = Array.from({ length: descriptorsMax }, () => descriptor);
    const response = await post(JSON.stringify({ domain: 'modes', descriptors, hitsAddend: 1 }));
    expect(response).toMatchObject({ contentType: 'application/json', reason: null });
  });

  it('accepts a long value that looks like deeply nested JSON', async () => {
    const entries = [{ key: 'hard', value: `\\"${'{"a":['.repeat(1000)}` }];
    const body = JSON.stringify({ domain: 'modes', descriptors: [{ entries }] });
    expect((await post(body)).status).toBe(200);
  });

  it.each([
    ['an empty body', '', 0, 0],
    ['a list', '[]', 0, 0],
    ['a very deep body', '['.repeat(100_000), 0, 0],
    ['a service without limits', request('unloaded'), 1, 0],
    ['an unavailable store', request('storeless'), 0, 1],
    ['a lone surrogate', '{"domain":"\\ud800","descriptors":[{}]}', 0, 0],
    ['an unknown unit name', request('d', '"limit":{"unit":"FORTNIGHT"}'), 0, 0],
    ['an unknown unit number', request('d', '"limit":{"unit":99}'), 1, 0],
    ['an unknown override unit', request('d', '"limit":{"unit":"UNKNOWN"}'), 1, 0],
    ['too many descriptors', `{"domain":"d","descriptors":[${'{},'.repeat(256)}{}]}`, 1, 0],
    [
      'too many entries',
      `{"domain":"d","descriptors":[{},{"entries":[${'{},'.repeat(160)}{}]}]}`,
      1,
      0,
    ],
    ['too many values', `{"domain":"d","descriptors":[${'{},'.repeat(50_000)}{}]}`, 1, 0],
    ['descriptors that are not an array', '{"domain":"d","descriptors":{"entries":[]}}', 0, 0],
    ['an oversized domain', request('d'.repeat(1025)), 1, 0],
  ])('returns 400 for %s', async (_name, body, serviceErrors, storeErrors) => {
    const response = await post(body);
    expect(response).toMatchObject(BAD_REQUEST);
    expect(response.reason).toMatch(/./);
    expect([observer.serviceErrors, observer.storeErrors]).toEqual([serviceErrors, storeErrors]);
    expect(observer.internalErrors).toEqual([]);
    const expectedKind = body.includes('unloaded') ? 'internal_error' : 'refused';
    expect(observer.responses).toEqual([storeErrors === 1 ? 'store_error' : expectedKind]);
    expect(observer.jsonResponses).toBe(1);
  });

  it('returns 500 with the decision if its code is UNKNOWN', async () => {
    const response = await post(request(UNDECIDED));
    expect(response).toMatchObject({ status: 500, contentType: 'application/json' });
    expect(response.body).toContain('"statuses"');
  });

  it.each([THROWING, UNSENDABLE])('returns 500 if the decider has a bug (%s)', async (domain) => {
    expect(await post(request(domain))).toEqual({
      status: 500,
      contentType: 'text/plain; charset=utf-8',
      body: 'Internal Server Error\n',
      reason: 'internal error',
    });
    expect(observer.internalErrors).toHaveLength(1);
    expect(observer.responses).toEqual(['internal_error']);
  });
});

function request(domain: string, extraFields = '"hitsAddend":"1"'): string {
  return `{"domain":"${domain}","descriptors":[{"entries":[{"key":"k","value":"v"}],${extraFields}}]}`;
}
