/** Ledger invariants for any sequence of commands, including duplicates. */
import { describe, expect, test } from 'vitest';
import { MalformedBytes } from '../../../src/quota/ledger/bytes.ts';
import type { Command, CommandOutcome } from '../../../src/quota/ledger/command.ts';
import { decodeCommand, encodeCommand } from '../../../src/quota/ledger/command-codec.ts';
import { Ledger } from '../../../src/quota/ledger/ledger.ts';
import { decodeLedger, encodeLedger, hashLedger } from '../../../src/quota/ledger/ledger-codec.ts';
import { computeOutstanding } from '../../../src/quota/ledger/share.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { fc } from '../../support/seeded.ts';
import { advanceTime, type RawCommand, rawCommand, resolveCommand } from './support/commands.ts';
import { LedgerModel } from './support/ledger-model.ts';

const rawCommands = fc.array(rawCommand, { minLength: 1, maxLength: 150, size: 'max' });

async function forAnyCommands(numRuns: number, check: (list: RawCommand[]) => void): Promise<void> {
  await fc.assert(fc.property(rawCommands, check), { numRuns });
}

interface Step {
  readonly command: Command;
  readonly outcome: CommandOutcome;
}

/** Applies the commands, calling `onStep` after each. */
function play(
  list: readonly RawCommand[],
  ledger: Ledger,
  onStep?: (step: Step) => void,
): Command[] {
  let ts = 1_000_000;
  return list.map((raw) => {
    ts = advanceTime(ts, raw);
    const command = resolveCommand(raw, ledger, ts);
    const outcome = ledger.apply(command, 1);
    onStep?.({ command, outcome });
    return command;
  });
}

/** Returns the held total of the command's resource, or zeros if it is not a rate. */
function getHeldRate(ledger: Ledger, command: Command): { rate: number; burst: number } {
  const account = 'resource' in command ? ledger.accounts.get(command.resource) : undefined;
  return account?.kind === 'rate' ? account.held : { rate: 0, burst: 0 };
}

function encodeToHex(ledger: Ledger): string {
  return Buffer.from(encodeLedger(ledger)).toString('hex');
}

/** Recomputes the totals from the shares. */
function expectConserved(ledger: Ledger): void {
  for (const account of ledger.accounts.values()) {
    if (account.kind === 'rate') continue;
    const { granted, used, returned, stranded } = account.totals;
    let outstanding = 0;
    for (const share of account.shares.values()) {
      expect(computeOutstanding(share)).toBeGreaterThanOrEqual(0);
      outstanding += share.granted - share.used - share.returned;
    }
    expect(granted).toBe(used + returned + stranded + outstanding);
  }
  expect(ledger.findViolation()).toBeNull();
}

