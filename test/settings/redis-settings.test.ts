import { inspect } from 'node:util';
import { describe, expect, it } from 'vitest';
import { describeSettings } from '../../src/settings/describe-settings.ts';
import { type Environment, readSettings } from '../../src/settings/read-settings.ts';
import type { RedisSettings } from '../../src/settings/settings.ts';
import { parseTestSettings as read } from '../support/settings.ts';
import { readProblems } from './read-problems.ts';

const tcp = (host: string, port: number) => ({ kind: 'tcp', host, port });
const unix = (path: string) => ({ kind: 'unix', path });

describe('Redis variables with counters in memory', () => {
  it.each([
    [{ REDIS_TIMEOUT: '5ms', REDIS_TLS: 'false' }, 'REDIS_TIMEOUT', ': set REDIS_URL'],
    [{ REDIS_URL: 'r:1', BACKEND_TYPE: 'memory' }, 'REDIS_URL', ' (BACKEND_TYPE=memory)'],
  ])('%j: notes that %s has no effect', (env, name, cause) => {
    const notes = readSettings(env as Environment).notes.filter((note) => note.includes('REDIS'));
    expect(notes).toEqual([`${name} has no effect while counters are in memory${cause}`]);
  });
});

it('notes that expiration jitter has no effect unless KEY_FORMAT is reference', () => {
  const env = { REDIS_URL: 'redis://r', EXPIRATION_JITTER_MAX_SECONDS: '5' };
  const noted = (environment: Environment) =>
    readSettings(environment).notes.filter((note) =>
      note.startsWith('EXPIRATION_JITTER_MAX_SECONDS'),
    );
  expect(noted(env)).toEqual([
    'EXPIRATION_JITTER_MAX_SECONDS has no effect with KEY_FORMAT=exact: keys expire with their window',
  ]);
  expect(noted({ ...env, KEY_FORMAT: 'reference' })).toEqual([]);
});

