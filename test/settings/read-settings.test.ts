import { describe, expect, it } from 'vitest';
import { EPOCH_ALIGNED } from '../../src/core/rules/window.ts';
import { describeSettings } from '../../src/settings/describe-settings.ts';
import { type Environment, readSettings } from '../../src/settings/read-settings.ts';
import { SETTINGS_TABLE } from '../../src/settings/table.ts';
import { readPem } from '../protocol/tls/pems.ts';
import { parseTestSettings as read } from '../support/settings.ts';
import { readProblems } from './read-problems.ts';

it.each(['0.0.0.0', '::'])('%s means both address families, except for the admin port', (host) => {
  const { server, metrics } = read({
    HOST: host,
    GRPC_HOST: host,
    DEBUG_HOST: host,
    USE_PROMETHEUS: 'true',
    PROMETHEUS_ADDR: host === '::' ? '[::]:9090' : `${host}:9090`,
    ADMIN_HOST: host,
    ADMIN_PORT: '6071',
    ADMIN_TOKEN_FILE: '/tokens',
  });
  for (const address of [server.http, server.grpc, server.debug, metrics.address])
    expect(address).toMatchObject({ host: '' });
  expect(server.admin).toMatchObject({ host });
});

describe('an empty environment', () => {
  it('uses memory counters, the example limits and the default ports', () => {
    const settings = read({});
    expect(settings.server.http).toEqual({ host: '', port: 8080 });
    expect(settings.server.grpc).toEqual({ kind: 'tcp', host: '', port: 8081 });
    expect(settings.server.debug).toEqual({ host: '', port: 6070 });
    expect(settings.server).toMatchObject({
      grpcListener: 'native',
      concurrentStreamsMax: 1000,
      connectionsMax: 10_000,
      keepaliveMs: 120_000,
      keepaliveTimeoutMs: 20_000,
    });
    expect(settings.counters.backend).toBe('memory');
    expect(settings.redis).toBeNull();
    expect(settings.limits.directoryFrom).toBe('shipped');
    expect(settings.limits.directory).toMatch(/\/config\/limits$/);
    expect(settings.metrics).toMatchObject({ isEnabled: true, address: null, path: '/metrics' });
    expect(readSettings({}).notes).toEqual([expect.stringContaining('the example limits')]);
  });

  it('is equivalent to variables that are set but empty', () => {
    const env = { PORT: '', USE_STATSD: '', BACKEND_TYPE: '', LOG_LEVEL: '', REDIS_TIMEOUT: '' };
    expect(read(env)).toEqual(read({}));
    const rows = SETTINGS_TABLE.filter(({ type }) => type !== 'string' && type !== 'path');
    const all = Object.fromEntries(rows.map(({ name }) => [name, '']));
    expect(readProblems(all)).toEqual([]);
    expect(readSettings({ REDIS_IO_TIMEOUT: '', HOST: '', PORT: '' }).notes).toContain(
      'using the defaults for empty variables: PORT, REDIS_IO_TIMEOUT',
    );
  });

  it('refuses an empty REDIS_URL unless BACKEND_TYPE is memory', () => {
    const warnings = (env: Record<string, string>) => readSettings(env).warnings;
    expect(readProblems({ REDIS_URL: '' })).toEqual([
      expect.stringMatching(/^REDIS_URL is empty.* BACKEND_TYPE=memory$/),
    ]);
    expect(warnings({ REDIS_URL: '', BACKEND_TYPE: 'memory' })).toEqual([]);
    expect(warnings({})).toEqual([]);
  });

  it('is deeply frozen', () => {
    const settings = read({ REDIS_URL: 'localhost:6379', REDIS_AUTH: 'x' });
    expect(() => Object.assign(settings.server.http, { port: 1 })).toThrow(TypeError);
    expect(Object.isFrozen(settings)).toBe(true);
    expect(Object.isFrozen(settings.redis?.target)).toBe(true);
  });
});

