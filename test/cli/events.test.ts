import { describe, expect, onTestFinished, test } from 'vitest';
import { parseEventsQuery } from '../../src/cli/commands/events.ts';
import { formatEventJson, formatEventText } from '../../src/cli/event-printer.ts';
import { buildProgram, findCommand, parseValues } from '../../src/cli/program.ts';
import { createTestEvent } from '../core/events/test-event.ts';
import { Child } from '../support/child.ts';
import { CLI_ENV, CLI_SCRIPT } from '../support/cli-script.ts';
import { STREAM, startFixture } from '../telemetry/events/fixture.ts';
import { weir, weirAsync } from './run-weir.ts';

describe('options', () => {
  const ALL = {
    kinds: ['audit', 'abuse'],
    from: '0-0',
    follow: false,
    countMax: Infinity,
    json: false,
    group: null,
    claimAfterMs: 60_000,
  };

  test.each([
    ['', {}],
    ['--kind abuse', { kinds: ['abuse'] }],
    ['--from 5-1 --count 20', { from: '5-1', countMax: 20 }],
    ['--from $ --follow --json', { from: '$', follow: true, json: true }],
    ['--from=2026-11-18T10:00Z', { from: '1794996000000-0' }],
    ['--group g --consumer c', { group: { name: 'g', consumer: 'c' } }],
    [
      '--group=g --consumer=pod-1.weir:2@x --claim-after 5',
      { group: { name: 'g', consumer: 'pod-1.weir:2@x' }, claimAfterMs: 5000 },
    ],
  ])('weir events %s', (args, options) => {
    const { command } = findCommand(buildProgram(), ['events']);
    const values = parseValues(command, args.split(' ').filter(Boolean));
    expect(parseEventsQuery(values as Parameters<typeof parseEventsQuery>[0])).toEqual({
      ...ALL,
      ...options,
    });
  });

  test.each([
    ['--kind gossip', "'gossip' is invalid. Allowed choices are audit, abuse"],
    ['--from yesterday', "invalid --from 'yesterday': expected an ID such as"],
    ['--count 0', "invalid --count '0': expected an integer from 1"],
    ['--count -1', '--count'],
    ['--count 1e3', '--count'],
    ['--group g', '--group requires --consumer'],
    ['--consumer c', '--consumer requires --group'],
    ['--group g --consumer a/b', "invalid name 'a/b'"],
    ['--claim-after 60', '--claim-after cannot be used without --group'],
    [
      '--group g --consumer c --claim-after 1',
      "invalid --claim-after '1': expected an integer from 5 to 604,800",
    ],
    ['--group g --consumer c --claim-after soon', "invalid --claim-after 'soon'"],
    ['--since 5', "unknown option '--since'"],
    ['audit', "too many arguments for 'events'"],
    ['--follow=yes', '--follow'],
  ])('weir events %s is a usage error', async (args, message) => {
    const { code, errors } = await weirEvents(args.split(' '));
    expect([code, errors[0]]).toEqual([2, expect.stringContaining(message)]);
  });
});

describe('event formats', () => {
  const at = { wallMs: 1_795_000_000_123, counter: 7 };

  test('text', () => {
    const details = { version: 3, kept: '', by: 'ann', reason: 'a "b"', isOwn: true, next: null };
    const event = createTestEvent({ at, term: 4, details });
    expect(formatEventText(event, false)).toBe(
      '2026-11-18T11:06:40.123Z+7 audit weir-0#1 rules-loaded term=4 version=3 kept="" by=ann ' +
        'reason="a \\"b\\"" isOwn=true next=null',
    );
    expect(formatEventText(createTestEvent({ instance: 'a b', details: {} }), true)).toMatch(
      / audit "a b"#1 rules-loaded \(late\)$/,
    );
  });

  test('JSON', () => {
    expect(JSON.parse(formatEventJson(createTestEvent({ at }), '5-0', false))).toEqual({
      id: '5-0',
      time: '2026-11-18T11:06:40.123Z',
      counter: 7,
      kind: 'audit',
      name: 'rules-loaded',
      instance: 'weir-0',
      incarnation: 7,
      sequence: 1,
      details: { version: 3 },
    });
    const late = JSON.parse(formatEventJson(createTestEvent({ term: 4 }), '5-0', true));
    expect(late).toMatchObject({ term: 4, late: true });
  });

  test('text from a request cannot control the terminal or break the line', () => {
    const key = 'a\n\u001b[2J\u009b31m\u202e\u2028\u0000\ud800';
    for (const line of [
      formatEventText(createTestEvent({ details: { key }, instance: key }), false),
      formatEventJson(createTestEvent({ details: { key }, instance: key }), '5-0', false),
    ]) {
      // biome-ignore lint/suspicious/noControlCharactersInRegex: the test looks for them.
      expect(line).not.toMatch(/[\u0000-\u001f\u007f-\u009f\u2028\u202e]/);
    }
    const { details } = JSON.parse(
      formatEventJson(createTestEvent({ details: { key } }), '5-0', false),
    );
    expect(details.key).toBe(key);
  });
});

const weirEvents = (args: readonly string[], env: Readonly<Record<string, string>> = {}) =>
  weirAsync(['events', ...args], { env });