describe('REDIS_URL and REDIS_AUTH', () => {
  it.each([
    ['redis://r?db=2&password=a%26b,c&username=u', [2, 'u', 'a&b,c']],
    ['redis://r/?db=2', [2, '', undefined]],
    ['redis://v:p,q@r/3?db=2&password=a&username=u', [3, 'v', 'p,q']],
  ])('%s has the database, user and password %j', (REDIS_URL, expected) => {
    const { database, username, password } = read({ REDIS_URL }).redis as RedisSettings;
    expect([database, username, password?.reveal()]).toEqual(expected);
  });

  it.each([
    [{ REDIS_URL: ':1' }, tcp('localhost', 1)],
    [{ REDIS_URL: 'r:1', REDIS_SOCKET_TYPE: 'tcp4' }, tcp('r', 1)],
    [{ REDIS_URL: 'r.sock', REDIS_SOCKET_TYPE: 'unix' }, unix('r.sock')],
    [{ REDIS_URL: 'r:1' }, tcp('r', 1)],
    [{ REDIS_URL: '[::1]:7', REDIS_SOCKET_TYPE: 'tcp' }, tcp('::1', 7)],
    [{ REDIS_URL: '/run/r.sock' }, unix('/run/r.sock')],
    [{ REDIS_URL: '/r', REDIS_SOCKET_TYPE: 'unix' }, unix('/r')],
    [{ REDIS_URL: 'redis://r' }, tcp('r', 6379)],
    [{ REDIS_URL: 'redis://[::1]:7/' }, tcp('::1', 7)],
    [{ BACKEND_TYPE: 'redis' }, unix('/var/run/nutcracker/ratelimit.sock')],
  ])('%j is %j', (env, target) => {
    expect(read(env as Environment).redis?.target).toEqual(target);
  });

  it.each([
    [{ REDIS_URL: 'r' }, 'host:port'],
    [{ REDIS_URL: 'redis://r?db=x' }, 'host:port'],
    [{ REDIS_URL: 'redis://:a@r:1,redis://:a@r:2' }, 'a single address'],
    [{ REDIS_URL: 'r:0' }, 'host:port'],
    [{ REDIS_URL: 'r:1', REDIS_SOCKET_TYPE: 'unix' }, 'a path'],
    [{ REDIS_URL: 'redis://r:1', REDIS_SOCKET_TYPE: 'unix' }, 'a path'],
    [{ REDIS_URL: '/r', REDIS_SOCKET_TYPE: 'tcp' }, 'host:port'],
    [{ REDIS_URL: 'mymaster,r:1,r:2' }, 'a single address with type SINGLE'],
    [{ REDIS_URL: 'redis://' }, 'host:port'],
    [{ REDIS_URL: 'redis://r:0' }, 'host:port'],
    [{ REDIS_URL: 'redis://r:99999' }, 'host:port'],
    [{ REDIS_URL: 'redis://r/x' }, 'host:port'],
    [{ REDIS_URL: 'redis://r/1?timeout=5' }, 'no parameters other than db, username, password'],
    [{ REDIS_URL: 'redis://:%zz@r' }, 'host:port'],
  ])('%j is rejected with %s', (env, text) => {
    expect(readProblems(env as Environment)).toEqual([expect.stringContaining(text)]);
  });

  it('take the user, password and database from the URL, but prefer REDIS_AUTH', () => {
    const fromUrl = read({ REDIS_URL: 'redis://u:p%40ss@r/3' }).redis;
    expect(fromUrl).toMatchObject({ username: 'u', database: 3 });
    expect(fromUrl?.password?.reveal()).toBe('p@ss');
    const both = read({ REDIS_URL: 'redis://u:p@r/3', REDIS_AUTH: 'v:q:w' }).redis;
    expect(both).toMatchObject({ username: 'v', database: 3 });
    expect(both?.password?.reveal()).toBe('q:w');
    const secret = read({ REDIS_URL: 'redis://u@r', REDIS_AUTH: 'q' }).redis;
    expect([secret?.username, secret?.password?.reveal()]).toEqual(['u', 'q']);
    const only = read({ REDIS_URL: 'r:1', REDIS_AUTH: 'q' }).redis;
    expect(only?.username).toBe('');
    expect(only?.password?.reveal()).toBe('q');
    expect(read({ REDIS_URL: 'r:1' }).redis?.password).toBeNull();
  });

  it('never reveal a secret in any output', () => {
    const env = {
      REDIS_URL: 'redis://u:hush1@r/3',
      REDIS_AUTH: 'hush2',
      REDIS_SENTINEL_AUTH: 'hush3',
      REDIS_PERSECOND_AUTH: 'hush4',
      REDIS_PERSECOND_URL: 'redis://:hush5@r',
      CONFIG_GRPC_XDS_CLIENT_ADDITIONAL_HEADERS: 'authorization:hush6',
    };
    const { notes } = readSettings(env);
    const settings = read(env);
    const shown = [
      notes,
      JSON.stringify(settings),
      inspect(settings, { depth: 9 }),
      String(settings.redis?.password),
      JSON.stringify(describeSettings(settings)),
      readProblems({ ...env, REDIS_URL: 'hush7', REDIS_AUTH: 'hush8\n' }),
    ];
    expect(inspect(shown, { depth: 9, maxStringLength: null })).not.toContain('hush');
    expect(notes).toContain(
      'CONFIG_GRPC_XDS_CLIENT_ADDITIONAL_HEADERS has no effect with CONFIG_TYPE=FILE',
    );
    const sentinel = {
      REDIS_TYPE: 'SENTINEL',
      REDIS_URL: 'rl,hush9',
      REDIS_SENTINEL_AUTH: 'hush3',
    };
    const good = read({ ...sentinel, REDIS_URL: 'rl,s:1' });
    expect(inspect([readProblems(sentinel), good], { depth: 9 })).not.toContain('hush');
  });
});

function revealPasswords(redis: RedisSettings | null): (string | undefined)[] {
  if (redis?.target.kind !== 'sentinel') throw new Error('no sentinels');
  return redis.target.sentinels.map(({ password }) => password?.reveal());
}