describe('an envoyproxy/ratelimit environment', () => {
  it('is read into groups', () => {
    const settings = read({
      USE_STATSD: 'false',
      USE_PROMETHEUS: 'true',
      PROMETHEUS_ADDR: '127.0.0.1:9102',
      STATS_FLUSH_INTERVAL: '1s',
      REDIS_SOCKET_TYPE: 'tcp',
      REDIS_URL: '127.0.0.1:6379',
      RUNTIME_ROOT: '/data',
      RUNTIME_SUBDIRECTORY: 'rl',
      RUNTIME_WATCH_ROOT: 'false',
      LOG_LEVEL: 'warn',
      LIMIT_RESPONSE_HEADERS_ENABLED: 'true',
      LIMIT_RESET_HEADER: 'X-Reset',
      GRPC_UDS: '/run/rl.sock',
      SHADOW_MODE: '1',
    });
    expect(settings.metrics.address).toEqual({ host: '127.0.0.1', port: 9102 });
    expect(settings.redis?.target).toEqual({ kind: 'tcp', host: '127.0.0.1', port: 6379 });
    expect(settings.counters.backend).toBe('redis');
    expect(settings.limits).toMatchObject({
      directory: '/data/rl/config',
      directoryFrom: 'RUNTIME',
      watchRoot: null,
    });
    expect(settings.log).toEqual({ level: 'WARN', format: 'text' });
    expect(settings.response.headers).toEqual({
      limit: 'RateLimit-Limit',
      remaining: 'RateLimit-Remaining',
      reset: 'X-Reset',
    });
    expect(settings.server.grpc).toEqual({ kind: 'unix', path: '/run/rl.sock' });
    expect(settings.modes).toEqual({ shadow: true, quota: false, requestIds: true });
  });

  it('watches RUNTIME_ROOT for a symlink swap by default', () => {
    expect(read({ RUNTIME_ROOT: '/data/current/' }).limits).toMatchObject({
      directory: '/data/current/config',
      watchRoot: '/data/current/',
    });
  });

  it('accepts LIMITS_DIRECTORY, but not together with the RUNTIME path variables', () => {
    expect(read({ LIMITS_DIRECTORY: '/limits' }).limits).toMatchObject({
      directory: '/limits',
      directoryFrom: 'LIMITS_DIRECTORY',
      watchRoot: null,
    });
    expect(readProblems({ LIMITS_DIRECTORY: '/limits', RUNTIME_ROOT: '/data' })).toEqual([
      'LIMITS_DIRECTORY and RUNTIME_ROOT both set the limits directory: unset one',
    ]);
  });

  it('selects the grpc-js listener and notes the settings that it ignores', () => {
    const env = { GRPC_LISTENER: 'GRPC-JS', GRPC_CONNECTIONS_MAX: '5' };
    expect(read(env).server.grpcListener).toBe('grpc-js');
    expect(readSettings(env).notes).toContain(
      'GRPC_CONNECTIONS_MAX has no effect with GRPC_LISTENER=grpc-js',
    );
  });

  it('treats WARNING as WARN', () => {
    expect(read({ LOG_LEVEL: 'warning' }).log.level).toBe('WARN');
  });
});

