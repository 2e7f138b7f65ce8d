/** What an operator sees of an exempt client, with `exempt` and with `replaces`. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { formatRequest, startReplica } from '../../support/replica-pair.ts';
import { NO_TERMINAL } from '../../support/terminal.ts';
import { until } from '../../support/waiting.ts';

const FORMS = [
  { form: 'exempt', body: 'exempt: true', cause: 'exempts them', label: 'exempt' },
  {
    form: 'replaces',
    body: 'rate_limit: { unlimited: true, replaces: [{ name: anonymous }, { name: writes }] }',
    cause: 'replaces that limit',
    label: 'replaced',
  },
];
const ANONYMOUS =
  '{ key: masked_remote_address, rate_limit: { name: anonymous, unit: year, requests_per_unit: 2 } }';
const MASKED = 'masked_remote_address=10.1.2.3/32';
const REQUEST = `${MASKED} + remote_address=10.1.2.3`;

function buildLimits(body: string, ...rules: string[]): string {
  return `domain: shop
descriptors:
  - { key: remote_address, cidr: [10.0.0.0/8], ${body} }
  - { key: user, value: bot, ${body} }
  - { key: trace, rate_limit: { unlimited: true } }
  - key: method
    descriptors: [{ key: user, rate_limit: { name: writes, unit: year, requests_per_unit: 2 } }]
${rules.map((rule) => `  - ${rule}\n`).join('')}`;
}

test('an exemption works from another file of a merged domain, and /rlconfig shows it', async () => {
  const files = {
    'a.yaml': `domain: shop\ndescriptors: [${ANONYMOUS}]`,
    'b.yaml': 'domain: shop\ndescriptors: [{ key: remote_address, value: 10.1.2.3, exempt: true }]',
  };
  const replica = await startAdminReplica({ files, env: { MERGE_DOMAIN_CONFIG: 'true' } });
  const send = async (text: string) => (await replica.json(formatRequest('shop', text))).status;
  expect([await send(`${MASKED}@3`), await send(REQUEST)]).toEqual([429, 200]);
  const rules = await fetch(`http://${replica.debugAddress}/rlconfig`);
  expect(await rules.text()).toMatch(/^shop.remote_address_10.1.2.3: .*, exempt: true$/m);
});

const BAN = 'rate_limit: { unit: year, requests_per_unit: 0 }';

test.each([
  ['a ban above an exceeded limit', BAN, '', 'remote_address=10.1.2.3'],
  ['a lockout above a ban', BAN, 'block_for: 1h,', MASKED],
  ['an exceeded limit above a ban in shadow mode', `${BAN}, shadow_mode: true`, '', MASKED],
  [
    'an exceeded limit above a nested ban',
    `descriptors: [{ key: a, value: b, ${BAN} }]`,
    '',
    MASKED,
  ],
])('explain ranks %s', { tags: 'slow' }, async (_, ban, lockout, descriptor) => {
  const { weir, allowed } = await startReplica(
    `domain: shop\ndescriptors: [${ANONYMOUS.replace('unit:', `${lockout} unit:`)}, { key: remote_address, cidr: [10.1.2.3], ${ban} }]`,
  );
  await allowed(REQUEST, 4);
  expect((await weir('explain', 'shop', '10.1.2.3')).join()).toContain(`explains ${descriptor}.`);
});

describe.each(FORMS)('with $form', ({ form, body, cause, label }) => {
  const warning = `anonymous does not apply to this client's requests that match remote_address=10.0.0.0/8, which ${cause}`;

  test('a throttle warns exactly if the exemption defeats it', async () => {
    const { weir, allowed } = await startReplica(buildLimits(body, ANONYMOUS));
    const set = async (...args: string[]) =>
      (await weir('override', 'set', 'shop', ...args, '--reason', 'x')).join('\n');
    expect(await set(MASKED, '--limit', '1')).toContain(warning);
    expect(await allowed(REQUEST, 3)).toBe(3);
    expect(await set('method=put,user=bot', '--limit', '1')).toContain('writes does not apply');
    for (const target of ['masked_remote_address=192.0.2.7/32', 'method=put,user=ann', 'anonymous'])
      expect(await set(target, '--limit', '1')).not.toContain('does not apply');

    // Only `replaces` lifts a limit of 0, and nothing lifts a block.
    const isLifted = form === 'replaces';
    expect((await set(MASKED, '--scale', '0')).includes(warning)).toBe(isLifted);
    expect(await allowed(REQUEST, 1)).toBe(Number(isLifted));
    expect(await set(MASKED, '--limit', '0')).not.toContain(warning);
    expect(await allowed(REQUEST, 1)).toBe(0);
    expect(await set('remote_address=10.1.2.3', '--limit', '0')).toMatch(
      isLifted ? /^[12]\n.* is unlimited and cannot be/ : /^[12]\n.* is exempt and cannot be/,
    );
  });

  test.each([
    { rules: [], request: 'remote_address=10.1.2.3', isMissed: true },
    { rules: [ANONYMOUS], request: REQUEST, isMissed: false },
  ])('the block of a value warns if it misses $request', async ({ rules, request, isMissed }) => {
    const { weir, allowed } = await startReplica(buildLimits(body, ...rules));
    const isWarned = async (value: string) =>
      (await weir('override', 'set', 'shop', `*=${value}`, '--limit', '0', '--reason', 'x'))
        .join()
        .includes(`the block misses requests that send '${value}'`);
    expect(await isWarned('10.1.2.3')).toBe(isMissed);
    expect(await allowed(request, 1)).toBe(Number(isMissed));
    expect([await isWarned('bot'), await isWarned('ann')]).toEqual([true, false]);
  });

  test("a customer's limit warns, and a customer's block works", async () => {
    const { port: redisPort } = await startOwnRedis();
    const { weir, allowed } = await startReplica(buildLimits(body, ANONYMOUS), { redisPort });
    const change = async (...args: string[]) => (await weir(...args, '--reason', 'x')).join('\n');
    expect(await change('customer', 'set', 'shop', MASKED, '--limit', '1')).toContain(warning);
    expect(await change('customer', 'block', 'shop', MASKED)).not.toContain(warning);
    expect(await allowed(REQUEST, 1)).toBe(0);
  });

  test('tail names the exemption, and --unmatched lists only a typo', {
    tags: 'slow',
  }, async () => {
    const { tail, send } = await startReplica(buildLimits(body, ANONYMOUS));
    const end = new AbortController();
    onTestFinished(() => end.abort());
    const [all, unmatched]: [string[], string[]] = [[], []];
    const terminal = { ...NO_TERMINAL, signal: end.signal };
    const ended = [tail(terminal, all, []), tail(terminal, unmatched, ['--unmatched'])];
    const outside = 'masked_remote_address=192.0.2.7/32 + remote_address=192.0.2.7';
    const sendAll = async (): Promise<number> => {
      for (const request of [REQUEST, outside, `usr=ann + ${outside}`]) await send(request);
      return Math.min(all.length, unmatched.length);
    };
    await until(sendAll, (count) => count >= 3);
    end.abort();
    await Promise.all(ended);
    const allows = form === 'exempt' ? 'exempt' : 'unlimited';
    expect(all.join()).toContain(`${REQUEST}  remote_address=10.0.0.0/8: ${allows}  `);
    expect(unmatched.filter((line) => / shop (?!usr=)/.test(line))).toEqual([]);
  });

  test('explain names the ban of a blocked address, although another limit has counted it', async () => {
    const ban =
      '{ key: remote_address, cidr: [10.6.6.6], rate_limit: { unit: year, requests_per_unit: 0 } }';
    const { weir, send } = await startReplica(buildLimits(body, ANONYMOUS, ban));
    await send('masked_remote_address=10.6.6.6/32');
    expect((await weir('explain', 'shop', '10.6.6.6')).join()).toContain(
      'explains remote_address=10.6.6.6.',
    );
  });

  test('explain names the exemption', async () => {
    const { weir, explain } = await startReplica(buildLimits(body, ANONYMOUS));
    const output = (await weir('explain', 'shop', '10.1.2.3')).join('\n');
    expect(output).toContain(`explains remote_address=10.1.2.3.\nIt also matches ${MASKED}.`);
    expect(output).toContain(form === 'exempt' ? 'exempt: no limit counts' : 'replaces: anonymous');
    expect(await explain(MASKED)).toContain(
      `${label}: if the request also matches remote_address=10.0.0.0/8`,
    );
    expect(await explain('masked_remote_address=192.0.2.7/32')).not.toContain('also matches');
  });
});
