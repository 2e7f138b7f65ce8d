/** Leased rules and the requests that match them. */
import type { JsonObject } from '@bufbuild/protobuf';
import type { FleetAnswer, FleetLoad } from './fleet-load.ts';

export interface LeasedRule {
  readonly key: string;
  readonly unit: string;
  readonly limit: number;
  /** Calls per second, over all replicas. */
  readonly wanted: number;
}

/** The rules fail closed, so every allowed call came from a share and a rejection without a lease is degraded. */
export function buildLimitsFiles(rules: readonly LeasedRule[]): Record<string, string> {
  const lines = rules.map(
    ({ key, unit, limit }) =>
      `  - { key: ${key}, rate_limit: { unit: ${unit}, requests_per_unit: ${limit}, quota: leased } }`,
  );
  const head = ['domain: shop', 'on_store_failure: closed', 'descriptors:'];
  return { 'shop.yaml': [...head, ...lines, ''].join('\n') };
}

/** A request rotation weighted by each rule's demand. */
export class Traffic {
  readonly rules: readonly LeasedRule[];
  readonly requests: readonly JsonObject[];
  readonly ratePerSecond: number;
  /** The rule of each request in turn. */
  readonly #turns: readonly LeasedRule[];

  constructor(rules: readonly LeasedRule[]) {
    this.rules = rules;
    this.ratePerSecond = rules.reduce((sum, { wanted }) => sum + wanted, 0);
    this.#turns = interleave(rules);
    this.requests = this.#turns.map(({ key }) => ({
      domain: 'shop',
      descriptors: [{ entries: [{ key, value: 'ann' }] }],
    }));
  }

  getRule(call: number): LeasedRule {
    return this.#turns[call % this.#turns.length] as LeasedRule;
  }

  *filterAnswers(load: FleetLoad, rule: LeasedRule): Generator<FleetAnswer> {
    for (const answer of load.answers()) if (this.getRule(answer.call) === rule) yield answer;
  }
}

/** Interleaves the rules evenly in proportion to their demand. */
function interleave(rules: readonly LeasedRule[]): LeasedRule[] {
  const measure = rules.reduce((gcd, { wanted }) => computeGcd(gcd, wanted), 0);
  const entries = rules.flatMap((rule) => {
    const count = rule.wanted / measure;
    return Array.from({ length: count }, (_, position) => ({ rule, at: (position + 0.5) / count }));
  });
  return entries.toSorted((a, b) => a.at - b.at).map(({ rule }) => rule);
}

function computeGcd(a: number, b: number): number {
  return b === 0 ? a : computeGcd(b, a % b);
}

export function isAdmitted({ outcome }: FleetAnswer): boolean {
  return outcome === 'OK';
}