describe('problems', () => {
  it('are all reported together, each with the variable, its value and the valid values', () => {
    const problems = readProblems({
      PORT: 'abc',
      GRPC_MAX_CONNECTION_AGE: '1 day',
      USE_PROMETHEUS: 'yes',
      NEAR_LIMIT_RATIO: '1.5',
      LIMIT_LIMIT_HEADER: 'a b',
      CONFIG_TYPE: 'GRPC_XDS',
      REDIS_TLS: 'maybe',
    });
    expect(problems).toHaveLength(7);
    expect(problems.join()).toContain(
      '"1 day" must be a duration such as 500ms, 1m30s or 24h, from',
    );
    expect(problems).toContain(
      'PORT="abc" must be an integer without leading zeros from 0 to 65535; ' +
        'for example PORT=8080',
    );
    expect(problems).toContain(
      'CONFIG_TYPE="GRPC_XDS" must be one of FILE, GRPC_XDS_SOTW, GRPC_XDS_DELTA; for example CONFIG_TYPE=FILE',
    );
  });

  it.each([
    ['REDIS_TYPE', 'foo', 'Unrecognized redis type foo'],
    ['REDIS_TYPE', 'a\nb', 'Unrecognized redis type a\\nb'],
    ['REDIS_TYPE', '$&', 'Unrecognized redis type $&'],
    ['BACKEND_TYPE', 'memcache', 'Memcached is not supported'],
    ['BACKEND_TYPE', 'etcd', 'must be one of redis, memory'],
    ['PROMETHEUS_PATH', 'metrics', 'must start with a slash'],
    ['PROMETHEUS_ADDR', 'x', 'must be host:port'],
    [
      'WEEK_RATE_LIMIT_RESET_DAY',
      'Funday',
      'assigning WEEK_RATE_LIMIT_RESET_DAY: invalid weekday "Funday": expected one of Sunday, Monday, Tuesday, ' +
        'Wednesday, Thursday, Friday, Saturday',
    ],
    [
      'YEAR_RATE_LIMIT_START_MONTH',
      'Apr',
      'assigning YEAR_RATE_LIMIT_START_MONTH: invalid month "Apr": expected an English month name such as January or April',
    ],
  ])('%s=%j: %s', (name, value, text) => {
    const env = { BACKEND_TYPE: 'memory', [name]: value };
    expect(readProblems(env)).toEqual([expect.stringContaining(text)]);
  });

  it('truncate long values', () => {
    const [problem = ''] = readProblems({ PORT: '9'.repeat(5000) });
    expect(problem.length).toBeLessThan(250);
  });

  it('report a second stats sink with the envoyproxy/ratelimit message', () => {
    const text =
      'Error: unable to use more than one stats sink at the same time. ' +
      'Set one of USE_DOG_STATSD, USE_STATSD, USE_PROMETHEUS.';
    expect(readProblems({ USE_STATSD: 'true', USE_PROMETHEUS: 'true' })).toEqual([text]);
    expect(readProblems({ USE_STATSD: 'true', USE_DOG_STATSD: 'true' })).toEqual([text]);
    const disabled = { DISABLE_STATS: 'true', USE_STATSD: 'true', USE_PROMETHEUS: 'true' };
    expect(read(disabled).metrics).toMatchObject({ isEnabled: false, address: null });
  });

  it('name both listeners in a port conflict, but allow port 0 for several', () => {
    expect(readProblems({ GRPC_PORT: '8080' })).toEqual([
      'PORT and GRPC_PORT are both 8080: give each its own port',
    ]);
    expect(readProblems({ PORT: '9090' })).toEqual([]);
    expect(readProblems({ PORT: '9090', USE_PROMETHEUS: 'true' })).toHaveLength(1);
    expect(readProblems({ PORT: '0', GRPC_PORT: '0', DEBUG_PORT: '0' })).toEqual([]);
    expect(readProblems({ GRPC_PORT: '8080', GRPC_UDS: '/run/rl.sock' })).toEqual([]);
  });

  it('report missing TLS files', () => {
    const names = readProblems({ GRPC_SERVER_USE_TLS: 'true' }).map((text) => text.split(' ')[0]);
    expect(names).toEqual(['GRPC_SERVER_TLS_CERT', 'GRPC_SERVER_TLS_KEY']);
    const files = { GRPC_SERVER_TLS_CERT: '/c', GRPC_SERVER_TLS_KEY: '/k' };
    expect(read({ GRPC_SERVER_USE_TLS: 'true', ...files }).server.grpcTls).toEqual({
      certPath: '/c',
      keyPath: '/k',
      clientCaPath: null,
      clientCrlPath: null,
      clientSan: '',
      minVersion: 'TLSv1.2',
    });
    const withClients = { GRPC_SERVER_USE_TLS: 'true', ...files, GRPC_CLIENT_TLS_CACERT: '/a' };
    expect(read(withClients).server.grpcTls?.clientCaPath).toBe('/a');
    const named = { GRPC_SERVER_USE_TLS: 'true', ...files, GRPC_CLIENT_TLS_SAN: 'envoy' };
    expect(readProblems(named)).toEqual([
      expect.stringContaining('GRPC_CLIENT_TLS_CACERT must be set to a PEM file'),
    ]);
    const listed = { GRPC_SERVER_USE_TLS: 'true', ...files, GRPC_CLIENT_TLS_CRL: '/l' };
    expect(readProblems(listed)).toHaveLength(1);
    const library = {
      ...withClients,
      GRPC_LISTENER: 'grpc-js',
      GRPC_SERVER_TLS_MIN_VERSION: '1.3',
    };
    expect(readProblems(library)).toEqual([
      expect.stringContaining('GRPC_SERVER_TLS_MIN_VERSION requires GRPC_LISTENER=native'),
    ]);
    const http = read({ HTTP_SERVER_USE_TLS: 'true', ...files }).server;
    expect([http.grpcTls, http.httpTls?.certPath]).toEqual([null, '/c']);
    expect(readProblems({ HTTP_SERVER_USE_TLS: 'true' })).toHaveLength(2);
    expect(readSettings(files).notes).toContain(
      'GRPC_SERVER_TLS_CERT has no effect while GRPC_SERVER_USE_TLS is false',
    );
  });
});

