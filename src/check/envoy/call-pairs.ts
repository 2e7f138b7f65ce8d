/**
 * Some limits need two calls per request: a slot and its release, or a zero-hit check and a reported cost. Finds the limits
 * that get only one.
 */
import type { Rule } from '../../core/rules/rule.ts';
import { isConcurrencyWindow } from '../../core/rules/window.ts';
import { SLOT_KEY } from '../../core/verdict/slots.ts';
import { formatEntries } from './actions.ts';
import type { Findings } from './findings.ts';
import { isAfterResponse, isRefund, type SentDescriptor } from './sent-descriptors.ts';

export interface MatchedDescriptor extends SentDescriptor {
  readonly rules: readonly Rule[];
}

const DEFAULT_NAMESPACE = 'envoy.filters.http.ratelimit';

const isZeroHit = ({ item, isPlain }: SentDescriptor): boolean =>
  !isPlain && item.getChild('hits_addend')?.getText('number') === '0';
const hasSlots = ({ limit }: Rule): boolean => isConcurrencyWindow(limit.window);

export class CallPairs {
  readonly #findings: Findings;
  /** One route may check a limit that only another route charges, so these are compared across all routes. */
  readonly #checked = new Set<Rule>();
  readonly #charged = new Set<Rule>();
  readonly #halves = new Map<object, MatchedDescriptor[]>();

  constructor(findings: Findings) {
    this.#findings = findings;
  }

  addRoute(route: string, descriptors: readonly MatchedDescriptor[]): void {
    const releases = descriptors.filter((sent) => isAfterResponse(sent) && isRefund(sent.item));
    for (const sent of descriptors) {
      if (isRefund(sent.item)) continue;
      for (const rule of sent.rules) {
        if (!isAfterResponse(sent)) this.#checked.add(rule);
        if (!isZeroHit(sent)) this.#charged.add(rule);
      }
      if (isAfterResponse(sent) || isZeroHit(sent)) {
        const known = this.#halves.get(sent.item) ?? [];
        if (!known.some(({ rules }) => rules === sent.rules))
          this.#halves.set(sent.item, [...known, sent]);
      }
      if (!isAfterResponse(sent)) this.#checkRelease(route, sent, releases);
    }
  }

  #checkRelease(
    route: string,
    sent: MatchedDescriptor,
    releases: readonly MatchedDescriptor[],
  ): void {
    const rule = sent.rules.find(hasSlots);
    if (rule === undefined) return;
    const text = formatEntries(sent.entries);
    const effect =
      'so finished requests hold their slots until they expire, and clients are rejected';
    const release = releases.find(({ rules }) => rules.includes(rule));
    if (release === undefined) {
      this.#findings.addAbsence(
        'unpaired',
        { location: sent.item.location, subjects: [route] },
        `'${text}' takes a concurrency slot that no item releases, ${effect}. Add the release: docs/guides/recipes.md#concurrency-limit`,
        `no item releases the slot of '${text}'`,
      );
      return;
    }
    if (release.entries.at(-1)?.key !== SLOT_KEY)
      this.#findings.add(
        'evasion',
        release.item,
        `the release of '${text}' does not identify its slot, so a rejected request can release the slot of another request. End the item with the ${SLOT_KEY} action: docs/guides/recipes.md#concurrency-limit`,
      );
    const written = sent.filter.config.getText('metadata_namespace') || DEFAULT_NAMESPACE;
    const key = release.item
      .getList('actions')
      .flatMap((action) => action.getChild('metadata') ?? [])
      .find((action) => action.getText('descriptor_key') === SLOT_KEY)
      ?.getChild('metadata_key');
    if (key === undefined) return;
    const path = key.getList('path').map((segment) => segment.getText('key'));
    if (key.getText('key') !== written || path.join() !== SLOT_KEY)
      this.#findings.add(
        'unpaired',
        release.item,
        `the release of '${text}' does not read the slot from the filter's metadata_namespace, ${effect}. Set metadata_key to { key: ${written}, path: [{ key: ${SLOT_KEY} }] }`,
      );
  }

  report(): void {
    for (const sent of [...this.#halves.values()].flat()) {
      const rules = sent.rules.filter((rule) => !rule.unlimited && !hasSlots(rule));
      const text = formatEntries(sent.entries);
      // A limit in shadow mode only measures, so it needs no check.
      if (rules.some((rule) => !rule.shadowMode && !this.#checked.has(rule)))
        this.#findings.addAbsence(
          'unpaired',
          sent.item,
          `'${text}' is sent only after the response, so its limit rejects nothing. Add an item with the same actions and hits_addend: { number: 0 }, which checks before the request`,
          `no item checks '${text}' before the request`,
        );
      else if (rules.some((rule) => !this.#charged.has(rule)))
        this.#findings.addAbsence(
          'unpaired',
          sent.item,
          `'${text}' is sent only with a cost of 0, so its limit is never used up. Unless your application reports the cost, add an item with apply_on_stream_done that does`,
          `no item reports a cost for '${text}'`,
        );
    }
  }
}
