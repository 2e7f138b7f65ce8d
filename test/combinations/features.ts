/** Counts how often each pair of features is in play within a single call. */
import type { Call, CallMode, Settings } from './inputs.ts';
import type { Limit } from './oracle/limits.ts';
import type { CallResult } from './oracle/oracle.ts';
import type { Check } from './oracle/plan.ts';

export interface CheckedCall extends CallResult {
  readonly call: Call;
  readonly settings: Settings;
  readonly isAllOrNothing: boolean;
}

type Detector = (checked: CheckedCall) => boolean;

/** A limit of the file counts even if the request supplies its own, because that combination is under test. */
function detectLimit(hasFeature: (limit: Limit) => boolean): Detector {
  return ({ plan }) => plan.matches.some(({ fileLimits }) => fileLimits.some(hasFeature));
}

function detectCheck(hasFeature: (check: Check) => boolean): Detector {
  return ({ plan }) => [...plan.checks, ...plan.exempted].some(hasFeature);
}

const DETECTORS: Readonly<Record<string, Detector>> = {
  'sliding window': detectLimit(({ kind }) => kind === 'sliding_window'),
  'token bucket': detectLimit(({ kind }) => kind === 'token_bucket'),
  'several limits': ({ plan }) => plan.matches.some(({ rule }) => rule?.rate_limits !== undefined),
  concurrent: detectLimit(({ kind }) => kind === 'concurrent'),
  'charge: all': detectLimit(({ chargesAll }) => chargesAll),
  'charge: all_or_nothing': ({ isAllOrNothing }) => isAllOrNothing,
  'all_or_nothing on a descriptor': ({ plan }) =>
    plan.matches.some((match) => match.isAllOrNothing),
  'shadow mode': detectLimit(({ isShadow }) => isShadow),
  'quota mode': detectLimit(({ isQuota }) => isQuota),
  replaces: ({ plan }) => plan.hasReplaced,
  exempt: ({ plan }) => plan.matches.some(({ rule }) => rule?.exempt),
  plan: detectLimit(({ customer }) => customer === 'plan'),
  'dated value': detectLimit(({ isDated }) => isDated === true),
  customer_key: detectLimit(({ inheritsRecord }) => inheritsRecord),
  'unlimited customer': detectLimit(({ whenLimited }) => whenLimited !== undefined),
  'blocked customer': detectLimit(({ isCustomerBlocked }) => isCustomerBlocked),
  'limit of 0': detectLimit(({ capacity }) => capacity === 0),
  'billing day': detectLimit(({ hasBillingDay }) => hasBillingDay),
  keep_periods: detectLimit(({ usageName }) => usageName !== null),
  override: detectLimit(({ override }) => override !== null),
  'request-supplied limit': ({ call }) => call.descriptors.some(({ limit }) => limit !== undefined),
  'missing required key': ({ plan }) => plan.lacksKey,
  'zero-hit check': ({ call }) => call.descriptors.some(({ hits }) => hits === 0),
  'inferred payment': detectCheck(
    ({ isPaidAfterwards, declared }) => isPaidAfterwards && declared === null,
  ),
  'reported cost': detectCheck(({ declared }) => declared === 'reported'),
  'upfront cost': detectCheck(({ declared, isNamedCost }) => declared === 'upfront' && isNamedCost),
  refund: ({ call }) => call.descriptors.some(({ isRefund }) => isRefund),
  'over-limit cache': ({ mayUseCache }) => mayUseCache,
  lockout: ({ outcome, passesLockout }) =>
    passesLockout || outcome.readings.some(({ lockout }) => lockout !== undefined),
  'limit headers': ({ settings }) => settings.LIMIT_RESPONSE_HEADERS_ENABLED !== undefined,
  CHECK: ({ call }) => call.mode === 'CHECK',
  CONSUME: ({ call }) => call.mode === 'CONSUME',
};

const FEATURES = Object.entries(DETECTORS);
/** A mode declares every cost of its call, and a CHECK with a refund is invalid. */
const IMPOSSIBLE_PAIRS = new Set([
  ...['inferred payment', 'reported cost', 'refund'].map((name) => `${name} + CHECK`),
  ...['inferred payment', 'upfront cost', 'CHECK'].map((name) => `${name} + CONSUME`),
]);

export class PairCoverage {
  calls = 0;
  rejections = 0;
  readonly callsByMode: Partial<Record<CallMode, number>> = {};
  /** The count of features i and j is at `i * FEATURES.length + j`. */
  readonly #counts = new Uint32Array(FEATURES.length ** 2);

  record(checked: CheckedCall): void {
    const { mode } = checked.call;
    this.calls += 1;
    this.callsByMode[mode] = (this.callsByMode[mode] ?? 0) + 1;
    if (checked.outcome.isRejected) this.rejections += 1;
    const present = FEATURES.flatMap(([, detect], index) => (detect(checked) ? [index] : []));
    for (const first of present) {
      for (const second of present) (this.#counts[first * FEATURES.length + second] as number) += 1;
    }
  }

  /** Returns every possible pair with its number of calls, the rarest first. */
  listPairs(): { readonly pair: string; readonly calls: number }[] {
    const pairs = FEATURES.flatMap(([first], i) =>
      FEATURES.slice(0, i).map(([second], j) => ({
        pair: `${second} + ${first}`,
        calls: this.#counts[i * FEATURES.length + j] ?? 0,
      })),
    );
    return pairs
      .filter(({ pair }) => !IMPOSSIBLE_PAIRS.has(pair))
      .sort((a, b) => a.calls - b.calls);
  }
}