describe('REDIS_TYPE=SENTINEL', () => {
  const env = { REDIS_TYPE: 'sentinel', REDIS_URL: 'rl, a:1,[::1]:26379' };

  it('parses the primary name and the Sentinels', () => {
    const { redis } = read({ ...env, REDIS_AUTH: 'u:p', REDIS_SENTINEL_AUTH: 'v:q' });
    expect(redis?.target).toMatchObject({
      kind: 'sentinel',
      primary: 'rl',
      sentinels: [
        { host: 'a', port: 1, username: 'v' },
        { host: '::1', port: 26_379, username: 'v' },
      ],
    });
    expect(revealPasswords(redis)).toEqual(['q', 'q']);
    expect(redis).toMatchObject({ username: 'u', database: 0, tls: null });
    expect(readSettings(env).notes).toEqual(readSettings({ REDIS_URL: '/r' }).notes);
    expect(describeSettings(read(env))).toMatchObject({ redis: 'rl of a:1,[::1]:26379' });
  });

  it.each([
    ['rl', 'Expected master name and a list of urls for the sentinels'],
    ['', 'Expected master name'],
    [',a:1', 'the name may contain only letters'],
    ['rl,a:1,b', 'sentinel 2 is not host:port'],
    ['rl,redis://', 'sentinel 1 is not host:port'],
    ['rl,redis://a:1/2', 'without a database number'],
    [`rl${',a:1'.repeat(33)}`, 'at most 32 sentinels'],
  ])('REDIS_URL=%s: %s', (url, text) => {
    const problems = readProblems({
      BACKEND_TYPE: 'redis',
      REDIS_TYPE: 'SENTINEL',
      REDIS_URL: url,
    });
    expect(problems).toEqual([expect.stringContaining(text)]);
    expect(problems[0]).toContain('for example REDIS_URL=mymaster,sentinel-1:26379');
  });

  it('parses Sentinel URLs with separate credentials', () => {
    const url = 'rl,redis://:p%3Aw@a:1,rediss://u:q@b,c:3';
    const { redis } = read({ ...env, REDIS_URL: url });
    expect(redis?.target).toMatchObject({
      sentinels: [
        { host: 'a', port: 1, username: '' },
        { host: 'b', port: 6379, username: 'u' },
        { host: 'c', port: 3, username: '' },
      ],
    });
    expect(revealPasswords(redis)).toEqual(['p:w', 'q', undefined]);
    expect(redis).toMatchObject({ username: '', password: null });
    expect(redis?.tls).not.toBeNull();
    const other = read({ ...env, REDIS_URL: url, REDIS_SENTINEL_AUTH: 'x' }).redis;
    expect(revealPasswords(other)).toEqual(['x', 'x', 'x']);
  });

  it.each([env, { REDIS_TYPE: 'CLUSTER', REDIS_URL: 'a:1' }])(
    '%j ignores the socket type',
    (list) => {
      const withUnix = { ...list, REDIS_SOCKET_TYPE: 'unix' };
      expect(read(withUnix).redis).toEqual(read(list).redis);
      expect(readSettings(withUnix).notes.join()).toContain('REDIS_SOCKET_TYPE has no effect');
    },
  );

  it('is the only type that uses REDIS_SENTINEL_AUTH', () => {
    expect(readSettings({ REDIS_URL: 'r:1', REDIS_SENTINEL_AUTH: 'x' }).notes).toContain(
      'REDIS_SENTINEL_AUTH has no effect with REDIS_TYPE=SINGLE',
    );
  });
});

describe('REDIS_AUTH_FILE', () => {
  it('is not read at startup, and keeps the user from the URL', () => {
    const { redis } = read({ REDIS_URL: 'redis://u:p@r', REDIS_AUTH_FILE: '/nowhere' });
    expect(redis).toMatchObject({ authFile: '/nowhere', username: 'u' });
    expect(read({ REDIS_URL: 'r:1' }).redis?.authFile).toBeNull();
  });

  it.each(['REDIS', 'REDIS_PERSECOND'])('excludes %s_AUTH', (prefix) => {
    const env = { REDIS_URL: 'r:1', REDIS_PERSECOND: 'true', REDIS_PERSECOND_URL: 'r:2' };
    const both = { [`${prefix}_AUTH`]: 'x', [`${prefix}_AUTH_FILE`]: '/y' };
    expect(readProblems({ ...env, ...both })).toEqual([
      `${prefix}_AUTH and ${prefix}_AUTH_FILE are mutually exclusive`,
    ]);
  });
});

