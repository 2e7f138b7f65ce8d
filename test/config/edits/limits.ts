/** Writes limits files briefly, so that an edit fits in a table row. */
import { expect } from 'vitest';
import { captureVersion, type LimitsVersion } from '../../../src/config/edits/limits-version.ts';
import { parseLimits } from '../../../src/config/parse-limits.ts';
import { mergeDomainSettings, type ParsedLimits } from '../../../src/config/parsed-limits.ts';
import { encodeSlice } from '../../../src/config/reload/descriptor-slice.ts';

/**
 * Parses a list of descriptors. `{ user=ann, 5/day(name: x) }` stands for a descriptor with that key, value and limit,
 * `+` joins several limits, and each top-level key follows a semicolon.
 */
export function parse(limits: string): ParsedLimits {
  const rate = String.raw`(\d+)/([a-z]+)(?:\(([^)]*)\))?`;
  const expand = (text: string): string =>
    text.replaceAll(new RegExp(rate, 'g'), '{ requests_per_unit: $1, unit: $2, $3 }');
  const [descriptors, ...topLevel] = limits
    .replaceAll(/\{ ([\w*]+)=([^,\s]+)/g, '{ key: $1, value: "$2"')
    .replaceAll(/\{ ([\w*]+)(?=,| \})/g, '{ key: $1')
    .replaceAll(new RegExp(`${rate}(?: \\+ ${rate})*`, 'g'), (text) =>
      text.includes(' + ')
        ? `rate_limits: [${expand(text).replaceAll(' + ', ', ')}]`
        : `rate_limit: ${expand(text)}`,
    )
    .split('; ');
  const lines = ['domain: shop', `descriptors: [${descriptors}]`, ...topLevel];
  const parsed = parseLimits('shop.yaml', lines.join('\n'));
  if (parsed.config === null) expect.fail(JSON.stringify(parsed.problems));
  return parsed;
}

export async function captureParsed(parsed: ParsedLimits): Promise<LimitsVersion> {
  const slice = encodeSlice(parsed.config?.descriptors ?? [], mergeDomainSettings([parsed]));
  let version: LimitsVersion | undefined;
  for await (const passed of captureVersion([slice], (captured) => (version = captured)))
    expect(passed).toBe(slice);
  return version as LimitsVersion;
}
