/** What a process reports to the usage journal, and what a listing reads from it, on a real Redis. */
// @module-tag slow
import { describe, expect, test, vi } from 'vitest';
import { sumInheritedUsage } from '../../../src/customers/usage/inherited-usage.ts';
import { addRecord, type Records } from '../../../src/customers/usage/journal.ts';
import type { JournalWriter } from '../../../src/customers/usage/journal-writer.ts';
import { buildGroup } from '../../contract/charges.ts';
import { freePort } from '../../support/free-ports.ts';
import { parseTestDescriptors } from '../../support/limits-text.ts';
import { compileDomain } from '../../support/rules.ts';
import { interceptReplies } from './replies.ts';
import {
  BLOG,
  createPeriod,
  HOUR_MS,
  KEY,
  NOW,
  SHOP,
  setUp,
  startWriter,
  toSettings,
} from './writer-fixture.ts';

describe('a writer', () => {
  test("adds each allowed, rejected and refunded hit once to its period's total", async () => {
    const { writer, memory, record, read } = await setUp();
    record('allowed', 1);
    record('rejected', 2);
    // Without a request ID, a write adds nothing to the 8 witnesses and its own counter.
    expect(memory.keyCount).toBe(8 + 2);
    record('estimated', 100);
    record('allowed', 0, '', BLOG);
    record('allowed', 100, '', createPeriod('x'.repeat(300), true));
    await writer.report();
    expect(await read()).toEqual(['total 0..3600 3']);

    record('refunded', 4);
    for (const requestId of ['a', 'a', 'b']) record('allowed', 8, requestId);
    record('allowed', 5, '', BLOG);
    const onComplete = vi.fn();
    const repeat = { ...buildGroup([SHOP.createCharge('allowed', 'ann', 100)]), isRepeat: true };
    for (const group of [repeat, buildGroup([], { requestId: 'c' })])
      writer.charge([group], { onComplete });
    await Promise.all([writer.report(), writer.report()]);
    await writer.report();
    expect(await read()).toEqual(['total 0..3600 23', 'total 0..3600 5']);
    expect(onComplete).toHaveBeenCalledTimes(2);
  });

  test('counts a retry once although the store does not say that it skipped it', async () => {
    const { writer, state, record, read } = await setUp();
    state.hidesRetries = true;
    for (const requestId of ['a', 'a', 'b']) record('allowed', 8, requestId);
    await writer.report();
    expect(await read()).toEqual(['total 0..3600 16']);
  });

  test('does not leave with a repeated report, which lacks its latest hits', async () => {
    const { writer, redis, record, read } = await setUp();
    await writer.report();
    interceptReplies('EVALSHA', (count) => count <= 2 && Promise.reject(new Error('lost')));
    record('allowed', 1);
    await writer.report();
    record('allowed', 2);
    expect([await writer.leave(), await writer.leave()]).toEqual([false, true]);
    expect(await read(60_000)).toEqual(['total 0..3600 3']);
    writer.close();
    // The clock, the listing and this test remain.
    await expect.poll(() => redis.info('clients')).toContain('connected_clients:3\r');
  });

  test('joins unrecorded hits of a period, but not with a gap of unknown size', async () => {
    const { writer, redis, read, moveTo } = await setUp();
    writer.addUnrecorded(SHOP, NOW - 1000, 2);
    writer.addUnrecorded(createPeriod('x'.repeat(300), true), NOW, 100);
    await moveTo(2000);
    writer.addUnrecorded(SHOP, NOW, 3);
    writer.addUnrecorded(SHOP, NOW, 0);
    await writer.report();
    expect(await read(2000)).toEqual(['unrecorded_hits -1..2 5', 'unrecorded_hits 0..2 0']);
    // Replicas of the previous release add to the same field.
    expect(await redis.hget(KEY, `unrecorded_hits ${SHOP.name}`)).toContain(',5,');
  });

  test('withholds its totals and cannot leave until the hits of an outage are replayed', async () => {
    const { writer, state, record, read, moveTo } = await setUp();
    state.isReplaying = true;
    record('allowed', 1);
    state.isDown = true;
    // A read is not replayed.
    record('terms', 0);
    await writer.report();
    record('allowed', 2, 'id');
    await moveTo(10_000);
    expect(await writer.leave()).toBe(false);
    expect(await read(10_000)).toEqual(['total 0..3600 1', 'unflushed_hits -3..10 0']);
    state.isReplaying = false;
    expect(await writer.leave()).toBe(true);
    expect(await read(60_000)).toEqual(['total 0..3600 3']);
  });

  test('leaves only after its last write, and reports nothing once it is closed', async () => {
    const { writer, state, record, read } = await setUp();
    state.held = [];
    record('allowed', 1);
    expect(await writer.leave()).toBe(false);
    for (const reply of state.held.splice(0)) reply();
    const report = writer.report();
    expect(await writer.leave()).toBe(true);
    await report;
    writer.close();
    await writer.report();
    expect(await read(60_000)).toEqual(['total 0..3600 1']);
  });

  test('names a refusal but not an outage, and then reports every hit once', async () => {
    const { writer, redis, record, read } = await setUp();
    await writer.report();
    await redis.config('SET', 'requirepass', 'secret');
    await redis.call('CLIENT', 'KILL', 'TYPE', 'normal');
    for (const hits of [1, 2]) {
      record('allowed', hits);
      expect([await writer.leave(), writer.failure]).toEqual([false, null]);
    }
    await redis.acl('SETUSER', 'default', 'nopass', '-evalsha');
    expect([await writer.leave(), writer.failure]).toEqual([
      true,
      expect.stringContaining('NOPERM'),
    ]);
    await redis.acl('SETUSER', 'default', '+evalsha');
    expect([await writer.leave(), writer.failure]).toEqual([true, null]);
    expect(await read(60_000)).toEqual(['total 0..3600 3']);
  });

  test('counts a report once although its reply was lost', async () => {
    const { writer, record, read } = await setUp();
    await writer.report();
    interceptReplies('EVALSHA', (count) => count === 1 && Promise.reject(new Error('lost')));
    record('allowed', 1);
    await writer.report();
    expect(writer.failure).toBe('lost');
    record('allowed', 2);
    await writer.leave();
    expect(await read()).toEqual(['total 0..3600 3']);
  });

  test('that cannot reach Redis may leave only if Redis does not know it and misses nothing', async () => {
    const { writer: known, redis } = await setUp();
    await known.report();
    const port = await freePort();
    const [idle, used, incomplete] = [startWriter(port), startWriter(port), startWriter(port)];
    // A process reports before its first request.
    await Promise.all([idle, used, incomplete].map(({ writer }) => writer.report()));
    used.record('terms', 0);
    incomplete.writer.addUnrecorded(SHOP, NOW, 1);
    await redis.config('SET', 'requirepass', 'secret');
    await redis.call('CLIENT', 'KILL', 'TYPE', 'normal');
    const writers = [idle.writer, used.writer, incomplete.writer, known];
    expect(await Promise.all(writers.map((writer) => writer.leave()))).toEqual([
      true,
      false,
      false,
      false,
    ]);
  });

  test('creates no journal if its search for earlier usage fails or is cut short', async () => {
    const { writer, redis } = await setUp();
    interceptReplies('SCAN', (count) =>
      count === 1 ? Promise.reject(new Error('lost')) : writer.close(),
    );
    for (let attempt = 0; attempt < 2; attempt += 1) {
      await writer.report();
      expect([writer.failure, await redis.exists(KEY)]).toEqual([null, 0]);
    }
  });

  test('sets its witnesses once, and again whenever Redis was emptied', async () => {
    const { writer, memory, redis, record } = await setUp();
    const charge = vi.spyOn(memory, 'charge');
    const writes: number[] = [];
    for (const isEmptied of [false, false, true, false, true]) {
      if (isEmptied) await redis.flushall();
      await writer.report();
      record('allowed', 1);
      writes.push(
        charge.mock.calls
          .splice(0)
          .filter(([[group]]) => group?.charges[0]?.key.includes('witness')).length,
      );
    }
    expect(writes).toEqual([1, 0, 1, 0, 1]);
  });

  test("keeps a crash's gap for 1.25 times the longest retention of any domain", async () => {
    const { writer, port, read, moveTo } = await setUp();
    const compile = (domain: string, keptPeriods: number) => {
      const file = `domain: ${domain}\ndescriptors:
  - { key: ip, rate_limit: { unit: year, requests_per_unit: 1 } }
  - { key: user, rate_limit: { unit: hour, requests_per_unit: 1, keep_periods: ${keptPeriods} } }`;
      return [domain, compileDomain(domain, parseTestDescriptors(file))] as const;
    };
    const domains = new Map([compile('shop', 3), compile('blog', 1)]);
    writer.extendRetention({ version: 1, domains, brokenDomains: new Set() });
    await startWriter(port).writer.report();
    await moveTo(10_000);
    await writer.leave();
    // The current hour and 3 kept ones, times 1.25.
    expect(await read(10_000 + 5 * HOUR_MS - 1)).toEqual(['unflushed_hits -3..10 0']);
    expect(await read(10_000 + 5 * HOUR_MS)).toEqual([]);
  });

  test('merges further records into one gap when it holds 5,000', () => {
    const records: Records = new Map();
    for (let index = 0; index < 5002; index += 1)
      addRecord(records, `total ${index}`, [index, index, 1, index]);
    addRecord(records, 'total 7', [8, 6, 1, 6]);
    expect([records.size, records.get('total 7')]).toEqual([5001, [7, 7, 2, 7]]);
    expect(records.get('unverified full')).toEqual([5000, 5001, 2, 5001]);
  });
});

