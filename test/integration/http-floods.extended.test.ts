/** Opens many connections from one client to the HTTP port of a running service. */
import { readFileSync } from 'node:fs';
import { get } from 'node:http';
import { connect, type Socket } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { startRedis } from '../support/redis/redis-server.ts';
import { type Service, startService } from '../support/service.ts';

const IDLE = 600;
/** More than the per-address connection limit, so these evict idle connections and each other. */
const UNFINISHED = 600;
const BODY_BYTES = 1_048_576;
const SENT = Buffer.alloc(262_144, 'x');
const GROWTH_MIB_MAX = 64;
const ORDINARY = 1000;
const REQUEST = JSON.stringify({
  domain: 'shop',
  descriptors: [{ entries: [{ key: 'user', value: 'x'.repeat(10_000) }] }],
});

function open(port: number): Promise<Socket> {
  const socket = connect(port, '127.0.0.1');
  onTestFinished(() => void socket.destroy());
  socket.on('error', () => {});
  socket.resume();
  return new Promise((resolve) => {
    socket.once('connect', () => resolve(socket));
    socket.once('close', () => resolve(socket));
  });
}

/** Uses a new connection, as a probe does. */
function probe(port: number, path: string): Promise<number> {
  return new Promise((resolve, reject) => {
    get({ port, host: '127.0.0.1', path, agent: false }, (response) => {
      response.resume();
      resolve(response.statusCode ?? 0);
    }).once('error', reject);
  });
}

async function postJson(port: number): Promise<number> {
  const answer = await fetch(`http://127.0.0.1:${port}/json`, { method: 'POST', body: REQUEST });
  await answer.arrayBuffer();
  return answer.status;
}

async function expectProbed(port: number): Promise<void> {
  for (const path of ['/healthcheck', '/livez', '/ready'])
    expect(await probe(port, path)).toBe(200);
}

function readMemoryMib({ child }: Service): number {
  const status = readFileSync(`/proc/${child.pid}/status`, 'utf8');
  return Number(/VmRSS:\s+(\d+)/.exec(status)?.[1]) / 1024;
}

test.each([1, 2])('answers probes and bounds memory with WORKERS=%i', async (workers) => {
  await using redis = await startRedis();
  await using service = await startService({
    files: { 'shop.yaml': 'domain: shop\ndescriptors: []\n' },
    redisPort: redis.port,
    env: { WORKERS: String(workers) },
  });
  const { http } = service.ports;
  await expectProbed(http);
  // V8 grows its young generation under any first load, so growth is measured afterward.
  for (let index = 0; index < ORDINARY; index += 1) expect(await postJson(http)).toBe(200);
  const before = readMemoryMib(service);
  for (let index = 0; index < IDLE; index += 1) await open(http);
  await expectProbed(http);
  const head = `POST /json HTTP/1.1\r\nhost: x\r\ncontent-length: ${BODY_BYTES}\r\n\r\n`;
  for (let index = 0; index < UNFINISHED; index += 1) {
    const socket = await open(http);
    socket.write(head);
    socket.write(SENT);
    if (index % 150 === 0) await expectProbed(http);
  }
  await expectProbed(http);
  expect(readMemoryMib(service) - before).toBeLessThan(GROWTH_MIB_MAX);
  expect(await service.metricSum('weir_http_bounds_met_total', 'port="http"')).toBeGreaterThan(
    IDLE,
  );
});
