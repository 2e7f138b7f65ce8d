/** Questions over HTTP: who is asked, and whose answer counts. */
import { expect, onTestFinished, test } from 'vitest';
import { BodyMemory } from '../../../src/admin/http/body-memory.ts';
import { createSiblingsRoute } from '../../../src/admin/http/siblings-route.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { parseBatches } from '../../../src/counters/siblings/batch.ts';
import { formatContact, parseContact } from '../../../src/counters/siblings/contact.ts';
import { Siblings } from '../../../src/counters/siblings/siblings.ts';
import { startHttpServer } from '../../integration/http-server.ts';

const QUESTION = { replica: 'weir-a', isCutOff: false };
/** A stopped clock keeps a stall from making a message too old. */
const now = (): number => 0;

function createSiblings(): Siblings {
  const siblings = new Siblings({
    store: new MemoryCounterStore({ now }),
    now,
    onFailure: () => {},
  });
  onTestFinished(() => siblings.close());
  return siblings;
}

/** Each worker gives its answer, or has exited if that is null. */
async function startReplica(
  answers: readonly (boolean | null)[],
  whyNotReady: string | null = null,
) {
  const workers = answers.map((answer) =>
    Object.assign(createSiblings(), { answer: () => answer }),
  );
  const route = createSiblingsRoute({
    bodies: new BodyMemory({ bodyBytesMax: 100, totalBytesMax: 8_000_000 }),
    whyNotReady: () => whyNotReady,
    receiveHits: async (message, worker) =>
      answers[worker] === null ? 'refused' : workers[worker]!.receive(message),
  });
  const { port } = await startHttpServer((request, response) => void route(request, response));
  return workers.map(({ inbox: { key } }, worker) =>
    formatContact({ host: '127.0.0.1', port, isTls: false, worker, key }),
  );
}

function createAsker(contacts: readonly string[]) {
  const asker = createSiblings();
  asker.update(contacts, false);
  return { asker, ask: () => asker.findWitnesses(QUESTION) };
}

test('counts each other replica once, and only a ready one with Redis as a witness', async () => {
  const [own = '', ...ownWorkers] = await startReplica([true, true]);
  const { asker, ask } = createAsker([
    ...ownWorkers,
    ...(await startReplica([true, true, true])),
    ...(await startReplica([false])),
    ...(await startReplica([true], 'draining')),
  ]);
  asker.ownContact = parseContact(own);
  await expect.poll(ask).toEqual({ others: 3, witnesses: 1 });
  expect(asker.batches).toEqual({ delivered: 0, lost: 0, full: 0 });
});

test("asks a replica's next worker once one has failed", async () => {
  const { ask } = createAsker(await startReplica([null, true]));
  expect(await ask()).toEqual({ others: 1, witnesses: 0 });
  await expect.poll(ask).toEqual({ others: 1, witnesses: 1 });
});

test.each([200, 204])('another program that answers with %i is no witness', async (status) => {
  const { port } = await startHttpServer((_, response) => void response.writeHead(status).end());
  const contact = { host: '127.0.0.1', port, isTls: false, worker: 0, key: Buffer.alloc(16) };
  expect(await createAsker([formatContact(contact)]).ask()).toEqual({ others: 1, witnesses: 0 });
});

test.each([
  [QUESTION, true],
  [null, false],
  [{ replica: 'weir-a' }, false],
  [{ ...QUESTION, replica: 'a'.repeat(261) }, false],
])('the question %j is valid: %s', (question, isValid) => {
  const text = JSON.stringify([{ sentAt: 0, sections: [], question }]);
  expect(parseBatches(text) !== null).toBe(isValid);
});
