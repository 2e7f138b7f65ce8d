/**
 * What the console says about a client agrees with the client's next request. The tests share one Chromium tab, a Redis
 * Cluster, two replicas and an Envoy, and each has its own clients.
 */
import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { CHANGE_TOKEN, startConsole } from '../integration/console-fixture.ts';
import { startEnvoy } from '../integration/envoy/fixture.ts';
import { runAdminCli } from '../support/admin-replica.ts';
import { describeWithChromium, describeWithEnvoy } from '../support/programs.ts';
import { startClusterFixture } from '../support/redis/cluster-fixture.ts';
import { formatRequest } from '../support/replica-pair.ts';
import type { Envoy } from '../support/servers/envoy.ts';
import type { Bootstrap } from '../support/servers/envoy-bootstrap.ts';
import { applyRecipe, type Listener } from '../support/servers/envoy-listeners.ts';
import { Upstream } from '../support/servers/upstream.ts';
import type { Service } from '../support/service.ts';
import { ensureTimeInWindow } from '../support/window.ts';
import { createClientActions, type Result } from './client-page.ts';

/** Envoy uses the domain `basic`. */
const FILES = {
  'basic.yaml': `domain: basic
descriptors:
  - { key: user, rate_limit: { name: per-user, unit: day, requests_per_unit: 5 } }
`,
  'shop.yaml': `domain: shop
descriptors:
  - { key: user, rate_limit: { name: per-user, unit: day, requests_per_unit: 5 } }
  - { key: bucket, rate_limit: { unit: hour, requests_per_unit: 6, algorithm: token_bucket } }
  - { key: guest, rate_limit: { name: guests, unit: day, requests_per_unit: 2, block_for: 1h } }
  - { key: path, value: /checkout, rate_limit: { name: checkout, unit: day, requests_per_unit: 2 } }
  - { key: member, rate_limit: { name: members, unit: day, requests_per_unit: 5 } }
  - { key: remote_address, rate_limit: { unit: day, requests_per_unit: 100 } }
  - { key: masked_remote_address, rate_limit: { unit: day, requests_per_unit: 100 } }
  - { key: pilot, shadow_mode: true, rate_limit: { name: pilots, unit: day, requests_per_unit: 1 } }
  - key: api_key
    descriptors:
      - { key: route, value: export, rate_limit: { unit: day, requests_per_unit: 3 } }
  - key: two
    rate_limits:
      - { name: two-day, unit: day, requests_per_unit: 3 }
      - { name: two-year, unit: year, requests_per_unit: 3 }
  - key: tenant
    rate_limit: { unit: day, requests_per_unit: 1000 }
    descriptors:
      - { key: endpoint, rate_limit: { name: per-endpoint, unit: day, requests_per_unit: 3 } }
  - key: route
    value: login
    descriptors:
      - { key: masked_remote_address, rate_limit: { name: login, unit: day, requests_per_unit: 5 } }
`,
  'llm.yaml': `domain: llm
customer_key: team
descriptors:
  - key: team
    descriptors:
      - { key: model, rate_limit: { name: tokens, unit: day, requests_per_unit: 9 } }
`,
  'saas.yaml': `domain: saas
customer_key: customer
descriptors:
  - key: customer
    rate_limit: { name: monthly, unit: month, starts_on: 1, requests_per_unit: 10, plans: { basic: 20, pro: 50 } }
    descriptors:
      - { key: meter, value: requests, rate_limit: { name: requests, unit: day, requests_per_unit: 99 } }
`,
};
const ROUTES = `routes:
  - match: { prefix: / }
    route:
      cluster: application
      rate_limits:
        - actions:
            - request_headers: { header_name: x-user-id, descriptor_key: user }
`;
const CLI_ADVICE = /weir [a-z]+|--[a-z]|the command/;

function adapt({ static_resources }: Bootstrap): void {
  applyRecipe(static_resources.listeners[0] as Listener, ROUTES);
}

