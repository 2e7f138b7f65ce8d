/**
 * Benchmarks the request path from bytes to bytes, without a transport, using the memory store and default settings.
 */

import { create, toBinary } from '@bufbuild/protobuf';
import type { RuleSet } from '../../src/core/rules/rule-set.ts';
import { MemoryCounterStore } from '../../src/counters/memory/memory-counter-store.ts';
import { RateLimitRequestSchema } from '../../src/gen/envoy/service/ratelimit/v3/rls_pb.ts';
import { BrokenDomains } from '../../src/limiter/broken-domains.ts';
import { Limiter } from '../../src/limiter/limiter.ts';
import { ActiveOverrides } from '../../src/overrides/active-overrides.ts';
import { createRateLimitHandler } from '../../src/rpc/should-rate-limit.ts';
import { Logger } from '../../src/telemetry/logger.ts';
import { Telemetry } from '../../src/telemetry/telemetry.ts';
import type { UnaryHandler } from '../../src/wire/rpc-server.ts';
import { DEFAULT_RATE_LIMIT_OPTIONS } from '../support/request-bounds.ts';
import { compileDomain, type TestDescriptor } from '../support/rules.ts';
import { measureCpuNs } from './stopwatch.ts';
import { DOMAIN, freeKey, freeValue, LIMIT_PER_HOUR } from './traffic.ts';

/** The number of distinct requests. */
const KEYS = 1000;
const LIMIT = `${LIMIT_PER_HOUR}/hour`;

export interface PipelineCase {
  readonly name: string;
  readonly descriptors: number;
  /** The first `descriptors` rules match any value. The others match literal `tenant` values. */
  readonly rules: number;
  /** Sends requests that match the literal rules instead. */
  readonly matchesLiterals: boolean;
}

export const PIPELINE_CASES: readonly PipelineCase[] = [
  { name: '1 descriptor, 10 rules', descriptors: 1, rules: 10, matchesLiterals: false },
  { name: '2 descriptors, 10 rules', descriptors: 2, rules: 10, matchesLiterals: false },
  { name: '4 descriptors, 10 rules', descriptors: 4, rules: 10, matchesLiterals: false },
  { name: '8 descriptors, 10 rules', descriptors: 8, rules: 10, matchesLiterals: false },
  { name: '1 descriptor, 100,000 rules', descriptors: 1, rules: 100_000, matchesLiterals: false },
  {
    name: '1 descriptor, 1 of 100,000 literals',
    descriptors: 1,
    rules: 100_000,
    matchesLiterals: true,
  },
];

/** Returns CPU nanoseconds per request. */
export function measurePipeline(benchCase: PipelineCase): number {
  const handler = createHandler(benchCase);
  const requests = Array.from({ length: KEYS }, (_, i) => requestBytes(benchCase, i));
  let replies = 0;
  const call = {
    deadlineMs: 0,
    requestId: '',
    arrivedMs: 0,
    reply: (message: Uint8Array) => {
      replies += message.length > 0 ? 1 : 0;
    },
    fail: (_status: number, message: string) => {
      throw new Error(`the benchmark request failed: ${message}`);
    },
  };
  const ns = measureCpuNs(KEYS, () => {
    for (const request of requests) handler(request, call);
  });
  if (replies === 0) throw new Error('no request was completed');
  return ns;
}

function createHandler(benchCase: PipelineCase): UnaryHandler {
  const telemetry = new Telemetry({
    bounds: { seriesPerDomainMax: 200_000, domainsMax: 10, seriesMax: 200_000 },
    responseTimeAsMs: false,
    logger: new Logger({ level: 'PANIC', format: 'text', write: () => {}, now: Date.now }),
    version: 'bench',
    withProcessMetrics: false,
  });
  const domain = compileDomain(DOMAIN, buildRules(benchCase), {
    bindTally: telemetry.getRuleTally.bind(telemetry),
  });
  const current: RuleSet = {
    version: 1,
    domains: new Map([[DOMAIN, domain]]),
    brokenDomains: new Set(),
  };
  const clocks = { wallNow: Date.now, monotonicNow: () => performance.now() };
  const overrides = new ActiveOverrides({ nearLimitRatio: 0.8, ...clocks });
  const decider = new Limiter({
    rules: { current },
    overrides,
    brokenDomains: new BrokenDomains('error'),
    store: new MemoryCounterStore({ now: Date.now }),
    observer: telemetry,
    overLimitMonitor: null,
    overLimitCache: null,
    monotonicNow: () => performance.now(),
    wallNow: Date.now,
    stopsIncrementWhenOver: false,
    isGlobalShadowMode: false,
    isGlobalQuotaMode: false,
    addsMetadata: false,
    headers: null,
  });
  return createRateLimitHandler({ decider, ...DEFAULT_RATE_LIMIT_OPTIONS, observer: telemetry });
}

function buildRules({ rules, descriptors }: PipelineCase): TestDescriptor[] {
  const free = Array.from({ length: descriptors }, (_, d) => ({ key: freeKey(d), limit: LIMIT }));
  const literals = Array.from({ length: rules - descriptors }, (_, i) => ({
    key: 'tenant',
    value: `customer-${i}`,
    limit: LIMIT,
  }));
  return [...free, ...literals];
}

function requestBytes(
  { descriptors, rules, matchesLiterals }: PipelineCase,
  id: number,
): Uint8Array {
  const spread = Math.floor((rules - descriptors) / KEYS);
  const entry = (descriptor: number): { key: string; value: string } =>
    matchesLiterals
      ? { key: 'tenant', value: `customer-${id * spread}` }
      : { key: freeKey(descriptor), value: freeValue(descriptor, id) };
  const message = create(RateLimitRequestSchema, {
    domain: DOMAIN,
    descriptors: Array.from({ length: descriptors }, (_, d) => ({ entries: [entry(d)] })),
  });
  // Sockets also deliver Buffers.
  return Buffer.from(toBinary(RateLimitRequestSchema, message));
}
