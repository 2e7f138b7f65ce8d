import { describe, expect, test } from 'vitest';
import {
  ERROR_NODES_MAX,
  ErrorCounts,
  OTHER_NODE,
} from '../../../src/counters/redis/error-counts.ts';
import { REDIS_ERROR_ROWS, UNEXPECTED_TEXT } from '../../../src/counters/redis/redis-error-rows.ts';
import {
  classifyConnectionError,
  classifyReplyError,
  toStoreFailure,
} from '../../../src/counters/redis/redis-errors.ts';
import { sendCharge } from '../../contract/charges.ts';
import { startFixture } from './fixture.ts';

const SCRIPT_ERROR_PREFIX = 'ERR Error running script (call to f_bd6f3018b2): @user_script:1: ';

const replies: [text: string, name: string, code: string, flags: string][] = [
  ['NOSCRIPT No matching script. Please use EVAL.', 'noscript', 'refused', 'retried'],
  ['LOADING Redis is loading the dataset in memory', 'loading', 'unavailable', 'reconnected'],
  ['BUSY Redis is busy running a script.', 'busy', 'unavailable', ''],
  ['MASTERDOWN Link with MASTER is down', 'masterdown', 'unavailable', 'reconnected'],
  ['NOREPLICAS Not enough good replicas to write.', 'noreplicas', 'unavailable', 'reconnected'],
  ['CLUSTERDOWN Hash slot not served', 'clusterdown', 'unavailable', ''],
  ['TRYAGAIN Multiple keys request during rehashing of slot', 'tryagain', 'unavailable', ''],
  ["READONLY You can't write.", 'readonly', 'unavailable', 'reconnected'],
  ['MOVED 3999 127.0.0.1:6381', 'moved', 'unavailable', 'reconnected'],
  ['ASK 3999 127.0.0.1:6381', 'ask', 'unavailable', 'reconnected'],
  ['UNBLOCKED force unblock', 'unblocked', 'unavailable', 'reconnected'],
  ['OOM command not allowed', 'oom', 'refused', ''],
  ['MISCONF Redis is configured to save RDB snapshots', 'misconf', 'refused', ''],
  ['NOAUTH Authentication required.', 'noauth', 'refused', ''],
  ['WRONGPASS invalid username-password pair', 'wrongpass', 'refused', ''],
  ['NOPERM this user has no permissions', 'noperm', 'refused', ''],
  ["ERR The user executing the script can't run this command", 'noperm', 'refused', ''],
  ['ERR This instance has cluster support disabled', 'no_cluster', 'refused', ''],
  [UNEXPECTED_TEXT, 'unexpected', 'refused', ''],
  ["ERR unknown command 'EVALSHA'", 'unknown_command', 'refused', ''],
  ['ERR DB index is out of range', 'no_database', 'refused', ''],
  ['ERR max number of clients reached', 'max_clients', 'unavailable', 'reconnected'],
  ['ERR No such master with that name', 'unknown_primary', 'unavailable', ''],
  ['WRONGTYPE Operation against a key', 'wrongtype', 'refused', ''],
  ["CROSSSLOT Keys in request don't hash to the same slot", 'crossslot', 'refused', ''],
  ['ERR value is not an integer or out of range', 'err', 'refused', ''],
  ['SOMETHING new', 'other', 'refused', ''],
  ['LOADING', 'loading', 'unavailable', 'reconnected'],
  // Errors inside a script in Redis 6.2, from `pcall` and from `call`.
  ["@user_script: 81: -READONLY You can't write", 'readonly', 'unavailable', 'reconnected'],
  [`${SCRIPT_ERROR_PREFIX}@user_script: 1: -OOM command not allowed`, 'oom', 'refused', ''],
  [`${SCRIPT_ERROR_PREFIX}WRONGTYPE Operation against a key`, 'wrongtype', 'refused', ''],
  [
    `${SCRIPT_ERROR_PREFIX}@user_script: 1: The user executing the script can't`,
    'noperm',
    'refused',
    '',
  ],
  [`${SCRIPT_ERROR_PREFIX}user_script:1: attempt to perform arithmetic`, 'err', 'refused', ''],
  ['@user_script: 1: Unknown Redis command called from Lua', 'unknown_command', 'refused', ''],
  // Valkey, and Redis 7.2 or later.
  ['ERR ACL failure in script: User u has no permissions', 'noperm', 'refused', ''],
  ['ERR Unknown command called from script', 'unknown_command', 'refused', ''],
  ['', 'other', 'refused', ''],
];

test.each(replies)('classifies %s as %s', (text, name, code, flags) => {
  const row = classifyReplyError(text);
  const set = [row.shouldRetry ? 'retried' : '', row.shouldReconnect ? 'reconnected' : ''];
  expect(row.name).toBe(name);
  expect(set.filter(Boolean).join(' ')).toBe(flags);
  expect(toStoreFailure(text)).toEqual({ code, text: `redis: ${text}` });
});

