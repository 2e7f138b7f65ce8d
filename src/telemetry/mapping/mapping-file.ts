/** Parses a statsd_exporter mapping file (PROMETHEUS_MAPPER_YAML), and finds what has no effect in it. */
import {
  compileMapping,
  isRegexRule,
  type Mapping,
  type MappingDefaults,
  type MappingRule,
  METRIC_TYPES,
} from './metric-mapping.ts';

export interface ParsedMapping {
  readonly mapping: Mapping;
  /** Warnings. Each names its first place in the file, and counts the others. */
  readonly notes: readonly string[];
}

type KeyTable = Readonly<Record<string, readonly unknown[] | 'any'>>;

/** The keys that have an effect, with their supported values. Durations are always histograms. */
const SHARED_KEYS: KeyTable = {
  match_type: ['glob', 'regex'],
  observer_type: ['histogram'],
  timer_type: ['histogram'],
};
const FILE_KEYS: KeyTable = { defaults: 'any', mappings: 'any' };
const DEFAULTS_KEYS: KeyTable = { ...SHARED_KEYS, glob_disable_ordering: [true, false] };
const RULE_KEYS: KeyTable = {
  ...SHARED_KEYS,
  match: 'any',
  match_metric_type: [...METRIC_TYPES.keys()],
  name: 'any',
  labels: 'any',
  action: ['map', 'drop'],
  scale: 'any',
};
/** Such as `$1_total`, which names a group that does not exist. */
const RUN_ON_REFERENCE = /\$(\d+)([a-zA-Z_]\w*)/;
/** In a glob rule, `$` continues a reference too, as in `$1$2`. */
const GLOB_RUN_ON_REFERENCE = /\$(\d+)([a-zA-Z_$]\w*)/;
const PARTIAL_WILDCARD = /[^.]\*|\*[^.]/;

/** Throws an error with a message for the operator if the text is not a valid mapping file. */
export async function parseMapping(text: string): Promise<ParsedMapping> {
  // Imported lazily: few deployments have a mapping file, and nothing else in this thread parses YAML.
  const { parse } = await import('yaml');
  // Go's parser also ends a line at a lone CR, follows merge keys, and lets the last of two equal keys win.
  const source = text.replaceAll(/\r\n?/g, '\n');
  const parsed: unknown = parse(source, { merge: true, uniqueKeys: false }) ?? {};
  if (!isMap(parsed)) throw new Error('the file must be a map with the key mappings');
  const rules = parsed['mappings'] ?? [];
  if (!Array.isArray(rules) || !rules.every(isRule)) {
    throw new Error('mappings must be a list, and every item needs a match key');
  }
  const defaults = isMap(parsed['defaults']) ? parsed['defaults'] : {};
  const findings: (readonly [place: string, texts: readonly string[]])[] = [
    ['the top level', findIgnoredKeys(parsed, FILE_KEYS)],
    ['defaults', checkDefaults(parsed['defaults'] ?? {})],
    ...rules.map((rule, index) => [`mappings[${index}]`, checkRule(rule, defaults)] as const),
  ];
  return { mapping: compileMapping(rules, defaults), notes: formatNotes(findings) };
}

function isMap(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function isRule(rule: unknown): rule is MappingRule {
  return isMap(rule) && typeof rule['match'] === 'string' && rule['match'] !== '';
}

function findIgnoredKeys(map: object, table: KeyTable): string[] {
  return Object.entries(map).flatMap(([key, value]) => {
    const supported = Object.hasOwn(table, key) ? table[key] : undefined;
    if (supported === undefined) return `${key} has no effect`;
    if (supported === 'any' || value === null || supported.includes(value)) return [];
    return `${key}: ${JSON.stringify(value)} has no effect, because Weir supports only ${supported.join(', ')}`;
  });
}

function checkDefaults(defaults: unknown): string[] {
  return isMap(defaults)
    ? findIgnoredKeys(defaults, DEFAULTS_KEYS)
    : [`${JSON.stringify(defaults)} has no effect, because it is not a map`];
}

function checkRule(rule: MappingRule, defaults: MappingDefaults): string[] {
  const texts = findIgnoredKeys(rule, RULE_KEYS);
  const isGlob = !isRegexRule(rule, defaults);
  const runOnReference = isGlob ? GLOB_RUN_ON_REFERENCE : RUN_ON_REFERENCE;
  if (isGlob && PARTIAL_WILDCARD.test(rule.match))
    texts.push('the glob never matches, because * must be a whole segment: use match_type: regex');
  if (rule.action !== 'drop' && !rule.name) texts.push('a rule without a name drops its stats');
  for (const template of [rule.name, ...Object.values(rule.labels ?? {})]) {
    const [reference, number, rest] = runOnReference.exec(String(template)) ?? [];
    if (reference !== undefined) texts.push(`${reference} is empty: write \${${number}}${rest}`);
  }
  return texts;
}

function formatNotes(findings: readonly (readonly [string, readonly string[]])[]): string[] {
  const placesByText = new Map<string, string[]>();
  for (const [place, texts] of findings) {
    for (const text of new Set(texts)) placesByText.getOrInsertComputed(text, () => []).push(place);
  }
  return Array.from(placesByText, ([text, [first, ...others]]) => {
    const more = others.length === 0 ? '' : ` and ${others.length} more`;
    return `${first}${more}: ${text}`;
  });
}
