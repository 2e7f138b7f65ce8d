/**
 * Hashes every parsed key of a domain, so that `weir status` can compare replicas. Unlike the stored fingerprint, the hash
 * ignores the order of maps, which an xDS server may change with each response, and of descriptors without wildcards. It
 * is comparable only within one release.
 */
import { hash } from 'node:crypto';
import { isWildcard } from '../../core/rules/wildcard.ts';
import { pace } from '../../runtime/pacer.ts';
import { type LimitsVersion, readSlices } from './limits-version.ts';

const DESCRIPTORS_PER_PAUSE = 50;
/** The sum of two such hashes is still an exact number. */
const HASH_DIGITS = 13;

export async function hashVersion(version: LimitsVersion): Promise<string> {
  /** The root, and each level down to the previous descriptor. */
  const ancestors = [{ id: '', wildcards: 0 }];
  let [sum, domain] = [0, ''];
  for (const slice of readSlices(version)) {
    await pace();
    domain = serialize(slice.domain);
    const texts: string[] = [];
    for (const [index, settingsIndex] of slice.settingsIndexes.entries()) {
      const settings = slice.settings[settingsIndex] as (typeof slice.settings)[number];
      const matcher = slice.keysAndValues.slice(2 * index, 2 * index + 2);
      const parent = ancestors[settings.depth] as (typeof ancestors)[number];
      const rank = (settings.values ?? matcher).some(isWildcard) ? ++parent.wildcards : 0;
      texts[settingsIndex] ??= serialize(settings);
      const id = hash(
        'sha256',
        `${parent.id} ${rank}${JSON.stringify(matcher)}${texts[settingsIndex]}`,
      );
      ancestors[settings.depth + 1] = { id, wildcards: 0 };
      sum = (sum + Number.parseInt(id.slice(0, HASH_DIGITS), 16)) % 16 ** HASH_DIGITS;
      if (index % DESCRIPTORS_PER_PAUSE === 0) await pace();
    }
  }
  return hash('sha256', `${sum} ${domain}`);
}

/** `name` is the value's field, or null within a map whose keys the user chooses. A false flag equals an absent one. */
function serialize(value: unknown, name: string | null = ''): string {
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  const isData = name === null || name === 'metadata' || name === 'plans';
  // One call is several times as fast for a list of 100,000 strings.
  if (name === 'values' || name === 'cidr') return JSON.stringify(value);
  if (Array.isArray(value)) {
    const items = value.map((item) => serialize(item, isData ? null : ''));
    return `[${(name === 'headers' || name === 'replaces' ? items.sort() : items).join()}]`;
  }
  let text = '';
  for (const key of Object.keys(value).sort()) {
    const inner = (value as Record<string, unknown>)[key];
    if (isData) text += `${JSON.stringify(key)}:${serialize(inner, null)},`;
    else if (inner !== false) text += `${key}:${serialize(inner, key)},`;
  }
  return `{${text}}`;
}