const codes: [code: string, name: string][] = [
  ['ECONNREFUSED', 'refused'],
  ['ENOENT', 'refused'],
  ['ECONNRESET', 'reset'],
  ['EHOSTUNREACH', 'unreachable'],
  ['ETIMEDOUT', 'timed_out'],
  ['ENOTFOUND', 'name_not_found'],
  ['EAI_AGAIN', 'name_not_found'],
  ['SLOW_LOOKUP', 'slow_lookup'],
  ['ERR_TLS_CERT_ALTNAME_INVALID', 'tls'],
  ['UNABLE_TO_VERIFY_LEAF_SIGNATURE', 'tls'],
  ['DEPTH_ZERO_SELF_SIGNED_CERT', 'tls'],
  ['CERT_HAS_EXPIRED', 'tls'],
  ['NO_PRIMARY', 'no_primary'],
  ['EWHATEVER', 'lost'],
];

test.each(codes)('classifies the error code %s as %s', (code, name) => {
  expect(classifyConnectionError(Object.assign(new Error('x'), { code })).name).toBe(name);
});

test.each([
  [new Error('Socket timeout. Expecting data, but did not receive any'), 'timed_out'],
  [new Error('Expected CRLF after length-prefixed string, got byte 72 "H"'), 'protocol'],
  [new Error('Unknown RESP type 72 "H". Please report this.'), 'protocol'],
  [new Error('Connection is closed.'), 'lost'],
  ['no error at all', 'lost'],
])('classifies %s as %s', (error, name) => {
  expect(classifyConnectionError(error).name).toBe(name);
});

test('every class has a unique label value and a sentence of advice', () => {
  const names = REDIS_ERROR_ROWS.map(({ name }) => name);
  expect(new Set(names).size).toBe(names.length);
  for (const { name, advice, shouldReconnect, code } of REDIS_ERROR_ROWS) {
    expect(name).toMatch(/^[a-z_]{2,20}$/);
    expect(advice).toMatch(/^[A-Z].{20,}[.?]$/);
    // Reconnecting makes sense only if the server is unavailable.
    if (shouldReconnect) expect(code).toBe('unavailable');
  }
});

describe('ErrorCounts', () => {
  const error = { class: 'oom', node: 'r:1', command: 'charge' };

  test('counts by class, node and command', () => {
    const counts = new ErrorCounts();
    counts.record(error, '', 0);
    counts.record(error, '', 1);
    counts.record({ ...error, command: 'peek' }, '', 2);
    counts.record({ ...error, command: 'no such' }, '', 3);
    expect([...counts.entries()]).toEqual([
      { labels: error, value: 2 },
      { labels: { ...error, command: 'peek' }, value: 1 },
      { labels: { ...error, command: 'other' }, value: 1 },
    ]);
  });

  test('uses one label for all nodes beyond the maximum', () => {
    const counts = new ErrorCounts();
    for (let i = 0; i < ERROR_NODES_MAX + 3; i += 1) {
      counts.record({ ...error, node: `r:${i}` }, '', 0);
    }
    const entries = [...counts.entries()];
    expect(entries).toHaveLength(ERROR_NODES_MAX + 1);
    expect(entries.at(-1)).toEqual({ labels: { ...error, node: OTHER_NODE }, value: 3 });
  });

  test('throttles log lines by class and node, and resets when a node recovers', () => {
    const counts = new ErrorCounts();
    const firstLine = { leftOut: 0, elapsedMs: 0 };
    expect(counts.record(error, 'x', 0)).toEqual(firstLine);
    expect(counts.record(error, 'x', 1)).toBeNull();
    expect(counts.record({ ...error, node: 'r:2' }, 'x', 2)).toEqual(firstLine);
    expect(counts.record({ ...error, class: 'busy' }, 'x', 3)).toEqual(firstLine);
    counts.resetThrottling('r:1');
    expect(counts.record(error, 'x', 4)).toEqual(firstLine);
    expect(counts.record({ ...error, node: 'r:2' }, 'x', 5)).toBeNull();
  });
});

test("labels a single counter's error with the command of its call", async () => {
  const errors = new ErrorCounts();
  await using fixture = await startFixture({ errors });
  await fixture.redis.lpush('k', 'x');
  await sendCharge(fixture.store, { key: 'k' });
  await sendCharge(fixture.store, { key: 'k', hits: 0 });
  const commands = [...errors.entries()].map(({ labels }) => `${labels.class} ${labels.command}`);
  expect(commands).toEqual(['wrongtype charge', 'wrongtype peek']);
});
