/** Builds the rule source, which loads the limits files from disk or xDS, and the options for compiling their rules. */

import { RuleSetHash } from '../admin/inspect/rule-set-hash.ts';
import type { CompileDomainOptions } from '../config/reload/compile-domain.ts';
import { createDirectoryFeed } from '../config/reload/limits-feed.ts';
import { type DescriptorTap, RuleRegistry } from '../config/reload/rule-registry.ts';
import type { Audit } from '../core/events/event.ts';
import {
  createExactKeyFormat,
  createHashingKeyFormat,
  createReferenceKeyFormat,
  type KeyFormat,
} from '../core/rules/key-format.ts';
import type { RuleSet } from '../core/rules/rule-set.ts';
import { Calendar } from '../core/rules/window.ts';
import { runMinorGc } from '../runtime/garbage.ts';
import type { Settings } from '../settings/settings.ts';
import type { Logger } from '../telemetry/logger.ts';
import type { Telemetry } from '../telemetry/telemetry.ts';
import type { EditRecorder } from './edits/edit-recorder.ts';
import { createLoadListener } from './monitoring/load-listener.ts';
import { getValueHasher } from './value-hasher.ts';

export interface LimitsSourceDependencies {
  readonly telemetry: Telemetry;
  readonly logger: Logger;
  readonly audit: Audit;
  readonly edits: EditRecorder;
  readonly onLoaded: (set: RuleSet) => void;
  /** Called when the initial load is complete, even if it found no limits. */
  readonly onInitialized: () => void;
  readonly tap?: DescriptorTap;
  /** Awaited before a rule set becomes active. */
  readonly prepare?: (set: RuleSet) => Promise<void>;
}

export async function createLimitsSource(
  settings: Settings,
  deps: LimitsSourceDependencies,
): Promise<RuleRegistry> {
  const { xds, directory, watchRoot, ignoreDotFiles, mergeDomains, failureMode } = settings.limits;
  const { telemetry, edits, tap, prepare } = deps;
  const hash = new RuleSetHash();
  telemetry.register('weir_rule_set_hash', () => hash.value);
  telemetry.register('weir_rule_set_info', () =>
    hash.value === 0 ? [] : [{ labels: { rule_set: hash.name }, value: 1 }],
  );
  const onLoaded = (set: RuleSet): void => {
    void hash.update(set);
    void edits.activate(set);
    deps.onLoaded(set);
  };
  const registry = new RuleRegistry({
    feed:
      xds === null
        ? createDirectoryFeed({
            directory: { path: directory, ignoreDotFiles, includesSiblings: watchRoot !== null },
            watchRoot,
          })
        : (await import('./xds-source.ts')).createXdsFeed(xds, {
            ...deps,
            needsDomain: settings.health.needsLoadedDomain,
          }),
    merge: mergeDomains,
    keepsTexts: settings.server.admin !== null,
    compile: buildCompileOptions(settings, telemetry),
    listener: createLoadListener({ ...deps, onLoaded, failureMode }),
    tap: (domain, slices) => edits.tap(domain, tap?.(domain, slices) ?? slices),
    ...(prepare !== undefined && { prepare }),
  });
  if (xds === null) registerRuntimeStats(telemetry, registry);
  return registry;
}

/** These stats count how often the limits directory is loaded. envoyproxy/ratelimit calls it the "runtime". */
function registerRuntimeStats(telemetry: Telemetry, registry: RuleRegistry): void {
  telemetry.registerComponentStat('runtime.load_attempts', 'counter', () => registry.attempts);
  telemetry.registerComponentStat('runtime.load_failures', 'counter', () => registry.failures);
  telemetry.registerComponentStat('runtime.num_values', 'gauge', () => registry.files);
}

export function selectKeyFormat(settings: Settings): KeyFormat {
  const { keyFormat, keyPrefix } = settings.counters;
  const hashValue = getValueHasher(settings);
  if (hashValue !== null) return createHashingKeyFormat(keyPrefix, hashValue);
  return (keyFormat === 'exact' ? createExactKeyFormat : createReferenceKeyFormat)(keyPrefix);
}

export function buildCompileOptions(
  settings: Settings,
  telemetry: Telemetry,
): CompileDomainOptions {
  const { counters } = settings;
  const { nearLimitRatio, storeFailureMode, replacesMetricDots } = counters;
  return {
    keyFormat: selectKeyFormat(settings),
    calendar: new Calendar(counters.calendar),
    nearLimitRatio,
    replacesMetricDots,
    canLease: settings.quota.canLease,
    bindStats: (domain, path) => telemetry.getRuleStats(domain, path),
    bindTally: (domain, path, limit) => telemetry.getRuleTally(domain, path, limit),
    failureMode: storeFailureMode,
    bindCallerSuppliedStats: (domain, path, isRequestLimit) =>
      telemetry.getCallerSuppliedStats(domain, path, isRequestLimit),
    runMinorGc,
  };
}