describe('a listing', () => {
  test('notes the time before the first report, and a process that is silent for over 3 s', async () => {
    const { writer, journal, read } = await setUp();
    const partial = { kind: 'partial_period', id: '', from: 0, hits: 0 };
    expect(await journal.read(NOW + 1)).toEqual([{ ...partial, to: NOW + 1 }]);
    await writer.report();
    expect(await journal.read(NOW + 3000)).toEqual([{ ...partial, to: NOW }]);
    expect(await read(3001)).toEqual(['unflushed_hits -3..3.001 0']);
  });

  test('reads a large journal completely, notes a denied one, and fails on a broken one', async () => {
    const { redis, journal, read } = await setUp();
    const fields = Array.from({ length: 1200 }, (_, index) => [`total ${index}`, '[0,0,1,0]']);
    await redis.hset(KEY, ...fields.flat());
    expect(await read()).toHaveLength(1200);
    await redis.set(KEY, 'text');
    await expect(read()).rejects.toMatchObject({ code: 'unavailable' });
    await redis.acl('SETUSER', 'default', '-hscan');
    expect(await journal.read(NOW)).toEqual([
      { kind: 'unverified', id: '', from: 0, to: NOW, hits: 0 },
    ]);
  });

  test('notes a restart that no process has seen yet', async () => {
    const { writer, redis, read } = await setUp();
    await writer.leave();
    const state = JSON.parse((await redis.hget(KEY, 'state')) as string);
    await redis.hset(KEY, 'state', JSON.stringify({ ...state, runId: 'earlier' }));
    expect(await read(5000)).toEqual(['redis_restarted 0..5 0']);
  });

  // The deadline passes during the second read.
  test.each([
    { kind: 'unflushed_hits', ageMs: 2999, closesAfterRead: 1, isListed: false },
    { kind: 'redis_restarted', ageMs: 0, closesAfterRead: 1, isListed: false },
    { kind: 'redis_restarted', ageMs: 0, closesAfterRead: 2, isListed: true },
    { kind: 'unflushed_hits', ageMs: 3000, closesAfterRead: 1, isListed: true },
    { kind: 'data_loss', ageMs: 0, closesAfterRead: 1, isListed: true },
  ])(
    'briefly waits for a recent gap that may close: %j',
    async ({ kind, ageMs, closesAfterRead, isListed }) => {
      const { redis, deadline, read } = await setUp();
      const timeout = new AbortController();
      deadline.mockReturnValue(timeout.signal);
      await redis.hset(KEY, `${kind} a`, `[0,${NOW - ageMs},0,0]`);
      interceptReplies('HSCAN', async (count) => {
        if (count === closesAfterRead) await redis.del(KEY);
        if (count === 2) timeout.abort();
      });
      expect(await read()).toHaveLength(Number(isListed));
    },
  );
});

