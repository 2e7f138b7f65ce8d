/** Greetings and batches over HTTP. The tests pass each list of contacts themselves. */
import type { RequestListener } from 'node:http';
import { expect, onTestFinished, test } from 'vitest';
import { BodyMemory } from '../../../src/admin/http/body-memory.ts';
import { createSiblingsRoute } from '../../../src/admin/http/siblings-route.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { formatContact } from '../../../src/counters/siblings/contact.ts';
import { Siblings } from '../../../src/counters/siblings/siblings.ts';
import {
  createSiblingLog,
  describeUnreachable,
} from '../../../src/service/monitoring/sibling-reports.ts';
import { charge } from '../../contract/charges.ts';
import { startHttpServer } from '../../integration/http-server.ts';
import { createTestLogger } from '../../support/test-logger.ts';

const POLL = { interval: 5 };

function createSiblings() {
  const { logger, lines } = createTestLogger();
  const store = new MemoryCounterStore({ now: Date.now });
  const siblings = new Siblings({ store, now: Date.now, onFailure: createSiblingLog(logger) });
  onTestFinished(() => siblings.close());
  return { siblings, store, lines };
}

/** While `interceptor` is set, it gets the messages instead of the receiver. */
async function startPair() {
  const [sender, receiver] = [createSiblings(), createSiblings()];
  const { inbox } = receiver.siblings;
  const state = { requests: 0, decrypted: 0, interceptor: null as RequestListener | null };
  const route = createSiblingsRoute({
    bodies: new BodyMemory({ bodyBytesMax: 100, totalBytesMax: 8_000_000 }),
    whyNotReady: () => null,
    receiveHits: async (message) => {
      state.decrypted += 1;
      return receiver.siblings.receive(message);
    },
  });
  const { port, address } = await startHttpServer((request, response) => {
    state.requests += 1;
    if (state.interceptor === null) void route(request, response);
    else state.interceptor(request, response);
  });
  const text = formatContact({ host: '127.0.0.1', port, isTls: false, worker: 0, key: inbox.key });
  const list = (times: number, contacts = [text], isServing = true): void => {
    for (let index = 0; index < times; index += 1) sender.siblings.update(contacts, isServing);
  };
  const hit = (key = 'ann'): void => {
    const reading = { ...charge({ key, rule: { tally: null! } }), before: 0, appliedHits: 1 };
    sender.siblings.share(reading, false, Date.now());
  };
  return { ...sender, received: receiver.store, state, address, list, hit };
}

const respondWith =
  (status: number, headers = {}): RequestListener =>
  (_, response) =>
    response.writeHead(status, headers).write('an endless body');

test('a sibling is greeted once, and only by a process that serves', async () => {
  const { siblings, received, state, list, hit } = await startPair();
  list(20, undefined, false);
  hit();
  await expect.poll(() => siblings.batches.delivered, POLL).toBe(1);
  expect([state.requests, received.keyCount]).toEqual([1, 1]);

  const other = await startPair();
  other.list(1);
  other.hit();
  await expect.poll(() => other.siblings.batches.delivered, POLL).toBe(1);
  other.list(50);
  other.hit();
  await expect.poll(() => other.siblings.batches.delivered, POLL).toBe(2);
  expect(other.state.requests).toBe(3);
});

test.each([
  ['a redirect', respondWith(307, { location: '/siblings' }), 'HTTP 307', 'allow TCP port'],
  ['a refusal', respondWith(403), 'HTTP 403', "the replicas' clocks agree"],
  ['a reset', ({ socket }) => socket.destroy(), 'ECONNRESET', 'allow TCP port'],
  ['silence', () => {}, 'no response in 1000 ms', 'allow TCP port'],
] satisfies [string, RequestListener, string, string][])(
  'a listed sibling that answers with %s is reported until it is reached',
  { tags: 'slow' },
  async (_, interceptor, reason, fix) => {
    const { siblings, state, address, lines, list } = await startPair();
    const describe = () => describeUnreachable(siblings.listUnreachable()).map(({ text }) => text);
    state.interceptor = interceptor;
    for (const greetings of [1, 2, 3]) {
      expect([...describe(), ...lines]).toEqual([]);
      // A greeting that waits behind a failing one is lost with it, so the next must follow the failure.
      await expect
        .poll(() => (list(1), state.requests), { interval: 120 })
        .toBeGreaterThanOrEqual(greetings);
    }
    await expect.poll(describe).toEqual([expect.stringContaining(`${address} (${reason}), so`)]);
    expect([...describe(), ...lines]).toEqual([
      expect.stringContaining(fix),
      expect.stringContaining(fix),
    ]);
    state.interceptor = null;
    await expect.poll(() => (list(1), describe())).toEqual([]);
  },
);

test('lost hits are counted and logged once, and are not sent again', {
  tags: 'slow',
}, async () => {
  const { siblings, received, state, lines, list, hit } = await startPair();
  list(1, undefined, false);
  state.interceptor = respondWith(503);
  for (const lost of [1, 2]) {
    hit();
    await expect.poll(() => siblings.batches.lost).toBe(lost);
  }
  state.interceptor = null;
  hit('bob');
  await expect.poll(() => siblings.batches).toEqual({ delivered: 1, lost: 2, full: 0 });
  expect(received.keyCount).toBe(1);
  expect(lines).toEqual([expect.stringContaining('cannot send hits to another replica')]);
});

test('a sibling that has left the list causes no warning, and is forgotten', async () => {
  const { siblings, state, lines, list, hit } = await startPair();
  list(1, undefined, false);
  state.interceptor = respondWith(503);
  list(4, []);
  hit();
  await expect.poll(() => siblings.batches.lost, POLL).toBe(1);
  expect(lines).toEqual([]);
  list(1, []);
  state.interceptor = null;
  // A sibling that returns is new, so it is greeted at once, without the pause that follows a failure.
  list(1);
  hit();
  await expect.poll(() => siblings.batches.delivered, POLL).toBe(1);
  expect(state.requests).toBe(3);
});

test('the route decrypts no large message, and few that are forged', { tags: 'slow' }, async () => {
  const { state, address } = await startPair();
  const post = async (bytes: number) =>
    (await fetch(`http://${address}/siblings`, { method: 'POST', body: Buffer.alloc(bytes, 1) }))
      .status;
  expect([await post(512 * 1024 + 1), state.decrypted]).toEqual([413, 0]);
  const statuses: number[] = [];
  while (!statuses.includes(429))
    statuses.push(...(await Promise.all(Array.from({ length: 50 }, () => post(100)))));
  expect(state.decrypted).toBeGreaterThanOrEqual(100);
  expect(statuses.filter((status) => status === 403)).toHaveLength(state.decrypted);
  await expect.poll(() => post(100)).toBe(403);
});
