/** The tests that every general-purpose client runs with every recipe. */
import { expect, test } from 'vitest';
import type { Gateway } from './gateway.ts';
import { type Recipe, shortenWindows } from './recipes.ts';

/** What the client's user sees. */
export interface Reply {
  readonly status: number;
  readonly message: string;
  readonly delaySeconds: number | null;
}

export interface Client extends AsyncDisposable {
  /** Sends the recipe's sample once. If the sample is concurrent, an allowed request stays in flight. */
  send(): Promise<Reply>;
  /** Sends the sample with up to two retries, in the client's usual way. Returns the last status. */
  sendWithRetries(): Promise<number>;
  /** Ends the requests in flight. */
  release(): Promise<void> | void;
}

export interface ClientKind {
  connect(recipe: Recipe): Client | Promise<Client>;
  /** Converts an HTTP status to the status that this client shows. */
  convertStatus?(status: number): number;
}

/** A slow machine can miss several short windows before two requests share one. */
const REQUESTS_MAX = 100;

/** The longest delay that a quota may ask for. A reservation's rejection asks for 2 s. */
const QUOTA_DELAY_SECONDS_MAX = 2;

const canWait = ({ isQuota, sample }: Recipe): boolean => !isQuota && sample.allowed > 0;

/** Returns the recipes that the gateway needs for `testPairs`. */
export const listVariants = (recipes: readonly Recipe[]): Recipe[] => [
  ...recipes,
  ...recipes.filter(canWait).map(shortenWindows),
];

function expectExplanation({ message, delaySeconds }: Reply, { isQuota, sample }: Recipe): void {
  if (isQuota) {
    expect(delaySeconds ?? 0).toBeLessThanOrEqual(QUOTA_DELAY_SECONDS_MAX);
    expect(message).toMatch(/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ/);
  } else if (sample.allowed === 0) expect(message).toContain('blocked');
  else {
    expect(delaySeconds).toBeGreaterThan(0);
    expect(message).toContain(`Retry in ${delaySeconds} s`);
  }
}

export function testPairs(gateway: Gateway, recipes: readonly Recipe[], kind: ClientKind): void {
  const { connect, convertStatus = (status: number) => status } = kind;

  test.each(recipes)('$title: allows the limit, and explains the rejection', async (recipe) => {
    const { allowed, status, isReported } = recipe.sample;
    await using client = await connect(recipe);
    for (let sent = 0; sent < allowed; sent++) {
      const reply = await (isReported ? gateway.withReport(() => client.send()) : client.send());
      expect(reply.status, `request ${sent + 1}`).toBe(convertStatus(status));
    }
    const rejection = await client.send();
    expect(rejection.status).toBe(convertStatus(429));
    expectExplanation(rejection, recipe);
    // The period is as printed, so a client that waited for its end would outlast the test.
    if (recipe.isQuota && recipe.kind !== 'llm')
      expect(await client.sendWithRetries()).toBe(convertStatus(429));
    await client.release();
    await gateway.waitUntilIdle();
  });

  async function waitAndSucceed(recipe: Recipe): Promise<void> {
    await using client = await connect(shortenWindows(recipe));
    let sent = 0;
    while ((await client.send()).status !== convertStatus(429))
      expect(++sent, recipe.title).toBeLessThan(REQUESTS_MAX);
    await client.release();
    const status = await client.sendWithRetries();
    expect.soft(status, recipe.title).toBe(convertStatus(recipe.sample.status));
  }

  // The recipes share one test, so that their delays overlap.
  test('every recipe allows a client that waits as long as it was told to', async () => {
    await Promise.all(recipes.filter(canWait).map(waitAndSucceed));
    await gateway.waitUntilIdle();
  });
}