/** The preview and the result both warn, and neither sends the operator to the CLI. */
function expectWarning({ preview, toast, isGreen }: Result, warning: RegExp): void {
  for (const text of [preview, toast]) {
    expect(text).toMatch(warning);
    expect(text).not.toMatch(CLI_ADVICE);
  }
  expect(isGreen).toBe(false);
}

const resources = new AsyncDisposableStack();
let page: Page;
let problems: string[];
let replica: Service;
let envoy: Envoy;
let server: string;
let cliEnv: Record<string, string>;

const actions = createClientActions(
  () => page,
  () => server,
);
const { audit, change, click, dialog, open, openClient, readVerdict, row, see, submit } = actions;

async function weir(line: string): Promise<void> {
  const [code, ...lines] = await runAdminCli(cliEnv, `${line} --reason abuse`.split(' '));
  expect(code, lines.join('\n')).toBe(0);
}

/** Sends the request `times` times, and returns the last response. */
async function send(domain: string, request: string, times = 1) {
  const url = `http://127.0.0.1:${replica.ports.http}/json`;
  const post = () => fetch(url, { method: 'POST', body: formatRequest(domain, request) });
  for (let sent = 1; sent < times; sent += 1) await (await post()).arrayBuffer();
  const response = await post();
  const { statuses } = (await response.json()) as {
    statuses: { currentLimit?: { requestsPerUnit?: number }; durationUntilReset?: string }[];
  };
  const { currentLimit, durationUntilReset = '' } = statuses[0] ?? {};
  const waitSeconds = Number.parseFloat(durationUntilReset);
  return { status: response.status, limit: currentLimit?.requestsPerUnit ?? 0, waitSeconds };
}

async function searchAndOpen(text: string): Promise<string> {
  await open('overview');
  await page.getByRole('combobox', { name: 'Search' }).fill(text);
  await page.keyboard.press('Enter');
  return readVerdict();
}

