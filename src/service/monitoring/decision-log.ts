/** Logs a sample of requests and their decisions at LOG_LEVEL=debug. */

import { type DecisionLog, DecisionSampler } from '../../admin/live/decision-sampler.ts';
import type { SampledCounter } from '../../admin/replica/live.ts';
import { isUncounted } from '../../core/rules/limit-name.ts';
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { RuleSource } from '../../limiter/rule-source.ts';
import type { Settings } from '../../settings/settings.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { getValueHasher } from '../value-hasher.ts';

const LOGGED_PER_SECOND = 20;

export function createDecisionSampler(
  settings: Settings,
  logger: Logger,
  rules: Pick<RuleSource, 'current'>,
): DecisionSampler {
  const hashValue = getValueHasher(settings);
  if (!logger.isEnabled('DEBUG')) return new DecisionSampler(null, 0, hashValue, rules);
  const log: DecisionLog = ({ answer, callMode, domain, counters }, leftOut) => {
    const descriptors = counters.map(formatCounter).join(' + ');
    const details = { ...(callMode && { callMode }), ...(leftOut > 0 && { leftOut }) };
    // The logger suppresses repeated messages, and these lines all have the same one. `announce` is exempt.
    logger.announce('rate limit decision', { answer, domain, descriptors, ...details }, 'DEBUG');
  };
  return new DecisionSampler(log, LOGGED_PER_SECOND, hashValue, rules);
}

function formatCounter(counter: SampledCounter): string {
  return `${formatDescriptor(counter.entries)} (${formatState(counter)})`;
}

function formatState(counter: SampledCounter): string {
  const { allows, used, isOver, liftedBy } = counter;
  if (liftedBy !== undefined) return liftedBy === 'exempt' ? 'exempt' : 'replaced';
  if (allows === '') return 'no limit';
  return isUncounted(counter) ? allows : `${used} of ${allows}${isOver ? ', over' : ''}`;
}
