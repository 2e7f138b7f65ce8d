import { describe, expect, it } from 'vitest';
import { type Resolver, SystemResolver } from '../../../../src/quota/peers/discovery/resolver.ts';
import {
  type VoterAddress,
  VoterEndpoint,
} from '../../../../src/quota/peers/discovery/voter-endpoint.ts';

class FakeResolver implements Resolver {
  readonly hosts = new Map<string, readonly string[]>();
  readonly records = new Map<string, { host: string; port: number }[]>();
  lookups = 0;

  async resolveHost(host: string): Promise<readonly string[]> {
    this.lookups += 1;
    const addresses = this.hosts.get(host);
    if (addresses === undefined) throw new Error(`ENOTFOUND ${host}`);
    return addresses;
  }

  async resolveService(name: string): Promise<{ host: string; port: number }[]> {
    return this.records.get(name) ?? [];
  }
}

function createEndpoint(voter: Partial<VoterAddress>) {
  const resolver = new FakeResolver();
  const clock = { now: 0 };
  const address = { id: 'weir-0', host: 'weir-0.weir', port: 9000, ...voter };
  return { resolver, clock, endpoint: new VoterEndpoint(address, resolver, () => clock.now) };
}

function createSrvEndpoint(targets: readonly string[]) {
  const created = createEndpoint({ host: '_peer._tcp.weir', port: null });
  const records = targets.map((host) => ({ host, port: 7000 }));
  created.resolver.records.set('_peer._tcp.weir', records);
  return created;
}

describe('VoterEndpoint', () => {
  it.each([
    ['192.0.2.1', '192.0.2.1:9000'],
    ['2001:db8::1', '[2001:db8::1]:9000'],
  ])('never resolves the IP address %s', async (host, target) => {
    const { endpoint, resolver } = createEndpoint({ host });
    expect(endpoint.targets).toEqual([target]);
    await endpoint.refresh(true);
    expect(resolver.lookups).toBe(0);
    expect(endpoint.serverName).toBe(host);
  });

  it('resolves a host name to at most 8 addresses', async () => {
    const { endpoint, resolver } = createEndpoint({});
    expect(endpoint.targets).toEqual([]);
    resolver.hosts.set('weir-0.weir', ['2001:db8::1', 'nonsense', ...Array(20).fill('192.0.2.1')]);
    await endpoint.refresh(false);
    expect(endpoint.targets).toHaveLength(8);
    expect(endpoint.targets[0]).toBe('[2001:db8::1]:9000');
    expect(endpoint.serverName).toBe('weir-0.weir');
  });

  it('resolves again after 30 s, or after 1 s if a connection failed', async () => {
    const { endpoint, resolver, clock } = createEndpoint({});
    resolver.hosts.set('weir-0.weir', ['192.0.2.1']);
    await endpoint.refresh(false);
    const refreshAt = async (now: number, hasFailed: boolean): Promise<number> => {
      clock.now = now;
      await endpoint.refresh(hasFailed);
      return resolver.lookups;
    };
    expect(await refreshAt(999, true)).toBe(1);
    resolver.hosts.set('weir-0.weir', ['192.0.2.2']);
    expect(await refreshAt(1000, true)).toBe(2);
    expect(endpoint.targets).toEqual(['192.0.2.2:9000']);
    expect(await refreshAt(30_999, false)).toBe(2);
    expect(await refreshAt(31_000, false)).toBe(3);
  });

  it('runs one lookup at a time and keeps its addresses if a lookup fails', async () => {
    const { endpoint, resolver, clock } = createEndpoint({});
    resolver.hosts.set('weir-0.weir', ['192.0.2.1']);
    await Promise.all([endpoint.refresh(false), endpoint.refresh(true)]);
    expect(resolver.lookups).toBe(1);
    resolver.hosts.clear();
    clock.now = 5000;
    await endpoint.refresh(true);
    resolver.hosts.set('weir-0.weir', []);
    clock.now = 10_000;
    await endpoint.refresh(true);
    expect(endpoint.failures).toBe(2);
    expect(endpoint.targets).toEqual(['192.0.2.1:9000']);
  });

  it.each([
    ['the SRV target that matches the voter ID', ['weir-1.weir', 'weir-0.weir'], 'weir-0.weir'],
    ['the only SRV target, whatever its name', ['10.0.0.1'], '10.0.0.1'],
  ])('selects %s', async (_name, hosts, host) => {
    const { endpoint, resolver } = createSrvEndpoint(hosts);
    for (const name of hosts) resolver.hosts.set(name, [`192.0.2.${hosts.indexOf(name)}`]);
    await endpoint.refresh(false);
    const address = host === '10.0.0.1' ? host : `192.0.2.${hosts.indexOf(host)}`;
    expect(endpoint.targets).toEqual([`${address}:7000`]);
    expect(endpoint.serverName).toBe(host);
  });

  it.each([[[]], [['weir-1.weir', 'weir-2.weir']]])(
    'has no address if the SRV targets are %j',
    async (hosts) => {
      const { endpoint } = createSrvEndpoint(hosts);
      await endpoint.refresh(false);
      expect(endpoint.targets).toEqual([]);
      expect(endpoint.failures).toBe(1);
    },
  );
});

describe('SystemResolver', () => {
  it('resolves concurrent host lookups and rejects an invalid SRV name', async () => {
    const resolver = new SystemResolver();
    const [first, second] = await Promise.allSettled([
      resolver.resolveHost('127.0.0.1'),
      resolver.resolveHost('localhost'),
    ]);
    expect(first).toMatchObject({ value: ['127.0.0.1'] });
    expect(second.status).toBe('fulfilled');
    await expect(resolver.resolveService('')).rejects.toThrow();
  });
});
