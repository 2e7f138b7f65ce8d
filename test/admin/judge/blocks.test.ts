/** The verdicts on a limit whose customers are blocked. The expectations are model-labelled. */
import { expect, test } from 'vitest';
import { judgeBlocks } from '../../../src/admin/judge/blocks.ts';
import { type Minute, NOW, times } from '../problems/fixtures.ts';
import { type Case, checkWith, idle, judgeHistory, UNFINISHED } from './histories.ts';

/** By default, 4 of 7 clients are blocked, and send almost all requests. */
const block = ({ blocked = 200, ...rest }: Partial<Minute> = {}): Minute => ({
  allowed: 10,
  rejected: blocked,
  blocked,
  hit: 4,
  clients: 7,
  ...rest,
});
const OLD_BLOCKS = [block({ blocked: 100 }), ...times(37, block())];
const BUSY_DAY = { hours: [1, 1, 1, 60_000, 90_000], now: NOW };

test.each<Case>([
  ['3 blocked clients are no harm', [block({ hit: 3, clients: 4 })], {}, null],
  [
    'a client at its limit is not blocked',
    [block({ hit: 3 }), { allowed: 100, rejected: 4, hit: 4 }],
    {},
    null,
  ],
  ['blocks of 4 of 8 clients open a ticket', [block({ clients: 8 })], {}, 'minority'],
  ['blocks of 4 of 7 clients page', [block()], {}, 'page'],
  ['blocks of a fifth of the traffic are no harm', [block({ allowed: 800 })], {}, null],
  [
    'blocks of just over a fifth of the traffic page',
    [block({ blocked: 201, allowed: 800 })],
    {},
    'page',
  ],
  ['29 blocked requests are no harm', [block({ blocked: 29 })], {}, null],
  ['30 blocked requests page', [block({ blocked: 30 })], {}, 'page'],
  ['blocks in the current minute count', [block()], UNFINISHED, 'page'],
  [
    'blocks before the last 149 requests count',
    [block(), block({ blocked: 0, allowed: 149 })],
    {},
    'page',
  ],
  [
    'blocks before the last 150 requests do not count',
    [block(), block({ blocked: 0, allowed: 150 })],
    {},
    null,
  ],
  ['blocks from 14 minutes ago count', [block(), ...idle(13)], { now: NOW }, 'page'],
  ['blocks from 15 minutes ago do not count', [block(), ...idle(14)], { now: NOW }, null],
  ['blocks under another size of the limit do not count', [block()], { version: 'raised' }, null],
  [
    "old blocks with a fifth of a busy hour's traffic open a ticket",
    OLD_BLOCKS,
    BUSY_DAY,
    'old_blocks',
  ],
  [
    "old blocks with over a fifth of a busy hour's traffic page",
    OLD_BLOCKS,
    { ...BUSY_DAY, hours: [59_999] },
    'page',
  ],
  ['blocks that began 37 minutes ago are not old', OLD_BLOCKS.slice(1), BUSY_DAY, 'page'],
])('%s', checkWith(judgeBlocks));

test('a verdict on blocks has their share of the requests', () => {
  const verdict = judgeHistory(judgeBlocks, [block({ blocked: 100, allowed: 100 })], {});
  expect(verdict).toMatchObject({ cause: 'blocks', ratio: 0.5 });
});
