/** Starts a replica against each wrong setting and each passing condition, on every Redis topology. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { startAdminReplica } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import {
  describeWithEnvoy,
  describeWithRedis,
  describeWithTwemproxy,
} from '../../support/programs.ts';
import { startClusterFixture } from '../../support/redis/cluster-fixture.ts';
import { startRedisNode } from '../../support/redis/redis-node.ts';
import { type RedisProxy, startEnvoyProxy, Twemproxy } from '../../support/redis/redis-proxies.ts';
import { startRedis } from '../../support/redis/redis-server.ts';

const FILES = {
  'shop.yaml': `domain: shop
descriptors: [{ key: user, rate_limit: { unit: day, requests_per_unit: 10 } }]`,
};
const SERVER_ARGS = [
  '--enable-debug-command',
  'yes',
  '--loading-process-events-interval-bytes',
  '1024',
];
/** As the guide of release 0.7.0 prints it, with the additions for Sentinel and for a cluster. */
const MINIMAL_ACL =
  '~weir:* +evalsha +eval +script|load +info +time +get +set +del +incrby +decrby +pttl +pexpireat +expire +setrange';
const ADDITIONS: Partial<Record<Kind, string>> = {
  sentinel: ' +role',
  cluster: ' +cluster|slots +cluster|info +asking',
};

type Kind = 'single' | 'sentinel' | 'cluster' | 'proxy';
type Env = Record<string, string>;

interface Topology {
  readonly kind: Kind;
  /** The ports of the servers that hold counters. */
  readonly ports: readonly number[];
  /** Starts what is in front of the servers, and returns Weir's settings. Each test needs a proxy without old logins. */
  connect(): Promise<Env>;
}

interface Scene {
  readonly kind: Kind;
  /** Sends a command to every server. */
  send(...command: [string, ...string[]]): Promise<unknown>;
  /** Like `send`, when the test has finished. */
  undo(...command: [string, ...string[]]): void;
  /** Replaces the permissions of the user that counts, on all servers or on the first few. */
  grant(rules: string, servers?: number): Promise<unknown>;
  /** Shuts down the first server. */
  stopFirst(): Promise<unknown>;
}

interface Row {
  readonly name: string;
  readonly prepare?: (scene: Scene) => Promise<unknown>;
  /** `{url}` stands for the topology's own REDIS_URL. */
  readonly env?: Env;
  /** Matches the body of `/ready`. Absent if the replica is ready. */
  readonly refusal?: RegExp;
  /** Whether requests must reach Redis. */
  readonly counts?: boolean;
  readonly only?: readonly Kind[];
}

async function configure({ send, undo }: Scene, name: string, value: string, usual: string) {
  undo('CONFIG', 'SET', name, usual);
  await send('CONFIG', 'SET', name, value);
}

async function demote({ send, undo }: Scene): Promise<void> {
  undo('REPLICAOF', 'NO', 'ONE');
  await send('REPLICAOF', '127.0.0.1', String(await freePort()));
}

const WRONG_PERMISSIONS: readonly Row[] = [
  {
    name: 'a user for other keys',
    prepare: ({ grant }) => grant('~other:* +@all'),
    refusal: /\(noperm\).* Grant ~\*\.$/,
  },
  {
    name: 'a user without scripts',
    prepare: ({ grant }) => grant('~* +@all -@scripting'),
    refusal: /\(noperm\).* Grant \+eval(?:sha)?\.$/,
  },
  {
    name: 'a read-only user',
    prepare: ({ grant }) => grant('~* +@all -@write'),
    refusal: /\(noperm\).* (?:Grant \+set\.|ACL LOG)/,
  },
  {
    name: 'a user that cannot set an expiry',
    prepare: ({ grant }) => grant('~* +@all -pexpireat'),
    refusal: /\(noperm\).* (?:Grant \+pexpireat\.|ACL LOG)/,
  },
  {
    name: 'a read replica',
    prepare: demote,
    refusal: /\(readonly\).* point REDIS_URL at the primary/,
    only: ['single', 'proxy'],
  },
];

