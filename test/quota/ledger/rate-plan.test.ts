/** Checks the shares that the leader plans for a rate quota, and when the hysteresis keeps them from moving. */
import { describe, expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { QUOTA_DEFAULTS } from '../../../src/quota/ledger/options.ts';
import { RateAccount } from '../../../src/quota/ledger/rate-account.ts';
import { isRateDecidedAtLeader, planRate } from '../../../src/quota/ledger/rate-plan.ts';

interface Situation {
  /** Every size is written as `rate/burst`. */
  readonly quota?: string;
  /** Hits per second, by session. `gone` no longer wants the quota, and `silent` has not reported to this leader. */
  readonly demands: readonly (number | 'gone' | 'silent')[];
  /** The shares by session. `50/5>40/4` is being lowered. */
  readonly shares?: readonly string[];
  readonly unit?: Unit;
  readonly isAlone?: boolean;
}

function parseSize(text: string) {
  const [rate = 0, burst = 0] = text.split('/').map(Number);
  return { rate, burst };
}

function plan(situation: Situation) {
  const {
    quota = '1000/100',
    demands,
    shares = [],
    unit = Unit.SECOND,
    isAlone = false,
  } = situation;
  const { rate: limit, burst } = parseSize(quota);
  const account = new RateAccount({ kind: 'rate', limit, unit, burst });
  for (const [session, share] of shares.entries()) {
    const [held = '', target = held] = share.split('>');
    const sizes = { held: parseSize(held), target: parseSize(target) };
    account.shares.set(session, { term: 1, generation: 1, ...sizes });
  }
  return planRate({
    account,
    claims: demands.flatMap((perSecond, session) =>
      typeof perSecond === 'number' ? { session, perSecond, weight: 1 } : [],
    ),
    isKnown: (session) => demands[session] !== 'silent',
    leaderSession: 0,
    isAlone,
    options: QUOTA_DEFAULTS,
  });
}

/** Lists the changes as `session+size` for a raised share and `session-size` for a lowered one. */
const listChanges = (situation: Situation): string =>
  plan(situation)
    .changes.map(
      ({ session, kind, rate, burst }) =>
        `${session}${kind === 'allocate' ? '+' : '-'}${rate}/${burst}`,
    )
    .join(' ');

describe('the first shares', () => {
  test.each<[string, Situation, string]>([
    ['are the whole quota for a lone replica', { demands: [1], isAlone: true }, '0+1000/100'],
    [
      'cover the demand, its headroom and half of the rest',
      { demands: [100, 200] },
      '0+287/29 1+437/44',
    ],
    ['give an idle replica a tenth of an equal split', { demands: [0, 500] }, '0+100/10 1+800/80'],
    [
      'divide scarce headroom by the square root of the demand',
      { demands: [170, 680] },
      '0+220/22 1+780/78',
    ],
    ['reject the same fraction of each demand', { demands: [500, 1500] }, '0+250/25 1+750/75'],
    ['leave an idle replica a minimum under overload', { demands: [0, 5000] }, '0+2/2 1+998/98'],
    [
      'convert the demand to the unit',
      { demands: [5, 15], unit: Unit.MINUTE },
      '0+250/25 1+750/75',
    ],
    [
      'give each replica one hit if that is possible',
      { quota: '2/2', demands: [9, 9] },
      '0+1/1 1+1/1',
    ],
    ['go to the leader if the rate is too small', { quota: '1/2', demands: [9, 9] }, '0+1/2'],
    ['go to the leader if the burst is too small', { quota: '9/1', demands: [9, 9] }, '0+9/1'],
  ])('%s', (_, situation, changes) => {
    expect(listChanges(situation)).toBe(changes);
  });
});

describe('existing shares', () => {
  const four = { quota: '100/40', demands: [200, 200, 200, 200] };
  const overload = { demands: [2000, 2000] };
  const light = { demands: [100, 100] };

  test.each<[string, Situation, string]>([
    ['stay near their targets', { ...four, shares: ['26/10', '26/10', '26/10', '22/10'] }, ''],
    [
      'lose small surpluses that together starve a replica',
      { ...four, shares: ['29/10', '29/10', '29/10', '13/10'] },
      '0-25/10 1-25/10 2-25/10',
    ],
    ['stay 10% from their targets', { ...overload, shares: ['550/50', '450/50'] }, ''],
    ['move if they are further away', { ...overload, shares: ['551/50', '449/50'] }, '0-500/50'],
    [
      'move if only the burst is far off',
      { ...overload, shares: ['500/60', '500/40'] },
      '0-500/50',
    ],
    [
      'stay if a burst is off by no more than noise',
      { ...overload, shares: ['500/57', '500/43'] },
      '',
    ],
    [
      'stay if they waste 1% of the hits',
      { demands: [500, 500], shares: ['510/50', '490/50'] },
      '',
    ],
    ['move if they waste more', { demands: [500, 500], shares: ['511/50', '489/50'] }, '0-500/50'],
    [
      'move if a burst of 1 wastes hits',
      { quota: '100/4', demands: [50, 50], shares: ['50/3', '50/1'] },
      '0-50/2',
    ],
    ['keep a surplus that nobody needs', { ...light, shares: ['675/67', '325/33'] }, ''],
    [
      'lose a surplus whose rate is needed',
      { ...light, shares: ['676/33', '300/33'] },
      '0-325/33 1+324/33',
    ],
    [
      'lose a surplus whose burst is needed',
      { ...light, shares: ['325/68', '325/30'] },
      '0-325/33 1+325/32',
    ],
    [
      'keep a small surplus beside spare capacity',
      { demands: [320, 320], shares: ['540/50', '460/49'] },
      '',
    ],
    ['are not raised by 2.5%', { ...light, shares: ['317/33', '325/33'] }, ''],
    [
      'are not raised by 2.5% of their burst',
      { quota: '1000/1000', ...light, shares: ['325/317', '325/325'] },
      '',
    ],
    ['are raised by more', { ...light, shares: ['316/33', '325/33'] }, '0+325/33'],
    [
      'are raised by less if hits are wasted',
      { ...overload, shares: ['490/50', '490/50'] },
      '0+500/50 1+500/50',
    ],
    [
      'shrink under a slightly lower limit',
      { ...overload, shares: ['501/50', '500/50'] },
      '0-500/50',
    ],
    [
      'shrink under a slightly lower burst',
      { ...overload, shares: ['500/51', '500/50'] },
      '0-500/50',
    ],
    ['make room for an idle newcomer', { demands: [5000, 0], shares: ['1000/100'] }, '0-998/98'],
    [
      'are not raised while they are being lowered',
      { ...light, shares: ['100/10>50/5', '325/33'] },
      '',
    ],
    ['are not lowered twice', { ...overload, shares: ['900/90>500/50', '100/10'] }, ''],
    [
      'are not raised and lowered at once',
      { ...overload, shares: ['900/10', '100/10'] },
      '0-500/10 1+100/50',
    ],
    ['are removed if they are no longer wanted', { demands: ['gone'], shares: ['10/1'] }, '0-0/0'],
    [
      'are kept until their holder reports',
      { demands: ['silent', 5000], shares: ['300/20'] },
      '1+700/80',
    ],
    [
      'share what a silent holder leaves',
      { demands: ['silent', 900, 900], shares: ['300/20'] },
      '1+350/40 2+350/40',
    ],
    [
      'give the free capacity away only once',
      { demands: ['gone', 900, 900], shares: ['300/20'] },
      '0-0/0 1+500/50 2+200/30',
    ],
    ['give away no rate without a burst', { demands: ['gone', 900], shares: ['300/100'] }, '0-0/0'],
    ['give away no burst without a rate', { demands: ['gone', 900], shares: ['1000/10'] }, '0-0/0'],
    [
      'move to the leader once they are too small',
      { quota: '2/2', demands: [0, 0, 0], shares: ['1/1', '1/1'] },
      '1-0/0',
    ],
  ])('%s', (_, situation, changes) => {
    expect(listChanges(situation)).toBe(changes);
  });
});

test.each<[Situation, boolean, boolean]>([
  [{ quota: '900/90', demands: [100, 100] }, true, false],
  [{ quota: '900/90', demands: [100, 101] }, true, true],
  [{ quota: '900/90', demands: [300, 300] }, false, true],
  [{ quota: '900/90', demands: [900] }, false, false],
  [{ quota: '900/1', demands: [0, 0] }, false, false],
])('%j has spare capacity: %s, and is contended: %s', (situation, hasSpare, isContended) => {
  expect(plan(situation)).toMatchObject({ hasSpare, isContended });
});

test.each([
  [3, 3, false],
  [2, 3, true],
  [3, 2, true],
])('the leader decides a rate of %i with a burst of %i for 3 replicas: %s', (limit, burst, is) => {
  expect(isRateDecidedAtLeader({ kind: 'rate', limit, burst, unit: Unit.SECOND }, 3)).toBe(is);
});
