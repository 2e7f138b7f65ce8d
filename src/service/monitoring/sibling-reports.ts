/** Tells the operator when replicas cannot exchange their hits, which lets clients exceed their limits in a Redis outage. */
import { LogThrottle } from '../../core/log-throttle.ts';
import type { ServiceProblem } from '../../core/problem-kinds.ts';
import { formatHostPort } from '../../core/socket-address.ts';
import type { SiblingFailure } from '../../counters/siblings/siblings.ts';
import { monotonicNow } from '../../runtime/clocks.ts';
import type { Logger } from '../../telemetry/logger.ts';

const CONSEQUENCE = 'during a Redis outage, each replica may allow the whole limit';

export function createSiblingLog(logger: Logger): (failure: SiblingFailure) => void {
  const throttle = new LogThrottle();
  return (failure) => {
    const line = throttle.record('siblings', '', monotonicNow());
    if (line === null) return;
    logger.warn(`cannot send hits to another replica: ${CONSEQUENCE}`, {
      replica: formatAddress(failure),
      error: failure.reason,
      fix: `unless that replica or its worker has stopped or restarted, ${describeFix(failure)}`,
      leftOut: line.leftOut,
    });
  };
}

export function describeUnreachable(failures: readonly SiblingFailure[]): ServiceProblem[] {
  const [first] = failures;
  if (first === undefined) return [];
  // The workers of one replica have the same address.
  const others = new Set(failures.map(formatAddress)).size - 1;
  const target = `${formatAddress(first)} (${first.reason})${others === 0 ? '' : ` and ${others} more`}`;
  const text = `cannot reach the replica at ${target}, so ${CONSEQUENCE}. To fix this, ${describeFix(first)}`;
  return [{ kind: 'sibling_unreachable', text }];
}

function formatAddress({ contact: { host, port } }: SiblingFailure): string {
  return formatHostPort(host, port);
}

function describeFix({ contact, isRefused }: SiblingFailure): string {
  const setHost = 'set its HOST to an IP address at which the other replicas reach it';
  return isRefused
    ? `check that no proxy denies POST /siblings, and that the replicas' clocks agree. If another process has that address, ${setHost}`
    : `allow TCP port ${contact.port} between the replicas. If that address is wrong, ${setHost}`;
}
