/** The supervisor as main.ts composes it, with peer-process.ts as its workers. */
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { composeSupervisor } from '../../../src/service/workers/compose-supervisor.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { freeServicePorts, isListening, type ServicePorts } from '../../support/service.ts';
import { parseTestSettings } from '../../support/settings.ts';

const SCRIPT = new URL('peer-process.ts', import.meta.url);
/** The cache spares each worker from loading the TypeScript stripper. */
const { PATH, NODE_COMPILE_CACHE } = process.env;
const LIMITS =
  'domain: shop\ndescriptors:\n  - { key: user, rate_limit: { unit: hour, requests_per_unit: 5 } }\n';

interface Run {
  readonly supervisor: Awaited<ReturnType<typeof composeSupervisor>>['supervisor'];
  readonly code: Promise<number>;
  readonly ports: ServicePorts;
  readonly log: () => string;
  readonly get: (port: keyof ServicePorts, path: string) => Promise<string>;
  readonly write: (text: string) => void;
}

async function run(
  behavior: string,
  env: Readonly<Record<string, string>> = {},
  workerEnv: NodeJS.ProcessEnv = {},
): Promise<Run> {
  const ports = await freeServicePorts();
  const directory = createLimitsDirectory({ 'shop.yaml': LIMITS });
  const write = (text: string): void => writeFileSync(join(directory, 'shop.yaml'), text);
  const settings = parseTestSettings({
    HOST: '127.0.0.1',
    PORT: String(ports.http),
    GRPC_HOST: '127.0.0.1',
    GRPC_PORT: String(ports.grpc),
    DEBUG_HOST: '127.0.0.1',
    DEBUG_PORT: String(ports.debug),
    LIMITS_DIRECTORY: directory,
    REDIS_URL: '127.0.0.1:1',
    REDIS_SOCKET_TYPE: 'tcp',
    WORKERS: '2',
    LOG_LEVEL: 'INFO',
    ...env,
  });
  const lines: string[] = [];
  const spy = vi.spyOn(process.stderr, 'write').mockImplementation((line) => {
    lines.push(String(line));
    return true;
  });
  onTestFinished(() => spy.mockRestore());
  const { supervisor } = await composeSupervisor(settings, {
    workers: 2,
    entry: SCRIPT,
    env: { PATH, NODE_COMPILE_CACHE, PEER: behavior, ...workerEnv },
  });
  const code = supervisor.run();
  onTestFinished(async () => {
    supervisor.stop();
    supervisor.kill();
    await code;
  });
  return {
    supervisor,
    code,
    ports,
    write,
    log: () => lines.join(''),
    get: async (port, path) => (await fetch(`http://127.0.0.1:${ports[port]}${path}`)).text(),
  };
}

async function waitUntilServing({ get }: Run): Promise<void> {
  await expect.poll(() => get('http', '/healthcheck').catch(() => '')).toBe('OK');
}

test('opens the gRPC port when all workers serve, and hands them connections', async () => {
  const running = await run('responsive');
  expect(running.supervisor.whyUnhealthy).toBe('starting');
  await waitUntilServing(running);
  const socket = connect(running.ports.grpc, '127.0.0.1').setEncoding('utf8');
  let text = '';
  for await (const part of socket) text += String(part);
  expect(text).toBe('taken');
  const page = await running.get('debug', '/metrics');
  expect(page).toContain('weir_workers{state="serving"} 2');
  expect(page).toContain('process_cpu_seconds_total');
  expect(await running.get('debug', '/rlconfig')).toMatch(/^shop\.user: /);
  expect(await running.get('http', '/json')).toContain('Service Unavailable');
  expect(await running.get('debug', '/debug/pprof/profile?seconds=1')).toContain('Error');
  expect(running.log()).toContain('all workers have the latest rules');
  running.supervisor.stop();
  expect(await running.code).toBe(0);
  expect(await isListening(running.ports.grpc)).toBe(false);
});

test('replaces crashed workers up to the limit, then exits with 1', async () => {
  const running = await run('short-lived');
  expect(await running.code).toBe(1);
  expect(running.log()).toMatch(
    /weir is exiting after a fatal error" error="11 workers exited within 60 s/,
  );
  expect(running.log()).toMatch(/a worker exited" worker=1 pid=\d+ reason=crashed code=9/);
});

test('fails to start with the error of a worker that cannot start', async () => {
  const running = await run('fails');
  expect(await running.code).toBe(1);
  expect(running.log()).toContain(
    'weir is exiting after a fatal error" error="GRPC_X=y cannot be read"',
  );
});

test('retries later startup failures indefinitely while other workers serve', async () => {
  const running = await run('broken-later');
  await waitUntilServing(running);
  // Each worker gets one connection, on which the second exits.
  for (const _ of [1, 2]) connect(running.ports.grpc, '127.0.0.1').on('error', () => {});
  const countAttempts = (): number => running.log().split('a worker cannot start').length - 1;
  // More than the number of tolerated crashes.
  await expect.poll(countAttempts, { timeout: 90_000, interval: 500 }).toBeGreaterThan(11);
  expect(running.log()).not.toContain('weir is exiting after a fatal error');
  expect(await isListening(running.ports.grpc)).toBe(true);
});

test('retries failed forks up to the limit, then exits with 1', async () => {
  const running = await run('responsive', {}, { INVALID_VALUE: 'a zero: \0' });
  expect(await running.code).toBe(1);
  expect(running.log()).toContain('cannot start a worker process');
  expect(running.log()).toContain(
    'weir is exiting after a fatal error" error="11 workers exited within 60 s',
  );
});

test('exits with 1 if a worker fails during shutdown', async () => {
  const running = await run('fails-on-stop');
  await waitUntilServing(running);
  running.supervisor.stop();
  running.supervisor.stop();
  expect(running.supervisor.whyUnhealthy).toBe('draining');
  expect(await running.code).toBe(1);
});

test('exits with 0 if stopped before the workers serve', async () => {
  const running = await run('responsive');
  running.supervisor.stop();
  expect(await running.code).toBe(0);
  expect(running.log()).not.toContain('weir serves');
});

test('fails the health check but accepts connections during the drain delay', async () => {
  const running = await run('ignores-stop', { DRAIN_DELAY: '20s' });
  await waitUntilServing(running);
  running.supervisor.stop();
  expect(await running.get('http', '/healthcheck')).toBe('draining\n');
  expect(await isListening(running.ports.grpc)).toBe(true);
  running.supervisor.kill();
  expect(await running.code).toBe(1);
  expect(await isListening(running.ports.grpc)).toBe(false);
});

test('sends changed rules to the workers as a new version', async () => {
  const running = await run('responsive');
  await waitUntilServing(running);
  running.write(LIMITS.replace('5', '6'));
  await expect.poll(running.log).toContain('all workers have the latest rules" version=2');
  running.write(LIMITS.replace('5', '7'));
  await expect.poll(running.log).toContain('all workers have the latest rules" version=3');
});
