/** What the upgrade guide says about a dated record and a replica of the previous release. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { METERED, startSeller } from '../../customers/plans-rig.ts';
import { connect } from '../../customers/store/connect.ts';
import { KEYS } from '../../customers/store/rig.ts';
import { runAdminCli } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithReleased } from '../../support/parts.ts';
import { startService } from '../../support/service.ts';

describeWithReleased('0.5.0', 'a dated record', (main) => {
  test('applies without its dated values, which last until that release changes the record', async () => {
    const shop = await startSeller();
    await shop.set('--plan basic');
    const undatedBackup = await shop.run('customer export shop');
    await shop.set('--limit tokens=+5 --until period-end');
    await shop.set('--plan pro --until period-end', 'trial');
    const env = { ADMIN_PORT: String(await freePort()) };
    const { redisPort } = shop;
    await using _ = await startService({ files: { 'shop.yaml': METERED }, redisPort, main, env });
    const runOld = async (line: string) => (await runAdminCli(env, line.split(' '))).join('\n');
    expect(await runOld('customer get shop customer=acme')).toContain(' 300/month');
    expect(await runOld('customer get shop customer=trial')).toContain(' 100/month');

    // An import of this size rewrites the whole table from the old replica's memory.
    const rows = Array.from({ length: 1100 }, (_row, index) => `customer=c${index},pro,,,no,\n`);
    const file = join(
      createLimitsDirectory({ 'a.csv': `${undatedBackup}\n${rows.join('')}` }),
      'a.csv',
    );
    expect(await runOld(`customer import shop ${file} --reason r`)).toContain(
      '0 changed, 1 unchanged',
    );
    expect(await connect(redisPort).redis.hlen(KEYS.records)).toBe(1102);
    expect(await shop.run('history shop')).not.toContain('redis-restored');
    await shop.get('customer=acme');
    expect([await shop.readLimit(), await shop.readLimit('trial')]).toEqual([305, 1000]);

    expect(
      await runOld('customer set shop customer=acme --plan pro --until period-end --reason r'),
    ).toMatch(/^1\n/);
    await runOld('customer set shop customer=acme --limit requests=1 --reason r');
    expect(await shop.get('customer=acme')).toMatchObject({
      customer: { summary: 'plan basic, requests=1' },
    });
  });
});

describeWithReleased('0.6.0', 'two dated plans', (main) => {
  test('open from its records, and leave that release with the scheduled plan', async () => {
    const shop = await startSeller();
    const env = { ADMIN_PORT: String(await freePort()) };
    const { redisPort } = shop;
    await using _ = await startService({ files: { 'shop.yaml': METERED }, redisPort, main, env });
    const runOld = async (line: string) => (await runAdminCli(env, line.split(' '))).join('\n');
    const setOld = (flags: string) => runOld(`customer set shop customer=acme --reason r ${flags}`);
    const END = '2099-01-01T00:00:00Z';
    const expectRecord = async (summary: string): Promise<void> =>
      expect(await shop.get('customer=acme')).toMatchObject({ customer: { summary } });
    await setOld('--plan basic --billing-day 15');
    await setOld(`--plan pro --limit tokens=+5 --until ${END}`);
    const [trial, topUp] = [`plan pro until ${END}`, `tokens=+5 until ${END}`];
    await expectRecord(`plan basic, billing day 15, ${trial}, ${topUp}`);

    // The history of 0.6.0 does not say which of the plans a change has set.
    const eventTime = new Date(Date.now() - 60_000).toISOString();
    expect(await shop.hook({ plan: 'basic', until: END }, { eventTime })).toMatchObject({
      skipped: true,
    });
    await shop.set(`--unset plan --from ${END}`);
    await expectRecord(`plan basic, billing day 15, ${trial}, no plan from ${END}, ${topUp}`);
    expect(await shop.readLimit()).toBe(1005);
    const old = await runOld('customer get shop customer=acme');
    expect(old).toContain(`no plan from ${END}`);
    expect(old).toContain(' 305/month');
    expect(await shop.run('history shop')).not.toContain('redis-restored');

    await setOld('--limit requests=1');
    await expectRecord(`plan basic, requests=1, billing day 15, no plan from ${END}, ${topUp}`);
  });
});
