/** Reads the table of minimum Envoy versions in docs/reference/versions.md. */
import { readFileSync } from 'node:fs';
import { selectEnvoyVersion } from '../programs.ts';

const PAGE = readFileSync(new URL('../../../docs/reference/versions.md', import.meta.url), 'utf8');
const ROW = /^\| (.+?) \| (1\.\d+) \| .+ \| .+ \|$/gm;

/** The row that applies to everything that no other row names. */
export const ALL_OTHERS = 'All others';

/** Maps the title of a recipe, the name of a file or ALL_OTHERS to an Envoy version. */
export const MINIMUM_VERSIONS: ReadonlyMap<string, string> = new Map(
  [...PAGE.matchAll(ROW)].flatMap(([, names = '', version = '']) =>
    names.split('; ').map((name) => [name.replaceAll('`', ''), version] as const),
  ),
);

/** Returns whether the manual supports a recipe or a file on this version of Envoy. */
export function isSupportedOn(version: string, title: string): boolean {
  const minimum = MINIMUM_VERSIONS.get(title) ?? MINIMUM_VERSIONS.get(ALL_OTHERS);
  if (minimum === undefined) throw new Error(`versions.md has no row for '${ALL_OTHERS}'`);
  return minimum.localeCompare(version, 'en', { numeric: true }) <= 0;
}

/** Returns whether the manual supports a recipe on the Envoy that the tests use. */
export const isSupported = ({ title }: { readonly title: string }): boolean =>
  isSupportedOn(selectEnvoyVersion(), title);
