/** The recipes that every kind of client is crossed with: those of the guides, and the starter's limits. */
import { readFileSync } from 'node:fs';
import { parse, stringify } from 'yaml';
import { buildBearer } from '../../support/clients/jwt.ts';
import {
  type Example,
  listLlmRecipes,
  listRecipes,
  parseSampleRequest,
} from '../../support/docs/limits-page.ts';
import { GENERATION_PATH } from '../../support/servers/upstream.ts';

/** A request that the recipe limits, taken from its page. */
export interface Sample {
  /** The method that the recipe requires, if any. */
  readonly method?: string | undefined;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  /** The status with which the application answers. */
  readonly status: number;
  /** The number of such requests that are allowed. */
  readonly allowed: number;
  /** Requests count only while they are in flight. */
  readonly isConcurrent: boolean;
  /** Envoy reports a cost after each allowed request. */
  readonly isReported: boolean;
}

export interface Recipe {
  readonly title: string;
  readonly limits: string;
  /** The page's Envoy configuration, or null for envoy/starter.yaml. */
  readonly envoy: string | null;
  readonly kind: 'http' | 'upload' | 'mcp' | 'llm';
  /** The page's limit has a period of a day or more, for which no client should wait. */
  readonly isQuota: boolean;
  readonly sample: Sample;
  /** Names the limit under test, if the sample also passes through other filters' limits. */
  readonly limitName?: string;
}

/** Limits on requests are lowered to this, because recipes-page.test.ts already checks the printed numbers. */
const REQUESTS_ALLOWED = 3;
export const CLIENT_ADDRESS = '127.0.0.1';

function classify({ title, envoy }: Example): Recipe['kind'] {
  if (listLlmRecipes().some((recipe) => recipe.title === title)) return 'llm';
  if (envoy.includes('jsonrpc')) return 'mcp';
  return envoy.includes('content-length') ? 'upload' : 'http';
}

/** The fields of a `rate_limit` or a `concurrent`. */
type Limit = Record<string, unknown>;

/** The other limits keep their printed size, or they could reject the sample first and use up its retries. */
function isUnderTest(limit: Limit, { limitName, sample }: Recipe): boolean {
  if (limitName !== undefined) return limit['name'] === limitName;
  // Failed logins must reach their lockout before any limit on attempts.
  if (sample.isReported) return 'block_for' in limit;
  return !limit['shadow_mode'];
}

/** Returns the hits that one sample request costs. */
function readCost({ envoy, sample }: Recipe): number {
  const [, path, cost] = /\^(\/\w+)'\) \? (\d+) : 1/.exec(envoy ?? '') ?? [];
  if (path === sample.path) return Number(cost);
  return Number(/hits_addend: \{ number: ([1-9]\d*) \}/.exec(envoy ?? '')?.[1] ?? 1);
}

function resize(limit: Limit, size: string, hits: number): void {
  limit[size] = hits;
  if ('burst' in limit) limit['burst'] = hits;
}

/** Edits each limit under test. `size` names the field that has its size. A limit of 0 stays. */
function editLimits(recipe: Recipe, edit: (limit: Limit, size: string) => void): string {
  const size = recipe.sample.isConcurrent ? 'requests' : 'requests_per_unit';
  const file = parse(recipe.limits, (_, value) => {
    const limit = value as Limit | null;
    if (limit?.[size] && isUnderTest(limit, recipe)) edit(limit, size);
    return value;
  });
  return stringify(file);
}

/** Tokens keep their printed budget, because a request costs more than one. */
function lowerLimits(recipe: Recipe): Recipe {
  const { kind, sample } = recipe;
  if (kind === 'llm' || sample.allowed === 0) return recipe;
  const limits = editLimits(recipe, (limit, size) =>
    resize(limit, size, REQUESTS_ALLOWED * readCost(recipe)),
  );
  return {
    ...recipe,
    limits,
    sample: { ...sample, allowed: REQUESTS_ALLOWED },
  };
}

