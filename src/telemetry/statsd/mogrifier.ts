/**
 * A mogrifier (the term of envoyproxy/ratelimit) turns parts of a stat name into Datadog tags. It has a pattern, a new
 * name (`to`) and tags. In the name and tags, `$1` is the pattern's first capture group.
 */
import { compileGoPattern } from '../go-pattern.ts';

export interface MogrifierConfig {
  readonly name: string;
  readonly pattern: string;
  readonly to: string;
  /** Each is `tag:value`. */
  readonly tags: readonly string[];
}

export type Mogrifier = (name: string) => {
  readonly name: string;
  readonly tags: readonly string[];
};

/** `$0`, `$1`, …; `$12` is the twelfth group. */
const GROUP_REFERENCE = /\$\d+/g;

/** The first matching pattern wins. Throws an error for the operator if a pattern is invalid. */
export function compileMogrifiers(configs: readonly MogrifierConfig[]): Mogrifier {
  const mogrifiers = configs.map((config) => ({ ...config, compiled: compilePattern(config) }));
  return (name) => {
    for (const { compiled: pattern, to, tags } of mogrifiers) {
      const matcher = pattern.matcher(name);
      if (!matcher.find()) continue;
      const expand = (text: string): string =>
        text.replaceAll(GROUP_REFERENCE, (reference) => {
          const group = Number(reference.slice(1));
          return group <= matcher.groupCount() ? (matcher.group(group) ?? '') : reference;
        });
      return { name: expand(to), tags: tags.map(expand) };
    }
    return { name, tags: [] };
  };
}

function compilePattern({ name, pattern }: MogrifierConfig): ReturnType<typeof compileGoPattern> {
  try {
    return compileGoPattern(pattern);
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new Error(
      `DOG_STATSD_MOGRIFIER_${name}_PATTERN is not a valid regular expression in Go's syntax: ${reason}`,
      { cause },
    );
  }
}
