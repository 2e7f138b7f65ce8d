/** Generates ledger commands with fast-check. Most are valid, but many are late, repeated or wrong. */

import type { Quota } from '../../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../../src/core/rules/unit.ts';
import type { Command } from '../../../../src/quota/ledger/command.ts';
import type { Ledger } from '../../../../src/quota/ledger/ledger.ts';
import { fc } from '../../../support/seeded.ts';

export const RESOURCES = ['count/s', 'count/m', 'rate/s', 'raté/m'] as const;

const KINDS_AND_UNITS: readonly [kind: Quota['kind'], unit: Unit][] = [
  ['count', Unit.SECOND],
  ['count', Unit.MINUTE],
  ['rate', Unit.SECOND],
  ['rate', Unit.MINUTE],
];

/** A command without the fields that depend on the ledger's state, which `resolveCommand` fills in. */
export interface RawCommand {
  readonly pick: number;
  readonly resource: number;
  readonly session: number;
  readonly a: number;
  readonly b: number;
  readonly pause: number;
  /** If not null, the command comes this long before the next second instead of after `pause`. */
  readonly beforeEdge: number | null;
  /** Nonzero values select a wrong session, generation or sequence. */
  readonly wrong: number;
}

export const rawCommand: fc.Arbitrary<RawCommand> = fc.record({
  pick: fc.nat({ max: 19 }),
  resource: fc.nat({ max: RESOURCES.length - 1 }),
  session: fc.nat({ max: 3 }),
  a: fc.nat({ max: 60 }),
  b: fc.nat({ max: 20 }),
  pause: fc.oneof(fc.nat({ max: 50 }), fc.nat({ max: 2000 }), fc.constant(-500)),
  beforeEdge: fc.constantFrom(null, null, null, null, null, null, 0, 1),
  wrong: fc.oneof(
    { weight: 9, arbitrary: fc.constant(0) },
    { weight: 1, arbitrary: fc.nat({ max: 3 }) },
  ),
});

export function createQuota(resource: number, limit: number, burst: number): Quota {
  const [kind, unit] = KINDS_AND_UNITS[resource]!;
  return kind === 'count' ? { kind, limit, unit } : { kind, limit, unit, burst: burst + 1 };
}

export function advanceTime(ts: number, { pause, beforeEdge }: RawCommand): number {
  return beforeEdge === null ? ts + pause : ts - (ts % 1000) + 1000 - beforeEdge;
}

export function resolveCommand(raw: RawCommand, ledger: Ledger, ts: number): Command {
  const { pick, session: sessionIndex, a, b, wrong } = raw;
  const resource = RESOURCES[raw.resource]!;
  const ids = [...ledger.sessions.keys()];
  const session = (ids[sessionIndex % Math.max(1, ids.length)] ?? 0) + (wrong === 1 ? 1 : 0);
  const share = ledger.accounts.get(resource)?.shares.get(session);
  const generation = (share?.generation ?? 0) + (wrong === 2 ? 1 : 0);
  const target = { ts, resource, session, generation };
  if (pick < 2)
    return { kind: 'open-session', ts, instance: `i${sessionIndex}`, incarnation: a % 3 };
  if (pick < 4) return { kind: 'set-quota', ts, resource, quota: createQuota(raw.resource, a, b) };
  if (pick === 4) return { kind: 'set-quota', ts, resource, quota: null };
  if (pick === 5) return { kind: b % 2 ? 'close-session' : 'expire-session', ts, session };
  if (pick === 6) return { kind: 'set-time', ts };
  if (pick < 12) return { kind: 'allocate', ...target, amount: a, burst: b };
  if (pick < 14) return { kind: 'revoke', ...target, amount: a, burst: b };
  if (pick < 16) return { kind: 'ack', ...target };
  const sequence = (ledger.sessions.get(session)?.sequence ?? 0) + 1 - Math.min(wrong, 2);
  const window = share && 'window' in share ? share.window : 0;
  const item = { resource, window, used: a % 7, returned: b % 5 };
  return { kind: 'report', ts, session, sequence: Math.max(0, sequence), items: [item] };
}
