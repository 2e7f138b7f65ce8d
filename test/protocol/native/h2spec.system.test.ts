import { afterAll, beforeAll, expect, it } from 'vitest';
import type { UnaryHandler } from '../../../src/protocol/rpc-server.ts';
import { runH2spec } from '../../support/clients/h2spec.ts';
import { describeWithH2spec } from '../../support/programs.ts';
import { type StartedNative, startNative, TLS } from './native-fixture.ts';

const PATH = '/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit';
const METHODS = {
  unary: new Map<string, UnaryHandler>([[PATH, (request, call) => call.reply(request)]]),
};
/** A low limit, because h2spec opens one stream more than the limit. */
const CONCURRENT_STREAMS_MAX = 100;

describeWithH2spec('the native listener, under h2spec', (program) => {
  const started: StartedNative[] = [];

  beforeAll(async () => {
    const concurrentStreamsMax = CONCURRENT_STREAMS_MAX;
    started.push(await startNative(METHODS, { concurrentStreamsMax }));
    started.push(await startNative(METHODS, { concurrentStreamsMax, tls: TLS }));
  });

  afterAll(async () => {
    await Promise.all(started.map(({ server }) => server.drain(0)));
  });

  it.each([
    ['generic', 44],
    ['http2', 94],
    ['hpack', 7],
  ])('passes all of its %s tests', async (part, tests) => {
    const report = await runH2spec(program, part, { port: getPort(started[0]), path: PATH });
    expect(report.failures).toBe('');
    expect(report.summary).toBe(`${tests} tests, ${tests} passed, 0 skipped, 0 failed`);
  });

  it('passes all of its tests over TLS', async () => {
    const target = { port: getPort(started[1]), path: PATH, isTls: true };
    const report = await runH2spec(program, '', target);
    expect(report.failures).toBe('');
    expect(report.summary).toMatch(/^(\d+) tests, \1 passed, 0 skipped, 0 failed$/);
  });
});

function getPort(running: StartedNative | undefined): number {
  return running?.port ?? 0;
}
