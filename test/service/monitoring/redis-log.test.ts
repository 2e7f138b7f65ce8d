/** Log lines for Redis connection events, and the startup error for a missing TLS file. */
import { expect, test } from 'vitest';
import type { Transition } from '../../../src/core/breaker/breaker.ts';
import { NO_AUDIT } from '../../../src/core/events/event.ts';
import { classifyReplyError } from '../../../src/counters/redis/redis-errors.ts';
import type { RedisEvent } from '../../../src/counters/redis/redis-options.ts';
import {
  createBreakerReporter,
  createRedisLog,
} from '../../../src/service/monitoring/event-logs.ts';
import { createRedisStore } from '../../../src/service/stores/redis-store.ts';
import { Logger } from '../../../src/telemetry/logger.ts';
import { parseTestSettings } from '../../support/settings.ts';

const lines: string[] = [];
const logger = new Logger({
  level: 'INFO',
  format: 'text',
  write: (line) => lines.push(line.replace(/^time="[^"]*" /, '').trimEnd()),
  now: () => 0,
});

/** Returns the lines that `write` logs, without timestamps. */
function captureLines(write: () => void): readonly string[] {
  lines.length = 0;
  write();
  return [...lines];
}

const server = { address: 'r:1' };
const row = classifyReplyError('OOM');
const failed = { kind: 'error', ...server, text: 'OOM x', row, command: 'check' } as const;
const FAILED_LINE = `level=error msg="redis failed" class=oom address=r:1 command=check text="OOM x" advice="${row.advice}"`;

test.each<[RedisEvent, string]>([
  [{ kind: 'ready', ...server, text: 'connected' }, 'level=info msg="redis is ready" address=r:1'],
  [
    { kind: 'lost', ...server, text: 'closed by us' },
    'level=info msg="redis connection closed" address=r:1',
  ],
  [
    { kind: 'lost', ...server, text: 'gone' },
    'level=warning msg="redis connection lost" address=r:1 text=gone',
  ],
  [
    { kind: 'moved', ...server, text: 'r:2' },
    'level=warning msg="redis primary changed" address=r:1 text=r:2',
  ],
  [
    { kind: 'error', ...server, text: 'defect' },
    'level=warning msg="redis failed" address=r:1 text=defect',
  ],
  [{ ...failed, leftOut: 0 }, FAILED_LINE],
  [{ ...failed, leftOut: 7 }, `${FAILED_LINE} leftOut=7`],
  [{ ...failed, leftOut: 7, elapsedMs: 9960 }, `${FAILED_LINE} lastsSeconds=10 leftOut=7`],
  [
    { kind: 'ready', ...server, text: 'connected', outageMs: 64_912 },
    'level=warning msg="redis is ready" address=r:1 awaySeconds=64.9',
  ],
])('logs %j', (event, line) => {
  expect(captureLines(() => createRedisLog(logger)(event))).toEqual([line]);
});

test('logs repeated events at debug level', () => {
  const kinds = ['ready', 'lost', 'moved'] as const;
  const repeated = kinds.map((kind) => ({ kind, ...server, text: 'x', isRepeated: true }));
  expect(captureLines(() => repeated.forEach(createRedisLog(logger)))).toEqual([]);
});

test('advice for the per-second Redis names its own variables', () => {
  const noauth = { ...failed, row: classifyReplyError('NOAUTH') };
  const [line] = captureLines(() => createRedisLog(logger, true)(noauth));
  expect(line).toContain('set REDIS_PERSECOND_AUTH.');
});

test('warns when a breaker opens and when it closes', () => {
  const recorded: string[] = [];
  const write = createBreakerReporter({ logger, audit: ({ name }) => recorded.push(name) }, 'r:1');
  const warnings = (transition: Transition) =>
    captureLines(() => write('check', transition)).filter((line) =>
      line.startsWith('level=warning'),
    );
  const opened = { from: 'closed', to: 'open', reason: 'failures-in-row' } as const;
  const closed = { from: 'ramping', to: 'closed', reason: 'ramped-up' } as const;
  expect(warnings({ ...opened, at: 0 })).toHaveLength(1);
  expect(warnings({ ...opened, from: 'half-open', at: 500 })).toEqual([]);
  expect(warnings({ ...closed, at: 2000 })).toHaveLength(1);
  // A flapping breaker is logged at growing intervals.
  expect(warnings({ ...opened, at: 3000 })).toEqual([]);
  expect(warnings({ ...closed, at: 4000 })).toEqual([]);
  const outage = ['breaker-opened', 'breaker-closed'];
  expect(recorded).toEqual([...outage, ...outage]);
});

test('a missing PEM file fails startup with the variable, path and reason', () => {
  const env = { REDIS_URL: 'rediss://r', REDIS_TLS_CACERT: '/nowhere.pem' };
  expect(() => createRedisStore(parseTestSettings(env), { logger, audit: NO_AUDIT })).toThrow(
    'REDIS_TLS_CACERT=/nowhere.pem: cannot be read: ENOENT',
  );
});
