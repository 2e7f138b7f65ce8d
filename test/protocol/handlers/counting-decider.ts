/**
 * An in-memory decider for handler tests. Each descriptor is limited to 1 per hour unless the request sets a limit. The
 * domains below simulate failures.
 */
import type { Descriptor, RateLimitRequest } from '../../../src/core/rules/request.ts';
import type { Rule } from '../../../src/core/rules/rule.ts';
import { isUnit, Unit } from '../../../src/core/rules/unit.ts';
import { Code, type RateLimitResponse, type Status } from '../../../src/core/verdict/response.ts';
import type { Decider, DecisionFailure, DecisionListener } from '../../../src/limiter/decide.ts';
import { testRule } from '../../support/rules.ts';

/** The failure that each of these domains returns. */
export const FAILING: ReadonlyMap<string, DecisionFailure> = new Map([
  ['unloaded', { kind: 'service', text: 'no rate limit configuration loaded' }],
  ['storeless', { kind: 'store', text: 'dial tcp: connection refused' }],
]);
/** A domain whose decision throws, which violates the Decider contract. */
export const THROWING = 'throwing';
/** A domain whose response has the overall code UNKNOWN. */
export const UNDECIDED = 'undecided';
/** A domain whose response cannot be encoded, which violates the Decider contract. */
export const UNSENDABLE = 'unsendable';

export class CountingDecider implements Decider {
  readonly #counts = new Map<string, number>();

  decide(request: RateLimitRequest, listener: DecisionListener): void {
    if (request.domain === THROWING) throw new Error('bug in the decider');
    const failure = FAILING.get(request.domain);
    if (failure !== undefined) return listener.failed(failure);
    const statuses: Status[] = [];
    for (const [index, descriptor] of request.descriptors.entries()) {
      const unit = descriptor.limit?.unit ?? Unit.HOUR;
      if (!isUnit(unit)) {
        const text = `descriptors[${index}].limit.unit: ${unit} is not a unit`;
        return listener.failed({ kind: 'invalid', text });
      }
      statuses.push(this.#charge(descriptor, unit));
    }
    listener.decided(buildResponse(request.domain, statuses));
  }

  #charge(descriptor: Descriptor, unit: Unit): Status {
    const key = JSON.stringify(descriptor.entries);
    const count = (this.#counts.get(key) ?? 0) + 1;
    this.#counts.set(key, count);
    const limit = descriptor.limit?.requestsPerUnit ?? 1;
    return {
      code: count > limit ? Code.OVER_LIMIT : Code.OK,
      rule: createRule(limit, unit),
      remaining: Math.max(0, limit - count),
      resetSeconds: 58,
      isShadowOver: false,
    };
  }
}

function buildResponse(domain: string, statuses: readonly Status[]): RateLimitResponse {
  const isOver = statuses.some(({ code }) => code === Code.OVER_LIMIT);
  const overallCode = domain === UNDECIDED ? Code.UNKNOWN : isOver ? Code.OVER_LIMIT : Code.OK;
  return {
    overallCode,
    statuses: domain === UNSENDABLE ? (null as unknown as Status[]) : statuses,
    responseHeaders: null,
    requestHeaders: null,
    dynamicMetadata: null,
  };
}

function createRule(requestsPerUnit: number, unit: Unit): Rule {
  return testRule({ requestsPerUnit, unit, nearThreshold: 0, path: '' });
}
