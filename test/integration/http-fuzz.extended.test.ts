/**
 * Sends seeded valid and invalid requests to every HTTP port of a real process. FUZZ_RUNS and TEST_SEED select other
 * cases.
 * A cheaper test is test/admin/http/http-servers.test.ts.
 */
import { expect, test } from 'vitest';
import { computeFuzzTimeoutMs, getFuzzRuns } from '../protocol/fuzzing.ts';
import { generateCase } from '../support/clients/http-fuzz-cases.ts';
import { formatHead, parseStatus, sendRaw } from '../support/clients/raw-http.ts';
import { freePort } from '../support/free-ports.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { deriveSeed } from '../support/seeded.ts';
import { startService } from '../support/service.ts';

const RUNS = getFuzzRuns(1200);
/** Cases that run concurrently between two rate limit checks. */
const BATCH = 8;
const LIMIT = 1_000_000_000;
/** Larger requests may be cut off while the client is still sending, which can discard the response. */
const ANSWERED_BYTES_MAX = 16_384;

const limitsFile = (domain: string): string =>
  `domain: ${domain}\ndescriptors:\n  - { key: user, rate_limit: { unit: year, requests_per_unit: ${LIMIT} } }\n`;

test(
  'the process keeps serving and counting, whatever its HTTP ports receive',
  async () => {
    await using redis = await startRedis();
    const admin = await freePort();
    await using service = await startService({
      files: { 'fuzz.yaml': limitsFile('fuzz'), 'control.yaml': limitsFile('control') },
      redisPort: redis.port,
      env: { ADMIN_PORT: String(admin), DEBUG_ALLOWED_HOSTS: 'weir' },
    });
    const ports = { ...service.ports, admin };
    const body = '{"domain":"control","descriptors":[{"entries":[{"key":"user","value":"a"}]}]}';
    const check = formatHead('POST /json', { 'content-length': body.length }) + body;
    const seen = new Set<string>();

    const runCase = async (run: number): Promise<void> => {
      const { port, bytes, ending } = generateCase(deriveSeed(run));
      const response = await sendRaw(ports[port], bytes, { ending });
      const status = parseStatus(response);
      const context = `case ${run}: ${JSON.stringify(bytes.toString('latin1', 0, 400))}`;
      seen.add(`${port} ${status}`);
      expect(response, context).not.toMatch(/^HTTP\/1\.1 500 |^grpc-status: (?:2|13)\r/m);
      if (ending === 'wait' && bytes.length < ANSWERED_BYTES_MAX) {
        expect(status, `${context}\n${service.child.output.slice(-1000)}`).not.toBe(0);
      }
    };

    for (let batch = 1; batch * BATCH <= RUNS; batch += 1) {
      await Promise.all(
        Array.from({ length: BATCH }, (_, index) => runCase(batch * BATCH - index)),
      );
      expect(await sendRaw(ports.http, check)).toContain(`"limitRemaining":${LIMIT - batch},`);
    }

    expect(service.child.output).not.toMatch(/level=error|Warning:/);
    await expect.poll(() => service.metric('weir_http_bodies_bytes')).toBe(0);
    // The cases reach the handlers as well as each layer of rejection.
    const statuses = [200, 400, 403, 404, 405, 415, 429, 501].map((status) => `admin ${status}`);
    expect([...seen]).toEqual(
      expect.arrayContaining([
        ...statuses,
        'http 200',
        'http 400',
        'http 403',
        'debug 200',
        'metrics 200',
      ]),
    );
  },
  computeFuzzTimeoutMs(RUNS * 10),
);
