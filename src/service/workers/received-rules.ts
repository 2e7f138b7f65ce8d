/**
 * A worker's RuleSource. The supervisor sends the descriptors of changed domains. The worker compiles the new set,
 * reports that it is ready, and activates the set when the supervisor commits it.
 */

import { type CompileDomainOptions, compileDomain } from '../../config/reload/compile-domain.ts';
import type { DescriptorSlice } from '../../config/reload/descriptor-slice.ts';
import { intern } from '../../core/intern.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import type { RuleSource } from '../../limiter/rule-source.ts';
import type { DomainRevision, RulesCommand } from './protocol.ts';

export interface ReceivedRulesOptions {
  readonly compile: CompileDomainOptions;
  /** Imports the lazily loaded code that a rule set needs, before the set can become active. */
  readonly prepare?: (set: RuleSet) => Promise<void>;
  /** Called when a set is compiled and awaits its commit. */
  readonly onReady: (version: number) => void;
  /** Called when a set becomes active. */
  readonly onCurrent: (set: RuleSet) => void;
  /** Called when the initial load is complete, even if it found no rules. */
  readonly onInitialized: () => void;
}

interface PreparedRules {
  readonly version: number;
  /** Null if no valid limits have been loaded. */
  readonly set: RuleSet | null;
}

export class ReceivedRuleSource implements RuleSource {
  readonly #options: ReceivedRulesOptions;
  /** The descriptor batches that await compilation, keyed by `DomainRevision.revision`. */
  readonly #slices = new Map<number, DescriptorSlice[]>();
  /** The domains of the latest compiled set, by revision. */
  #compiled = new Map<number, DomainRules>();
  #prepared: PreparedRules | null = null;
  #current: RuleSet | null = null;
  #compileQueue: Promise<void> = Promise.resolve();
  readonly #firstCommit = Promise.withResolvers<undefined>();
  isInitialized = false;

  constructor(options: ReceivedRulesOptions) {
    this.#options = options;
  }

  get current(): RuleSet | null {
    return this.#current;
  }

  /** Resolves when the first rule set is committed, or on `close`. */
  start(): Promise<void> {
    return this.#firstCommit.promise;
  }

  close(): Promise<void> {
    this.#firstCommit.resolve(undefined);
    return Promise.resolve();
  }

  receive(command: RulesCommand): void {
    if (command.kind === 'slice') {
      this.#slices.getOrInsertComputed(command.revision, () => []).push(command.slice);
    } else if (command.kind === 'rules') {
      this.#compileQueue = this.#compileQueue.then(() => this.#prepare(command));
    } else if (command.kind === 'initialized') {
      this.isInitialized = true;
      this.#options.onInitialized();
    } else if (command.version === this.#prepared?.version) {
      this.#commit(this.#prepared);
    }
  }

  async #prepare(command: Extract<RulesCommand, { kind: 'rules' }>): Promise<void> {
    const { version } = command;
    const compiled = new Map<number, DomainRules>();
    const domains = new Map<string, DomainRules>();
    for (const entry of command.domains) {
      const rules = this.#compiled.get(entry.revision) ?? (await this.#compile(entry));
      compiled.set(entry.revision, rules);
      domains.set(intern(entry.domain), rules);
    }
    this.#compiled = compiled;
    const set = { version, domains, brokenDomains: new Set(command.broken) };
    await this.#options.prepare?.(set);
    this.#prepared = { version, set: version === 0 ? null : set };
    this.#options.onReady(version);
  }

  async #compile({ domain, revision }: DomainRevision): Promise<DomainRules> {
    const slices = this.#slices.get(revision) ?? [];
    this.#slices.delete(revision);
    return compileDomain(domain, slices, this.#options.compile);
  }

  #commit({ set }: PreparedRules): void {
    this.#current = set;
    if (set !== null) this.#options.onCurrent(set);
    this.#firstCommit.resolve(undefined);
  }
}
