/** Blocks a network on real replicas, and runs the command that `weir status` prints. */
// @module-tag slow
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { startFleet } from '../real-fleet.ts';

const SUCCESS = /^0\n/;
const limits = `domain: shop
customer_key: customer
descriptors:
  - { key: remote_address, rate_limit: { unit: year, requests_per_unit: 100 } }
  - { key: customer, rate_limit: { unit: year, requests_per_unit: 1, plans: { pro: 9 } } }`;

test.each(['shop', "'*'"])(
  'the fix for a wide block in %s clears that block, and leaves the last import alone',
  async (domain) => {
    await using fleet = await startFleet({ limits });
    const { a } = fleet;
    const folder = createLimitsDirectory({ 'plans.csv': 'customer,plan\nacme,pro\n' });
    for (const command of [
      `weir customer import shop ${folder}/plans.csv`,
      `weir override set ${domain} '*=192.0.2.66' --limit 0`,
      `weir override set ${domain} '*=10.0.0.0/8' --limit 0`,
    ])
      expect(await a.run(`${command} --reason test`)).toMatch(SUCCESS);
    expect(await a.send('remote_address=10.0.0.#', 80)).toBe(0);

    const status = await a.awaitStatus(/To restore service/);
    const command = /(?<=run:\s+)weir .*/.exec(status)?.[0] ?? '';
    expect(command).toBe(`weir override clear ${domain} '*=10.0.0.0/8' --reason 'wrong block'`);
    expect(await a.run(command)).toMatch(SUCCESS);
    const allowed = [
      await a.send('remote_address=10.0.0.#', 5),
      await a.send('remote_address=192.0.2.66'),
      await a.send('customer=acme', 10),
    ];
    expect(allowed).toEqual([5, 0, 9]);
  },
);
