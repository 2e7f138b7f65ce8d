import { describe, expect, test } from 'vitest';
import { NAME_BYTES_MAX, REPORT_ITEMS_MAX } from '../../../src/core/rules/leased/bounds.ts';
import { ByteReader, ByteWriter, MalformedBytes } from '../../../src/quota/ledger/bytes.ts';
import { decodeCommand, encodeCommand } from '../../../src/quota/ledger/command-codec.ts';
import {
  computeFingerprint,
  decodeLedger,
  encodeLedger,
  hashLedger,
} from '../../../src/quota/ledger/ledger-codec.ts';
import { COUNT, LedgerBench, RATE, type UntimedCommand } from './support/ledger-bench.ts';

test.each([0, 1, 127, 128, 16_383, 16_384, 2 ** 32, Number.MAX_SAFE_INTEGER])(
  'round-trips the number %i',
  (number) => {
    const reader = new ByteReader(new ByteWriter().number(number).finish());
    expect(reader.number()).toBe(number);
    expect(() => reader.end()).not.toThrow();
  },
);

describe('command encoding', () => {
  test('fits a full report into a 64 KiB log entry', () => {
    const n = Number.MAX_SAFE_INTEGER;
    const resource = 'r'.repeat(NAME_BYTES_MAX);
    const items = Array.from({ length: REPORT_ITEMS_MAX }, () => ({
      resource,
      window: n,
      used: n,
      returned: n,
    }));
    const bytes = encodeCommand({ kind: 'report', ts: n, session: n, sequence: n, items });
    expect(bytes.length).toBeLessThan(64 * 1024);
    expect(decodeCommand(bytes)).toMatchObject({ items });
  });

  test.each([
    [[], 'unexpected end of data'],
    [[2, 0, 0], 'version 2'],
    [[1, 10, 0], 'the maximum is 9'],
    [[1, 0, 0], 'command kind 0'],
    [[1, 9, 0, 0], 'trailing bytes'],
    [[1, 9, 0x80, 0], 'overlong'],
    [[1, 2, 0, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff], 'the maximum is'],
    [[1, 1, 0, 2, 97], 'unexpected end of data'],
    [[1, 1, 0, 1, 0xff, 0], 'UTF-8'],
    [[1, 1, 0, 0x81, 0x04], 'the maximum is 512'],
    [[1, 8, 0, 1, 97, 1, 5, 0], 'unit'],
  ])('rejects the bytes %j: %s', (bytes, message) => {
    expect(() => decodeCommand(Uint8Array.from(bytes))).toThrow(MalformedBytes);
    expect(() => decodeCommand(Uint8Array.from(bytes))).toThrow(message);
  });
});

/** Voters of different releases exchange these bytes, and read them from their disks. */
describe('the released format', () => {
  const toHex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
  const share = { resource: 'r', session: 3, generation: 4 };

  test.each<[UntimedCommand, string]>([
    [{ kind: 'open-session', instance: 'é', incarnation: 300 }, '01010702c3a9ac02'],
    [{ kind: 'close-session', session: 3 }, '01020703'],
    [{ kind: 'expire-session', session: 3 }, '01030703'],
    [{ kind: 'allocate', ...share, amount: 5, burst: 6 }, '010407017203040506'],
    [{ kind: 'revoke', ...share, amount: 5, burst: 6 }, '010507017203040506'],
    [{ kind: 'ack', ...share }, '01060701720304'],
    [
      {
        kind: 'report',
        session: 3,
        sequence: 2,
        items: [{ resource: 'r', window: 4, used: 5, returned: 6 }],
      },
      '0107070302010172040506',
    ],
    [{ kind: 'set-quota', resource: 'r', quota: null }, '010807017200'],
    [{ kind: 'set-quota', resource: 'r', quota: COUNT }, '0108070172016401'],
    [{ kind: 'set-quota', resource: 'r', quota: RATE }, '01080701720264010a'],
    [{ kind: 'set-time' }, '010907'],
  ])('of the command %j is unchanged', (command, hex) => {
    expect(toHex(encodeCommand({ ...command, ts: 7 }))).toBe(hex);
  });

  test('of a snapshot and its fingerprint is unchanged', () => {
    const bench = new LedgerBench();
    bench.apply({ kind: 'set-quota', resource: 'a', quota: COUNT });
    bench.allocate('c', 2, 30);
    bench.allocate('c', 1, 20);
    bench.report(1, 6, 7);
    bench.allocate('r', 2, 50, 8);
    bench.revoke(2, 40, 4);
    expect([toHex(encodeLedger(bench.ledger)), hashLedger(bench.ledger)]).toEqual([
      '01904e060201016105010201620100030161016401904e0000000000000163016401904e2b3206070002010304904e140607020303904e1e000001720264010a0102030632082804',
      'fafa6161516d4511',
    ]);
  });
});

