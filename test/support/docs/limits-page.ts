/**
 * Parses the examples in docs/reference/limits.md and in the recipe pages. An example is a limits file, optionally
 * preceded by Envoy configuration and followed by requests with their expected results.
 */
import { readFileSync } from 'node:fs';
import { parse, stringify } from 'yaml';

const read = (path: string): string =>
  readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');
export const LIMITS_PAGE = ['limits', 'responses', 'costs']
  .map((name) => read(`docs/reference/${name}.md`))
  .join('');
const EVERYDAY_PAGE = read('docs/guides/everyday-limits.md');
export const RECIPES_PAGE = read('docs/guides/recipes.md');
const MCP_PAGE = read('docs/reference/mcp.md');
const IP_PAGE = read('docs/guides/ip-addresses.md');
const LLM_PAGE = read('docs/guides/llm-tokens.md');

/** One line of an example: a request, at least two spaces, and the result. */
export interface Outcome {
  /** A UTC time such as `12:00:59` or `2026-01-31 12:00:59`, or '' if the time does not matter. */
  readonly time: string;
  readonly request: string;
  readonly result: string;
}

export interface Example {
  /** The nearest heading above the example. */
  readonly title: string;
  readonly limits: string;
  /** The nearest `routes`, `virtual_hosts` or `rate_limits` block above the example, or '' if there is none. */
  readonly envoy: string;
  readonly outcomes: readonly Outcome[];
}

const HEADING_OR_BLOCK = /^#+ (.+)$|^```(yaml|text)\n([^]*?)^```$/gm;
const OUTCOME = /^(?:((?:\d{4}-\d\d-\d\d )?\d\d:\d\d:\d\d) +)?(\S.*?) {2,}(\S.*)$/;

function parseExamples(page: string): Example[] {
  const examples: Example[] = [];
  let title = '';
  let envoy = '';
  for (const [, heading, kind, text = ''] of page.matchAll(HEADING_OR_BLOCK)) {
    if (heading !== undefined) title = heading;
    else if (/^(routes|virtual_hosts|rate_limits):/.test(text)) envoy = text;
    else if (/^(#.*\n)*domain:/.test(text) && !/^tests:/m.test(text))
      examples.push({ title, limits: text, envoy, outcomes: [] });
    else if (kind === 'text') {
      const last = examples.pop();
      if (last === undefined) throw new Error(`requests without a limits file: ${text}`);
      examples.push({ ...last, outcomes: text.trimEnd().split('\n').map(parseOutcome) });
    }
  }
  return examples;
}

export const listLimitsExamples = (): Example[] => parseExamples(LIMITS_PAGE);

/** Returns the Envoy configuration `base`, with the keys of `changes` replaced at any depth. */
function replaceKeys(base: string, changes: string): string {
  const values = parse(changes);
  const merged = parse(base, (key, value) => values[key as string] ?? value);
  return stringify(merged, { lineWidth: 0 });
}

/** Only the first recipe has a whole Envoy configuration. The others show the keys that they replace. */
export function listLlmRecipes(): Example[] {
  const [first, ...others] = parseExamples(LLM_PAGE) as [Example, ...Example[]];
  return [
    first,
    ...others.map((recipe) => ({ ...recipe, envoy: replaceKeys(first.envoy, recipe.envoy) })),
  ];
}

/** No Envoy that the tests have accepts this recipe's `filterFields`, so `listRecipes` omits it. */
export function readCallModesRecipe(): Omit<Example, 'outcomes'> & {
  filterFields: Record<string, string>;
} {
  const [, title = '', deleted = '', fields = ''] =
    /^### (.* call modes)\n[^]*?Delete the line `(.+?)`[^]*?^```yaml\n([^]*?)^```$/m.exec(
      LLM_PAGE,
    ) ?? [];
  const { envoy, limits } = listLlmRecipes()[0] as Example;
  const lines = envoy.split('\n').filter((line) => line.trim() !== deleted);
  return { title, envoy: lines.join('\n'), limits, filterFields: parse(fields) };
}

/** A recipe that prints only a route uses the list of the first recipe. */
export function listEverydayLimits(): Example[] {
  const recipes = parseExamples(EVERYDAY_PAGE);
  const { envoy: list } = recipes[0] as Example;
  return recipes.map((recipe) =>
    recipe.envoy.startsWith('routes:') ? { ...recipe, envoy: list + recipe.envoy } : recipe,
  );
}

export const listRecipes = (): Example[] => [
  ...listEverydayLimits(),
  ...[RECIPES_PAGE, MCP_PAGE, IP_PAGE].flatMap(parseExamples),
  ...listLlmRecipes(),
];

export function findRecipe(title: string): Example {
  const recipe = listRecipes().find((candidate) => candidate.title === title);
  if (recipe === undefined) throw new Error(`the guides have no recipe '${title}'`);
  return recipe;
}

/** Returns the limits files on a page, ignoring its text blocks. */
export const readLimitsFiles = (path: string): Pick<Example, 'title' | 'limits'>[] =>
  parseExamples(read(path).replaceAll(/^```text\n[^]*?^```$/gm, ''));

/** Converts headings to anchors as GitHub does. */
export function toAnchors(headings: readonly string[]): string[] {
  const seen = new Map<string, number>();
  return headings.map((heading) => {
    const plain = heading.toLowerCase().replaceAll(/[^\p{L}\p{N}\s_-]/gu, '');
    const anchor = plain.trim().replaceAll(' ', '-');
    const count = seen.get(anchor) ?? 0;
    seen.set(anchor, count + 1);
    return count === 0 ? anchor : `${anchor}-${count}`;
  });
}

function parseOutcome(line: string): Outcome {
  const [, time = '', request, result] = OUTCOME.exec(line) ?? [];
  if (request === undefined || result === undefined)
    throw new Error(`invalid example line, expected a request and a result: ${line}`);
  return { time, request, result };
}

export interface SampleRequest {
  /** Absent if the page names none. */
  readonly method: string | undefined;
  readonly path: string;
  readonly address: string | undefined;
  readonly fields: Record<string, string>;
}

const SAMPLE_REQUEST = /^(?:([A-Z]+) )?(\/\S*?)?(?: from (\S+?))?(?:,? ?(\S+: .*))?$/;

/** Parses a recipe's request, such as `POST /login from 192.0.2.7, x-answer: 401`. Every part is optional. */
export function parseSampleRequest(text: string): SampleRequest {
  const match = SAMPLE_REQUEST.exec(text);
  if (match === null) throw new Error(`invalid sample request: ${text}`);
  const [, method, path = '/', address, fields] = match;
  const pairs = fields?.split(', ').map((field) => field.split(': ')) ?? [];
  return { method, path, address, fields: Object.fromEntries(pairs) };
}

/** More requests than any example allows. */
const REQUESTS_MAX = 200;

/** Sends requests until one is rejected, and describes the result in the page's notation. */
export async function sendUntilRejected(
  isRejected: () => boolean | Promise<boolean>,
  requestsMax = REQUESTS_MAX,
): Promise<string> {
  for (let allowed = 0; allowed < Math.min(requestsMax, REQUESTS_MAX); allowed++) {
    if (await isRejected()) return allowed === 0 ? 'rejected' : `${allowed} allowed, then rejected`;
  }
  return 'all allowed';
}
