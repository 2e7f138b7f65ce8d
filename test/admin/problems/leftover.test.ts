import { expect, test } from 'vitest';
import { findLeftoverCause } from '../../../src/admin/problems/leftover.ts';
import { createCounts, type TrafficCounts } from '../../../src/core/counting/limit-history.ts';
import { RuleTally } from '../../../src/core/counting/rule-stats.ts';
import type { EditedLimit } from '../../../src/core/limits-edit.ts';
import type { LimitConfig } from '../../../src/core/rules/limits-file.ts';
import { compileDomain, testLimit } from '../../support/rules.ts';
import { ago, edit as createEdit, NOW } from './fixtures.ts';

const [EDITED, IDLE] = ['after the override was set', 'For an hour'];

/** Times are in minutes before NOW. The limit is 100/minute. */
interface Case {
  readonly set?: number;
  readonly factor?: number;
  readonly limit?: Partial<LimitConfig>;
  readonly traffic?: readonly [minute: number, counts: Partial<TrafficCounts>] | null;
  readonly edit?: readonly [minute: number, limit?: Partial<EditedLimit>];
  readonly isRemoved?: true;
  /** What this replica has allowed. */
  readonly charged?: readonly [charges: number, hits: number];
}

const BUCKET: Partial<LimitConfig> = { algorithm: 'token_bucket' };

test.each<[string, Case, string | null]>([
  ['is new', { set: 59.99 }, null],
  ['has had no request for an hour', { set: 60 }, IDLE],
  ['sees only requests within the limit', { traffic: [5, { allowed: 9000 }] }, IDLE],
  ['spared a request an hour ago', { traffic: [60, { allowed: 1, spared: 1 }] }, null],
  ['spared a request over an hour ago', { traffic: [61, { allowed: 1, spared: 1 }] }, IDLE],
  ['raises a limit that rejects others', { traffic: [5, { rejected: 9 }] }, IDLE],
  ['has unrecorded traffic', { traffic: null }, null],
  ['lowers a limit that rejects', { factor: 0.5, traffic: [5, { rejected: 1 }] }, null],
  [
    'lowers a limit, beside a block',
    { factor: 0.5, traffic: [5, { rejected: 1, deliberate: 1 }] },
    IDLE,
  ],
  ['raises a bucket that could run dry', { limit: BUCKET, traffic: [5, { allowed: 101 }] }, null],
  ['raises a bucket that could not', { limit: BUCKET, traffic: [5, { allowed: 100 }] }, IDLE],
  [
    'raises a bucket whose requests have costs',
    { limit: BUCKET, traffic: [5, { allowed: 2 }], charged: [2, 180] },
    null,
  ],
  [
    'raises a bucket whose costs only other replicas know',
    { limit: BUCKET, traffic: [5, { allowed: 2 }], charged: [0, 0] },
    null,
  ],
  ['raises a bucket that had costs earlier', { limit: BUCKET, charged: [2, 180] }, IDLE],
  [
    'raises a bucket that ran dry earlier',
    { limit: BUCKET, traffic: [61, { allowed: 101 }] },
    IDLE,
  ],
  ['follows an edit', { set: 5, edit: [5] }, null],
  ['precedes an edit', { set: 5, edit: [4] }, EDITED],
  ['precedes an edit, with unrecorded traffic', { edit: [4], traffic: null }, EDITED],
  ["precedes another limit's edit", { set: 5, edit: [4, { rule: 'other' }] }, null],
  ['also covers an added limit', { set: 5, edit: [4, { isAdded: true }] }, null],
  ['has lost its limit', { set: 5, edit: [4], isRemoved: true }, EDITED],
])('an override that %s', (_, given, expected) => {
  const { set = 120, factor = 10, limit, traffic, edit, isRemoved, charged = [1, 1] } = given;
  const tally = Object.assign(new RuleTally(''), {
    allowedCharges: charged[0],
    within: charged[1],
  });
  const { rules } = compileDomain('shop', [
    { key: 'user', limit: { ...testLimit('100/minute'), ...limit } },
  ]);
  const minutes = traffic
    ? [{ ...createCounts(), ...traffic[1], startMs: ago(traffic[0]), size: '' }]
    : [];
  const history = traffic === null ? null : { minutes };
  const cause = findLeftoverCause(
    {
      change: { kind: 'scale', rule: 'user', factor },
      setMs: ago(set),
      limits: isRemoved
        ? []
        : rules.map((rule) => ({ domain: 'shop', rule: { ...rule, tally }, history })),
      edits: edit ? [createEdit(edit[0], edit[1] ?? {})] : [],
    },
    NOW,
  );
  expect(cause).toEqual(expected && expect.stringContaining(expected));
});
