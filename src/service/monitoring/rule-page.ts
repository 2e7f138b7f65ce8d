/**
 * Renders the `weir_rule_*` metrics for `/metrics` from each rule's tally: its hit and rejection totals. Exports at
 * most METRICS_RULES_MAX limits, keeps each line within 400 bytes plus the limit's name, and blocks the event loop for
 * less than 1 ms at a time.
 */

import { createHash } from 'node:crypto';
import type { RuleTally } from '../../core/counting/rule-stats.ts';
import { formatLimitName } from '../../core/rules/limit-name.ts';
import type { Rule } from '../../core/rules/rule.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import { formatUnit } from '../../core/rules/unit.ts';
import { isConcurrencyWindow } from '../../core/rules/window.ts';
import type { GlobalModes } from '../../core/verdict/beyond-limit.ts';
import { isInQuotaMode } from '../../core/verdict/quota-groups.ts';
import { escapeInvisible } from '../../core/visible-text.ts';
import type { ActiveOverrides } from '../../customers/overrides/active-overrides.ts';
import { yieldToEventLoop } from '../../runtime/pacer.ts';
import { formatFamilyHeader, formatSample, withLabels } from '../../telemetry/page-text.ts';
import { RULE_METRICS } from '../../telemetry/rule-metrics.ts';
import { escapeLabelValue } from '../../telemetry/stat-name.ts';

const [
  HITS,
  REJECTIONS,
  LOCKOUTS,
  LIMIT,
  PEAK_UTILIZATION,
  ,
  ,
  OMITTED,
  INFO,
  ALLOWED,
  DELIBERATE,
] = RULE_METRICS;

type RuleMetric = (typeof RULE_METRICS)[number];

/** How many rules are scanned, and how many are rendered, per event loop turn. */
const SCANNED_PER_TURN = 2000;
const RENDERED_PER_TURN = 100;

/** Maximum label value sizes after escaping. The rest of a line takes at most 110 bytes. */
const DOMAIN_BYTES_MAX = 90;
const RULE_BYTES_MAX = 190;
const DIGEST_DIGITS = 8;

export interface RulePageOptions extends GlobalModes {
  /** METRICS_RULES_MAX */
  readonly rulesMax: number;
  readonly overrides?: Pick<ActiveOverrides, 'find' | 'applyRuleOverride'>;
}

/** One limit to export. Rules with the same path and limit share one series. */
interface RuleSeries extends Candidate {
  /** `domain="…",rule="…",limit="…"` */
  readonly labels: string;
}