describe('REDIS_TYPE=CLUSTER', () => {
  it('parses seed nodes and uses the credentials of the first', () => {
    const { redis } = read({ REDIS_TYPE: 'CLUSTER', REDIS_URL: 'rediss://u:p@a, b:7001' });
    expect(redis?.target).toEqual({
      kind: 'cluster',
      nodes: [
        { host: 'a', port: 6379 },
        { host: 'b', port: 7001 },
      ],
    });
    expect(redis).toMatchObject({ username: 'u', database: 0 });
    expect(redis?.tls).not.toBeNull();
    expect(describeSettings(read({ REDIS_TYPE: 'CLUSTER', REDIS_URL: 'a:1,b:2' }))).toMatchObject({
      redis: 'cluster of a:1,b:2',
    });
  });

  it('is the only type that conflicts with KEY_FORMAT=reference', () => {
    const env = { REDIS_TYPE: 'SENTINEL', REDIS_URL: 'rl,a:1', KEY_FORMAT: 'reference' };
    expect(readProblems(env)).toEqual([]);
  });

  it.each([
    [{ REDIS_URL: 'a:1,b' }, 'node 2 is not'],
    [{ REDIS_URL: '/a' }, 'node 1 is not'],
    [{ REDIS_URL: 'redis://a/1' }, 'without a database number'],
    [{ REDIS_URL: `a:1${',a:1'.repeat(32)}` }, 'at most 32 nodes'],
    [{ REDIS_URL: 'a:1', KEY_FORMAT: 'reference' }, 'use KEY_FORMAT=exact'],
    [{ REDIS_URL: 'a:1', CACHE_KEY_PREFIX: 'a{' }, 'CACHE_KEY_PREFIX must not contain {'],
  ])('%j is rejected with %s', (env, text) => {
    expect(readProblems({ REDIS_TYPE: 'CLUSTER', ...env })).toEqual([
      expect.stringContaining(text),
    ]);
  });
});

describe('TLS to Redis', () => {
  const files = {
    REDIS_TLS_CACERT: '/ca',
    REDIS_TLS_CLIENT_CERT: '/cert',
    REDIS_TLS_CLIENT_KEY: '/key',
  };

  it.each([
    [{ REDIS_URL: 'r:1', REDIS_TLS: 'true' }],
    [{ REDIS_URL: 'rediss://r' }],
    [{ REDIS_URL: 'rl,r:1', REDIS_TYPE: 'SENTINEL', REDIS_TLS: 'true' }],
  ])('is enabled by %j', (env) => {
    expect(read({ ...env, ...files }).redis?.tls).toEqual({
      system: {},
      clusterHosts: [],
      caPath: '/ca',
      certPath: '/cert',
      keyPath: '/key',
      skipsHostnameVerification: false,
    });
    expect(describeSettings(read(env as Environment))).toMatchObject({ redisTls: true });
  });

  it('reads the locations of the system CAs', () => {
    const env = { REDIS_URL: 'rediss://r', SSL_CERT_FILE: '/ca', SSL_CERT_DIR: '/a:/b' };
    expect(read(env).redis?.tls?.system).toEqual({ file: '/ca', folders: '/a:/b' });
  });

  it('can skip host name verification, and needs no files', () => {
    const env = { REDIS_URL: 'rediss://r', REDIS_TLS_SKIP_HOSTNAME_VERIFICATION: 'true' };
    const text = 'accepts any certificate from a public CA';
    expect(readSettings(env).notes).toContainEqual(expect.stringContaining(text));
    const named = readSettings({ ...env, REDIS_TLS_CACERT: '/ca' });
    expect(named.notes.join()).not.toContain(text);
    expect(read(env).redis?.tls).toEqual({
      system: {},
      clusterHosts: [],
      caPath: null,
      certPath: null,
      keyPath: null,
      skipsHostnameVerification: true,
    });
  });

  it('requires both a client certificate and its key, or neither', () => {
    const [cert, key] = [{ REDIS_TLS_CLIENT_CERT: '/c' }, { REDIS_TLS_CLIENT_KEY: '/k' }];
    const both = { REDIS_URL: 'rediss://r', REDIS_PERSECOND: 'true', REDIS_PERSECOND_TLS: 'true' };
    expect(readProblems({ ...both, ...cert })).toEqual([
      'REDIS_TLS_CLIENT_KEY must be set to a PEM file, because REDIS_TLS_CLIENT_CERT is set',
    ]);
    expect(readProblems({ ...both, ...key })).toEqual([
      'REDIS_TLS_CLIENT_CERT must be set to a PEM file, because REDIS_TLS_CLIENT_KEY is set',
    ]);
  });

  it('notes TLS settings that have no effect', () => {
    const skips = { REDIS_TLS_SKIP_HOSTNAME_VERIFICATION: 'true' };
    const { notes } = readSettings({ REDIS_URL: 'redis://r', ...files, ...skips });
    const names = [...Object.keys(files), ...Object.keys(skips)];
    for (const name of names) {
      expect(notes).toContain(`${name} has no effect while REDIS_TLS is false`);
    }
  });
});