describe('after any commands', () => {
  testRounds(
    'granted = used + returned + stranded + outstanding',
    { short: 30, long: 300 },
    async (numRuns) => {
      await forAnyCommands(numRuns, (list) => {
        const ledger = new Ledger();
        play(list, ledger, () => expectConserved(ledger));
      });
    },
  );

  testRounds(
    "a count grants exactly what its window has left, up to the window's last millisecond",
    { short: 60, long: 300 },
    async (numRuns) => {
      await forAnyCommands(numRuns, (list) => {
        const [ledger, model] = [new Ledger(), new LedgerModel()];
        const counts = list
          .filter(({ pick }) => pick !== 6)
          .map((raw) => ({ ...raw, resource: raw.resource === 1 ? 1 : 0 }));
        play(counts, ledger, ({ command, outcome }) => {
          const granted = model.apply(command, outcome);
          if (granted !== null)
            expect(outcome.kind === 'shared' ? outcome.amount : 0).toBe(granted);
          for (const [name, account] of ledger.accounts) {
            if (account.kind === 'count')
              expect(account.getRemaining(ledger.time)).toBe(model.getRemaining(name));
          }
        });
      });
    },
  );

  testRounds(
    "each session's resources are those in which it has a share",
    { short: 20, long: 100 },
    async (numRuns) => {
      await forAnyCommands(numRuns, (list) => {
        const ledger = new Ledger();
        const sessions = new Set<number>();
        play(list, ledger, () => {
          for (const session of ledger.sessions.keys()) sessions.add(session);
        });
        for (const session of sessions) {
          const held = [...ledger.accounts].filter(([, { shares }]) => shares.has(session));
          expect(ledger.getResources(session)).toEqual(new Set(held.map(([name]) => name)));
        }
      });
    },
  );

  testRounds('no grant exceeds a limit', { short: 100, long: 300 }, async (numRuns) => {
    let grants = 0;
    await forAnyCommands(numRuns, (list) => {
      const ledger = new Ledger();
      let ts = 1_000_000;
      for (const raw of list) {
        const command = resolveCommand(raw, ledger, (ts += raw.pause));
        const before = getHeldRate(ledger, command);
        if (ledger.apply(command, 1).kind !== 'shared' || command.kind !== 'allocate') continue;
        grants += 1;
        const account = ledger.accounts.get(command.resource)!;
        const held = getHeldRate(ledger, command);
        if (account.kind === 'count')
          expect(account.taken).toBeLessThanOrEqual(account.quota.limit);
        else {
          if (held.rate > before.rate) expect(held.rate).toBeLessThanOrEqual(account.quota.limit);
          if (held.burst > before.burst)
            expect(held.burst).toBeLessThanOrEqual(account.quota.burst);
          expect(held.rate + held.burst).toBeGreaterThan(before.rate + before.burst);
        }
      }
    });
    expect(grants).toBeGreaterThan((numRuns * 1000) / 300);
  });

  testRounds(
    'total rates and bursts stay within limits that are never lowered',
    { short: 30, long: 300 },
    async (numRuns) => {
      await forAnyCommands(numRuns, (list) => {
        const ledger = new Ledger();
        const limits = new Map<string, { limit: number; burst: number }>();
        const steady = list.filter(({ pick }) => pick !== 3 && pick !== 4);
        let ts = 1_000_000;
        for (const raw of steady) {
          const command = resolveCommand(raw, ledger, (ts += Math.abs(raw.pause)));
          if (command.kind === 'set-quota' && ledger.accounts.has(command.resource)) continue;
          ledger.apply(command, 1);
          for (const [name, account] of ledger.accounts) {
            if (account.kind !== 'rate') continue;
            const { limit, burst } = limits.get(name) ?? account.quota;
            limits.set(name, { limit, burst });
            expect(account.held.rate).toBeLessThanOrEqual(limit);
            expect(account.held.burst).toBeLessThanOrEqual(burst);
          }
        }
      });
    },
  );

  testRounds(
    'replaying the encoded commands yields the same bytes',
    { short: 30, long: 300 },
    async (numRuns) => {
      await forAnyCommands(numRuns, (list) => {
        const original = new Ledger();
        const commands = play(list, original);
        const other = new Ledger();
        for (const command of commands) {
          const decoded = decodeCommand(encodeCommand(command));
          expect(decoded).toEqual(command);
          other.apply(decoded, 1);
        }
        expect(encodeToHex(other)).toBe(encodeToHex(original));
        expect(hashLedger(other)).toBe(hashLedger(original));
      });
    },
  );

  testRounds(
    'a snapshot plus the later commands equals a full replay',
    { short: 30, long: 300 },
    async (numRuns) => {
      await fc.assert(
        fc.property(rawCommands, fc.nat(), (list, cut) => {
          const complete = new Ledger();
          const commands = play(list, complete);
          const index = cut % commands.length;
          const first = new Ledger();
          for (const command of commands.slice(0, index)) first.apply(command, 1);
          const restored = decodeLedger(encodeLedger(first));
          expect(encodeToHex(restored)).toBe(encodeToHex(first));
          const outcomes = commands.slice(index).map((command) => restored.apply(command, 1));
          expect(outcomes).toEqual(commands.slice(index).map((command) => first.apply(command, 1)));
          expect(encodeToHex(restored)).toBe(encodeToHex(complete));
        }),
        { numRuns },
      );
    },
  );

  testRounds(
    'time moves back only on set-time, and the generation never decreases',
    { short: 10, long: 100 },
    async (numRuns) => {
      await forAnyCommands(numRuns, (list) => {
        const ledger = new Ledger();
        let [time, generation] = [0, 0];
        play(list, ledger, ({ command }) => {
          const isSet = command.kind === 'set-time';
          expect(ledger.time).toBe(isSet ? command.ts : Math.max(time, command.ts));
          expect(ledger.generation).toBeGreaterThanOrEqual(generation);
          time = ledger.time;
          generation = ledger.generation;
        });
      });
    },
  );
});