/** Yields chunks of whole lines, with an event loop turn between them. `tags` are added to every metric. */
export async function* renderRuleMetrics(
  set: RuleSet | null,
  options: RulePageOptions,
  tags: string,
): AsyncGenerator<string> {
  if (set === null) return;
  const { selected, omitted } = await selectLimits(set, options.rulesMax);
  yield* renderFamily(HITS, selected, (series) => formatHits(series, options, tags));
  yield* renderFamily(REJECTIONS, selected, ({ tally, labels }) => {
    const outcomes = { rejected: tally.rejections, shadowed: tally.shadowRejections };
    return formatOutcomes(REJECTIONS.name, labels, outcomes, tags);
  });
  const renderTotals = (
    row: RuleMetric,
    series: readonly RuleSeries[],
    read: (tally: RuleTally) => number,
  ) =>
    renderFamily(row, series, ({ tally, labels }) => {
      return `${row.name}${withLabels(`{${labels}}`, tags)} ${formatSample(read(tally))}\n`;
    });
  yield* renderTotals(ALLOWED, selected, (tally) => tally.allowedCharges + tally.shadowRejections);
  const deliberate = selected.filter(({ tally }) => tally.deliberateRejections > 0);
  if (deliberate.length > 0)
    yield* renderTotals(DELIBERATE, deliberate, (tally) => tally.deliberateRejections);
  const withLockouts = selected.filter(({ rule }) => rule.options.blockMs !== undefined);
  if (withLockouts.length > 0)
    yield* renderTotals(LOCKOUTS, withLockouts, (tally) => tally.lockouts);
  yield* renderFamily(LIMIT, selected, ({ domain, rule, labels }) => {
    const { requestsPerUnit } = options.overrides?.applyRuleOverride(domain, rule) ?? rule;
    const { window } = rule.limit;
    const unit = isConcurrencyWindow(window)
      ? 'in flight'
      : formatUnit(window.unit, window.multiplier);
    const allLabels = `{${labels},unit="${unit}",mode="${getMode(domain, rule, options)}"}`;
    return `${LIMIT.name}${withLabels(allLabels, tags)} ${formatSample(requestsPerUnit)}\n`;
  });
  yield* renderFamily(PEAK_UTILIZATION, selected, ({ tally, labels }) => {
    const ratio = Math.max(tally.peakUtilization, tally.previousPeakUtilization);
    return `${PEAK_UTILIZATION.name}${withLabels(`{${labels}}`, tags)} ${formatSample(ratio)}\n`;
  });
  yield* renderFamily(INFO, selected, ({ rule, labels }) => {
    const name = escapeLabelValue(toRuleLabel(formatLimitName(rule)));
    return `${INFO.name}${withLabels(`{${labels},name="${name}"}`, tags)} 1\n`;
  });
  yield `${formatFamilyHeader(OMITTED)}${OMITTED.name}${withLabels('', tags)} ${omitted}\n`;
}

async function* renderFamily(
  row: RuleMetric,
  selected: readonly RuleSeries[],
  formatLines: (series: RuleSeries) => string,
): AsyncGenerator<string> {
  yield formatFamilyHeader(row);
  for (let offset = 0; offset < selected.length; offset += RENDERED_PER_TURN) {
    yield selected
      .slice(offset, offset + RENDERED_PER_TURN)
      .map(formatLines)
      .join('');
    await yieldToEventLoop();
  }
}

function formatHits({ tally, labels }: RuleSeries, modes: GlobalModes, tags: string): string {
  const { within, over, shadowed } = tally;
  // SHADOW_MODE allows every request, regardless of the rule.
  const outcomes = modes.isGlobalShadowMode
    ? { within, over: 0, shadowed: shadowed + over }
    : { within, over, shadowed };
  return formatOutcomes(HITS.name, labels, outcomes, tags);
}

function formatOutcomes(
  metric: string,
  labels: string,
  outcomes: Readonly<Record<string, number>>,
  tags: string,
): string {
  return Object.entries(outcomes)
    .map(([outcome, count]) => {
      const allLabels = withLabels(`{${labels},outcome="${outcome}"}`, tags);
      return `${metric}${allLabels} ${formatSample(count)}\n`;
    })
    .join('');
}

function getMode(
  domain: string,
  rule: Rule,
  { isGlobalShadowMode, isGlobalQuotaMode, overrides }: RulePageOptions,
): string {
  if (rule.shadowMode || isGlobalShadowMode) return 'shadow';
  return (
    overrides?.find(domain)?.forced ??
    (isInQuotaMode(rule, isGlobalQuotaMode) ? 'quota' : 'enforced')
  );
}

/**
 * Selects all limits if there are at most `rulesMax`. Otherwise selects up to `rulesMax`: first the limits with
 * rejections, then other limits with hits. Both groups are in file order, so the selection is stable between scrapes.
 */