/** twemproxy closes the connection on these commands without an error, which Weir cannot tell from an outage. */
const WRONG_HANDSHAKES: readonly Row[] = [
  {
    name: 'REDIS_TYPE=CLUSTER without a cluster',
    env: { REDIS_TYPE: 'CLUSTER' },
    refusal: /\((?:no_cluster|unknown_command)\)/,
    only: ['single', 'proxy'],
  },
  {
    name: 'a missing database',
    env: { REDIS_URL: 'redis://{url}/99' },
    refusal: /\(no_database\)/,
    only: ['single', 'proxy'],
  },
  { name: 'an unknown user', env: { REDIS_AUTH: 'nobody:secret' }, refusal: /\(wrongpass\)/ },
];

const ROWS: readonly Row[] = [
  ...WRONG_PERMISSIONS,
  {
    name: 'a password that Weir or the proxy lacks',
    prepare: ({ grant }) => grant('resetpass >other ~* +@all'),
    refusal: /\((?:wrongpass|noauth)\)/,
  },
  {
    name: "the guide's ACL without its key prefix",
    prepare: ({ grant, kind }) => grant(MINIMAL_ACL + (ADDITIONS[kind] ?? '')),
    refusal: /Grant ~\*\.$/,
  },
  {
    name: "the guide's ACL",
    prepare: ({ grant, kind }) => grant(MINIMAL_ACL + (ADDITIONS[kind] ?? '')),
    env: { CACHE_KEY_PREFIX: 'weir:' },
    counts: true,
  },
  {
    name: 'a user for one domain',
    prepare: ({ grant }) => grant('~d4:shop,* ~{*}d4:shop,* ~weir:* ~{*}weir:* +@all'),
    counts: true,
  },
  {
    name: 'a user for one domain of envoyproxy/ratelimit',
    prepare: ({ grant }) => grant('~shop_* ~weir:* +@all'),
    env: { KEY_FORMAT: 'reference' },
    counts: true,
    only: ['single', 'sentinel', 'proxy'],
  },
  { name: 'a full Redis', prepare: (scene) => configure(scene, 'maxmemory', '1', '0') },
  {
    name: 'a Redis at its connection limit',
    prepare: (scene) => configure(scene, 'maxclients', '1', '1000'),
  },
  {
    name: 'a primary without enough replicas',
    prepare: (scene) => configure(scene, 'min-replicas-to-write', '1', '0'),
  },
  {
    name: 'a Redis that is loading',
    prepare: async (scene) => {
      await scene.send('DEBUG', 'POPULATE', '20000', 'filler', '100');
      await configure(scene, 'key-load-delay', '5000', '0');
      void scene.send('DEBUG', 'RELOAD').catch(() => {});
    },
  },
  {
    name: 'a failover that has paused writes',
    prepare: ({ send, undo }) => {
      undo('CLIENT', 'UNPAUSE');
      return send('CLIENT', 'PAUSE', '60000', 'WRITE');
    },
  },
  { name: 'a failover that has demoted the primary', prepare: demote, only: ['sentinel'] },
  {
    name: 'a failover that has left a replica without its primary',
    prepare: async (scene) => {
      await configure(scene, 'replica-serve-stale-data', 'no', 'yes');
      await demote(scene);
    },
    only: ['single', 'proxy'],
  },
  {
    name: 'a user for other keys on one server',
    prepare: ({ grant }) => grant('~other:* +@all', 1),
    refusal: /\(noperm\)/,
    only: ['cluster', 'proxy'],
  },
  // These rows must be the last ones.
  {
    name: 'one dead server',
    prepare: ({ stopFirst }) => stopFirst(),
    only: ['cluster', 'proxy'],
  },
  {
    name: 'an unreachable Redis',
    prepare: ({ send }) => send('SHUTDOWN', 'NOSAVE').catch(() => {}),
  },
];

const ALL_ROWS = [...WRONG_HANDSHAKES, ...ROWS];

const stoppedPorts = new Set<number>();

