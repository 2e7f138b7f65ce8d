/**
 * Replicas on a simulated clock, which run an hour of traffic in a second or two. Each has the real limiter, metrics,
 * record of edits and problem monitor. They share one counter store in memory, and their edits through a real Redis.
 */

import { UnmatchedLog } from '../../../src/admin/live/unmatched-log.ts';
import type { LastImport } from '../../../src/admin/problems/describe-verdict.ts';
import { HistoryStore } from '../../../src/admin/problems/history-store.ts';
import { ProblemMonitor } from '../../../src/admin/problems/problem-monitor.ts';
import { TrafficHistory } from '../../../src/admin/problems/traffic-history.ts';
import { parseLimits } from '../../../src/config/parse-limits.ts';
import { mergeDomainSettings } from '../../../src/config/parsed-limits.ts';
import { isError } from '../../../src/config/problem.ts';
import { compileDomain } from '../../../src/config/reload/compile-domain.ts';
import { encodeSlice } from '../../../src/config/reload/descriptor-slice.ts';
import type { DomainRules } from '../../../src/core/rules/domain-rules.ts';
import { parseDescriptor } from '../../../src/core/rules/parse-descriptor.ts';
import type { Descriptor } from '../../../src/core/rules/request.ts';
import type { RuleSet } from '../../../src/core/rules/rule-set.ts';
import { Code } from '../../../src/core/verdict/response.ts';
import { SLOT_KEY } from '../../../src/core/verdict/slots.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { ActiveOverrides } from '../../../src/customers/overrides/active-overrides.ts';
import { NO_OVERRIDES, type Override } from '../../../src/customers/overrides/override-set.ts';
import { BrokenDomains } from '../../../src/limiter/broken-domains.ts';
import { Limiter } from '../../../src/limiter/limiter.ts';
import { Lockouts } from '../../../src/limiter/lockouts/lockouts.ts';
import { TrafficRecorder } from '../../../src/limiter/traffic-recorder.ts';
import { EditRecorder } from '../../../src/service/edits/edit-recorder.ts';
import { SharedEdits } from '../../../src/service/edits/shared-edits.ts';
import { buildCompileOptions } from '../../../src/service/limits-source.ts';
import { createDiagnose } from '../../../src/service/monitoring/diagnose.ts';
import { registerProblemMetrics } from '../../../src/service/monitoring/problem-metrics.ts';
import { RejectedClients } from '../../../src/service/monitoring/rejected-clients.ts';
import { rotatePeaks } from '../../../src/service/monitoring/rule-metrics.ts';
import { renderRuleMetrics } from '../../../src/service/monitoring/rule-page.ts';
import { openSharedRedis, type SharedRedis } from '../../../src/service/stores/shared-redis.ts';
import type { RedisSettings, Settings } from '../../../src/settings/settings.ts';
import { Logger } from '../../../src/telemetry/logger.ts';
import { createTestTelemetry } from '../../telemetry/test-telemetry.ts';

const MODES = { isGlobalShadowMode: false, isGlobalQuotaMode: false };

class SimulatedReplica {
  readonly telemetry = createTestTelemetry().telemetry;
  readonly rules = { current: null as RuleSet | null, problem: null };
  readonly overrides: ActiveOverrides;
  readonly edits: EditRecorder;
  readonly monitor: ProblemMonitor;
  readonly limiter: Limiter;
  readonly traffic: TrafficHistory;
  readonly #redis: SharedRedis;
  readonly #shared: SharedEdits;

  readonly name: string;
  readonly fleet: SimulatedFleet;