async function selectLimits(
  { domains }: RuleSet,
  rulesMax: number,
): Promise<{ readonly selected: readonly RuleSeries[]; readonly omitted: number }> {
  const candidatesByRank: Candidate[][] = [[], [], []];
  const countsByRank = [0, 0, 0];
  const seen = new Set<RuleTally>();
  let visited = 0;
  for (const { domain, rules } of domains.values()) {
    for (const rule of rules) {
      visited += 1;
      if (visited % SCANNED_PER_TURN === 0) await yieldToEventLoop();
      const { tally } = rule;
      if (tally === null || seen.has(tally)) continue;
      const rank = computeRank(tally);
      (countsByRank[rank] as number) += 1;
      const ranked = candidatesByRank[rank] as Candidate[];
      if (ranked.length === rulesMax) continue;
      seen.add(tally);
      ranked.push({ domain, rule, tally });
    }
  }
  const [rejectingCount = 0, activeCount = 0, idleCount = 0] = countsByRank;
  const canExportAll = rejectingCount + activeCount + idleCount <= rulesMax;
  const candidates = candidatesByRank.slice(0, canExportAll ? 3 : 2).flat();
  const selected: RuleSeries[] = [];
  for (
    let offset = 0;
    offset < Math.min(rulesMax, candidates.length);
    offset += RENDERED_PER_TURN
  ) {
    selected.push(
      ...candidates.slice(offset, Math.min(rulesMax, offset + RENDERED_PER_TURN)).map(toSeries),
    );
    await yieldToEventLoop();
  }
  return { selected, omitted: Math.max(0, rejectingCount + activeCount - rulesMax) };
}

interface Candidate {
  readonly domain: string;
  readonly rule: Rule;
  readonly tally: RuleTally;
}

/** 0: has rejections, including shadowed ones. 1: has hits. 2: idle. */
function computeRank({
  within,
  over,
  shadowed,
  rejections,
  shadowRejections,
}: RuleTally): 0 | 1 | 2 {
  if (over + shadowed + rejections + shadowRejections > 0) return 0;
  return within > 0 ? 1 : 2;
}

function toSeries({ domain, rule, tally }: Candidate): RuleSeries {
  const values = Object.entries(buildRuleLabels(domain, rule.path, tally)).map(
    ([name, value]) => `${name}="${escapeLabelValue(value)}"`,
  );
  return { domain, rule, tally, labels: values.join() };
}

/** Returns the labels that identify a limit, without escaping them. */
export function buildRuleLabels(
  domain: string,
  path: string,
  { limit }: RuleTally,
): Record<'domain' | 'rule' | 'limit', string> {
  return { ...buildPathLabels(domain, path), limit };
}

export function buildPathLabels(domain: string, path: string): Record<'domain' | 'rule', string> {
  return { domain: truncateLabelValue(domain, DOMAIN_BYTES_MAX), rule: toRuleLabel(path) };
}

export function toRuleLabel(pathOrName: string): string {
  return truncateLabelValue(escapeInvisible(pathOrName), RULE_BYTES_MAX);
}

/** If the value is too long once escaped, a digest of the full text replaces its middle. */
function truncateLabelValue(text: string, bytesMax: number): string {
  if (Buffer.byteLength(escapeLabelValue(text)) <= bytesMax) return text;
  const digest = createHash('sha256').update(text).digest('hex').slice(0, DIGEST_DIGITS);
  const marker = `...${digest}...`;
  const half = (bytesMax - marker.length) / 2;
  // Each half keeps fewer than `bytesMax` characters, so the rest of the text can be skipped.
  const head = Array.from(text.slice(0, bytesMax));
  const tail = Array.from(text.slice(-bytesMax)).toReversed();
  return [...takeWithinBytes(head, half), marker, ...takeWithinBytes(tail, half).toReversed()].join(
    '',
  );
}

/** Returns the leading characters that fit into `bytesMax` once escaped. */
function takeWithinBytes(characters: readonly string[], bytesMax: number): string[] {
  const taken: string[] = [];
  let bytes = 0;
  for (const character of characters) {
    const text = escapeLabelValue(character);
    bytes += Buffer.byteLength(text);
    if (bytes > bytesMax) break;
    taken.push(character);
  }
  return taken;
}