describeWithChromium('verdicts in the console', (chromiumPath) =>
  describeWithEnvoy('on a Redis Cluster', (envoyPath) => {
    beforeAll(async () => {
      await ensureTimeInWindow(86_400, 150);
      const cluster = resources.use(await startClusterFixture({ hasReplicas: false }));
      const env = {
        REDIS_TYPE: 'cluster',
        REDIS_URL: cluster.nodes()[0]?.address ?? '',
        LIMIT_RETRY_AFTER: 'true',
      };
      const options = { files: FILES, redisPort: 0, env };
      const started = await startConsole(resources, chromiumPath, options);
      ({ first: replica, server, cliEnv, page, problems } = started);
      const application = resources.use(await Upstream.start());
      envoy = resources.use(await startEnvoy([replica], { application }, { envoyPath, adapt }));
      await page.goto(`http://${server}`);
      await actions.submitToken(CHANGE_TOKEN);
      await page.getByRole('navigation').waitFor();
      // The console's first call has no token, which Chromium logs as an error.
      expect(problems.splice(0)).toEqual([expect.stringContaining('401')]);
    });
    afterAll(() => resources.disposeAsync());
    afterEach(() => expect(problems.splice(0)).toEqual([]));

    test("agrees with Envoy's responses through a rejection, a raise, a block and an unblock", async () => {
      const request = () => envoy.get('/', { 'x-user-id': 'ann' });
      const compare = async (title: string, status: number): Promise<string> => {
        const verdict = await openClient('basic', 'user=ann');
        expect([verdict.split(/[:, ]/)[0], (await request()).status]).toEqual([title, status]);
        return verdict;
      };
      expect(await compare('No', 200)).toMatch(/^No traffic seen: .*5 left/);
      await envoy.statuses(29, '/', { 'x-user-id': 'ann' });
      expect(await compare('Rejected', 429)).toContain('5/day');
      const raise = await change('Override limit');
      expect(raise).toMatchObject({ isGreen: true, preview: expect.stringContaining('60/day') });
      expect(await compare('Allowed', 200)).toContain('29 left');
      expect((await change('Block')).isGreen).toBe(false);
      await compare('Blocked', 429);
      expect((await change('Unblock')).isGreen).toBe(true);
      expect(await compare('Allowed', 200)).toContain('28 left');
    });

    test("gives a token bucket's wait for the next token", async () => {
      const { waitSeconds } = await send('shop', 'bucket=ann', 8);
      const wait = `${Math.round(waitSeconds / 60)} minutes`;
      expect(wait).toBe('10 minutes');
      expect(await openClient('shop', 'bucket=ann')).toContain(wait);
      await see(`in ${wait}`, row('6/hour').last());
      expect((await change('Override limit')).isGreen).toBe(true);
      expect((await send('shop', 'bucket=ann')).status).toBe(200);
    });

    test('names the limit with the longest wait, and prefills a raise of every exhausted limit', async () => {
      const { waitSeconds } = await send('shop', 'two=ann', 4);
      // On the last day of its window, the yearly limit ends together with the daily one.
      const name = waitSeconds > 86_400 ? 'two-year' : 'two-';
      expect(await openClient('shop', 'two=ann')).toMatch(new RegExp(`^Rejected: .*${name}`));
      expect((await change('Override limit')).isGreen).toBe(true);
      expect((await send('shop', 'two=ann')).status).toBe(200);
    });

    test('warns if a raise of one exhausted limit leaves another', async () => {
      await send('shop', 'two=bob', 4);
      await openClient('shop', 'two=bob');
      await click('Override limit');
      await click('Override limit', dialog());
      expectWarning(await submit(), /still rejected/);
      await click('Dismiss');
      expect((await send('shop', 'two=bob')).status).toBe(429);
    });

    test.each([
      ['overrides that name them', 'cat', ['--limit two-day=2', '--limit two-year=2'], 2],
      ['a factor', 'dan', ['--scale 4'], 12],
    ])('raises every exhausted limit above %s', async (_name, id, options, limit) => {
      for (const option of options) await weir(`override set shop two=${id} ${option}`);
      expect(await send('shop', `two=${id}`, limit + 1)).toMatchObject({ status: 429, limit });
      await openClient('shop', `two=${id}`);
      await click('Override limit');
      await dialog().getByLabel('Reason').fill('x');
      const commands = (await dialog().locator('pre').innerText()).split('&&');
      expect(commands.map((text) => /--limit \S*(two-\w+)=/.exec(text)?.[1] ?? '').sort()).toEqual([
        'two-day',
        'two-year',
      ]);
      const { preview, isGreen } = await submit();
      await click('Dismiss');
      expect(preview).not.toContain('still rejected');
      expect([isGreen, (await send('shop', `two=${id}`)).status]).toEqual([true, 200]);
    });

    test('judges a customer whose only limit matches many values', async () => {
      expect(await openClient('llm', 'team=red')).toMatch(/^Not blocked/);
      await weir('customer block llm team=red');
      expect(await openClient('llm', 'team=red')).toMatch(/^Blocked: .*ann blocked .*: abuse/);
      expect((await send('llm', 'team=red,model=x')).status).toBe(429);
    });

    test('names the limit that would reject without shadow mode', async () => {
      expect((await send('shop', 'pilot=ann', 2)).status).toBe(200);
      expect(await openClient('shop', 'pilot=ann')).toMatch(/^Allowed: .*pilots would reject/);
    });

    test('says that a lockout has ended, although its counter is kept', async () => {
      await send('shop', 'guest=bob', 3);
      await weir('override set shop guest=bob --limit 9');
      await openClient('shop', 'guest=bob');
      const { toast, isGreen } = await change('Lift lockout');
      expect(toast).toContain('guests: the lockout ends');
      expect([isGreen, (await send('shop', 'guest=bob')).status]).toEqual([true, 200]);
    });

    test('keeps a block under a raise, and keeps the raise after Unblock', async () => {
      await weir('override set shop user=evil --limit 0 --for 24h');
      expect(await openClient('shop', 'user=evil')).toMatch(/^Blocked: .*ann blocked .*: abuse/);
      expectWarning(await change('Override limit'), /still block(?:s|ed)/);
      expect((await send('shop', 'user=evil')).status).toBe(429);
      await see('10/day', row('Not in force'));
      await audit();
      expect((await change('Unblock')).isGreen).toBe(true);
      expect(await send('shop', 'user=evil')).toMatchObject({ status: 200, limit: 10 });
    });

    test('warns about a raise below the count of a client who kept retrying', async () => {
      await send('shop', 'user=retry', 30);
      await openClient('shop', 'user=retry');
      expectWarning(await change('Override limit', { 'New limit': '10' }), /still rejected/);
      expect((await send('shop', 'user=retry')).status).toBe(429);
    });

    test('shows the nested limit that rejects a tenant, and raises it', async () => {
      const request = 'tenant=acme + tenant=acme,endpoint=x';
      expect((await send('shop', request, 5)).status).toBe(429);
      expect(await searchAndOpen('shop tenant=acme')).toMatch(/^Rejected: .*per-endpoint/);
      await see('5 of 3', row('per-endpoint').last());
      expect((await change('Override limit')).isGreen).toBe(true);
      expect((await send('shop', request)).status).toBe(200);
    });

    test('names a shared limit that rejects the same requests, and warns that a raise will not help', async () => {
      expect((await send('shop', 'user=shared + path=/checkout', 3)).status).toBe(429);
      expect(await searchAndOpen('shared')).toMatch(
        /^Another limit rejects these requests: path=\/checkout is rejected/,
      );
      await audit();
      expectWarning(await change('Override limit'), /path=\/checkout .*rejected/);
      await page.locator('.verdict.warning').getByRole('link', { name: '/checkout' }).click();
      await page.locator('.verdict.bad').waitFor();
    });

    test('is not green without traffic, and names the client that an override may mean', async () => {
      expect((await send('shop', 'tenant=bits,endpoint=eve', 4)).status).toBe(429);
      expect(await openClient('shop', 'tenant=eve')).toMatch(/^No traffic seen/);
      await page.locator('.verdict.neutral').waitFor();
      expectWarning(await change('Override limit'), /you may mean tenant=bits,endpoint=eve/);
    });

    test('shows that the login limit rejects an address', async () => {
      const address = 'masked_remote_address=203.0.113.140/32';
      expect((await send('shop', `${address} + route=login,${address}`, 8)).status).toBe(429);
      expect(await searchAndOpen('203.0.113.140')).toMatch(/^Rejected: .*limit login/);
    });

    test('opens the form of an address that has the traffic', async () => {
      await send('shop', 'route=login,masked_remote_address=10.1.1.1/32', 6);
      expect(await searchAndOpen('*=10.1.1.1')).toMatch(/^Rejected: .*limit login/);
    });

    test("prefills the client's value for a block under every key, and warns about a shared one", async () => {
      await openClient('shop', 'api_key=k1,route=export');
      await click('Block');
      await click('Block under every key', dialog());
      const field = dialog().getByLabel('Value', { exact: true });
      expect(await field.inputValue()).toBe('k1');
      await field.fill('export');
      await see('blocks every client that sends route=export', dialog());
      await click('Cancel');
    });

    test('warns about a block by value that misses its client', async () => {
      await send('shop', 'masked_remote_address=2001:db8:1:2::/64');
      await open('overrides?domain=shop');
      await click('Block a value');
      for (const [value, warning] of [
        ['user=ann', 'without its key'],
        ['192.0.2.0/33', 'not a valid network'],
        ['[2001:db8:1:2::abcd]:443', 'as 2001:db8:1:2::/64, which the block misses'],
      ] as const) {
        await dialog().getByLabel('Value', { exact: true }).fill(value);
        await see(warning, dialog());
      }
      await click('Cancel');
    });

    test("names a network's block, and warns before lifting it for one address", async () => {
      await weir('override set shop *=198.51.100.0/24 --limit 0');
      const verdict = await openClient('shop', 'remote_address=198.51.100.4');
      expect(verdict).toContain('ann blocked *=198.51.100.0/24 until');
      expectWarning(await change('Unblock'), /every other address in 198.51.100.0\/24/);
    });

    test('forgives enough hits to let in a client who keeps retrying', async () => {
      await send('shop', 'user=eager', 9);
      await openClient('shop', 'user=eager');
      await click('Forgive hits');
      await send('shop', 'user=eager', 20);
      expect((await submit()).isGreen).toBe(true);
      expect((await send('shop', 'user=eager')).status).toBe(200);
      expect((await send('shop', 'user=eager')).status).toBe(429);
    });

    test('shows the override of a rule that is in force, and previews a change from it', async () => {
      await weir('override set shop member.rate_limit --limit 7');
      await open('limits?domain=shop');
      await see('Now 7/day', row('members'));
      await click('Override', row('members'));
      expect(await dialog().getByLabel('New limit').inputValue()).toBe('14/day');
      expect((await submit({ 'New limit': '500' })).preview).toContain('500/day instead of 7/day');
      await see('Now 500/day', row('members'));
      expect((await send('shop', 'member=ann')).limit).toBe(500);
      await weir('override set shop members --limit 9');
      await open('limits?domain=shop');
      await see('Now 9/day', row('members'));
      expect((await send('shop', 'member=ann')).limit).toBe(9);
    });

    test('does not call a rule with a limit of 0 a block', async () => {
      await open('limits?domain=shop');
      await click('Override', row('members'));
      await submit({ 'New limit': '0' });
      await click('Dismiss');
      await see('Now 0/day', row('members'));
      const verdict = await openClient('shop', 'member=new');
      expect(verdict).toMatch(/^Rejected: .*override/);
      expect(verdict).not.toContain('blocked');
      expect((await change('Override limit')).isGreen).toBe(true);
      expect((await send('shop', 'member=new')).status).toBe(200);
      await weir('override clear shop members');
    });

    test('previews a factor as the cut that it is', async () => {
      await weir('override set shop user=dan --limit per-user=100');
      await openClient('shop', 'user=dan');
      const { preview } = await change('Override limit', { 'New limit': '2x' });
      expect(preview).toContain('10/day instead of 100/day');
      expect((await send('shop', 'user=dan')).limit).toBe(10);
    });

    test('lifts two blocks of an address one after the other', async () => {
      const address = 'remote_address=203.0.113.50';
      for (const target of ['*=203.0.113.50', address])
        await weir(`override set shop ${target} --limit 0`);
      await openClient('shop', address);
      expectWarning(await change('Unblock'), /still block(?:s|ed)/);
      expect((await send('shop', address)).status).toBe(429);
      await openClient('shop', address);
      expect((await change('Unblock')).isGreen).toBe(true);
      expect((await send('shop', address)).status).toBe(200);
    });

    test('warns about a lockout that outlasts a raise, and about a block that outlasts a lift', async () => {
      await send('shop', 'guest=ann', 3);
      expect(await openClient('shop', 'guest=ann')).toMatch(/^Locked out/);
      expectWarning(await change('Override limit'), /still locked out.*Lift lockout/s);
      await weir('customer block shop guest=ann');
      await open('lockouts?domain=shop');
      expectWarning(await change('Lift'), /still block(?:s|ed)/);
      expect((await send('shop', 'guest=ann')).status).toBe(429);
    });

    test('warns that an override decides after an upgrade or a top-up', async () => {
      await weir('customer set saas customer=held --plan basic');
      await weir('override set saas customer=held --limit monthly=25');
      await send('saas', 'customer=held', 25);
      await openClient('saas', 'customer=held');
      const upgrade = await change('Change plan', { Plan: 'pro' });
      const topUp = await change('Top up', { 'Amount to add': '100' });
      for (const result of [upgrade, topUp]) {
        expectWarning(result, /override/);
        for (const text of [result.preview, result.toast])
          expect(text).toContain('stays at 25/month');
      }
      expect(await send('saas', 'customer=held')).toMatchObject({ status: 429, limit: 25 });
    });

    test.each([
      ['an override of a meter', 'b1', 'override set saas customer=b1,meter=requests --limit 0'],
      ["a meter's record", 'b2', 'customer block saas customer=b2,meter=requests'],
      ['an override of the customer', 'b3', 'override set saas customer=b3 --limit 0'],
    ])('warns that %s still blocks an unblocked customer', async (_name, id, command) => {
      const request = `customer=${id} + customer=${id},meter=requests`;
      await weir(`customer block saas customer=${id}`);
      await weir(command);
      await openClient('saas', `customer=${id}`);
      expectWarning(await change('Unblock'), /still block(?:s|ed)/);
      expect((await send('saas', request)).status).toBe(429);
      expect(await openClient('saas', `customer=${id}`)).toMatch(/^Blocked/);
      expect((await change('Unblock')).isGreen).toBe(true);
      expect((await send('saas', request)).status).toBe(200);
    });

    test('warns that an earlier counter returns with its billing day, also in an undo', async () => {
      await weir('customer set saas customer=day --plan basic --billing-day 15');
      await send('saas', 'customer=day', 20);
      await openClient('saas', 'customer=day');
      expect((await change('Change plan', { 'Billing day': '16' })).isGreen).toBe(true);
      expect((await send('saas', 'customer=day')).status).toBe(200);
      await openClient('saas', 'customer=day');
      const back = await change('Change plan', { 'Billing day': '15' });
      expect(back.preview).toContain('an earlier counter returns');
      expect([back.isGreen, (await send('saas', 'customer=day')).status]).toEqual([false, 429]);

      await open('customers?domain=saas');
      await click('Import CSV');
      const buffer = Buffer.from('customer,billing_day\nday,16\n');
      await dialog().getByLabel('CSV file').setInputFiles({ name: 'a.csv', mimeType: '', buffer });
      await dialog().getByLabel('Reason').fill('billing days');
      await click('Preview import');
      await click('Import 1 row');
      await click('Dismiss');
      await open('history');
      expectWarning(await change('Undo import'), /customer=day .*rejected/);
      expect((await send('saas', 'customer=day')).status).toBe(429);
    });

    test('fits a customer with exhausted meters on a phone', async () => {
      await send('saas', 'customer=phone + customer=phone,meter=requests', 11);
      await weir('override set saas customer=phone,meter=requests --limit 5');
      const laptop = page.viewportSize() as { width: number; height: number };
      await page.setViewportSize({ width: 390, height: 844 });
      await openClient('saas', 'customer=phone');
      await see('Other limits of this customer');
      await audit();
      await page.setViewportSize(laptop);
    });

    test('shows the scheduled plan as the one after a trial', async () => {
      await weir('customer set saas customer=trial --plan pro --until 2100-02-01');
      await weir('customer set saas customer=trial --plan basic --from 2100-02-01');
      await openClient('saas', 'customer=trial');
      await see('pro then basic');
      await open('customers?domain=saas');
      await see('pro then basic', row('customer=trial'));
    });

    test('offers to forgive the retries that use up a top-up', async () => {
      await send('shop', 'user=paid', 12);
      await openClient('shop', 'user=paid');
      await click('Top up');
      expectWarning(await submit({ 'Amount to add': '5' }), /Forgive hits/);
      await click('Forgive hits', page.locator('.toast'));
      expect(await dialog().locator('pre').innerText()).toMatch(/--down-to 5 --quota-only/);
      expect((await submit()).isGreen).toBe(true);
      expect((await send('shop', 'user=paid', 5)).status).toBe(200);
      expect((await send('shop', 'user=paid')).status).toBe(429);
    });
  }),
);
