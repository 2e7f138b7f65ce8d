/**
 * A child process that charges limits over several connections. It receives its task from the parent, and reports how
 * many requests were allowed.
 */
import { once } from 'node:events';
import { RedisCounterStore } from '../../../src/counters/redis/redis-counter-store.ts';
import { createWorld, summarize } from '../../limiter/world.ts';
import type { TestDescriptor } from '../../support/rules.ts';

export interface CallerTask {
  /** The Redis port on loopback. */
  readonly port: number;
  readonly descriptors: readonly TestDescriptor[];
  /** Each connection sends each request `times` times. */
  readonly requests: readonly string[];
  readonly times: number;
  readonly connections: number;
}

/** The number of times that each request was allowed. */
export type AllowedCounts = readonly number[];

/** Starting several processes at once can be slow. */
const LONG_TIMEOUTS = {
  timeoutMs: 60_000,
  silenceMaxMs: 60_000,
  connectTimeoutMs: 60_000,
  startMaxMs: 60_000,
};

const sendToParent = (message: unknown): void => {
  process.send?.(message);
};

// Exit together with the test process.
process.once('disconnect', () => process.exit());
const [{ port, descriptors, requests, times, connections }] = (await once(process, 'message')) as [
  CallerTask,
];
const stores = Array.from(
  { length: connections },
  () =>
    new RedisCounterStore({
      address: { host: '127.0.0.1', port },
      keyFormat: 'exact',
      ...LONG_TIMEOUTS,
    }),
);
await Promise.all(stores.map((store) => store.start()));
sendToParent('ready');
await once(process, 'message');
const allowed = requests.map(() => 0);
const failures = new Set<string>();
const sendRequests = async (store: RedisCounterStore): Promise<void> => {
  const world = createWorld(descriptors, { store });
  for (let time = 0; time < times; time += 1) {
    const responses = await Promise.all(requests.map((request) => world.askLater(request)));
    for (const [index, response] of responses.entries()) {
      if ('kind' in response) failures.add(response.text);
      else if (summarize(response).startsWith('OK'))
        allowed[index] = (allowed[index] as number) + 1;
    }
  }
};
await Promise.all(stores.map(sendRequests));
sendToParent(failures.size === 0 ? allowed : [...failures]);
await Promise.all(stores.map((store) => store.close()));
process.disconnect!();
