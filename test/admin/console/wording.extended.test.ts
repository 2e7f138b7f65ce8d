/**
 * The console reaches the same conclusions when the texts in the API's responses are reworded.
 * A cheaper test, with the real texts, is test/integration/console-support.test.ts.
 */
import { type DescMessage, fromBinary, type MessageShape, toBinary } from '@bufbuild/protobuf';
import { expect, onTestFinished, test } from 'vitest';
import { GetCountersResponseSchema } from '../../../src/gen/weir/admin/v1/admin_pb.ts';
import {
  GetCustomerResponseSchema,
  ListCustomersResponseSchema,
  ListHistoryResponseSchema,
} from '../../../src/gen/weir/admin/v1/customer_pb.ts';
import { ListRulesResponseSchema } from '../../../src/gen/weir/admin/v1/rule_pb.ts';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { launchBrowser, openPage } from '../../support/console-page.ts';
import { describeWithChromium } from '../../support/programs.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { name: yearly, unit: year, requests_per_unit: 5, block_for: 1h } }
  - { key: job, concurrent: { requests: 2, expires: 5m } }
`;
const RESPONSES: Readonly<Record<string, DescMessage>> = {
  GetCounters: GetCountersResponseSchema,
  GetCustomer: GetCustomerResponseSchema,
  ListCustomers: ListCustomersResponseSchema,
  ListHistory: ListHistoryResponseSchema,
  ListRules: ListRulesResponseSchema,
};
const TEXT_FIELDS = ['explanation', 'before', 'after', 'summary', 'options', 'allows'];

function reword(message: object): void {
  for (const [name, value] of Object.entries(message)) {
    if (TEXT_FIELDS.includes(name))
      Object.assign(message, { [name]: Array.isArray(value) ? ['reworded'] : 'reworded' });
    else if (typeof value === 'object' && value !== null) reword(value);
  }
}

describeWithChromium('with reworded responses, the console', (chromiumPath) => {
  async function start(env: Record<string, string> = {}) {
    const redisPort = (await startOwnRedis()).port;
    const replica = await startAdminReplica({ files: { 'shop.yaml': LIMITS }, redisPort, env });
    const browser = await launchBrowser(chromiumPath);
    const { page } = await openPage(browser);
    onTestFinished(async () => {
      await page.unrouteAll({ behavior: 'ignoreErrors' });
      await browser.close();
    });
    for (const [method, schema] of Object.entries(RESPONSES)) {
      await page.route(`**/${method}`, async (route) => {
        const response = await route.fetch();
        if (!response.ok()) return route.fulfill({ response });
        const message: MessageShape<DescMessage> = fromBinary(schema, await response.body());
        reword(message);
        const body = Buffer.from(toBinary(schema, message));
        return route.fulfill({ contentType: 'application/proto', body });
      });
    }
    return {
      change: async (line: string) =>
        expect((await replica.weir(...`${line} --reason fraud`.split(' ')))[0]).toBe(0),
      see: async (route: string, ...texts: (string | RegExp)[]) => {
        await page.goto('about:blank');
        await page.goto(new URL(`/#/${route}`, replica.url).href);
        for (const text of texts)
          await page.getByText(text).filter({ visible: true }).first().waitFor();
      },
    };
  }
  const ANN = 'customer?domain=shop&descriptor=user%3Dann';

  test('shows that the mode of a domain decides', async () => {
    const { change, see } = await start();
    await change('override set shop --mode closed');
    await see(ANN, /^Rejected$/);
    await change('override set shop --mode open');
    await see(ANN, /^Allowed$/);
  });

  test('shows that SHADOW_MODE takes precedence over a closed domain', async () => {
    const { change, see } = await start({ SHADOW_MODE: 'true' });
    await change('override set shop --mode closed');
    await see(ANN, /^Allowed$/, 'SHADOW_MODE is on: no request is rejected.');
  });

  test('shows who blocked a customer', async () => {
    const { change, see } = await start();
    await change('customer set shop user=ann --limit yearly=9');
    await change('customer block shop user=ann');
    await see(ANN, /bob blocked this customer on .*: fraud\.$/, 'Customer blocked');
    await change('customer unblock shop user=ann');
    await see(ANN, 'Customer unblocked');
    await change('override set shop user=ann --limit 0');
    await see(ANN, /bob blocked this client until .*: fraud\.$/);
  });

  test('shows an unlimited customer, and the options of limits', async () => {
    const { change, see } = await start();
    await change('customer set shop user=ann --limit yearly=unlimited');
    await see('customers?domain=shop', 'yearly: 0 used');
    await see('limits?domain=shop', '1h lockout', 'slots expire after 5 minutes');
  });
});
