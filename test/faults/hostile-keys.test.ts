/**
 * Sends caller-controlled values through the service to a real Redis. No value may reach another counter, become part
 * of a script or command, or break a log or metrics line.
 */
import { Client, credentials, status } from '@grpc/grpc-js';
import { expect, test } from 'vitest';
import { SHOULD_RATE_LIMIT } from '../../src/protocol/handlers/should-rate-limit.ts';
import { requestBytes } from '../support/clients/request-bytes.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { startService } from '../support/service.ts';
import { buildShopOptions, withRedis } from './harness.ts';

const SHOP = `
domain: shop
descriptors:
  - key: user
    detailed_metric: true
    rate_limit: { unit: year, requests_per_unit: 4000000000 }
  - key: user_a
    rate_limit: { unit: year, requests_per_unit: 4000000000 }
`;
const HOSTILE = [
  'a\r\nSET bystander gone\r\n',
  '*1\r\n$8\r\nFLUSHALL\r\n',
  'a\0b',
  '\0',
  '"\'`\\',
  `' .. redis.call('FLUSHALL') .. '`,
  ']] redis.call("FLUSHALL") --[[',
  "redis.call('DEL', 'bystander')",
  '{bystander}',
  'bystander',
  'weir:health',
  'weir:sequence:0',
  '%0d%0a',
  '\u2028\u2029\u0085',
  '\u001b[2J\u001b[31m',
  '\u202egnirts',
  '😀',
  'e\u0301',
  '\u00e9',
  'a} 1\nweir_store_healthy{store="redis"} 0\n#',
  ' ',
  'a',
  '_a',
  'A',
  '4:shop,4:user=a',
  '*',
  'x'.repeat(64 * 1024),
  `${'x'.repeat(64 * 1024 - 1)}y`,
];
/** REQUEST_KEY_BYTES_MAX is below this length and far above the short values. */
const KEY_BYTES_MAX = 64 * 1024;
const PLACEHOLDER = 'PLACE';
const NOT_UTF8 = [[0xff], [0xfe], [0xc0, 0x80], [0xed, 0xa0, 0x80], [0xf5, 0x80, 0x80, 0x80]];
/** JSON can encode these, but UTF-8 cannot. */
const LONE_SURROGATES = ['\\ud800', '\\udfff'];

function buildMessage(key: string, value: string, hitsAddend: number): Buffer {
  const json = { domain: 'shop', descriptors: [{ entries: [{ key, value }] }], hitsAddend };
  return Buffer.from(requestBytes(json));
}

/** Builds a message that contains invalid UTF-8. */
function buildInvalidUtf8Message(bytes: readonly number[]): Buffer {
  const placeholder = PLACEHOLDER.slice(0, bytes.length);
  const message = buildMessage('user', placeholder, 1);
  message.set(bytes, message.indexOf(placeholder));
  return message;
}

/** Resolves to the gRPC status. */
function send(client: Client, message: Buffer): Promise<number> {
  const identity = (bytes: Buffer): Buffer => bytes;
  return new Promise((resolve) => {
    client.makeUnaryRequest(SHOULD_RATE_LIMIT, identity, identity, message, (error) =>
      resolve(error?.code ?? status.OK),
    );
  });
}

test('treats caller-controlled values as data in Redis, the log and the metrics', async () => {
  await using redis = await startRedis();
  const options = buildShopOptions({
    redisPort: redis.port,
    files: { 'shop.yaml': SHOP },
    env: { REDIS_TIMEOUT: '5s', LOG_LEVEL: 'debug' },
  });
  await using service = await startService(options);
  const client = new Client(`127.0.0.1:${service.ports.grpc}`, credentials.createInsecure());
  await withRedis(redis.port, (connection) => connection.set('bystander', 'untouched'));
  // Each value has a distinct hit count, which identifies its counter.
  for (const [index, value] of HOSTILE.entries()) {
    expect(await send(client, buildMessage('user', value, index + 1))).toBe(status.OK);
    const asKey = value.length < KEY_BYTES_MAX ? status.OK : status.INVALID_ARGUMENT;
    expect(await send(client, buildMessage(value, 'user', 1))).toBe(asKey);
  }
  // Values are bytes, so each invalid sequence has its own counter.
  for (const bytes of NOT_UTF8) {
    expect(await send(client, buildInvalidUtf8Message(bytes))).toBe(status.OK);
  }
  for (const escaped of LONE_SURROGATES) {
    const entry = `{ "key": "user", "value": "${escaped}" }`;
    const body = `{ "domain": "shop", "descriptors": [{ "entries": [${entry}] }] }`;
    const answer = await fetch(`http://127.0.0.1:${service.ports.http}/json`, {
      method: 'POST',
      body,
    });
    expect(answer.status).toBe(400);
  }
  client.close();
  const { counts, others, commands } = await withRedis(redis.port, async (connection) => {
    const keys = (await connection.keys('*')).filter(
      (key) => !/^weir:(?:sequence:|serving|limits|traffic)|weir:ready/.test(key),
    );
    const found = await Promise.all(
      keys.map(async (key) => [key, await connection.get(key)] as const),
    );
    const isOther = ([key]: readonly [string, string | null]) => key === 'bystander';
    return {
      counts: found.filter((entry) => !isOther(entry)).map(([, count]) => Number(count)),
      others: found.filter(isOther).map(([, value]) => value),
      commands: await connection.info('commandstats'),
    };
  });
  const expected = [...HOSTILE.map((_, index) => index + 1), ...NOT_UTF8.map(() => 1)];
  expect(counts.toSorted((a, b) => a - b)).toEqual(expected.toSorted((a, b) => a - b));
  expect(others).toEqual(['untouched']);
  expect(commands).not.toMatch(/cmdstat_(?:flushall|flushdb|del|config)/);
  const lines = service.child.output.trimEnd().split('\n');
  expect(lines.filter((line) => !/^time="[^"]+" level=[a-z]+ msg="/.test(line))).toEqual([]);
  const page = (await service.get('metrics', '/metrics')).trimEnd().split('\n');
  const sample = /^[a-z_]\w*(?:\{(?:\w+="(?:[^"\\\n]|\\["\\n])*",?)*\})? [-+.\deE]+(?:Inf|NaN)?$/;
  expect(page.filter((line) => !/^(?:# .*)?$/.test(line) && !sample.test(line))).toEqual([]);
  expect(await service.metric('weir_store_healthy{store="redis"}')).toBe(1);
});