async function startStream() {
  const { server, redis, replica } = await startFixture();
  const env = { REDIS_URL: `127.0.0.1:${server.port}`, EVENTS_STREAM: STREAM };
  return { server, redis, replica: replica(), env };
}

describe('the command', () => {
  test('has help', () => {
    expect(weir(['events', '--help']).printed.join('\n')).toContain('--kind <kind>');
  });

  test.each([
    ['invalid settings', [], { PORT: 'x' }, /^weir: PORT="x" must be/],
    [
      'no stream',
      [],
      { REDIS_URL: 'x:1' },
      'weir: events are not configured: set EVENTS_STREAM and REDIS_URL',
    ],
    ['no Redis', [], { EVENTS_STREAM: 'e' }, /EVENTS_STREAM requires Redis/],
  ])('exits with 2 before reading anything: %s', async (_name, args, env, message) => {
    const { code, printed, errors } = await weirEvents(args, env);
    expect([code, printed]).toEqual([2, []]);
    expect(errors[0]).toMatch(message);
  });

  test('reports an unavailable Redis with advice and exits with 1', { tags: 'slow' }, async () => {
    const { server, env } = await startStream();
    await server.kill();
    const { code, printed, errors } = await weirEvents([], env);
    expect([code, printed]).toEqual([1, []]);
    expect(errors).toEqual([
      expect.stringMatching(
        /^weir: redis 127.*ECONNREFUSED.*\. Nothing is listening at this address/,
      ),
    ]);
  });

  test('prints events on stdout, and missing or invalid entries on stderr', async () => {
    const { redis, replica, env } = await startStream();
    for (const version of [1, 2, 3]) replica.audit(version);
    replica.abuse('a b');
    await replica.waitForWritten(4);
    const entries = await redis.xrange(STREAM, '-', '+');
    await redis.xdel(STREAM, entries[1]?.[0] ?? '');
    await redis.xadd(STREAM, '*', 'temperature', '20');
    const { code, printed, errors } = await weirEvents([], env);
    expect(code).toBe(0);
    expect(printed.map((line) => line.replace(/^\S+ /, ''))).toEqual([
      'audit weir-0#1 rules-loaded version=1',
      'audit weir-0#3 rules-loaded version=3',
      'abuse weir-0#1 over-limit key="a b"',
    ]);
    expect(errors).toEqual([
      expect.stringMatching(/^weir: missing audit event 2 from "weir-0", incarnation \d+$/),
      expect.stringMatching(/^weir: invalid audit entry \d+-\d+: missing field v/),
    ]);
  });

  test('prints one kind as JSON, starting at an entry ID', async () => {
    const { replica, env } = await startStream();
    for (const version of [1, 2, 3, 4, 5]) replica.audit(version);
    replica.abuse('k');
    await replica.waitForWritten(6);
    const all = await weirEvents(['--json', '--kind', 'audit'], env);
    const events = all.printed.map((line) => JSON.parse(line));
    expect(events.map(({ details }) => details.version)).toEqual([1, 2, 3, 4, 5]);
    const from = await weirEvents(['--json', '--from', events[3].id, '--count', '2'], env);
    expect(from.printed.map((line) => JSON.parse(line).sequence)).toEqual([4, 5]);
    expect((await weirEvents(['--from', '2100-01-01'], env)).printed).toEqual([]);
  });

  test('resumes from its position in a consumer group', async () => {
    const { replica, env } = await startStream();
    replica.audit(1);
    await replica.waitForWritten(1);
    const args = ['--group', 'g', '--consumer', 'c'];
    expect((await weirEvents(args, env)).printed).toHaveLength(1);
    expect((await weirEvents(args, env)).printed).toHaveLength(0);
  });
});

describe('the process', () => {
  function start(args: readonly string[], env: Readonly<Record<string, string>>): Child {
    const child = new Child({
      command: [process.execPath, CLI_SCRIPT, 'events', ...args],
      env: { ...CLI_ENV, ...env },
    });
    onTestFinished(() => child.stop('SIGKILL').then(() => undefined));
    return child;
  }

  test('follows until SIGINT and exits with 0', { tags: 'slow' }, async () => {
    const { replica, env } = await startStream();
    const child = start(['--follow', '--group', 'g', '--consumer', 'c'], env);
    replica.audit(1);
    await expect.poll(() => child.output).toContain('version=1');
    replica.audit(2);
    await expect.poll(() => child.output).toContain('version=2');
    expect(await child.stop('SIGINT')).toEqual({ code: 0, signal: null });
    expect(child.output.trim().split('\n')).toHaveLength(2);
  });

  test('exits quietly when the reader closes the pipe', { tags: 'slow' }, async () => {
    const { replica, env } = await startStream();
    for (let i = 0; i < 500; i++) replica.audit(i);
    await replica.waitForWritten(500);
    const child = new Child({
      command: ['sh', '-c', `"${process.execPath}" "${CLI_SCRIPT}" events --json | head -n 1`],
      env: { ...CLI_ENV, ...env },
    });
    expect(await child.exited).toEqual({ code: 0, signal: null });
    expect(child.output.trim().split('\n')).toHaveLength(1);
  });
});
