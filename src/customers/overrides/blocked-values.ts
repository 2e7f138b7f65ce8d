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

  /** Returns the narrowest block of one of the values for which `applies` holds. */
  find(entries: readonly Entry[], applies: (override: Override) => boolean): Override | undefined {
    if (this.isEmpty) return undefined;
    for (const { value } of entries) {
      const block = this.#byForm.get(value)?.find(applies);
      if (block !== undefined) return block;
    }
    return this.#byNetwork.isEmpty ? undefined : this.#findNetwork(entries, applies);
  }

  #findNetwork(
    entries: readonly Entry[],
    applies: (override: Override) => boolean,
  ): Override | undefined {
    const accepts = (listed: readonly Override[]): boolean => listed.some(applies);
    for (const { value } of entries) {
      const listed = this.#byNetwork.find(value, accepts);
      if (listed !== null) return listed.find(applies);
    }
    return undefined;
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