describe('corrupt bytes', () => {
  testRounds(
    'are rejected unless they are a canonical ledger encoding',
    { short: 100, long: 1000 },
    async (numRuns) => {
      const change = fc.tuple(fc.nat(), fc.nat({ max: 255 }));
      let rejectedCount = 0;
      await fc.assert(
        fc.property(
          rawCommands,
          fc.array(change, { minLength: 1, maxLength: 3 }),
          fc.nat(),
          (list, changes, cut) => {
            const ledger = new Ledger();
            play(list, ledger);
            const bytes = encodeLedger(ledger);
            for (const [index, value] of changes) bytes[index % bytes.length] = value;
            const candidate = cut % 3 === 0 ? bytes.subarray(0, cut % bytes.length) : bytes;
            try {
              expect(Buffer.from(encodeLedger(decodeLedger(candidate)))).toEqual(
                Buffer.from(candidate),
              );
            } catch (error) {
              if (!(error instanceof MalformedBytes)) throw error;
              rejectedCount += 1;
            }
          },
        ),
        { numRuns },
      );
      expect(rejectedCount).toBeGreaterThan(0.3 * numRuns);
    },
  );

  test('make decodeCommand throw only MalformedBytes', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), fc.boolean(), (bytes, isVersioned) => {
        const tried = isVersioned ? Uint8Array.of(1, ...bytes) : bytes;
        try {
          expect(Buffer.from(encodeCommand(decodeCommand(tried)))).toEqual(Buffer.from(tried));
        } catch (error) {
          if (!(error instanceof MalformedBytes)) throw error;
        }
      }),
      { numRuns: 3000 },
    );
  });
});

describe('late, duplicated and reordered reports', () => {
  test('are applied once each, in sequence', async () => {
    const original = fc.record({ used: fc.nat({ max: 9 }), returned: fc.nat({ max: 9 }) });
    await fc.assert(
      fc.property(
        fc.array(original, { minLength: 1, maxLength: 8 }),
        fc.array(fc.nat()),
        (usages, order) => {
          const ledger = new Ledger();
          ledger.apply({ kind: 'open-session', ts: 0, instance: 'a', incarnation: 1 }, 1);
          const quota = { kind: 'count', limit: 1000, unit: 2 } as const;
          ledger.apply({ kind: 'set-quota', ts: 0, resource: 'r', quota }, 1);
          const share = { resource: 'r', session: 1, generation: 0, burst: 0 };
          ledger.apply({ kind: 'allocate', ts: 0, ...share, amount: 1000 }, 1);
          const send = (index: number) => {
            const items = [{ resource: 'r', window: 0, ...usages[index]! }];
            return ledger.apply(
              { kind: 'report', ts: 0, session: 1, sequence: index + 1, items },
              1,
            );
          };
          let counted = 0;
          for (const pick of [...order, ...usages.keys()]) {
            const index = pick % usages.length;
            const { kind } = send(index);
            expect(kind).toBe(index === counted ? 'reported' : 'refused');
            if (index === counted) counted += 1;
          }
          expect(counted).toBe(usages.length);
          const { used, returned } = (ledger.accounts.get('r') as { totals: (typeof usages)[0] })
            .totals;
          expect(used).toBe(usages.reduce((sum, candidate) => sum + candidate.used, 0));
          expect(returned).toBe(usages.reduce((sum, candidate) => sum + candidate.returned, 0));
        },
      ),
      { numRuns: 300 },
    );
  });
});
