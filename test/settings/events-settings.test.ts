import { describe, expect, it } from 'vitest';
import { describeSettings } from '../../src/settings/describe-settings.ts';
import { type Environment, readSettings } from '../../src/settings/read-settings.ts';
import { resolveEventTarget } from '../../src/telemetry/events/event-redis.ts';
import { parseTestSettings } from '../support/settings.ts';
import { readProblems } from './read-problems.ts';

const REDIS = { REDIS_URL: '127.0.0.1:6379', REDIS_SOCKET_TYPE: 'tcp' };
const ON = { ...REDIS, EVENTS_STREAM: 'weir:events' };

describe('EVENTS_STREAM', () => {
  it('is off unless it is set', () => {
    expect(parseTestSettings(REDIS).events).toBeNull();
    expect(parseTestSettings({ ...REDIS, EVENTS_STREAM: '' }).events).toBeNull();
    expect(describeSettings(parseTestSettings(REDIS))).not.toHaveProperty('events');
  });

  it('names the stream, which keeps 10,000 entries by default', () => {
    expect(parseTestSettings(ON).events).toEqual({ stream: 'weir:events', maxLength: 10_000 });
    const more = parseTestSettings({ ...ON, EVENTS_MAXLEN: '500' });
    expect(more.events).toEqual({ stream: 'weir:events', maxLength: 500 });
    expect(describeSettings(more)).toMatchObject({ events: 'weir:events' });
  });

  it.each([
    ['a b', /^EVENTS_STREAM="a b" must be a name of 1 to 200 letters/],
    ['{a}', /must be a name/],
    ['a\nb', /^EVENTS_STREAM="a\\nb" must be/],
    ['x'.repeat(201), /must be a name/],
    [':a', /must be a name/],
  ])('rejects %j', (name, problem) => {
    const result = readSettings({ ...REDIS, EVENTS_STREAM: name });
    expect(result).toMatchObject({ problems: [expect.stringMatching(problem)] });
  });

  it('is rejected with advice if counters are in memory', () => {
    expect(readProblems({ EVENTS_STREAM: 'weir:events' })).toEqual([
      'EVENTS_STREAM requires Redis, but counters are in memory: set REDIS_URL, or unset EVENTS_STREAM',
    ]);
  });

  it('EVENTS_MAXLEN without a stream produces a note', () => {
    const { notes } = readSettings({ ...REDIS, EVENTS_MAXLEN: '500' });
    expect(notes).toContain('EVENTS_MAXLEN has no effect while EVENTS_STREAM is unset');
  });
});

describe('the event destination', () => {
  const resolveDestination = (env: Environment) => {
    const settings = parseTestSettings({
      ...env,
      EVENTS_STREAM: 'weir:events',
      QUOTA_CLUSTER_ID: 'shop',
    });
    const { redis, events, quota } = settings;
    if (redis === null || events === null) throw new Error('events are disabled');
    return resolveEventTarget(redis, events, quota);
  };
  const KEYS = {
    streams: { audit: 'weir:events', abuse: 'weir:events:abuse' },
    fence: 'weir:events:term:shop',
  };

  it('a single Redis, with its credentials and database', () => {
    const url = 'redis://ann:secret@redis.example:7000/3';
    const { redis, keys } = resolveDestination({ REDIS_URL: url, REDIS_SOCKET_TYPE: 'tcp' });
    expect(redis).toEqual({
      address: { host: 'redis.example', port: 7000 },
      tls: null,
      username: 'ann',
      password: 'secret',
      db: 3,
      keepAliveMs: 10_000,
      keyFormat: 'exact',
    });
    expect(keys).toEqual(KEYS);
  });

  it('a Unix socket', () => {
    const { redis } = resolveDestination({
      REDIS_URL: '/run/redis.sock',
      REDIS_SOCKET_TYPE: 'unix',
    });
    expect(redis).toMatchObject({ address: { path: '/run/redis.sock' } });
    expect(redis).not.toHaveProperty('password');
  });

  it('a Sentinel primary', () => {
    const env = {
      REDIS_TYPE: 'SENTINEL',
      REDIS_URL: 'mymaster,s1:26379',
      REDIS_SOCKET_TYPE: 'tcp',
    };
    expect(resolveDestination({ ...env, REDIS_SENTINEL_AUTH: 'bob:hush' }).redis.address).toEqual({
      primary: 'mymaster',
      sentinels: [{ host: 's1', port: 26_379, username: 'bob', password: 'hush' }],
    });
    expect(resolveDestination(env).redis.address).toMatchObject({ sentinels: [{ host: 's1' }] });
  });

  it('a single hash slot of a cluster', () => {
    const env = { REDIS_TYPE: 'CLUSTER', REDIS_URL: 'n1:6379,n2:6379', REDIS_SOCKET_TYPE: 'tcp' };
    const { redis, keys } = resolveDestination(env);
    expect(redis.address).toMatchObject({ seeds: [{ host: 'n1', port: 6379 }, { host: 'n2' }] });
    expect(keys).toEqual({
      streams: { audit: '{weir:events}', abuse: '{weir:events}:abuse' },
      fence: '{weir:events}:term:shop',
    });
  });
});
