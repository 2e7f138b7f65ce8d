import { describe, expect, it } from 'vitest';
import { readSettings } from '../../src/settings/read-settings.ts';
import type { QuotaSettings } from '../../src/settings/settings.ts';
import { readProblems } from './read-problems.ts';

function read(env: Record<string, string>): { quota: QuotaSettings; notes: readonly string[] } {
  const result = readSettings(env);
  if (!('settings' in result)) throw new Error(result.problems.join('\n'));
  return { quota: result.settings.quota, notes: result.notes };
}

const LOCAL = 'a=127.0.0.1:9001,b=localhost:9002,c=[::1]:9003';
const REMOTE = 'weir-0=weir-0.weir:8082,weir-1=weir-1.weir:8082,weir-2=weir-2.weir:8082';
const VOTER = { QUOTA_PEERS: LOCAL, QUOTA_NODE_ID: 'a', QUOTA_DATA_DIR: '/d' };
const TLS = { QUOTA_TLS_CERT: 'c.pem', QUOTA_TLS_KEY: 'k.pem', QUOTA_TLS_CA: 'ca.pem' };

describe('a replica without peers', () => {
  it('is standalone', () => {
    expect(read({}).quota).toEqual({
      canLease: true,
      nodeId: 'alone',
      clusterId: 'weir',
      peers: [],
      listen: null,
      tls: null,
      directory: null,
      peerNames: [],
      timeoutMs: 10,
      isAutoTimeout: true,
      promote: null,
    });
  });

  it('can persist its grants', () => {
    const { quota } = read({ QUOTA_DATA_DIR: '/d', QUOTA_NODE_ID: 'one' });
    expect(quota).toMatchObject({ nodeId: 'one', directory: '/d' });
  });

  it.each(['QUOTA_LISTEN', 'QUOTA_TLS_CERT', 'QUOTA_INSECURE'])(
    'notes that %s has no effect',
    (name) => {
      expect(read({ [name]: 'true' }).notes).toContain(
        `${name} has no effect while QUOTA_PEERS is unset`,
      );
    },
  );
});

describe('peer names', () => {
  const secured = { ...VOTER, ...TLS };
  const readNotes = (env: Record<string, string>): readonly string[] =>
    read(env).notes.filter((note) => note.startsWith('QUOTA_'));

  it('are a list of hosts and URIs', () => {
    const names = '{id}.weir.example, *.weir.example,spiffe://weir.example/ns/{id}';
    const { quota } = read({ ...secured, QUOTA_PEER_NAMES: names });
    expect(quota.peerNames).toEqual(names.split(',').map((name) => name.trim()));
    expect(readNotes({ ...secured, QUOTA_PEER_NAMES: names })).toEqual([]);
  });

  it('produce a note if a voter has none, or if they have no effect', () => {
    expect(readNotes(secured)).toEqual([
      'QUOTA_PEER_NAMES is unset: any client with a certificate from QUOTA_TLS_CA can lease the whole quota of any limit',
    ]);
    expect(readNotes({ ...secured, QUOTA_NODE_ID: 'replica' })).toEqual([]);
    expect(readNotes({ ...VOTER, QUOTA_PEER_NAMES: 'a' })).toEqual([
      'QUOTA_PEER_NAMES has no effect while peers do not use TLS',
    ]);
  });

  it.each(['', 'a,,b', '{node}.weir', 'a b'])('cannot be %j', (names) => {
    const problems = readProblems({ ...secured, QUOTA_PEER_NAMES: `x,${names}` });
    expect(problems[0]).toContain('must be a certificate name');
  });
});