/** Takes the first sample that is limited, and gives the recipe the address and host of a local client. */
function parseRecipe(example: Example): Recipe {
  const { title, outcomes } = example;
  const limited = outcomes.filter(({ result }) => result.endsWith('then rejected'));
  const outcome = limited[0] ?? outcomes[0];
  if (outcome === undefined) throw new Error(`the recipe '${title}' has no sample request`);
  const { method, path, address = CLIENT_ADDRESS, fields } = parseSampleRequest(outcome.request);
  const { sub, host = CLIENT_ADDRESS, 'content-length': _, ...headers } = fields;
  if (sub) headers['authorization'] = buildBearer({ iss: 'https://login.shop.example', sub });
  const kind = classify(example);
  return {
    title,
    kind,
    isQuota: /unit: (day|week|month|year)/.test(example.limits),
    // A second could end between two requests.
    limits: example.limits.replace(address, CLIENT_ADDRESS).replace('unit: second', 'unit: minute'),
    envoy: example.envoy.replaceAll(host, CLIENT_ADDRESS),
    sample: {
      method,
      path: kind === 'llm' ? GENERATION_PATH : path,
      headers,
      status: Number(headers['x-answer'] ?? 200),
      allowed: Number.parseInt(outcome.result, 10) || 0,
      isConcurrent: outcome.result.includes('at once'),
      isReported: example.envoy.includes('weir_cost'),
    },
  };
}

const STARTER_LIMITS = readFileSync('envoy/limits/starter.yaml', 'utf8').replace(
  'domain: starter',
  'domain: shop',
);

function buildStarter(limit: string, sample: Pick<Sample, 'path' | 'headers' | 'status'>): Recipe {
  return lowerLimits({
    title: `The starter's ${limit}`,
    kind: 'http',
    isQuota: false,
    limits: STARTER_LIMITS,
    limitName: limit,
    envoy: null,
    sample: {
      ...sample,
      allowed: REQUESTS_ALLOWED,
      isConcurrent: false,
      isReported: sample.path === '/login',
    },
  });
}

export const RECIPES: readonly Recipe[] = [
  ...listRecipes().map(parseRecipe).map(lowerLimits),
  buildStarter('per-address', { path: '/', headers: { 'x-api-key': 'wrong' }, status: 401 }),
  buildStarter('per-key', { path: '/', headers: { 'x-api-key': 'demo-key-1' }, status: 200 }),
  buildStarter('failed-logins', { path: '/login', headers: { 'x-answer': '401' }, status: 401 }),
];

/** Says, for each reason, which recipes a client is not crossed with. */
export type Exclusions = Readonly<Record<string, (recipe: Recipe) => boolean>>;

/** Returns every recipe for which no reason applies. A reason that applies to none is an error. */
export function selectRecipes(exclusions: Exclusions): Recipe[] {
  for (const [reason, applies] of Object.entries(exclusions)) {
    if (!RECIPES.some(applies)) throw new Error(`no recipe is excluded because ${reason}`);
  }
  return RECIPES.filter((recipe) => !Object.values(exclusions).some((applies) => applies(recipe)));
}

export function findRecipe(title: string): Recipe {
  const recipe = RECIPES.find((candidate) => candidate.title === title);
  if (recipe === undefined) throw new Error(`the guides have no recipe '${title}'`);
  return recipe;
}

/** Returns a copy of the recipe that has counters and a listener of its own. */
export const copyRecipe = (recipe: Recipe, purpose: string): Recipe => ({
  ...recipe,
  title: `${recipe.title}, ${purpose}`,
});

/** Returns a copy that allows one request in 2 s, so that a client can wait for its turn. */
export function shortenWindows(recipe: Recipe): Recipe {
  const limits = editLimits(recipe, (limit, size) => {
    resize(limit, size, readCost(recipe));
    if (recipe.sample.isConcurrent) return;
    Object.assign(limit, { unit: 'second', unit_multiplier: 2 });
    if ('block_for' in limit) limit['block_for'] = '2s';
  });
  return { ...copyRecipe(recipe, 'with short windows'), limits };
}