describe('notes', () => {
  it.each([
    ['REDIS_POOL_SIZE', '20', 'one multiplexed connection'],
    ['FORCE_START_WITHOUT_INITIAL_CONFIG', 'true', 'Weir always starts'],
    ['MEMCACHE_HOST_PORT', 'a:1', 'Memcached'],
    ['GRPC_LISTENER', 'grpc-js', 'Istio clusters'],
    ['REDIS_AZURE_ENTRA_AUTH', 'true', 'REDIS_AZURE_ENTRA_AUTH is not a setting: it has no effect'],
  ])('%s=%s: %s', (name, value, text) => {
    expect(readSettings({ [name]: value }).notes).toContainEqual(expect.stringContaining(text));
    expect(readProblems({ [name]: value })).toEqual([]);
  });

  it('ignore the variables of other programs', () => {
    const env = {
      REDIS_SERVICE_HOST: '10.0.0.1',
      REDIS_SERVICE_PORT_REDIS: '6379',
      REDIS_PORT: 'tcp://10.0.0.1:6379',
      REDIS_PORT_6379_TCP_ADDR: '10.0.0.1',
      GRPC_VERBOSITY: 'debug',
      USE_COLOR: 'true',
    };
    expect(readSettings(env).notes).toEqual(readSettings({}).notes);
  });

  it('are not produced for a variable set to its default', () => {
    const env = { REDIS_POOL_SIZE: '10', USE_STATSD: 'false', REDIS_PERSECOND: 'false' };
    expect(readSettings(env).notes).toEqual(readSettings({}).notes);
  });

  it('skip a variable that Envoy Gateway always sets, but only there', () => {
    const env = { GRPC_SERVER_TLS_CA_CERT: '/certs/ca.crt' };
    const listMessages = ({ notes, warnings }: ReturnType<typeof readSettings>): string =>
      [...notes, ...warnings].join();
    expect(listMessages(readSettings(env))).toContain('GRPC_SERVER_TLS_CA_CERT is not a setting');
    const underGateway = readSettings({ ...env, CONFIG_GRPC_XDS_NODE_ID: 'envoy-ratelimit' });
    expect(listMessages(underGateway)).not.toContain('GRPC_SERVER_TLS_CA_CERT');
  });

  it('become warnings for misspelled names, up to 20', () => {
    const memory = { BACKEND_TYPE: 'memory' };
    expect(readSettings({ ...memory, REDIS_ULR: 'r:1', LOG_LEVLE: 'INFO' })).toMatchObject({
      notes: readSettings(memory).notes,
      warnings: [
        'REDIS_ULR is not a setting: did you mean REDIS_URL?',
        'LOG_LEVLE is not a setting: did you mean LOG_LEVEL?',
      ],
    });
    const names = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ'.split('').map((letter) => `REDIS_URL${letter}`);
    const { warnings } = readSettings(Object.fromEntries(names.map((name) => [name, 'x'])));
    expect(warnings).toHaveLength(20);
  });
});

