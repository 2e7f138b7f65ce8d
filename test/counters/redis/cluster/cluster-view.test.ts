import { describe, expect, test } from 'vitest';
import {
  parseClusterView,
  parseRedirection,
} from '../../../../src/counters/redis/cluster/cluster-view.ts';
import { toStoreFailure } from '../../../../src/counters/redis/redis-errors.ts';

const SOURCE = { host: '10.0.0.9', port: 7000 };
const STATE = 'cluster_state:ok\r\ncluster_current_epoch:12\r\ncluster_my_epoch:3\r\n';

describe('parseClusterView', () => {
  test('lists slot owners and nodes, and uses the queried host where a host is missing', () => {
    const slots = [
      [0, 9, ['10.0.0.1', 7001, 'id', []], ['10.0.0.2', 7002, 'id']],
      [10, 10, [null, 7003, 'id']],
      [11, 16_383, ['', 7004, 'id'], ['::1', 7005, 'id'], ['?', 7006]],
    ];
    const { epoch, ranges, nodes } = parseClusterView(STATE, slots, SOURCE);
    expect(epoch).toBe(12);
    expect(ranges).toEqual([
      { first: 0, last: 9, primary: { host: '10.0.0.1', port: 7001 } },
      { first: 10, last: 10, primary: { host: '10.0.0.9', port: 7003 } },
      { first: 11, last: 16_383, primary: { host: '10.0.0.9', port: 7004 } },
    ]);
    expect(nodes.map(({ host, port }) => `${host} ${port}`)).toEqual([
      '10.0.0.1 7001',
      '10.0.0.2 7002',
      '10.0.0.9 7003',
      '10.0.0.9 7004',
      '::1 7005',
      '10.0.0.9 7006',
    ]);
  });

  const node = ['h', 1, 'id'];
  test.each([null, 'cluster_state:ok', 'cluster_current_epoch:x\r\n'])(
    'uses epoch 0 for the CLUSTER INFO reply %j',
    (state) => {
      expect(parseClusterView(state, [[0, 1, node]], SOURCE).epoch).toBe(0);
    },
  );

  const manyRanges = Array.from({ length: 1001 }, (_, slot) => [slot, slot, ['h', slot + 1]]);
  const invalidReplies: [string, unknown, string][] = [
    ['a reply that is not a list', 'OK', 'not a list'],
    ['an empty slot list', [], 'no assigned slots'],
    ['a range that is not a list', ['x'], 'malformed slot range'],
    ['a range without a node', [[0, 1]], 'malformed slot range'],
    ['a reversed range', [[5, 4, node]], 'malformed slot range'],
    ['a slot above 16383', [[0, 16_384, node]], 'malformed slot range'],
    ['a negative slot', [[-1, 4, node]], 'malformed slot range'],
    ['a slot that is not a number', [['0', 4, node]], 'malformed slot range'],
    ['a node that is not a list', [[0, 4, 'h:1']], 'no port'],
    ['a node without a port', [[0, 4, ['h', 0]]], 'no port'],
    ['a port above 65535', [[0, 4, ['h', 65_536]]], 'no port'],
    ['too many nodes', manyRanges, 'more than 1000 nodes'],
  ];
  test.each(invalidReplies)('rejects %s', (_, slots, text) => {
    expect(() => parseClusterView(STATE, slots, SOURCE)).toThrow(text);
  });
});

describe('parseRedirection', () => {
  const toFailure = (text: string) => ({ ...toStoreFailure(text), code: 'refused' }) as const;
  const cases: [string, unknown][] = [
    ['MOVED 12 10.0.0.1:7001', { kind: 'moved', address: { host: '10.0.0.1', port: 7001 } }],
    ['MOVED 12 ::1:7001', { kind: 'moved', address: { host: '::1', port: 7001 } }],
    ['MOVED 12 :7001', { kind: 'moved', address: { host: '10.0.0.9', port: 7001 } }],
    ['ASK 12 redis.example:7001', { kind: 'ask', address: { host: 'redis.example', port: 7001 } }],
    ['ASK 12 ?:7001', { kind: 'ask', address: { host: '10.0.0.9', port: 7001 } }],
    ['TRYAGAIN Multiple keys request during rehashing of slot', { kind: 'try-again' }],
    ['MOVED', null],
    ['MOVED x y', null],
    ['WRONGTYPE Operation against a key', null],
  ];
  test.each(cases)('parses %s', (text, expected) => {
    expect(parseRedirection(toFailure(text), SOURCE)).toEqual(expected);
  });

  test('returns null for a failure that is not an error reply', () => {
    expect(
      parseRedirection({ code: 'unavailable', text: 'redis: MOVED 1 h:1' }, SOURCE),
    ).toBeNull();
  });
});
