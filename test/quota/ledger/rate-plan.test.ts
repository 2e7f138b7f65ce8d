/** Checks when the hysteresis keeps the shares of an exhausted rate quota from moving. */
import { expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { QUOTA_DEFAULTS } from '../../../src/quota/ledger/options.ts';
import { RateAccount } from '../../../src/quota/ledger/rate-account.ts';
import { planRate } from '../../../src/quota/ledger/rate-plan.ts';

test.each([
  ['keeps shares that are all near their targets', [26, 26, 26, 22], []],
  ['lowers small surpluses that together starve a replica', [29, 29, 29, 13], [25, 25, 25]],
])('%s', (_name, rates, lowered) => {
  const account = new RateAccount({ kind: 'rate', limit: 100, unit: Unit.SECOND, burst: 40 });
  for (const [index, rate] of rates.entries()) {
    const size = { rate, burst: 10 };
    account.shares.set(index + 1, { term: 1, generation: 1, held: size, target: size });
  }
  const { changes } = planRate({
    account,
    claims: rates.map((_, index) => ({ session: index + 1, perSecond: 200, weight: 1 })),
    isKnown: () => true,
    leaderSession: 1,
    isAlone: false,
    options: QUOTA_DEFAULTS,
  });
  expect(changes.map(({ rate }) => rate)).toEqual(lowered);
});
