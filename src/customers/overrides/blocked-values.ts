/** Indexes the blocks of `*=VALUE`. An address matches in every form, and a network matches all that it contains. */
import { listAddressForms } from '../../core/envoy-addresses.ts';
import { NetworkTable, parseWideNetwork } from '../../core/rules/networks.ts';
import type { Entry } from '../../core/rules/request.ts';
import type { Override } from './override-set.ts';

export class BlockedValues {
  readonly #byForm = new Map<string, readonly Override[]>();
  /** Holds no single addresses, so that requests parse their values only while a network is blocked. */
  readonly #byNetwork = new NetworkTable<readonly Override[]>();

  get isEmpty(): boolean {
    return this.#byForm.size === 0;
  }

  add(value: string, override: Override): void {
    this.#update(value, (listed = []) => [...listed, override]);
  }

  remove(value: string, override: Override): void {
    this.#update(value, (listed = []) => listed.filter((other) => other !== override));
  }

  /** Whether one of the values has a block for which `applies` holds. */
  has(entries: readonly Entry[], applies: (override: Override) => boolean): boolean {
    if (this.isEmpty) return false;
    for (const { value } of entries) if (this.#byForm.get(value)?.some(applies)) return true;
    return !this.#byNetwork.isEmpty && this.#hasNetwork(entries, applies);
  }

  #hasNetwork(entries: readonly Entry[], applies: (override: Override) => boolean): boolean {
    const accepts = (listed: readonly Override[]): boolean => listed.some(applies);
    return entries.some(({ value }) => this.#byNetwork.find(value, accepts) !== null);
  }

  #update(value: string, change: (listed?: readonly Override[]) => readonly Override[]): void {
    for (const form of listAddressForms(value)) {
      const listed = change(this.#byForm.get(form));
      if (listed.length > 0) this.#byForm.set(form, listed);
      else this.#byForm.delete(form);
    }
    const network = parseWideNetwork(value);
    if (network === null) return;
    const listed = change(this.#byNetwork.remove(network));
    if (listed.length > 0) this.#byNetwork.add(network, listed);
  }
}