describe('the second Redis', () => {
  const env = { REDIS_URL: 'redis://u:p@r/3', REDIS_PERSECOND: 'true' };

  it('has its own address and credentials, and shares the other settings', () => {
    const { redis, redisPerSecond } = read({
      ...env,
      REDIS_PERSECOND_URL: 'rl,s:1',
      REDIS_PERSECOND_TYPE: 'SENTINEL',
      REDIS_PERSECOND_AUTH: 'v:q',
      REDIS_PERSECOND_SENTINEL_AUTH: 'w',
      REDIS_PERSECOND_TLS: 'true',
      REDIS_PERSECOND_TIMEOUT: '7ms',
      REDIS_TLS_CACERT: '/ca',
      REDIS_TIMEOUT: '5ms',
    });
    expect(redis).toMatchObject({ username: 'u', database: 3, tls: null, timeoutMs: 5 });
    expect(redisPerSecond).toMatchObject({
      target: { kind: 'sentinel', primary: 'rl', sentinels: [{ username: '' }] },
      username: 'v',
      database: 0,
      tls: { caPath: '/ca' },
      timeoutMs: 7,
      batchChargesMax: redis?.batchChargesMax,
    });
  });

  it('defaults to the socket that envoyproxy/ratelimit uses', () => {
    const settings = read(env);
    expect(settings.redisPerSecond?.target).toEqual(
      unix('/var/run/nutcracker/ratelimitpersecond.sock'),
    );
    expect(describeSettings(settings)).toMatchObject({
      redisPerSecond: '/var/run/nutcracker/ratelimitpersecond.sock',
    });
  });

  it('reports problems under its own variable names', () => {
    const problems = readProblems({ ...env, REDIS_PERSECOND_URL: 'r', REDIS_PERSECOND_TYPE: 'x' });
    expect(problems).toHaveLength(2);
    expect(problems.every((text) => text.startsWith('REDIS_PERSECOND_'))).toBe(true);
    const { notes } = readSettings({ ...env, REDIS_PERSECOND_URL: 'r:1' });
    const text =
      'REDIS_PERSECOND_SOCKET_TYPE is unset: REDIS_PERSECOND_URL is not a path, so tcp is used';
    expect(notes).toContain(text);
  });

  it('notes settings that have no effect', () => {
    const memory = readSettings({ REDIS_PERSECOND: 'true' });
    expect(memory).toMatchObject({ settings: { redis: null, redisPerSecond: null } });
    expect(memory.notes).toContain(
      'REDIS_PERSECOND has no effect while counters are in memory: set REDIS_URL',
    );
    const off = readSettings({ REDIS_URL: 'r:1', REDIS_PERSECOND_URL: 'r:2' });
    expect(off.notes).toContain('REDIS_PERSECOND_URL has no effect while REDIS_PERSECOND is false');
  });
});
