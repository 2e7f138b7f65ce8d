/**
 * Does a support engineer's jobs in the console, in Chromium. The tests share one browser tab, a Redis, two replicas and
 * an Envoy. The first replica serves the console, and traffic goes to the second.
 */
import { readFileSync } from 'node:fs';
import { fromBinary } from '@bufbuild/protobuf';
import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { SetOverrideRequestSchema } from '../../src/gen/weir/admin/v1/admin_pb.ts';
import { weirAsync } from '../cli/run-weir.ts';
import { runAdminCli } from '../support/admin-replica.ts';
import { until } from '../support/child.ts';
import { describeWithChromium, describeWithEnvoy } from '../support/programs.ts';
import { connectRedis } from '../support/redis/redis-access.ts';
import { type RedisServer, startRedis } from '../support/redis/redis-server.ts';
import type { Envoy } from '../support/servers/envoy.ts';
import type { Bootstrap } from '../support/servers/envoy-bootstrap.ts';
import {
  applyRecipe,
  getConnectionConfig,
  type Listener,
} from '../support/servers/envoy-listeners.ts';
import { Upstream } from '../support/servers/upstream.ts';
import type { Service } from '../support/service.ts';
import {
  CHANGE_TOKEN,
  createActions,
  EVIL,
  EVIL_SHOWN,
  READ_TOKEN,
  startConsole,
} from './console-fixture.ts';
import { startEnvoy } from './envoy/fixture.ts';

/** Envoy uses the domain `basic`. Tests reach other domains with `check`. */
const FILES = {
  'bursts.yaml': `domain: bursts
descriptors:
  - key: account
    rate_limit: { name: burst, unit: second, requests_per_unit: 1 }
    descriptors:
      - { key: path, rate_limit: { unit: second, requests_per_unit: 0 }, shadow_mode: true }
  - key: buyer
    rate_limits:
      - { name: spike, unit: minute, requests_per_unit: 9 }
      - { name: quota, unit: year, requests_per_unit: 5000, plans: { basic: 6000, pro: 9000 } }
  - key: pin
    rate_limits:
      - { name: first, unit: year, requests_per_unit: 1 }
      - { name: second, unit: year, requests_per_unit: 1 }
  - { key: job, concurrent: { requests: 1, expires: 1h } }
`,
  'meters.yaml': `domain: meters
customer_key: tenant
descriptors:
  - key: tenant
    descriptors:
      - { key: meter, value: tokens, rate_limit: { name: tokens, unit: year, requests_per_unit: 1 } }
`,
  'plans.yaml': `domain: plans
descriptors:
  - key: customer
    on_limit: { body: Upgrade your plan }
    rate_limits:
      - { name: yearly, unit: year, requests_per_unit: 2, keep_periods: 2, plans: { pro: 9 } }
  - key: team
    rate_limits:
      - { name: enforced, unit: year, requests_per_unit: 1000 }
      - { name: trial, unit: year, requests_per_unit: 2, shadow_mode: true, suggest: true }
`,
  'basic.yaml': `domain: basic
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 2, block_for: 1h } }
  - { key: masked_remote_address, rate_limit: { unit: year, requests_per_unit: 1000000 } }
  - key: route
    value: login
    descriptors:
      - { key: remote_address, rate_limit: { unit: year, requests_per_unit: 2, block_for: 1h } }
`,
};
const ROUTES = `routes:
  - match: { prefix: /login }
    route:
      cluster: application
      rate_limits:
        - actions:
            - generic_key: { descriptor_key: route, descriptor_value: login }
            - remote_address: {}
  - match: { prefix: / }
    route:
      cluster: application
      rate_limits:
        - actions:
            - masked_remote_address: { v4_prefix_mask_len: 24, v6_prefix_mask_len: 56 }
`;

function adapt({ static_resources }: Bootstrap): void {
  const listener = static_resources.listeners[0] as Listener;
  applyRecipe(listener, ROUTES);
  // The test acts as a front proxy that supplies the client address.
  getConnectionConfig(listener).xff_num_trusted_hops = 1;
}

