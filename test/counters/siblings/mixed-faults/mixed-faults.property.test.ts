/**
 * Plays steady clients of every algorithm through outages, stalls, a full Redis, a replica's partition, starts and stops.
 * docs/reference/redis-outages.md lists the exceptions, and their sizes in this simulation.
 */
import { expect } from 'vitest';
import { testRounds } from '../../../support/runner/rounds.ts';
import { deriveSeed } from '../../../support/seeded.ts';
import { type Client, play } from './play.ts';
import { generateStory, type Story } from './story.ts';

const STORIES = Number(process.env['OUTAGE_STORIES'] ?? 12);
const STORY_MS_MAX = 30_000;
/** A replica cannot tell which reservation of a sliding window a refund belongs to. In limits, for a whole story. */
const REFUNDING_LOSS_MAX = 0.25;
/** An abuser sends twice its limit, and can get extra quota in each fault. */
const ABUSER_FACTOR_MAX = 1.25;

function findViolation(client: Client, { limit, windowMs, endsAt }: Story): string | null {
  const { kind, algorithm, allowed, rejected } = client;
  if (kind === 'abusing') {
    const due = limit * (endsAt / windowMs + 1);
    return allowed.length > ABUSER_FACTOR_MAX * due ? `got ${allowed.length} of ${due}` : null;
  }
  const mayLose = kind === 'refunding' && algorithm === 'sliding_window';
  const lossMax = mayLose ? REFUNDING_LOSS_MAX * limit : 0;
  return rejected.length > lossMax ? `was rejected at ${rejected.join(', ')} ms` : null;
}

testRounds(
  'clients at 90% of their limit are allowed, abusers are limited, and bills are exact',
  { short: 1, long: STORIES, timeout: STORIES * STORY_MS_MAX },
  async (stories) => {
    for (let round = 1; round <= stories; round += 1) {
      const story = generateStory(deriveSeed(round));
      const { clients, hasLoneStop } = await play(story);
      const violations = clients.flatMap((client) => {
        const { name, billError, strandedError } = client;
        const isBillWrong = !hasLoneStop && billError !== strandedError;
        return [findViolation(client, story), isBillWrong ? `has a bill off by ${billError}` : null]
          .filter((violation) => violation !== null)
          .map((violation) => `${name} ${violation}`);
      });
      expect.soft(violations, JSON.stringify(story)).toEqual([]);
    }
  },
);