describe('settings of newer envoyproxy/ratelimit versions', () => {
  it('configure calendar windows', () => {
    expect(read({}).counters.calendar).toEqual(EPOCH_ALIGNED);
    const env = { USE_CALENDAR_MONTH_RATE_LIMIT: 'true', WEEK_RATE_LIMIT_RESET_DAY: 'sUNDAY' };
    const april = { YEAR_RATE_LIMIT_START_MONTH: 'april' };
    expect(read({ ...env, ...april }).counters.calendar).toEqual({
      months: true,
      weekStart: 'Sunday',
      yearStart: null,
    });
    const years = read({ ...april, USE_CALENDAR_YEAR_RATE_LIMIT: 'true' });
    expect(years.counters.calendar.yearStart).toBe('April');
  });

  it('let REDIS_IO_TIMEOUT override REDIS_TIMEOUT', () => {
    const timeout = (env: Environment) => read({ REDIS_URL: 'r:1', ...env }).redis?.timeoutMs;
    expect(timeout({ REDIS_TIMEOUT: '1s', REDIS_IO_TIMEOUT: '15ms' })).toBe(15);
    expect(timeout({ REDIS_IO_TIMEOUT: '0' })).toBe(60_000);
    expect(timeout({ REDIS_TIMEOUT: '12ms' })).toBe(12);
  });

  it('configure unlimited streams and Redis pings', () => {
    expect(read({ GRPC_MAX_CONCURRENT_STREAMS: '0' }).server.concurrentStreamsMax).toBe(1_000_000);
    const pings = { REDIS_HEALTH_CHECK_PING_INTERVAL: '1s' };
    expect(read(pings).health.pings).toBeNull();
    const redis = { ...pings, REDIS_URL: 'r:1' };
    expect(read(redis).health.pings).toEqual({ everyMs: 1000, failuresMax: 3 });
    const none = { ...redis, REDIS_HEALTH_CHECK_FAILURE_THRESHOLD: '-2' };
    expect(read(none).health.pings?.failuresMax).toBe(1);
  });

  it('configure Memorystore IAM authentication', () => {
    const env = { REDIS_URL: 'rediss://r:1', REDIS_GCP_IAM_AUTH: 'true', LIMITS_DIRECTORY: '/l' };
    expect([read(env).redis?.iam, readSettings(env).notes]).toEqual(['gcp', []]);
    for (const other of ['REDIS_AUTH', 'REDIS_AUTH_FILE', 'REDIS_AWS_IAM_AUTH']) {
      expect(readProblems({ ...env, [other]: 'true' })).toEqual([
        `REDIS_GCP_IAM_AUTH and ${other} are mutually exclusive`,
      ]);
    }
    expect(readSettings({ ...env, REDIS_URL: 'redis://r:1' }).notes).toEqual([
      'REDIS_GCP_IAM_AUTH sends a Google access token unencrypted: set REDIS_TLS=true',
    ]);
  });

  it('configure ElastiCache IAM authentication', () => {
    const env = {
      REDIS_URL: 'rediss://r:1',
      REDIS_AWS_IAM_AUTH: 'true',
      REDIS_AWS_IAM_CACHE_NAME: 'orders',
      REDIS_AWS_IAM_USER_ID: 'weir',
      AWS_REGION: 'eu-central-1',
      AWS_ACCESS_KEY_ID: 'id',
      AWS_SECRET_ACCESS_KEY: 'hidden',
      HOME: '/home/weir',
    };
    const iam = read(env).redis?.iam;
    expect(iam).toMatchObject({
      region: 'eu-central-1',
      profile: 'default',
      files: ['/home/weir/.aws/credentials', '/home/weir/.aws/config'],
    });
    expect(iam !== 'gcp' && iam?.keys?.secretAccessKey.reveal()).toBe('hidden');
    expect(JSON.stringify(read(env))).not.toContain('hidden');
    expect(readProblems({ ...env, REDIS_AUTH: 'x', REDIS_AWS_IAM_USER_ID: '' })).toEqual([
      'REDIS_AWS_IAM_AUTH and REDIS_AUTH are mutually exclusive',
      'REDIS_AWS_IAM_USER_ID must be set, because REDIS_AWS_IAM_AUTH is true',
    ]);
    expect(readSettings({ ...env, REDIS_URL: 'r:1' }).notes).toContainEqual(
      expect.stringContaining('requires TLS'),
    );
  });
});

describe('describeSettings', () => {
  it('reports the main settings', () => {
    expect(describeSettings(read({}))).toMatchObject({
      grpc: '0.0.0.0:8081',
      backend: 'memory',
      metrics: '0.0.0.0:6070/metrics',
      limitsFrom: 'shipped',
    });
    const other = read({
      GRPC_UDS: '/run/rl.sock',
      HOST: '::1',
      REDIS_URL: '/run/r.sock',
      USE_PROMETHEUS: 'true',
    });
    expect(describeSettings(other)).toMatchObject({
      grpc: '/run/rl.sock',
      http: '[::1]:8080',
      redis: '/run/r.sock',
      metrics: ':9090/metrics',
    });
    expect(describeSettings(read({ REDIS_URL: 'r:1' }))).toMatchObject({ redis: 'r:1' });
    expect(describeSettings(read({ DISABLE_STATS: 'true' }))).toMatchObject({ metrics: 'off' });
  });
});

describe('a private key in place of its path', () => {
  const pem = readPem('server.key');
  const env = { GRPC_SERVER_USE_TLS: 'true', GRPC_SERVER_TLS_CERT: 'tls.crt' };

  it('is not quoted in the problem', () => {
    expect(readProblems({ ...env, GRPC_SERVER_TLS_KEY: String(pem) })[0]).toBe(
      'GRPC_SERVER_TLS_KEY=(PEM text instead of a file path) must be text without control characters',
    );
  });

  it.each([
    ['on one line', String(pem).replaceAll('\n', ' ')],
    ['in base64', pem.toString('base64')],
  ])('does not become a path that errors would quote, if it is %s', (_, text) => {
    const { grpcTls } = read({ ...env, GRPC_SERVER_TLS_KEY: text }).server;
    expect(grpcTls?.keyPath).toBe('(PEM text instead of a file path)');
  });
});
