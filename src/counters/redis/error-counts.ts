/**
 * Counts Redis errors by class, node and command. Also throttles their log lines, because an outage can produce
 * thousands of errors for days.
 */
import { type DueLine, LogThrottle } from '../../core/log-throttle.ts';
import type { MonotonicMs } from '../../core/time.ts';

/** The values of the `command` label. `peek` is a call that only reads counters. */
export const ERROR_COMMANDS = ['charge', 'peek', 'events', 'connect', 'sentinel', 'other'] as const;

/** The maximum number of `node` label values. Further nodes share the label OTHER_NODE. */
export const ERROR_NODES_MAX = 64;
export const OTHER_NODE = 'other';

export interface ErrorLabels {
  /** The `name` of a row in redis-error-rows.ts. */
  readonly class: string;
  /** The server's address, or `other`. */
  readonly node: string;
  readonly command: string;
}

interface Count {
  readonly labels: ErrorLabels;
  value: number;
}

export class ErrorCounts {
  readonly #nodes = new Set<string>();
  /** Bounded by classes × nodes × commands. */
  readonly #counts = new Map<string, Count>();
  readonly #logThrottle = new LogThrottle();

  /** Counts an error. Returns null if its log line is suppressed. */
  record(labels: ErrorLabels, text: string, now: MonotonicMs): DueLine | null {
    this.#add(labels);
    return this.throttle(labels.class, labels.node, text, now);
  }

  /** Throttles a log line without counting an error. Returns null if the line is suppressed. */
  throttle(name: string, node: string, text: string, now: MonotonicMs): DueLine | null {
    return this.#logThrottle.record(`${name} ${this.#toNodeLabel(node)}`, text, now);
  }

  /** Resets log throttling for a node that has been healthy for a while. */
  resetThrottling(node: string): void {
    const suffix = ` ${this.#toNodeLabel(node)}`;
    this.#logThrottle.forget((name) => name.endsWith(suffix));
  }

  entries(): Iterable<{ readonly labels: Record<keyof ErrorLabels, string>; value: number }> {
    return this.#counts.values();
  }

  #add({ class: name, node: rawNode, command: rawCommand }: ErrorLabels): void {
    const node = this.#toNodeLabel(rawNode);
    const command = (ERROR_COMMANDS as readonly string[]).includes(rawCommand)
      ? rawCommand
      : 'other';
    const key = `${name} ${command} ${node}`;
    const count = this.#counts.get(key);
    if (count === undefined) {
      this.#counts.set(key, { labels: { class: name, node, command }, value: 1 });
    } else count.value += 1;
  }

  #toNodeLabel(node: string): string {
    if (this.#nodes.has(node)) return node;
    if (this.#nodes.size >= ERROR_NODES_MAX) return OTHER_NODE;
    this.#nodes.add(node);
    return node;
  }
}
