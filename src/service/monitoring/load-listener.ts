/** Reports each load of the limits files in log lines, metrics and audit events. */

import { formatProblem, type Problem } from '../../config/problem.ts';
import type { LoadListener, LoadStats } from '../../config/reload/rule-registry.ts';
import type { Audit } from '../../core/events/event.ts';
import { ANY_DOMAIN, type RuleSet } from '../../core/rules/rule-set.ts';
import { wallNow } from '../../runtime/clocks.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { byLabel } from '../../telemetry/metric-registry.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';

/** The maximum number of problems logged per load. Further problems are only counted; `weir check` lists them all. */
const PROBLEMS_LOGGED_MAX = 20;

export interface LoadListenerOptions {
  readonly telemetry: Pick<Telemetry, 'limitsLoaded' | 'limitsFailed' | 'register'>;
  readonly logger: Logger;
  readonly audit: Audit;
  readonly onLoaded: (set: RuleSet) => void;
  /** LIMITS_FAILURE_MODE. Only used in log lines. */
  readonly failureMode: string;
}

export function createLoadListener(options: LoadListenerOptions): LoadListener {
  const { telemetry, logger, audit, onLoaded, failureMode } = options;
  let loadedAtSeconds = 0;
  let problemCount = 0;
  // The number of domains in each state. `current`: the files are valid. `kept`: a file is invalid, so the domain uses
  // old or incomplete rules. `broken`: a file is invalid, and the domain has no rules.
  let domains = { current: 0, kept: 0, broken: 0 };
  let previousDomainNames: ReadonlySet<string> = new Set();
  telemetry.register('weir_rule_set_loaded_timestamp_seconds', () => loadedAtSeconds);
  telemetry.register('weir_limits_problems', () => problemCount);
  telemetry.register('weir_domains', () => byLabel('state', domains));
  return {
    loaded(set, stats) {
      domains = { current: set.domains.size, kept: 0, broken: set.brokenDomains.size };
      const isReload = loadedAtSeconds > 0;
      loadedAtSeconds = wallNow() / 1000;
      if (stats.errors === 0) {
        if (problemCount > 0) logger.warn('limits files are valid again', { rules: stats.rules });
        problemCount = 0;
        telemetry.limitsLoaded();
      }
      logLoad(logger, set, stats, isReload);
      logRemovedDomains(
        logger,
        [...previousDomainNames].filter((domain) => !set.domains.has(domain)),
      );
      previousDomainNames = new Set(set.domains.keys());
      auditLoad(audit, set, stats);
      onLoaded(set);
    },
    delayed(runningMs) {
      logger.warn('limits are still loading', { runningMs });
    },
    rejected(problems, affected) {
      const activeCount = domains.current + domains.kept;
      domains = {
        current: activeCount - affected.kept.length,
        kept: affected.kept.length,
        broken: affected.broken.length,
      };
      problemCount = problems.length;
      telemetry.limitsFailed();
      const kept = affected.kept.join(', ');
      logger.error('limits files have problems', { problems: problems.length, kept });
      logProblems(logger, problems);
      logBrokenDomains(logger, affected.broken, failureMode);
      auditRejection(audit, problems, kept);
    },
  };
}

/** A broken domain has an invalid file and no previous rules. LIMITS_FAILURE_MODE decides its requests. */
function logBrokenDomains(logger: Logger, broken: readonly string[], failureMode: string): void {
  const named = broken.filter((domain) => domain !== ANY_DOMAIN);
  const setting = 'LIMITS_FAILURE_MODE';
  if (named.length > 0) {
    logger.error('domains have no limits because their files are invalid', {
      domains: named.join(', '),
      answer: failureMode,
      setting,
    });
  }
  if (named.length < broken.length) {
    const message =
      'cannot read the domain name from an invalid limits file, so LIMITS_FAILURE_MODE applies to every unknown domain';
    logger.error(message, { answer: failureMode, setting });
  }
}

function logLoad(logger: Logger, set: RuleSet, stats: LoadStats, isReload: boolean): void {
  const { files, domains, rules, errors, durationMs } = stats;
  const durationText = `${Math.round(durationMs)}ms`;
  const fields = { version: set.version, files, domains, rules, took: durationText };
  // An edit is the first suspect in an incident, so a reload is logged at the default level too.
  if (isReload && errors === 0 && logger.isEnabled('WARN'))
    logger.announce('limits loaded', fields);
  else logger.info('limits loaded', fields);
  // This usually means that the configured limits directory is one level too high or too low.
  if (domains === 0 && errors === 0) {
    logger.warn('no limits are loaded, so all requests are allowed', { files });
  }
  for (const warning of stats.warnings.slice(0, PROBLEMS_LOGGED_MAX)) {
    logger.warn(`limits: ${formatProblem(warning)}`);
  }
}

/** Changing a file's `domain:` also removes the old domain, whose requests are then all allowed. */
function logRemovedDomains(logger: Logger, removed: readonly string[]): void {
  if (removed.length === 0) return;
  const domains = removed.slice(0, PROBLEMS_LOGGED_MAX).join(', ');
  logger.warn('domains were removed, so all their requests are allowed', {
    count: removed.length,
    domains,
  });
}

function auditLoad(audit: Audit, { version }: RuleSet, stats: LoadStats): void {
  const { files, domains, rules, errors, warnings } = stats;
  const details = { version, files, domains, rules, errors, warnings: warnings.length };
  audit({ name: 'rules-loaded', details });
}

function auditRejection(audit: Audit, problems: readonly Problem[], kept: string): void {
  const files = new Set(problems.map(({ file }) => file)).size;
  const first = problems[0] === undefined ? '' : formatProblem(problems[0]);
  audit({ name: 'rules-refused', details: { problems: problems.length, files, kept, first } });
}

function logProblems(logger: Logger, problems: readonly Problem[]): void {
  for (const problem of problems.slice(0, PROBLEMS_LOGGED_MAX)) {
    logger.error(`limits: ${formatProblem(problem)}`);
  }
  const more = problems.length - PROBLEMS_LOGGED_MAX;
  if (more > 0)
    logger.error('limits: more problems were omitted; run weir check to list them', { more });
}
