/** Replicas of both releases order webhook events by each other's history entries. */
import { expect, test } from 'vitest';
import { callMethod } from '../../admin/api/call-method.ts';
import { AUTHOR, SHOP, startShop } from '../../admin/api/customers/support.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithReleased, PREVIOUS_RELEASE } from '../../support/programs.ts';
import { startService } from '../../support/service.ts';

describeWithReleased(PREVIOUS_RELEASE, 'an event that creates no record', (main) => {
  test('is listed by the other release, and makes it skip an older event', async () => {
    const { port: redisPort } = await startOwnRedis();
    const current = await startShop({ redisPort });
    const env = { ADMIN_PORT: String(await freePort()) };
    await using _ = await startService({ files: { 'shop.yaml': SHOP }, redisPort, main, env });
    const old = `http://127.0.0.1:${env.ADMIN_PORT}`;
    for (const [descriptor, writer, reader, entry] of [
      ['customer=a', current.url, old, { action: 'customer-set' }],
      ['customer=b', old, current.url, { title: 'Event recorded' }],
    ] as const) {
      const target = { domain: 'shop', descriptor };
      const send = (url: string, plan: string, ageMs: number) => {
        const eventTime = new Date(Date.now() - ageMs).toISOString();
        const request = { ...target, ...AUTHOR, change: { plan }, eventTime };
        return callMethod(url, 'UpdateCustomer', request);
      };
      await send(writer, '', 60_000);
      expect((await callMethod(reader, 'ListHistory', target)).body).toMatchObject({
        entries: [entry],
      });
      expect((await send(reader, 'pro', 600_000)).body).toMatchObject({ skipped: true });
      expect((await send(reader, 'pro', 0)).body).toMatchObject({ after: { plan: 'pro' } });
    }
  });
});