describe('the usage of a release without a journal', () => {
  const formatKey = (kind: string, hoursAgo: number, rest = 'h4:shop,4:user=ann'): string =>
    `p:usage,${kind},${(NOW - hoursAgo * HOUR_MS) / 1000},${rest}`;
  const WITNESS = 'p:weir:usage-witness:3';

  async function setUpUpgrade(customers = 0, hoursAgo = 2) {
    const { redis, port, writer, journal } = await setUp();
    const keys = Array.from(
      { length: customers },
      (_, index) => `${formatKey('allowed', hoursAgo)}${index}`,
    );
    if (customers > 0) await redis.mset(keys.flatMap((key) => [key, '1']));
    const sum = (signal = new AbortController().signal) =>
      sumInheritedUsage(toSettings(port), 'p:', NOW, signal);
    const sumHits = async (signal?: AbortSignal) =>
      [...(await sum(signal)).values()].map(([, , hits]) => hits).toSorted((a, b) => a - b);
    return { redis, writer, journal, sum, sumHits };
  }

  test('is added up by domain and period, unless a witness shows that a journal existed', async () => {
    const { redis, sum, sumHits } = await setUpUpgrade(600);
    await redis.mset({
      [formatKey('rejected', 2)]: 10,
      [formatKey('refunded', 2)]: 20,
      [formatKey('allowed', 0)]: 3,
      [formatKey('allowed', 2, 'h4:blog,4:user=ann')]: 4,
      [formatKey('estimated', 2)]: 1000,
      'p:usage,allowed,soon,h4:shop,4:user=ann': 1000,
      [formatKey('allowed', 2, 'ocal[mars/olympus]4:shop,4:user=ann')]: 1000,
      [formatKey('allowed', 2, 'text')]: 1000,
    });
    // SCAN may return a key twice.
    interceptReplies('SCAN', (_, reply) =>
      (reply as [string, string[]])[1].push(formatKey('rejected', 2)),
    );
    expect(await sumHits()).toEqual([3, 4, 630]);
    const expiry = NOW + 2 * HOUR_MS;
    expect((await sum()).get(`total ${SHOP.name}${expiry}`)).toEqual([
      NOW,
      NOW + HOUR_MS,
      3,
      expiry,
    ]);
    await redis.set(WITNESS, 1);
    expect(await sumHits()).toEqual([]);
  });

  test('is continued by the journal, without a gap', async () => {
    const { writer, journal } = await setUpUpgrade(3, 0);
    await writer.report();
    expect(await journal.read(NOW)).toMatchObject([{ kind: 'total', hits: 3 }]);
  });

  test('omits periods that a refund may still change, once a process records usage', async () => {
    const { redis, sumHits } = await setUpUpgrade(1);
    await redis.set(formatKey('allowed', 1), 1000);
    interceptReplies('SCAN', () => redis.set(WITNESS, 1));
    expect(await sumHits()).toEqual([1]);
  });

  test('is searched for a final period to its last key, although a process records usage', async () => {
    const { redis, sumHits } = await setUpUpgrade(600, 0);
    interceptReplies('SCAN', async (_, reply) => {
      const [cursor, keys] = reply as [string, string[]];
      await redis.set(WITNESS, 1);
      // Only this gives a key a certain place in the scan.
      if (cursor !== '0') return;
      await redis.set(formatKey('allowed', 2), 7);
      keys.push(formatKey('allowed', 2));
    });
    expect(await sumHits()).toEqual([7]);
  });

  test('is a lower bound beyond 200,000 counters', async () => {
    const { redis, sumHits } = await setUpUpgrade();
    const script = "for n = 1, 201000 do redis.call('SET', ARGV[1] .. n, 1) end";
    await redis.eval(script, 0, formatKey('allowed', 2));
    // The scan finishes its page, which has a few hundred keys.
    expect(await sumHits()).toEqual([
      expect.toSatisfy((hits: number) => hits >= 200_000 && hits < 201_000),
    ]);
  });

  test('is read no further than needed after a stop, a witness or a denied scan', async () => {
    const { redis, sumHits } = await setUpUpgrade(600);
    const isOnePage = [expect.toSatisfy((hits: number) => hits >= 200 && hits < 600)];
    expect(await sumHits(AbortSignal.abort())).toEqual(isOnePage);
    interceptReplies('SCAN', () => redis.set(WITNESS, 1));
    expect(await sumHits()).toEqual(isOnePage);
    await redis.del(WITNESS);
    await redis.acl('SETUSER', 'default', '-scan');
    expect(await sumHits()).toEqual([]);
    await redis.set(WITNESS, 'text');
    await expect(sumHits()).rejects.toMatchObject({ code: 'unavailable' });
    await expect.poll(() => redis.info('clients')).toContain('connected_clients:2\r');
  });
});