async function createScene({
  kind,
  ports: allPorts,
}: Topology): Promise<Scene & { listKeys(): Promise<string[]> }> {
  const ports = allPorts.filter((port) => !stoppedPorts.has(port));
  const open = () =>
    ports.map((port) =>
      new Redis(port, '127.0.0.1', { username: 'admin', password: 'a', retryStrategy: null }).on(
        'error',
        () => {},
      ),
    );
  // DEBUG RELOAD blocks its connection, so the commands that undo a change have their own.
  const [admins, undoers] = [open(), open()];
  const sendTo = (clients: Redis[], [name, ...args]: [string, ...string[]]) =>
    Promise.all(clients.map((client) => client.call(name, args)));
  await sendTo([...admins, ...undoers], ['PING']);
  onTestFinished(async () => {
    await sendTo(admins, ['FLUSHALL']).catch(() => {});
    for (const client of [...admins, ...undoers]) client.disconnect();
  });
  const send: Scene['send'] = (...command) => sendTo(admins, command);
  // The proxies log in as nobody, which makes them the default user.
  const user =
    kind === 'proxy' ? ['default', 'reset', 'on', 'nopass'] : ['weir', 'reset', 'on', '>secret'];
  const grant: Scene['grant'] = (rules, servers) =>
    sendTo(admins.slice(0, servers), ['ACL', 'SETUSER', ...user, ...rules.split(' ')]);
  await grant('~* +@all');
  return {
    kind,
    send,
    grant,
    stopFirst: () => {
      stoppedPorts.add(ports[0] as number);
      return sendTo(admins.slice(0, 1), ['SHUTDOWN', 'NOSAVE']).catch(() => {});
    },
    undo: (...command) =>
      onTestFinished(async () => {
        await sendTo(undoers, command);
      }),
    listKeys: async () => (await sendTo(admins, ['KEYS', '*'])).flat() as string[],
  };
}