test('a truncated text is rejected even if nothing follows it', () => {
  expect(() => new ByteReader(Uint8Array.of(2, 97)).text()).toThrow(MalformedBytes);
});

test('a name keeps a leading byte order mark', () => {
  expect(new ByteReader(new ByteWriter().text('\ufeffa').finish()).text()).toBe('\ufeffa');
});

describe('corrupt snapshots', () => {
  const encodeCorrupted = (corrupt: (bench: LedgerBench) => void): Uint8Array => {
    const bench = new LedgerBench();
    bench.allocate('c', 1, 10);
    bench.allocate('r', 1, 10, 1);
    corrupt(bench);
    return encodeLedger(bench.ledger);
  };
  const changeShare = <Share>(shares: Map<number, Share>, change: Partial<Share>) =>
    shares.set(1, { ...shares.get(1)!, ...change });

  test.each<[string, (bench: LedgerBench) => void]>([
    ['inconsistent totals', ({ count }) => (count.totals = { ...count.totals, used: 1 })],
    ['fewer hits taken than shares hold', ({ count }) => (count.taken = 9)],
    ['an overspent share', ({ count }) => changeShare(count.shares, { used: 11 })],
    ['a share in a future window', ({ count }) => changeShare(count.shares, { window: 11_000 })],
    ['a misaligned window', ({ count }) => (count.window = 10_001)],
    [
      'a share with a future generation',
      ({ count }) => changeShare(count.shares, { generation: 99 }),
    ],
    ['a share of an unknown session', ({ rate }) => rate.shares.set(7, rate.shares.get(1)!)],
    [
      'a target above the held size',
      ({ rate }) => changeShare(rate.shares, { target: { rate: 11, burst: 1 } }),
    ],
    [
      'a target above the held burst',
      ({ rate }) => changeShare(rate.shares, { target: { rate: 10, burst: 2 } }),
    ],
    [
      'an overspent share whose totals add up',
      ({ count }) => {
        changeShare(count.shares, { used: 11 });
        count.totals = { ...count.totals, used: 11 };
      },
    ],
    [
      'an empty share',
      ({ rate }) =>
        changeShare(rate.shares, { held: { rate: 0, burst: 0 }, target: { rate: 0, burst: 0 } }),
    ],
  ])('rejects a snapshot with %s', (_name, corrupt) => {
    expect(() => decodeLedger(encodeCorrupted(corrupt))).toThrow(MalformedBytes);
  });

  test.each([
    [[], 'unexpected end of data'],
    [[9], 'version 9'],
    [[1, 0, 1, 1, 2, 1, 97, 0, 0, 0], 'session has a future generation'],
    [[1, 0, 5, 2, 2, 1, 97, 0, 0, 1, 1, 98, 0, 0, 0], 'out of order'],
    [[1, 0, 5, 2, 2, 1, 97, 0, 0, 2, 1, 98, 0, 0, 0], 'out of order'],
    [[1, 0, 5, 0, 2, 1, 98, 2, 1, 1, 1, 0, 1, 97, 2, 1, 1, 1, 0], 'out of order'],
    [[1, 0, 5, 0, 0, 0], 'trailing bytes'],
    [[1, 0, 5, 1, 2, 0, 0, 0, 0], 'name'],
    [[1, 0, 5, 0, 1, 1, 97, 0], 'no quota'],
  ])('rejects the bytes %j: %s', (bytes, message) => {
    expect(() => decodeLedger(Uint8Array.from(bytes))).toThrow(MalformedBytes);
    expect(() => decodeLedger(Uint8Array.from(bytes))).toThrow(message);
  });
});

describe('fingerprints', () => {
  test('differ for every single-bit change and every length', () => {
    const seen = new Set([computeFingerprint(new Uint8Array(64))]);
    for (let bit = 0; bit < 512; bit += 1) {
      const bytes = new Uint8Array(64);
      bytes[bit >> 3] = 1 << (bit & 7);
      seen.add(computeFingerprint(bytes));
    }
    for (let length = 0; length < 64; length += 1)
      seen.add(computeFingerprint(new Uint8Array(length)));
    expect(seen.size).toBe(1 + 512 + 64);
    for (const fingerprint of seen) expect(fingerprint).toMatch(/^[0-9a-f]{16}$/);
  });
});