describe('a replica with peers', () => {
  it('listens on its QUOTA_PEERS address if it is a voter', () => {
    expect(read(VOTER).quota).toMatchObject({
      nodeId: 'a',
      listen: { host: '127.0.0.1', port: 9001 },
      peers: [
        { id: 'a', host: '127.0.0.1', port: 9001 },
        { id: 'b', host: 'localhost', port: 9002 },
        { id: 'c', host: '::1', port: 9003 },
      ],
    });
  });

  it('listens on all interfaces with TLS if its peers are remote', () => {
    const env = { ...TLS, QUOTA_PEERS: REMOTE, QUOTA_NODE_ID: 'weir-1', QUOTA_DATA_DIR: '/d' };
    expect(read(env).quota).toMatchObject({
      listen: { host: '', port: 8082 },
      tls: { certPath: 'c.pem', keyPath: 'k.pem', caPath: 'ca.pem' },
    });
  });

  it('needs no listener or data directory if it is not a voter', () => {
    const { quota, notes } = read({
      QUOTA_PEERS: REMOTE,
      QUOTA_NODE_ID: 'x',
      QUOTA_INSECURE: 'true',
      QUOTA_LISTEN: ':1',
    });
    expect(quota).toMatchObject({ listen: null, directory: null });
    expect(notes).toContain(
      'QUOTA_LISTEN has no effect: QUOTA_NODE_ID is not a voter in QUOTA_PEERS',
    );
  });

  it('needs QUOTA_LISTEN if it is found by SRV records', () => {
    const peers = ['a', 'b', 'c'].map((id) => `${id}=_peer._tcp.weir`).join(',');
    const env = { ...VOTER, ...TLS, QUOTA_PEERS: peers };
    expect(read({ ...env, QUOTA_LISTEN: ':7000' }).quota).toMatchObject({
      peers: [{ id: 'a', host: '_peer._tcp.weir', port: null }, {}, {}],
      listen: { host: '', port: 7000 },
    });
    expect(readProblems(env)).toEqual([
      'QUOTA_LISTEN must be set, because QUOTA_PEERS has no port for this voter',
    ]);
  });

  it.each([
    ['two voters', { QUOTA_PEERS: 'a=x:1,b=y:2' }, 'QUOTA_PEERS must list 1, 3 or 5 voters, not 2'],
    [
      'a duplicate voter',
      { QUOTA_PEERS: 'a=localhost:1,a=localhost:2,b=localhost:3' },
      'lists the voter a twice',
    ],
    ['a missing ID', { QUOTA_PEERS: 'localhost:1' }, '"localhost:1" must be id=host:port'],
    ['a missing port', { QUOTA_PEERS: 'a=localhost' }, 'must be id=host:port'],
    ['port 0', { QUOTA_PEERS: 'a=localhost:0' }, 'must be id=host:port'],
    ['a missing host', { QUOTA_PEERS: 'a=:1' }, 'must be id=host:port'],
    ['an invalid SRV name', { QUOTA_PEERS: 'a=_peer/x' }, 'must be id=host:port'],
    [
      'a missing node ID',
      { QUOTA_NODE_ID: '' },
      'QUOTA_NODE_ID must be set to the name of this replica',
    ],
    ['an invalid node ID', { QUOTA_NODE_ID: 'a b' }, 'QUOTA_NODE_ID="a b" must be a name of'],
    ['an invalid cluster ID', { QUOTA_CLUSTER_ID: '/' }, 'QUOTA_CLUSTER_ID="/" must be a name of'],
    ['a voter without a directory', { QUOTA_DATA_DIR: '' }, 'QUOTA_DATA_DIR must be set'],
    ['a listen port of 0', { QUOTA_LISTEN: '127.0.0.1:0' }, 'QUOTA_LISTEN="127.0.0.1:0" must be'],
    ['an invalid listen address', { QUOTA_LISTEN: 'x' }, 'QUOTA_LISTEN="x" must be host:port'],
    [
      'a port conflict',
      { QUOTA_LISTEN: '127.0.0.1:8081' },
      'GRPC_PORT and QUOTA_LISTEN are both 8081',
    ],
    [
      'incomplete TLS files',
      { QUOTA_TLS_KEY: 'k' },
      'QUOTA_TLS_CERT must be set to a PEM file, because QUOTA_TLS_KEY is set',
    ],
    [
      'remote peers without TLS',
      { QUOTA_PEERS: 'a=10.0.0.1:1' },
      'QUOTA_PEERS lists voter a at the remote address 10.0.0.1: peers must use TLS',
    ],
    [
      'an exposed port without TLS',
      { QUOTA_LISTEN: ':9001' },
      'QUOTA_LISTEN=:9001 is not a loopback address: peers must use TLS',
    ],
    [
      'several workers',
      { WORKERS: '2', REDIS_URL: 'localhost:6379' },
      'WORKERS=2 is not supported, so set it to 1: QUOTA_PEERS',
    ],
  ])('reports %s', (_what, env, text) => {
    expect(readProblems({ ...VOTER, ...env }).join('\n')).toContain(text);
  });

  it('allows plaintext with QUOTA_INSECURE, which has no effect with TLS', () => {
    expect(readProblems({ ...VOTER, QUOTA_LISTEN: ':9001', QUOTA_INSECURE: 'true' })).toEqual([]);
    expect(read({ ...VOTER, ...TLS, QUOTA_INSECURE: 'true' }).notes).toContain(
      'QUOTA_INSECURE has no effect while peers use TLS',
    );
  });
});

describe('hot counters', () => {
  const REDIS = { REDIS_URL: 'localhost:6379' };

  it('get reservations above the configured rate, for 100 counters by default', () => {
    expect(read(REDIS).quota.promote).toBe(null);
    expect(read({ ...REDIS, QUOTA_PROMOTE_RATE: '500' }).quota.promote).toEqual({
      hitsPerSecond: 500,
      keysMax: 100,
    });
    const env = { ...REDIS, QUOTA_PROMOTE_RATE: '500', QUOTA_PROMOTED_MAX: '7' };
    expect(read(env).quota.promote).toEqual({ hitsPerSecond: 500, keysMax: 7 });
  });

  it.each([
    [
      { QUOTA_PROMOTE_RATE: '500' },
      'QUOTA_PROMOTE_RATE has no effect while counters are in memory',
    ],
    [
      { ...REDIS, QUOTA_PROMOTED_MAX: '7' },
      'QUOTA_PROMOTED_MAX has no effect while QUOTA_PROMOTE_RATE is 0',
    ],
  ])('produce a note if a setting has no effect: %o', (env, note) => {
    const { quota, notes } = read(env);
    expect(quota.promote).toBe(null);
    expect(notes).toContain(note);
  });
});
