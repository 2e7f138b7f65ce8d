/**
 * Encodes a slice (a batch of one domain's descriptors) for another thread or process. Most descriptors differ only in
 * key and value, so their other fields are deduplicated. Smaller messages mean shorter GC pauses in the receiver. A new
 * descriptor field needs no change here.
 */
import {
  DEFAULT_DOMAIN_SETTINGS,
  type DescriptorConfig,
  type DomainSettings,
} from '../../core/rules/limits-file.ts';

type DescriptorSettings = Omit<DescriptorConfig, 'key' | 'value'>;

export interface DescriptorSlice {
  /** Each descriptor's key and value, alternating. */
  readonly keysAndValues: readonly string[];
  /** The distinct combinations of the other fields. */
  readonly settings: readonly DescriptorSettings[];
  /** For each descriptor, the index of its entry in `settings`. */
  readonly settingsIndexes: Uint32Array;
  /** Identical in all slices of a domain. A domain without descriptors has one empty slice. */
  readonly domain: DomainSettings;
}

export function encodeSlice(
  descriptors: readonly DescriptorConfig[],
  domain: DomainSettings = DEFAULT_DOMAIN_SETTINGS,
): DescriptorSlice {
  const keysAndValues: string[] = [];
  const settings: DescriptorSettings[] = [];
  const indexBySignature = new Map<string, number>();
  const settingsIndexes = new Uint32Array(descriptors.length);
  for (const [index, { key, value, ...rest }] of descriptors.entries()) {
    keysAndValues.push(key, value);
    // Responses modify a rule's metadata (see dynamic-metadata.ts), so descriptors must not share that object.
    const signature = rest.metadata === null ? JSON.stringify(rest) : '';
    const settingsIndex = signature === '' ? undefined : indexBySignature.get(signature);
    settingsIndexes[index] = settingsIndex ?? settings.length;
    if (settingsIndex !== undefined) continue;
    if (signature !== '') indexBySignature.set(signature, settings.length);
    settings.push(rest);
  }
  return { keysAndValues, settings, settingsIndexes, domain };
}

export function* decodeSlice({
  keysAndValues,
  settings,
  settingsIndexes,
}: DescriptorSlice): Iterable<DescriptorConfig> {
  for (const [index, settingsIndex] of settingsIndexes.entries()) {
    const key = keysAndValues[2 * index] as string;
    const value = keysAndValues[2 * index + 1] as string;
    yield { ...(settings[settingsIndex] as DescriptorSettings), key, value };
  }
}
