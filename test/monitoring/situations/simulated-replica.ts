/** A replica of the simulated fleet, with the real limiter, metrics, record of edits and problem monitor. */

import type { HistoryStore } from '../../../src/admin/judge/history-store.ts';
import type { LastImport } from '../../../src/admin/judge/last-import.ts';
import { TrafficHistory } from '../../../src/admin/judge/traffic-history.ts';
import { UnmatchedLog } from '../../../src/admin/live/unmatched-log.ts';
import { ProblemMonitor } from '../../../src/admin/problems/problem-monitor.ts';
import { createLimiterOptions } from '../../../src/check/limits/test-runner.ts';
import { parseLimits } from '../../../src/config/parse-limits.ts';
import { mergeDomainSettings } from '../../../src/config/parsed-limits.ts';
import { isError } from '../../../src/config/problem.ts';
import { compileDomain } from '../../../src/config/reload/compile-domain.ts';
import { encodeSlice } from '../../../src/config/reload/descriptor-slice.ts';
import type { DomainRules } from '../../../src/core/rules/domain-rules.ts';
import type { Descriptor } from '../../../src/core/rules/request.ts';
import type { RuleSet } from '../../../src/core/rules/rule-set.ts';
import { Code } from '../../../src/core/verdict/response.ts';
import { SLOT_KEY } from '../../../src/core/verdict/slots.ts';
import type { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { ActiveOverrides } from '../../../src/customers/overrides/active-overrides.ts';
import type { OverrideSet } from '../../../src/customers/overrides/override-set.ts';
import { Limiter } from '../../../src/limiter/limiter.ts';
import { TrafficRecorder } from '../../../src/limiter/traffic-recorder.ts';
import { EditRecorder } from '../../../src/service/edits/edit-recorder.ts';
import type { SharedEdits } from '../../../src/service/edits/shared-edits.ts';
import { buildCompileOptions } from '../../../src/service/limits-source.ts';
import { createDiagnose } from '../../../src/service/monitoring/diagnose.ts';
import { registerProblemMetrics } from '../../../src/service/monitoring/problem-metrics.ts';
import { RejectedClients } from '../../../src/service/monitoring/rejected-clients.ts';
import { renderRuleMetrics } from '../../../src/service/monitoring/rule-page.ts';
import { Logger } from '../../../src/telemetry/logger.ts';
import { parseTestSettings } from '../../support/settings.ts';
import { createTestTelemetry } from '../../telemetry/test-telemetry.ts';

const SETTINGS = parseTestSettings({});

/** What the replicas have in common. */
interface Shared {
  readonly now: () => number;
  readonly store: MemoryCounterStore;
  readonly histories: HistoryStore;
  readonly edits: SharedEdits;
  readonly log: string[];
  readonly overrideSet: OverrideSet;
  readonly lastImport: LastImport | null;
}

export function createReplica(name: string, shared: Shared) {
  const { now, store } = shared;
  const { telemetry } = createTestTelemetry();
  const empty: RuleSet = { version: 0, domains: new Map(), brokenDomains: new Set() };
  const rules = { current: empty, problem: null };
  const clocks = { wallNow: now, monotonicNow: now };
  const write = (line: string) => void shared.log.push(line);
  const logger = new Logger({ level: 'WARN', format: 'text', write, now });
  const overrides = new ActiveOverrides({ nearLimitRatio: 0.8, ...clocks });
  const [unmatched, recorder] = [new UnmatchedLog(now), new TrafficRecorder()];
  const traffic = new TrafficHistory(clocks);
  const edits = new EditRecorder({ logger, replicaName: name, wallNow: now });
  traffic.share(shared.histories);
  edits.share(shared.edits, true);
  const limiter = new Limiter({
    ...createLimiterOptions(rules.current, overrides, now),
    rules,
    store,
    unmatched,
    rejectedClients: new RejectedClients(telemetry, now),
    traffic: recorder,
    observer: telemetry,
    onKeyMissing: (domain) => telemetry.keyMissing(domain),
  });
  const health = { isDraining: false };
  const diagnose = createDiagnose({ telemetry, unmatched, traffic: recorder, health });
  const monitor = new ProblemMonitor({
    telemetry,
    logger,
    traffic,
    ...clocks,
    ruleSource: rules,
    overrides: {
      active: overrides,
      get set() {
        return shared.overrideSet;
      },
    },
    replica: { diagnose, readCounters: async () => [], whyNotReady: () => null },
    replication: { health: { messages: [] } },
    isServedElsewhere: async () => false,
    isShadowMode: false,
    findLastImport: async () => shared.lastImport,
    listEdits: () => edits.list(),
  });
  monitor.limits.blocklists.traffic.share(shared.histories);
  registerProblemMetrics(telemetry, monitor, now);
  const page = { rulesMax: 500, overrides, isGlobalShadowMode: false, isGlobalQuotaMode: false };
  telemetry.addSection((tags) => renderRuleMetrics(rules.current, page, tags));

  /** `text` has one YAML document for each domain. */
  async function load(text: string): Promise<void> {
    const domains = new Map<string, DomainRules>();
    for (const document of text.split('\n---\n')) {
      const parsed = parseLimits('limits.yaml', document);
      const error = parsed.problems.find(isError);
      if (error) throw new Error(error.message);
      const domain = parsed.domain as string;
      const slices = (async function* () {
        yield encodeSlice(parsed.config?.descriptors ?? [], mergeDomainSettings([parsed]));
      })();
      const compiling = buildCompileOptions(SETTINGS, telemetry);
      domains.set(domain, await compileDomain(domain, edits.tap(domain, slices), compiling));
    }
    rules.current = { ...empty, version: rules.current.version + 1, domains };
    await telemetry.rulesLoaded(rules.current);
    await edits.activate(rules.current);
    await edits.sync();
  }

  /** Returns the response's `weir_place` value or '' if the request was allowed, and otherwise null. */
  function send(domain: string, descriptors: Descriptor[]): string | null {
    let slot: string | null = '';
    const fail = (cause: unknown) => {
      throw new Error('the request failed', { cause });
    };
    limiter.decide(
      { domain, descriptors, hitsAddend: 0 },
      {
        deadlineMs: 0,
        requestId: '',
        decided: ({ overallCode, dynamicMetadata }) => {
          slot = overallCode === Code.OK ? ((dynamicMetadata?.[SLOT_KEY] as string) ?? '') : null;
        },
        failed: fail,
        crashed: fail,
      },
    );
    telemetry.responseSent(slot === null ? 'over_limit' : 'ok', false);
    return slot;
  }

  return { name, telemetry, rules, overrides, edits, monitor, load, send };
}
