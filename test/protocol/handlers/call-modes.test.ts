/** The request's `quota_mode` on both gRPC listeners and `/json`, and what an operator sees of it. */
import { describe, expect, test } from 'vitest';
import { requestBytes } from '../../support/clients/request-bytes.ts';
import { RlsClient } from '../../support/clients/rls-client.ts';
import { startInProcessService } from '../../support/in-process-service.ts';
import { formatRequest, startReplica } from '../../support/replica-pair.ts';
import { NO_TERMINAL } from '../../support/terminal.ts';

const LIMITS = `domain: shop
required_keys: [user]
descriptors:
  - { key: user, rate_limit: { unit: day, requests_per_unit: 10, algorithm: sliding_window } }
`;
const files = { 'shop.yaml': LIMITS };
const build = (text: string, domain = 'shop') => JSON.parse(formatRequest(domain, text));

describe.each(['native', 'grpc-js'])('the %s listener', (listener) => {
  const env = { GRPC_LISTENER: listener };

  test('repeats the mode in every response, except DEFAULT', async () => {
    await using service = await startInProcessService({ files, env });
    using client = new RlsClient(service.ports.grpc);
    for (const quotaMode of ['CHECK_AND_CONSUME', 'CHECK', 'CONSUME', undefined]) {
      const prefix = quotaMode === undefined ? '' : `${quotaMode} `;
      const requests = ['user=ann', 'user=bob@11', 'path=/'].map((text) => build(prefix + text));
      for (const request of [...requests, build(`${prefix}user=ann`, 'unknown')]) {
        const response: object = await client.decide(request);
        expect((response as { quotaMode?: string }).quotaMode).toBe(quotaMode);
      }
    }
  });

  test('fails an unknown mode and a refund in a CHECK, and charges nothing', async () => {
    await using service = await startInProcessService({ files, env });
    using client = new RlsClient(service.ports.grpc);
    expect(await client.shouldRateLimit({ ...build('user=ann'), quotaMode: 4 })).toEqual({
      error: { code: 2, message: 'unsupported quota mode: 4' },
    });
    expect(await client.shouldRateLimit(build('CHECK user=ann + user=bob@-1'))).toEqual({
      error: { code: 2, message: 'is_negative_hits is not supported in CHECK quota mode' },
    });
    expect(await service.metricSum('ratelimit_service_should_rate_limit_error')).toBe(2);
    expect((await client.decide(build('CHECK user=ann'))).statuses[0]?.limitRemaining).toBe(10);
  });

  test('counts every unknown field, and still decides the request', async () => {
    await using service = await startInProcessService({ files, env });
    using client = new RlsClient(service.ports.grpc);
    const request = Buffer.concat([requestBytes(build('user=ann')), Buffer.of(9 << 3, 1)]);
    for (let sent = 0; sent < 3; sent++) await client.sendEncoded(request);
    expect((await client.decide(build('CHECK user=ann'))).statuses[0]?.limitRemaining).toBe(7);
    expect(await service.metric('weir_request_unknown_fields_total')).toBe(3);
  });
});

test('the grpc-js listener repeats the mode of an oversized request', async () => {
  const env = { GRPC_LISTENER: 'grpc-js', REQUEST_MESSAGE_BYTES_MAX: '100' };
  await using service = await startInProcessService({ files, env });
  using client = new RlsClient(service.ports.grpc);
  const long = 'x'.repeat(200);
  expect(await client.decide(build(`CHECK user=${long}`))).toEqual({
    overallCode: 'OVER_LIMIT',
    quotaMode: 'CHECK',
  });
  // A refund ends with the same bytes as the mode CHECK_AND_CONSUME.
  expect(await client.decide(build(`user=${long}@-1`))).toEqual({ overallCode: 'OVER_LIMIT' });
});

test('/json takes the mode in each spelling, and repeats it by name', async () => {
  const { json } = await startReplica(LIMITS);
  const post = async (text: string, mode: object) => {
    const { status, body } = await json(JSON.stringify({ ...build(text), ...mode }));
    return [status, status === 400 ? body : JSON.parse(body).quotaMode];
  };
  expect(await post('user=ann@10', { quotaMode: 'CHECK' })).toEqual([200, 'CHECK']);
  expect(await post('user=ann@7', { quota_mode: 3 })).toEqual([200, 'CONSUME']);
  expect(await post('user=ann@4', { quota_mode: 'CHECK' })).toEqual([429, 'CHECK']);
  expect(await post('user=ann@3', { quotaMode: 'DEFAULT' })).toEqual([200, undefined]);
  expect(await post('user=ann', { quotaMode: 7 })).toEqual([
    400,
    'Bad Request\nunsupported quota mode: 7\n',
  ]);
});

test('weir tail shows the mode', { tags: 'slow' }, async () => {
  const { send, tail } = await startReplica(LIMITS);
  const lines: string[] = [];
  const stop = new AbortController();
  const done = tail({ ...NO_TERMINAL, signal: stop.signal }, lines, []);
  await expect.poll(async () => (await send('CHECK user=ann@11'), lines.length)).toBeGreaterThan(0);
  stop.abort();
  await done;
  expect(lines[0]).toMatch(/over_limit {2}CHECK shop user=ann {2}user: 0 of 10/);
});

test('costs that are dropped after a CHECK are a warning', { tags: 'slow' }, async () => {
  const { allowed, weir } = await startReplica(LIMITS);
  await allowed('user=ann@7', 6);
  await expect
    .poll(async () => (await weir('status')).join('\n'))
    .toMatch(/^0\n.*Declare them as upfront or reported/s);
  await allowed('CHECK user=ann', 1);
  await allowed('user=ann@7', 1);
  await expect
    .poll(async () => (await weir('status')).join('\n'))
    .toMatch(/^1\n.*set stream_done_quota_mode: CONSUME/s);
});
