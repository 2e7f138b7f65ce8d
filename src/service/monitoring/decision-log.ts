/** Logs a sample of requests and their decisions at LOG_LEVEL=debug. */

import { type DecisionLog, DecisionSampler } from '../../admin/live/decision-sampler.ts';
import type { SampledCounter } from '../../admin/replica/live.ts';
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { Settings } from '../../settings/settings.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { getValueHasher } from '../value-hasher.ts';

const LOGGED_PER_SECOND = 20;

export function createDecisionSampler(settings: Settings, logger: Logger): DecisionSampler {
  const hashValue = getValueHasher(settings);
  if (!logger.isEnabled('DEBUG')) return new DecisionSampler(null, 0, hashValue);
  const log: DecisionLog = ({ answer, domain, counters }, leftOut) => {
    const descriptors = counters.map(formatCounter).join(' + ');
    const suppressed = leftOut > 0 ? { leftOut } : {};
    // The logger suppresses repeated messages, and these lines all have the same one. `announce` is exempt.
    logger.announce('rate limit decision', { answer, domain, descriptors, ...suppressed }, 'DEBUG');
  };
  return new DecisionSampler(log, LOGGED_PER_SECOND, hashValue);
}

function formatCounter({ entries, allows, used, isOver }: SampledCounter): string {
  const state = allows === '' ? 'no limit' : `${used} of ${allows}${isOver ? ', over' : ''}`;
  return `${formatDescriptor(entries)} (${state})`;
}