describe('a handover', () => {
  /** `writer` has reported 1 hit, and has 2 more from an outage. */
  async function setUpStop() {
    const stopping = await setUp();
    stopping.record('allowed', 1);
    await stopping.writer.report();
    stopping.record('allowed', 2);
    return stopping;
  }
  const sendTo = (receiver: JournalWriter) => async (report: object) =>
    receiver.takeOver(JSON.parse(JSON.stringify(report)));

  test("keeps the stopped process's note until the sibling has replayed its hits", async () => {
    const { writer, port, read } = await setUpStop();
    const sibling = startWriter(port);
    sibling.state.isReplaying = true;
    await writer.handOver(sendTo(sibling.writer));
    expect(await writer.leave()).toBe(true);
    await sibling.writer.report();
    const gap = 'unflushed_hits -3..10 0';
    // One gap is the sibling's own.
    expect(await read(10_000)).toEqual(['total 0..3600 1', gap, gap]);
    sibling.state.isReplaying = false;
    expect(await sibling.writer.leave()).toBe(true);
    expect(await read(60_000)).toEqual(['total 0..3600 3']);
  });

  test.each([1, 2, 3, 4])('counts each total once if reply %i is lost', async (lostReply) => {
    const { writer, port, read } = await setUpStop();
    const sibling = startWriter(port);
    await writer.handOver(sendTo(sibling.writer));
    interceptReplies(
      'EVALSHA',
      (count) => count === lostReply && Promise.reject(new Error('lost')),
    );
    await sibling.writer.report();
    expect(await sibling.writer.leave()).toBe(true);
    expect(await read(60_000)).toEqual(['total 0..3600 3']);
  });

  test('passes through a sibling that stops too', async () => {
    const { writer, port, read } = await setUpStop();
    const [second, third] = [startWriter(port), startWriter(port)];
    await second.writer.report();
    second.record('allowed', 4);
    await writer.handOver(sendTo(second.writer));
    await second.writer.handOver(sendTo(third.writer));
    expect(await third.writer.leave()).toBe(true);
    expect(await read(60_000)).toEqual(['total 0..3600 7']);
  });

  test('that is declined leaves the report with its process', async () => {
    const { writer, read } = await setUpStop();
    await writer.handOver(async () => false);
    expect(await writer.leave()).toBe(true);
    expect(await read(60_000)).toEqual(['total 0..3600 3']);
  });

  test('of an invalid report, or beyond 4 MiB, is declined', async () => {
    const { writer } = await setUp();
    const build = (record: unknown[], field = 'total a') => ({
      process: 'f'.repeat(16),
      parts: [[1, [[field, record]]]],
    });
    const large = () => build([0, 0, 1, 0], `total ${'a'.repeat(3_000_000)}`);
    const reports = [null, build([0, 0, '1', 0]), build([0, 0, 1, 0], 'state'), large(), large()];
    expect(reports.map((report) => writer.takeOver(report))).toEqual([
      false,
      false,
      false,
      true,
      false,
    ]);
  });
});
