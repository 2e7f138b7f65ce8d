/**
 * Finds the domains in unparsable text by looking for `domain:` lines. Otherwise the domain of an invalid file would
 * count as unknown, and its requests would be allowed regardless of LIMITS_FAILURE_MODE.
 */
import { ANY_DOMAIN } from '../../core/rules/rule-set.ts';

export interface FoundDomains {
  /** The domains that the file declares at its top level. A Git merge conflict can produce several. */
  readonly claimed: readonly string[];
  /**
   * Domains found elsewhere: indented, inside a ConfigMap or spelled `Domain:`. Such a domain is treated as broken only
   * if no valid file declares it.
   */
  readonly mentioned: readonly string[];
}

const DOMAINS_MAX = 16;
/** Only this many characters after `domain:` are parsed, so that a very long line is not slow. */
const VALUE_LENGTH_MAX = 500;

/** Also matches byte order marks that were decoded as Latin-1. */
const BYTE_ORDER_MARK = /^(?:\ufeff|\u00ef\u00bb\u00bf|\u00ff\u00fe|\u00fe\u00ff)/;

const TOP_LEVEL = /^((?:\{[ \t]*)?)(["']?)domain\2[ \t]*:(.*)$/gm;
const DOMAIN_KEY_ANYWHERE = /^(?![ \t]*#)(.*?[\s{,>+])??(["']?)domain\2[ \t]*:(.*)$/gim;
/** An unrendered template or an encrypted value hides the real domain. */
const PLACEHOLDER = /\{\{|\$\{|^ENC\[/;
/** Words that occur only in limits files. */
const LIMITS_WORDS = /^domain[ \t]*:|descriptors|rate_?limit|requests_?per_?unit/im;

/** Accepts any text, including decoded binary data. */
export function findDomains(text: string): FoundDomains {
  // UTF-16 without a byte order mark reads as ASCII interleaved with zeros.
  const cleaned = text.replace(BYTE_ORDER_MARK, '').replaceAll('\0', '');
  const claimed = findValues(cleaned, TOP_LEVEL);
  return { claimed, mentioned: claimed.length > 0 ? [] : findValues(cleaned, DOMAIN_KEY_ANYWHERE) };
}

/**
 * For an invalid file without a top-level domain, returns the domains that the text mentions. If it mentions none,
 * returns ANY_DOMAIN. Unrelated YAML, such as a kustomization.yaml, gives an empty list.
 */
export function findSuspectedDomains(text: string, isYaml: boolean): readonly string[] {
  const { mentioned } = findDomains(text);
  if (mentioned.length > 0) return mentioned;
  const isUnrelated = isYaml && text.trim() !== '' && !LIMITS_WORDS.test(text);
  return isUnrelated ? [] : [ANY_DOMAIN];
}

function findValues(text: string, pattern: RegExp): string[] {
  const found = new Set<string>();
  for (const [, before = '', quote = '', rest = ''] of text.matchAll(pattern)) {
    const isFlow = quote !== '' || before.includes('{');
    const value = parseValue(rest.slice(0, VALUE_LENGTH_MAX).trim(), isFlow);
    if (value !== '' && !PLACEHOLDER.test(value)) found.add(value);
    if (found.size === DOMAINS_MAX) break;
  }
  return [...found];
}

/** Parses the text after the colon. Returns '' if it is not a name. */
function parseValue(rest: string, isFlow: boolean): string {
  const text = rest.replace(/^(?:[&!]\S*\s+)+/, '');
  const quoted = /^(["'])(.*?)(?:\1|$)/.exec(text);
  if (quoted !== null) return quoted[2] as string;
  const end = isFlow ? /\s+#|[,}]/ : /\s+#/;
  const value = (text.split(end)[0] as string).trim();
  // Rejects comments, block scalars, lists and maps.
  return /^(?:#|[|>][-+\d]*$|[[{])/.test(value) ? '' : value;
}
