import { BlockList, isIP, SocketAddress } from 'node:net';
import { describe, expect, test } from 'vitest';
import { formatNetwork, NetworkTable, parseNetwork } from '../../../src/core/rules/networks.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { deriveSeed } from '../../support/seeded.ts';

const normalize = (network: string): string | null => {
  const parsed = parseNetwork(network);
  return parsed === null ? null : formatNetwork(parsed);
};

describe('parseNetwork', () => {
  test.each([
    ['10.1.2.3', '10.1.2.3/32'],
    ['10.1.2.3/8', '10.0.0.0/8'],
    ['0.0.0.0/0', '0.0.0.0/0'],
    ['255.255.255.255/31', '255.255.255.254/31'],
    ['::/0', '::/0'],
    ['::1', '::1/128'],
    ['2001:DB8:0:0:0:0:0:0/32', '2001:db8::/32'],
    ['2001:db8:1:2:3:4:5:6/61', '2001:db8:1::/61'],
    ['1:0:0:2:0:0:0:3', '1::2:0:0:0:3/128'],
    ['::ffff:10.1.2.3', '10.1.2.3/32'],
    ['::ffff:a01:203/104', '10.0.0.0/8'],
    ['64:ff9b::10.1.2.3', '64:ff9b::a01:203/128'],
    ['fe80::1%eth0', 'fe80::1/128'],
  ])('normalizes %s to %s', (input, expected) => {
    expect(normalize(input)).toBe(expected);
  });

  test.each([
    ...'ann 10.1.2 10.1.2.3.4 10.1.2.256 010.1.2.3 10.1.2.3:80 10.1.2.3/33 10.1.2.3/ 10.1.2.3/08'.split(
      ' ',
    ),
    ...'10.1.2.3/-1 10..2.3 1.2.3.4:: ::1/129 : ::: 1::2::3 1:2:3:4:5:6:7 1:2:3:4:5:6:7:8:9'.split(
      ' ',
    ),
    ...'1:2:3:4:5:6:7::8:9 ::12345 ::g [::1] ::1%'.split(' '),
    '',
    `::1%${'x'.repeat(100)}`,
  ])('rejects %j', (input) => {
    expect(normalize(input)).toBeNull();
  });
});

describe('NetworkTable', () => {
  const table = new NetworkTable<string>();
  for (const network of ['10.0.0.0/8', '10.1.0.0/16', '10.1.2.3', '2001:db8::/32', '::/0']) {
    table.add(parseNetwork(network) as never, network);
  }

  test.each([
    ['10.9.9.9', '10.0.0.0/8'],
    ['10.1.9.9', '10.1.0.0/16'],
    ['10.1.2.3', '10.1.2.3'],
    ['::ffff:10.1.2.3', '10.1.2.3'],
    ['11.0.0.1', null],
    ['2001:db8::1', '2001:db8::/32'],
    ['2001:db9::1', '::/0'],
    ['10.1.2.0/24', '10.1.0.0/16'],
    ['10.0.0.0/7', null],
    ['ann', null],
    ['', null],
  ])('maps %s to %s', (address, network) => {
    expect(table.find(address)).toBe(network);
  });
});

testRounds('accepts the same addresses as Node', { short: 20_000, long: 200_000 }, (size) => {
  const next = createRandom(deriveSeed(3));
  const parts = ['0', '1', 'db8', 'ffff', '12345', 'g', ':', ':', ':', '::', '.', '1.2.3.4'];
  let valid = 0;
  for (let count = 0; count < size; count++) {
    const length = 1 + next(16);
    const address = Array.from({ length }, () => parts[next(parts.length)]).join('');
    const isAddress = isIP(address) !== 0;
    if (isAddress) valid += 1;
    if ((parseNetwork(address) !== null) !== isAddress)
      expect(address).toBe('an address on which Weir and Node agree');
  }
  expect(valid).toBeGreaterThan(size / 400);
});

/** A seeded random number generator. */
function createRandom(seed: number): (below: number) => number {
  let state = seed;
  return (below) => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0;
    return (state >>> 8) % below;
  };
}

testRounds('finds the same longest prefix as Node', { short: 100, long: 2000 }, (size) => {
  const next = createRandom(deriveSeed(7));
  const ipv4 = () => `10.${next(16)}.${next(16)}.${next(256)}`;
  const ipv6 = () => `2001:db8:${next(16)}:${next(16)}::${next(65_536).toString(16)}`;
  const table = new NetworkTable<string>();
  const networks = new Map<string, { bits: number; list: BlockList }>();
  for (let count = 0; count < 100; count++) {
    const family = count % 2 === 0 ? 'ipv4' : 'ipv6';
    const [address, length] = family === 'ipv4' ? [ipv4(), 16 + next(17)] : [ipv6(), 48 + next(81)];
    const network = parseNetwork(`${address}/${length}`);
    if (network === null) throw new Error(`${address}/${length}`);
    const list = new BlockList();
    list.addSubnet(address, length, family);
    networks.set(formatNetwork(network), { bits: network.bits, list });
    table.add(network, formatNetwork(network));
  }
  let found = 0;
  for (let count = 0; count < size; count++) {
    const address = count % 2 === 0 ? ipv4() : ipv6();
    const family = isIP(address) === 4 ? 'ipv4' : 'ipv6';
    const containing = [...networks].filter(([, { list }]) =>
      list.check(new SocketAddress({ address, family })),
    );
    containing.sort(([, a], [, b]) => b.bits - a.bits);
    const expected = containing[0]?.[0] ?? null;
    expect(table.find(address), address).toBe(expected);
    if (expected !== null) found += 1;
  }
  expect(found).toBeGreaterThan(0.25 * size);
  expect(found).toBeLessThan(0.95 * size);
});