function testRows(
  kind: Kind,
  rows: readonly Row[],
  start: (servers: AsyncDisposable[]) => Promise<Omit<Topology, 'kind'>>,
): void {
  const servers: AsyncDisposable[] = [];
  let topology: Topology;
  beforeAll(async () => {
    topology = { kind, ...(await start(servers)) };
    for (const port of topology.ports) {
      const client = new Redis(port, '127.0.0.1');
      await client.acl('SETUSER', 'admin', 'on', '>a', '~*', '+@all');
      client.disconnect();
    }
  });
  afterAll(() => Promise.all(servers.map((server) => server[Symbol.asyncDispose]())));

  async function startReplica(env: Env = {}) {
    const login = kind === 'proxy' ? {} : { REDIS_AUTH: 'weir:secret' };
    const own = await topology.connect();
    const url = String(own['REDIS_URL']);
    const REDIS_URL = env['REDIS_URL']?.replace('{url}', url) ?? url;
    const settings = { ...login, ...own, ...env, REDIS_URL, REDIS_TIMEOUT: '5s' };
    const replica = await startAdminReplica({ files: FILES, env: settings });
    const get = async (path: string): Promise<string> => {
      const response = await fetch(`http://127.0.0.1:${replica.httpPort}${path}`);
      return `${response.status} ${await response.text()}`.trim();
    };
    return { ...replica, probe: () => Promise.all(['/ready', '/healthcheck'].map(get)) };
  }

  const applicable = rows.filter(({ only = [kind] }) => only.includes(kind));
  const wrong = applicable.filter(({ refusal }) => refusal !== undefined);

  test.each(wrong)('refused: $name', async ({ prepare, env, refusal }) => {
    const scene = await createScene(topology);
    await prepare?.(scene);
    for (const response of await (await startReplica(env)).probe()) {
      expect(response).toMatch(/^500 Redis has refused this replica/);
      expect(response).toMatch(refusal as RegExp);
    }
  });

  test('a refusal ends with the first write, and a later one is an outage', async () => {
    const { grant } = await createScene(topology);
    await grant('~other:* +@all');
    const replica = await startReplica();
    await grant('~* +@all');
    await expect.poll(replica.probe).toEqual(['200 OK', '200 OK']);
    await grant('~other:* +@all');
    await replica.check('user', 'ann');
    expect(await replica.metrics()).toMatch(/^weir_degraded_charges_total\{.*"refused".* 1$/m);
    expect(await replica.probe()).toEqual(['200 OK', '200 OK']);
  });

  test.each(applicable.filter((row) => !wrong.includes(row)))(
    'ready: $name',
    async ({ prepare, env, counts }) => {
      const scene = await createScene(topology);
      await prepare?.(scene);
      const replica = await startReplica(env);
      expect(await replica.probe()).toEqual(['200 OK', '200 OK']);
      if (counts !== true) return;
      await replica.check('user', 'ann');
      expect(await scene.listKeys()).toContainEqual(expect.stringMatching(/user[=_]ann/));
    },
  );
}

async function startServer(servers: AsyncDisposable[], program?: string): Promise<number> {
  const directory = mkdtempSync(join(tmpdir(), 'weir-readiness-'));
  const options =
    program === undefined ? { args: [...SERVER_ARGS, '--dir', directory] } : { program };
  const server = await startRedis(options);
  servers.push(server, {
    [Symbol.asyncDispose]: async () => rmSync(directory, { recursive: true }),
  });
  return server.port;
}

async function startSingle(servers: AsyncDisposable[], program?: string) {
  const port = await startServer(servers, program);
  return { ports: [port], connect: async () => ({ REDIS_URL: `127.0.0.1:${port}` }) };
}

function testProxy(
  rows: readonly Row[],
  startProxy: (ports: readonly number[]) => Promise<RedisProxy>,
): void {
  testRows('proxy', rows, async (servers) => {
    const ports = [await startServer(servers), await startServer(servers)];
    const connect = async (): Promise<Env> => {
      const proxy = await startProxy(ports);
      onTestFinished(() => proxy[Symbol.asyncDispose]());
      return { REDIS_URL: `127.0.0.1:${proxy.port}` };
    };
    return { ports, connect };
  });
}

describe('a single server', () => testRows('single', ALL_ROWS, startSingle));

// Each version words the errors inside a script differently.
describeWithRedis('redis6', 'a single server', (program) =>
  testRows('single', WRONG_PERMISSIONS, (servers) => startSingle(servers, program)),
);
describeWithRedis('valkey', 'a single server', (program) =>
  testRows('single', WRONG_PERMISSIONS, (servers) => startSingle(servers, program)),
);

describe('Sentinel', () =>
  testRows('sentinel', ALL_ROWS, async (servers) => {
    const port = await startServer(servers);
    const directory = mkdtempSync(join(tmpdir(), 'weir-readiness-'));
    const config = join(directory, 'sentinel.conf');
    writeFileSync(config, `sentinel monitor main 127.0.0.1 ${port} 2\n`);
    const args = (own: number) => [
      config,
      '--sentinel',
      '--port',
      String(own),
      '--bind',
      '127.0.0.1',
    ];
    const sentinel = await startRedisNode({ name: 'sentinel', args });
    const stop = async (): Promise<void> => {
      await sentinel.kill();
      rmSync(directory, { recursive: true });
    };
    servers.push({ [Symbol.asyncDispose]: stop });
    return {
      ports: [port],
      connect: async () => ({ REDIS_TYPE: 'SENTINEL', REDIS_URL: `main,${sentinel.address}` }),
    };
  }));

describe('a cluster', () =>
  testRows('cluster', ALL_ROWS, async (servers) => {
    const cluster = await startClusterFixture({
      primaries: 2,
      hasReplicas: false,
      args: SERVER_ARGS,
    });
    servers.push(cluster);
    const addresses = cluster.nodes().map(({ address }) => address);
    return {
      ports: cluster.nodes().map(({ port }) => port),
      connect: async () => ({ REDIS_TYPE: 'CLUSTER', REDIS_URL: addresses.join() }),
    };
  }));

describeWithEnvoy("Envoy's Redis proxy", (envoy) =>
  testProxy(ALL_ROWS, (ports) => startEnvoyProxy(envoy, ports)),
);
describeWithTwemproxy('twemproxy', (program) =>
  testProxy(ROWS, (ports) => Twemproxy.start(program, ports)),
);