  constructor(name: string, fleet: SimulatedFleet) {
    [this.name, this.fleet] = [name, fleet];
    const { telemetry, rules } = this;
    const { settings, now, store } = fleet;
    const clocks = { wallNow: now, monotonicNow: now };
    const write = (line: string) => void fleet.log.push(line);
    const logger = new Logger({ level: 'WARN', format: 'text', write, now });
    const overrides = new ActiveOverrides({ nearLimitRatio: 0.8, ...clocks });
    const unmatched = new UnmatchedLog(now);
    const rejectedClients = new RejectedClients(telemetry, now);
    const recorder = new TrafficRecorder();
    this.traffic = new TrafficHistory(clocks);
    this.#redis = openSharedRedis(settings.redis as RedisSettings, settings);
    const { keyPrefix } = settings.counters;
    this.traffic.share(new HistoryStore({ ...this.#redis, keyPrefix, hashValue: null }));
    this.overrides = overrides;
    this.edits = new EditRecorder({ logger, replicaName: name, wallNow: now });
    this.#shared = new SharedEdits(
      openSharedRedis(settings.redis as RedisSettings, settings),
      settings.counters.keyPrefix,
    );
    this.edits.share(this.#shared, true);
    this.limiter = new Limiter({
      rules,
      store,
      overrides,
      unmatched,
      rejectedClients,
      traffic: recorder,
      ...clocks,
      ...MODES,
      brokenDomains: new BrokenDomains('error'),
      observer: telemetry,
      lockoutCode: { Lockouts },
      onKeyMissing: (domain) => telemetry.keyMissing(domain),
      overLimitMonitor: null,
      overLimitCache: null,
      stopsIncrementWhenOver: false,
      addsMetadata: false,
      headers: null,
    });
    const health = { isDraining: false };
    const diagnose = createDiagnose({ telemetry, unmatched, traffic: recorder, health });
    this.monitor = new ProblemMonitor({
      telemetry,
      logger,
      ...clocks,
      ruleSource: rules,
      overrides: {
        active: overrides,
        get set() {
          return fleet.overrideSet;
        },
      },
      replica: { diagnose, counters: async () => [], whyNotReady: () => null },
      replication: { health: { messages: [] } },
      isServedElsewhere: async () => false,
      traffic: this.traffic,
      findLastImport: async () => fleet.lastImport,
      listEdits: () => this.edits.list(),
    });
    registerProblemMetrics(telemetry, this.monitor, now);
    telemetry.addSection((tags) =>
      renderRuleMetrics(rules.current, { rulesMax: 500, overrides, ...MODES }, tags),
    );
  }

  /** `text` has one YAML document for each domain. */
  async load(text: string): Promise<void> {
    const domains = new Map<string, DomainRules>();
    for (const document of text.split('\n---\n')) {
      const parsed = parseLimits('limits.yaml', document);
      const error = parsed.problems.find(isError);
      if (error) throw new Error(error.message);
      const domain = parsed.domain as string;
      const slices = (async function* () {
        yield encodeSlice(parsed.config?.descriptors ?? [], mergeDomainSettings([parsed]));
      })();
      const options = buildCompileOptions(this.fleet.settings, this.telemetry);
      domains.set(domain, await compileDomain(domain, this.edits.tap(domain, slices), options));
    }
    const version = (this.rules.current?.version ?? 0) + 1;
    this.rules.current = { version, domains, brokenDomains: new Set() };
    await this.telemetry.rulesLoaded(this.rules.current);
    await this.edits.activate(this.rules.current);
    await this.edits.sync();
  }

  stop(): void {
    this.edits.stop();
    this.#redis.redis.close();
    this.#shared.close();
  }
}

export class SimulatedFleet {
  /** 13:00 UTC. */
  startMs = Date.UTC(2026, 2, 10, 13);
  elapsedMs = 0;
  readonly now = (): number => this.startMs + this.elapsedMs;
  readonly store = new MemoryCounterStore({ now: this.now });
  readonly log: string[] = [];
  replicas: SimulatedReplica[] = [];
  lastImport: LastImport | null = null;
  #limits: string;
  #started = 0;
  overrideSet = NO_OVERRIDES;

  readonly settings: Settings;

  constructor(settings: Settings, limits: string) {
    this.settings = settings;
    this.#limits = limits;
  }

  async addReplicas(count: number): Promise<void> {
    for (let n = 0; n < count; n++) {
      const replica = new SimulatedReplica(`weir-${++this.#started}`, this);
      await replica.load(this.#limits);
      this.replicas.push(replica);
    }
    this.#syncOverrides();
  }

  async reload(from: string, to: string): Promise<void> {
    this.#edit(from, to);
    for (const replica of this.replicas) await replica.load(this.#limits);
  }

  /** Replaces every replica with a new one, which may have other limits. */
  async rollOut(from = '', to = ''): Promise<void> {
    this.#edit(from, to);
    const old = this.replicas.splice(0);
    for (const replica of old) replica.stop();
    await this.addReplicas(old.length);
  }

  override(what: Override['what']): void {
    const { version, overrides } = this.overrideSet;
    const terms = {
      untilMs: this.now() + 86_400_000,
      lengthMs: 86_400_000,
      by: 'ann',
      reason: 'test',
    };
    const added = { domain: 'shop', what, ...terms };
    this.overrideSet = { ...NO_OVERRIDES, version: version + 1, overrides: [...overrides, added] };
    this.#syncOverrides();
  }

  /** `record` is as Weir stores it, such as a plan's name. It lasts until a replica is replaced. */
  setCustomer(descriptor: string, record: string): void {
    const { entries } = parseDescriptor(descriptor) as Descriptor;
    for (const { overrides } of this.replicas)
      overrides.setCustomerLimits('shop', [[entries, record]]);
  }

  /** Gives the first `count` customers the same record. */
  importCustomers(count: number, record: string): void {
    for (let n = 0; n < count; n++) this.setCustomer(`customer=c${n}`, record);
    this.lastImport = { atMs: this.now(), undoId: '1a2b' };
  }

  /** Returns the response's `weir_place` value or '' if the request was allowed, and otherwise null. */
  send(replica: SimulatedReplica, domain: string, descriptors: Descriptor[]): string | null {
    let slotToken: string | null = '';
    const fail = (cause: unknown) => {
      throw new Error('the request failed', { cause });
    };
    replica.limiter.decide(
      { domain, descriptors, hitsAddend: 0 },
      {
        deadlineMs: 0,
        requestId: '',
        decided: ({ overallCode, dynamicMetadata }) => {
          slotToken =
            overallCode === Code.OK ? ((dynamicMetadata?.[SLOT_KEY] as string) ?? '') : null;
        },
        failed: fail,
        crashed: fail,
      },
    );
    replica.telemetry.responseSent(slotToken === null ? 'over_limit' : 'ok', false);
    return slotToken;
  }

  /** Does what the replicas' timers do every 5 seconds. */
  async poll(): Promise<void> {
    for (const { monitor, rules } of this.replicas) {
      if (this.elapsedMs % 60_000 === 0) await rotatePeaks(rules.current);
      await monitor.poll();
    }
  }

  [Symbol.dispose](): void {
    for (const replica of this.replicas) replica.stop();
  }

  #edit(from: string, to: string): void {
    if (!this.#limits.includes(from)) throw new Error(`the limits lack '${from}'`);
    this.#limits = this.#limits.replace(from, to);
  }

  #syncOverrides(): void {
    for (const { overrides } of this.replicas) overrides.put(this.overrideSet);
  }
}
