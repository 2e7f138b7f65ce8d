/** The circuit breaker settings, from the variable to the breaker's state. */
import { expect, test } from 'vitest';
import { Breaker, type CallOutcome } from '../../../src/core/breaker/breaker.ts';
import { BREAKER_DEFAULTS } from '../../../src/core/breaker/options.ts';
import type { Environment } from '../../../src/settings/read-settings.ts';
import { parseTestSettings } from '../../support/settings.ts';

/** A pause in milliseconds, or a call. A slow call succeeds after 100 ms. */
type Step = number | 'slow' | CallOutcome;

const BASE = {
  REDIS_URL: '127.0.0.1:6379',
  REDIS_BREAKER_CALLS_MIN: '2',
  REDIS_BREAKER_SLOW: '50ms',
};
const OUTAGE: readonly Step[] = ['failure', 'failure'];
/** Makes every backoff almost as long as it can be. */
const RANDOM = 0.99;

/** Returns the state after the steps. */
function play(env: Environment, steps: readonly Step[]): string {
  const { redis } = parseTestSettings({ ...BASE, ...env });
  const breaker = new Breaker({ ...BREAKER_DEFAULTS, ...redis?.breakers.check }, 0, () => {});
  let now = 0;
  for (const step of steps) {
    if (typeof step === 'number') {
      now += step;
      breaker.advance(now, RANDOM);
      continue;
    }
    const permit = breaker.tryAcquire(now, RANDOM);
    if (permit === null) throw new Error(`the breaker blocked a call at ${now} ms`);
    now += step === 'slow' ? 100 : 1;
    breaker.advance(now, RANDOM);
    breaker.report(permit, step === 'slow' ? 'success' : step, now, RANDOM);
  }
  return breaker.state.kind;
}

test.each<[string, string, string, string, Step[]]>([
  ['REDIS_BREAKER_WINDOW', '1s', 'closed', 'open', ['failure', 2000, 'failure']],
  ['REDIS_BREAKER_CALLS_MIN', '3', 'closed', 'open', [...OUTAGE]],
  ['REDIS_BREAKER_FAILURE_RATIO', '0.6', 'closed', 'open', ['success', 'failure']],
  ['REDIS_BREAKER_FAILURES_IN_ROW', '1', 'open', 'closed', ['failure']],
  ['REDIS_BREAKER_SLOW', '200ms', 'closed', 'open', ['slow', 'slow']],
  ['REDIS_BREAKER_SLOW_RATIO', '0.5', 'open', 'closed', ['success', 'slow']],
  ['REDIS_BREAKER_PROBES', '1', 'ramping', 'half-open', [...OUTAGE, 500, 'success']],
  ['REDIS_BREAKER_PROBE_TIMEOUT', '90ms', 'open', 'half-open', [...OUTAGE, 500, 'slow']],
  ['REDIS_BREAKER_BACKOFF_MIN', '1s', 'open', 'half-open', [...OUTAGE, 500]],
  ['REDIS_BREAKER_BACKOFF_MAX', '1s', 'half-open', 'open', [...OUTAGE, 500, 'failure', 1000]],
  [
    'REDIS_BREAKER_RAMP',
    '0',
    'closed',
    'ramping',
    [...OUTAGE, 500, 'success', 'success', 'success'],
  ],
])('%s=%s leaves the breaker %s instead of %s after %j', (name, value, ...row) => {
  const [state, usualState, steps] = row;
  expect([play({ [name]: value }, steps), play({}, steps)]).toEqual([state, usualState]);
});