describeWithChromium('support in the console', (chromiumPath) =>
  describeWithEnvoy('behind Envoy', (envoyPath) => {
    const resources = new AsyncDisposableStack();
    let page: Page;
    let problems: string[];
    let redis: RedisServer;
    let first: Service;
    let second: Service;
    let envoy: Envoy;
    let server: string;
    let cliEnv: Record<string, string>;

    beforeAll(async () => {
      redis = resources.use(await startRedis());
      const started = await startConsole(resources, chromiumPath, {
        files: FILES,
        redisPort: redis.port,
      });
      ({ first, second, server, cliEnv, page, problems } = started);
      const application = resources.use(await Upstream.start());
      envoy = resources.use(await startEnvoy([second], { application }, { envoyPath, adapt }));
      await page.goto(`http://${server}`);
      await signIn(CHANGE_TOKEN);
      // The console's first call has no token, which Chromium logs as an error.
      expect(problems.splice(0)).toEqual([expect.stringContaining('401')]);
    });
    afterAll(() => resources.disposeAsync());
    afterEach(() => expect(problems.splice(0)).toEqual([]));

    const { audit, click, dialog, row, see, submitToken, visit } = createActions(() => page);
    const option = (text: string) => page.getByRole('option').filter({ hasText: text });
    const search = (text: string) => page.getByRole('combobox', { name: 'Search' }).fill(text);
    const weir = (line: string) => runAdminCli(cliEnv, line.split(' '));

    async function signIn(token: string): Promise<void> {
      await submitToken(token);
      await page.getByRole('navigation').waitFor();
    }

    /** Sends a request through Envoy, and returns its status. */
    async function request(path: string, address: string): Promise<number> {
      return (await envoy.get(path, { 'x-forwarded-for': address })).status;
    }

    async function confirm(button: string, effect: string): Promise<void> {
      await dialog().getByLabel('Reason').fill('ticket 1');
      await see(effect, dialog());
      await click(button, dialog());
      await dialog().waitFor({ state: 'detached' });
    }

    test('blocks an IP address from search, with the mask that Envoy sends', async () => {
      await search('2001:DB8:0:0:1::7');
      await see('Assumes /64', option('masked_remote_address=2001:db8::/64'));
      expect(await request('/', '198.51.100.1')).toBe(200);
      await search('203.0.113.77');
      await option('route=login,remote_address=203.0.113.77').waitFor();
      await audit();
      await option('masked_remote_address=203.0.113.0/24').click();
      await click('Block');
      await confirm('Block', '→ blocked');
      await see('Customer blocked');
      await expect.poll(() => request('/', '203.0.113.77')).toBe(429);
      expect(await request('/', '198.51.100.1')).toBe(200);
    });

    test('leads with the customer, even if only longer descriptors have limits', async () => {
      expect(await second.check('meters', { tenant: 'hooli', meter: 'tokens' })).toBe(200);
      await search('hooli');
      await option('tenant=hooli,meter=tokens').waitFor();
      await page.keyboard.press('Enter');
      await page.getByRole('heading', { name: 'tenant=hooli', exact: true }).waitFor();
      await see(/is rejected for .* by the limit tokens \(1\/year\)/);
      expect(await page.getByText('No counters').count()).toBe(0);
      await weir('customer set meters tenant=hooli --limit tokens=4 --reason test');
      await page.goto(`http://${server}/#/customers?domain=meters`);
      await see('tokens: 1 of 4/year', row('tenant=hooli'));
    });

    test("finds IPv6 addresses in Envoy's form", async () => {
      for (const address of ['2001:DB8:0:0:1:0:0:0', '2001:0:0:1FF:0:0:1:1']) {
        expect([await request('/', address), await request('/login', address)]).toEqual([200, 200]);
        await search(address);
        await see('Has usage', option('route=login'));
        await see('Has usage', option('/56'));
      }
    });

    test('warns before a block that no request matches', async () => {
      await search('masked_remote_address=192.0.2.9');
      await option('basic · As typed').click();
      await click('Block');
      await see("use 'masked_remote_address=192.0.2.0/24'", dialog());
      await audit();
      await confirm('Block anyway', '→ blocked');
      await see('Saved with a warning');
      await see('Check this descriptor');
      await click('Dismiss');
      expect(await request('/', '192.0.2.9')).toBe(200);
    });

    test('warns that a client is still blocked after one of two blocks is lifted', async () => {
      await weir('customer block plans team=red --reason test');
      await weir('override set plans team=red --limit 0 --reason test');
      await visit('Overrides');
      await click('Clear', row('team=red'));
      await confirm('Unblock anyway', 'still blocks this client');
      await see('Saved with a warning');
      await see('The record of team=red still blocks this client: choose Unblock.');
      await click('Dismiss');
      expect(await first.check('plans', { team: 'red' })).toBe(429);
      await weir('customer unblock plans team=red --reason test');
    });

    test('finds and lifts lockouts, unless the token is read-only', async () => {
      for (const status of [200, 200, 429]) {
        expect(await request('/login', '192.0.2.7')).toBe(status);
        expect(await second.check('basic', { user: EVIL })).toBe(status);
      }
      await click('Sign out');
      await signIn(READ_TOKEN);
      await visit('Lockouts');
      await row(EVIL_SHOWN).waitFor();
      expect(await page.locator('main img, tbody button').count()).toBe(0);
      await click('Sign out');
      await signIn(CHANGE_TOKEN);
      await row(EVIL_SHOWN).waitFor();
      await audit();
      await click('Lift', row(EVIL_SHOWN));
      await confirm('Lift lockout', 'the lockout ends');
      await row(EVIL_SHOWN).waitFor({ state: 'detached' });
      expect(await second.check('basic', { user: EVIL })).toBe(200);
      await click('Dismiss');
      await search('192.0.2.7');
      await option('Locked out').click();
      await see('is locked out for');
      await click('Lift lockout');
      await confirm('Lift lockout', 'is reset');
      expect(await request('/login', '192.0.2.7')).toBe(200);
      expect(await weir('lockout list basic')).toEqual([0, 'no lockouts']);
      await click('Dismiss');
    });

    test("exports last period's usage exactly as the CLI does, and never a part of it", async () => {
      for (const customer of ['acme', 'acme', 'acme', EVIL, '=1+1'])
        await second.check('plans', { customer });
      const client = connectRedis(redis.port);
      const keys = await until(
        () => client.keys('usage,[ar][le][lj]*plans*'),
        (found) => found.length === 4,
      );
      // Moves the usage back by a year, and adds enough customers for several pages.
      const moveBack = (key: string) =>
        key.replace(/\d+/, (start) => String(Number(start) - 365 * 86_400));
      for (const key of keys) await client.rename(key, moveBack(key));
      const template = moveBack(keys.find((key) => /allowed.*acme/.test(key)) as string);
      const others = Array.from({ length: 2000 }, (_, index) => `c${1000 + index}`);
      await client.mset(others.flatMap((name) => [template.replace('acme', name), '1']));

      await page.goto(`http://${server}/#/limits?domain=plans`);
      await see('yearly · keeps 2 periods · custom response');
      await page.getByRole('link', { name: 'Show usage' }).click();
      await page.getByLabel('Period').selectOption('previous');
      await see('2,003 rows');
      await see('plan_unknown (2,003 rows)');
      expect(await row('acme').getByRole('cell').allTextContents()).toEqual(
        expect.arrayContaining(['2', '1']),
      );
      await page.getByLabel('Filter customers').fill('IMG');
      await see(EVIL_SHOWN);
      await audit();
      const save = async () => {
        const [download] = await Promise.all([page.waitForEvent('download'), click('Export CSV')]);
        return readFileSync(await download.path(), 'utf8');
      };
      expect((await save()).trimEnd().split('\n')).toHaveLength(2);
      await page.getByLabel('Filter customers').fill('');
      await client.set(template.replace('acme', 'late'), '1');
      const saved = await save();
      expect(saved).toContain('customer=late');
      const command = (await page.locator('pre').textContent())?.split(' ').slice(1) ?? [];
      let expected = '';
      const write = (text: string) => Promise.resolve(void (expected += text));
      await weirAsync(command, {
        env: cliEnv,
        output: { write, print: () => {}, printError: () => {} },
      });
      expect(expected).toMatch(/,'=1\+1\n/);
      expect(saved).toBe(expected);

      let pages = 0;
      await page.route('**/ListUsage', (route) => (++pages > 1 ? route.abort() : route.continue()));
      await click('Refresh');
      await see('This data is out of date');
      expect(await page.getByRole('button', { name: 'Export CSV' }).isDisabled()).toBe(true);
      await visit('Overview');
      await see('2 of 2');
      await page.unrouteAll();
      expect(problems.splice(0).filter((text) => !text.includes('net::ERR_FAILED'))).toEqual([]);
    });

    test('shows what other values of a shadow limit would reject, on all replicas', async () => {
      for (const [index, team] of ['a', 'b', 'b', 'c', 'c', 'c', 'c', 'd'].entries())
        await (index % 2 === 0 ? first : second).check('plans', { team });
      await page.goto(`http://${server}/#/limits?domain=plans`);
      // Each replica reports on its own schedule, so wait for the last request of each.
      await see('4 clients');
      await row('3/year125%').waitFor();
      await see('2 of 2 replicas');
      const rows = page.locator('.evidence tbody tr');
      expect((await rows.allTextContents()).slice(0, 4)).toEqual([
        '1/year250%',
        '2/yearCurrent125%',
        '3/year125%',
        '4/year00%',
      ]);
      await audit();
      await page.getByRole('link', { name: 'Watch what shadow mode allows' }).click();
      await page.mouse.move(0, 0);
      await until(
        async () => {
          await second.check('plans', { customer: 'acme' });
          await second.check('plans', { team: 'c' });
          return row('team=c').count();
        },
        (count) => count > 1,
      );
      expect(await row('acme').count()).toBe(0);
    });

    test('finds the cause of a 429 after the window has reset', async () => {
      await second.check('bursts', { account: 'globex', path: EVIL });
      let rejected = 0;
      while (rejected < 60)
        if ((await second.check('bursts', { account: 'globex' })) === 429) rejected += 1;
      await search('globex');
      await option('account=globex').first().click();
      await see('Allowed now, but rejected recently');
      await see('60 requests were rejected by the limit burst (1/second)');
      await see('On 2 running replicas');
      await see(EVIL_SHOWN, row('Shadow mode only'));
      expect(await page.locator('main img').count()).toBe(0);
      await audit();
    });

    async function openClient(descriptor: string): Promise<void> {
      const query = new URLSearchParams({ domain: 'bursts', descriptor });
      await page.goto(`http://${server}/#/customer?${query}`);
      await page.getByRole('heading', { name: descriptor }).waitFor();
      await page.locator('.verdict').waitFor();
    }

    /** Removes the errors that Chromium logs for the calls that a test makes fail. */
    function dropFailedCalls(): void {
      expect(problems.splice(0).filter((text) => !text.startsWith('Failed to load'))).toEqual([]);
    }

    test('preselects the quota for a top-up, no plan for a trial, and the current plan', async () => {
      await weir('override set bursts buyer=ann --limit spike=0 --reason test');
      await openClient('buyer=ann');
      await click('Top up');
      expect(await dialog().getByLabel('Limit').inputValue()).toBe('quota');
      await click('Cancel');
      await click('Pause updates');
      await weir('customer set bursts buyer=ann --plan pro --reason test');
      const plan = dialog().getByLabel('Plan', { exact: true });
      await click('Change plan');
      await expect.poll(() => plan.inputValue()).toBe('pro');
      await plan.selectOption('');
      await see('plan pro → no record', dialog());
      await click('Cancel');
      await click('Resume updates');
      await click('Start trial');
      expect(await plan.inputValue()).toBe('');
      await plan.selectOption('basic');
      await dialog().getByLabel('Until').fill('2100-01-01');
      await see('is a downgrade', dialog());
      await click('Cancel');
    });

    test('shows an error once, if the override to clear is gone', async () => {
      await click('Clear', row('spike'));
      await dialog().getByLabel('Reason').fill('ticket 1');
      await see('removes', dialog());
      await weir('override clear bursts buyer=ann --reason test');
      const submit = dialog().locator('[type=submit]');
      await submit.click();
      await see('no override', dialog());
      await expect.poll(() => dialog().getByText('Checking…').count()).toBe(0);
      expect(await dialog().locator('.note.bad').count()).toBe(1);
      await click('Cancel');
      dropFailedCalls();
    });

    test('names the override that was stored before another failed', async () => {
      await first.check('bursts', { pin: 'a' });
      await openClient('pin=a');
      let writes = 0;
      await page.route('**/SetOverride', (route) => {
        const body = route.request().postDataBuffer() as Buffer;
        const isWrite = !fromBinary(SetOverrideRequestSchema, body).validateOnly;
        return isWrite && ++writes === 2 ? route.abort() : route.continue();
      });
      await click('Override limit');
      await dialog().getByLabel('Reason').fill('ticket 1');
      await click('Override limits', dialog());
      await see(/Stored only 1 of 2 overrides: (first|second)\. The override of (?!\1)/, dialog());
      await confirm('Override limits', 'instead of');
      expect(await first.check('bursts', { pin: 'a' })).toBe(200);
      await click('Dismiss');
      await page.unrouteAll();
      dropFailedCalls();
    });

    test("keeps a block's reason for the other dialog, and never names an earlier block's", async () => {
      for (const command of ['block', 'unblock'])
        await weir(`customer ${command} bursts job=a --reason earlier`);
      await first.check('bursts', { job: 'a' });
      await openClient('job=a');
      await see('when a request ends', row('1 at once'));
      await click('Block');
      await dialog().getByLabel('Reason').fill('typed');
      await click('Block under every key', dialog());
      const value = dialog().getByLabel('Value', { exact: true });
      for (const field of [value, page.locator('.search input')])
        expect(await field.getAttribute('autocapitalize')).toBe('none');
      expect(await dialog().getByLabel('Reason').inputValue()).toBe('typed');
      await click('Cancel');
      await weir('customer block bursts job=a --reason latest');
      const verdict = page.locator('.verdict').filter({ hasText: 'is blocked' });
      expect(await verdict.innerText()).not.toContain('earlier');
      await see('latest', verdict);
    });

    test('makes no claim about the lockouts of a domain that it cannot read', async () => {
      await weir('override set bursts --mode local --reason test');
      await visit('Lockouts');
      await see('No lockouts among those that could be read');
      dropFailedCalls();
    });
  }),
);
