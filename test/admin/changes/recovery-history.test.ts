/** The history and the records after Redis has lost its data. */

import { create } from '@bufbuild/protobuf';
import { createContextValues, type HandlerContext } from '@connectrpc/connect';
import { expect, test } from 'vitest';
import { CALLER } from '../../../src/admin/access/domain-access.ts';
import { createImportService } from '../../../src/admin/api/import-service.ts';
import { writeRecord } from '../../../src/admin/changes/write-record.ts';
import { resolveCustomer } from '../../../src/admin/clients/customer-target.ts';
import { NO_OVERRIDES } from '../../../src/customers/overrides/override-set.ts';
import {
  BeginImportRequestSchema,
  CommitImportRequestSchema,
} from '../../../src/gen/weir/admin/v1/customer_pb.ts';
import { connect, saveRecords } from '../../customers/store/connect.ts';
import { createStore, KEYS, setRecords } from '../../customers/store/fixture.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { compileDomain } from '../../support/rules.ts';
import { AUTHOR, startShop } from '../api/customers/support.ts';
import { createWriteContext } from './write-context.ts';

const RULES = compileDomain('shop', [{ key: 'customer', limit: '5/hour' }]);

test("a domain's history shows the recovery that explains its missing entries", {
  tags: 'slow',
}, async () => {
  const { port: redisPort } = await startOwnRedis();
  const shop = await startShop({ redisPort });
  await shop.update('customer=acme', { plan: 'pro' });
  await connect(redisPort).redis.flushall();
  await shop.update('customer=globex', { plan: 'pro' });
  expect(await shop.call('ListHistory', { domain: 'shop' })).toMatchObject({
    entries: [{ descriptor: 'customer=globex' }, { action: 'redis-restored' }],
  });
});

test('a change that Redis has lost is merged with a later change to another field', async () => {
  const { redis, caller } = connect((await startOwnRedis()).port);
  const [first, second] = [createStore(caller), createStore(caller)];
  const target = resolveCustomer(RULES, 'customer=acme');
  const update = (customerLimits: typeof first, change: object) =>
    writeRecord(
      createWriteContext({ customerLimits }),
      { domain: 'shop', ...AUTHOR },
      { target, change },
      false,
    );
  await update(first, { limits: [{ name: '', amount: '7' }], blocked: true });
  const revert = await saveRecords(redis);
  await update(first, { limits: [{ name: '', amount: '8' }] });
  await revert();
  await update(second, { blocked: false });
  expect(await first.read('shop', ['customer=acme'])).toEqual(['8']);
});

test('a replacing import ends the report of lost records only if its token has every domain', async () => {
  const { redis, caller } = connect((await startOwnRedis()).port);
  await setRecords(createStore(caller), { 'customer=a': '1', 'customer=b': '2' });
  await redis.hdel(KEYS.records, 'shop\ncustomer=b');
  let now = Date.now();
  const store = createStore(caller, { wallNow: () => now });
  await expect(store.sync()).rejects.toThrow('incomplete');
  // No replica restores the records in this time.
  now += 5000;
  const ruleSource = { current: { domains: new Map([['shop', RULES]]) } };
  const withoutReplica = {
    overrides: { set: NO_OVERRIDES, active: { customerLimits: new Map() } },
    replica: { nextRequests: async () => [] },
  };
  const service = createImportService({
    ...createWriteContext({ customerLimits: store }),
    ...withoutReplica,
    customerLimits: store,
    ruleSource,
  } as never);
  for (const domains of [['shop'], undefined]) {
    const values = createContextValues().set(CALLER, {
      name: 'ann',
      role: 'change',
      ...(domains && { domains }),
    });
    const call = { values, requestHeader: new Headers() } as HandlerContext;
    const begin = create(BeginImportRequestSchema, { domain: 'shop', replace: true, ...AUTHOR });
    const { importId = '' } = await service.beginImport(begin, call);
    await service.commitImport(create(CommitImportRequestSchema, { importId }), call);
    expect(store.replicator.copy.lost !== null, `domains: ${domains}`).toBe(domains !== undefined);
  }
});
