/** Follows the advice that the prose of docs/guides/everyday-limits.md gives beside its recipes, with Envoy and curl. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { parseAssignments, readCodeBlock } from '../../support/docs/code-blocks.ts';
import { findRecipe } from '../../support/docs/limits-page.ts';
import { runShell } from '../../support/docs/page-shell.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { useRecipes } from '../../support/servers/adapt-bootstrap.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { startEnvoyFixture } from '../envoy/fixture.ts';

const PAGE = 'guides/everyday-limits.md';
const PER_USER = findRecipe('Limit per user');
const DAILY = { unit: 'day', requests_per_unit: 2 };

/** Returns the first group of `pattern` in the page. Throws if there is no match. */
function readAdvice(pattern: RegExp): string {
  const advice = pattern.exec(readFileSync(`docs/${PAGE}`, 'utf8'))?.[1];
  if (advice === undefined) throw new Error(`docs/${PAGE} does not match ${pattern}`);
  return advice;
}

describeWithEnvoy('the advice of "Everyday limits"', (envoyPath) => {
  /** Serves one rule, with the top-level keys of the recipes' limits files. */
  async function serve(envoy: string, rule: object, env: Record<string, string> = {}) {
    await ensureTimeInWindow(86_400, 60);
    const fixture = await startEnvoyFixture({
      envoyPath,
      env,
      files: { 'shop.yaml': stringify({ ...parse(PER_USER.limits), descriptors: [rule] }) },
      adapt: (bootstrap) => useRecipes(bootstrap, [{ domain: 'shop', envoy }]),
    });
    const curl = (flags: string, path = '/'): Promise<string> =>
      runShell(`curl ${flags} '${fixture.envoy.urls.get('shop')}${path}' 2>&1`);
    return { curl, [Symbol.asyncDispose]: () => fixture[Symbol.asyncDispose]() };
  }

  test('a daily limit shows the remaining quota, and puts no client to sleep', async () => {
    const rule = { key: 'user', rate_limit: DAILY, ...parse(readAdvice(/own `(on_limit: .*?)`/)) };
    const settings = parseAssignments(readAdvice(/start Weir with\s`(.*?)`/));
    await using site = await serve(PER_USER.envoy, rule, settings);
    const send = (flags = '') => site.curl(`-i --no-progress-meter -H 'x-user-id: ann' ${flags}`);

    expect(await send()).toMatch(/^ratelimit: .*;r=1;/m);
    expect(await send()).toMatch(/^ratelimit: .*;r=0;/m);
    const rejection = await send();
    expect(rejection).toContain('The quota is used up.');
    expect(rejection).not.toMatch(/^(?:retry-after|(?:x-)?ratelimit-reset):/im);
    expect(await send('--retry 1')).toMatch(/Will retry in 1\s/);
  });

  test("the exemption's item limits a host on any port, except under one path", async () => {
    const list = parse(
      readCodeBlock(PAGE, 'status.shop.example')
        .replace('status.shop', 'api.shop')
        .replace('exact', readAdvice(/use `(\w+)` instead of `exact`/)),
    );
    list.rate_limits[0].actions[0].header_value_match.headers.push(
      parse(readAdvice(/To leave out a path,\s+add `(.*?)`/)),
    );
    await using site = await serve(stringify(list), { key: 'host', rate_limit: DAILY });
    const send = (host: string, path: string) =>
      site.curl(`-so /dev/null --path-as-is -w '%{http_code} ' -H 'Host: ${host}'`, path);

    expect(await send('api.shop.example', '/?[1-3]')).toBe('200 200 429 ');
    expect(await send('api.shop.example:443', '/')).toBe('429 ');
    expect(await send('api.shop.example', '/static/app.js')).toBe('200 ');
    expect(await send('api.shop.example', '/static/../cart')).toBe('429 ');
    expect(await send('www.shop.example', '/')).toBe('200 ');
  });
});
