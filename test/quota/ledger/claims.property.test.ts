/** Compares the leader's claims with a plain table of what each session last reported. */
import { expect, test } from 'vitest';
import { SHARES_PER_SESSION_MAX } from '../../../src/core/rules/leased/bounds.ts';
import { Claims } from '../../../src/quota/ledger/claims.ts';
import type { LeaseRequest, Want } from '../../../src/quota/ledger/message.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { deriveSeed } from '../../support/seeded.ts';
import { COUNT } from './support/count-and-rate.ts';
import { Fleet } from './support/fleet.ts';
import { Random } from './support/random.ts';

const RESOURCES = ['x', 'y'];
const SESSIONS = [1, 2, 3, 4, 5];
const EMPTY_REQUEST: LeaseRequest = { ...new Fleet('a').request('a'), base: 0 };

const createWant = (resource: string, perSecond = 1, limit = COUNT.limit): Want => ({
  resource,
  quota: { ...COUNT, limit },
  perSecond,
  left: 0,
  need: 0,
});

class ClaimsModel {
  readonly rows = new Map<number, { id: number; weight: number; wants: Map<string, Want> }>();

  /** Returns the resources whose demand changed. */
  update(session: number, { id, base, health, wants, dropped }: LeaseRequest): string[] {
    const row = this.rows.get(session);
    if (row === undefined ? base > 0 : id < row.id) return [];
    const next = new Map(base > 0 ? row?.wants : []);
    for (const resource of dropped) next.delete(resource);
    for (const want of wants)
      next.set(want.resource, { ...want, perSecond: Math.max(0, want.perSecond || 0) });
    this.rows.set(session, { id, weight: Math.min(1, Math.max(0, health || 0)), wants: next });
    return RESOURCES.filter(
      (name) => row?.wants.get(name)?.perSecond !== next.get(name)?.perSecond,
    );
  }

  describe(resource: string) {
    const claims = SESSIONS.flatMap((session) => {
      const { weight = 0, wants } = this.rows.get(session) ?? {};
      const want = wants?.get(resource);
      return want ? [{ session, weight, perSecond: want.perSecond, limit: want.quota.limit }] : [];
    });
    const active = claims.filter(({ perSecond }) => perSecond > 0);
    const isKept = active.length === 0 && claims.some(({ limit }) => limit === COUNT.limit);
    const votes = (active.length > 0 ? active : claims).map(({ limit }) => limit);
    const winner = votes.find(
      (vote) => votes.filter((other) => other === vote).length > votes.length / 2,
    );
    return {
      list: claims.map(({ session, weight, perSecond }) => ({ session, weight, perSecond })),
      counts: [claims.length, Math.max(1, active.length)],
      limit: isKept ? undefined : winner,
    };
  }
}

function createRequest(random: Random, id: number): LeaseRequest {
  const base = random.between(0, 1);
  const wanted = RESOURCES.filter(() => random.isTrue(0.6));
  return {
    ...EMPTY_REQUEST,
    id,
    base,
    health: random.pick([1, 0.5, 0, -1, 7, Number.NaN]),
    wants: wanted.map((name) =>
      createWant(
        name,
        random.pick([0, 0, -1, Number.NaN, 1, 2]),
        random.pick([COUNT.limit, 5, 5, 6]),
      ),
    ),
    dropped: RESOURCES.filter((name) => base > 0 && !wanted.includes(name) && random.isTrue(0.5)),
  };
}

testRounds('the claims are those of the latest requests', { short: 400, long: 4000 }, (steps) => {
  const random = new Random(deriveSeed(1));
  const [claims, model] = [new Claims(), new ClaimsModel()];
  for (let step = 1; step <= steps; step++) {
    const session = random.pick(SESSIONS);
    const id = Math.max(1, (model.rows.get(session)?.id ?? 0) + random.between(-1, 3));
    if (random.isTrue(0.8)) {
      const request = createRequest(random, id);
      expect(claims.update(session, request).toSorted()).toEqual(model.update(session, request));
    } else {
      model.rows.delete(session);
      if (random.isTrue(0.5)) claims.drop(session);
      else claims.retainOnly(model.rows);
    }
    const row = model.rows.get(session);
    expect({
      isKnown: claims.isKnown(session),
      hasApplied: claims.hasApplied(session, id),
      resources: [...claims.getResources(session)].toSorted(),
      list: claims.list('x'),
      counts: [claims.countClaimants('x'), claims.countActiveClaimants('x')],
      limit: claims.findMajorityQuota('x', COUNT)?.limit,
    }).toEqual({
      isKnown: row !== undefined,
      hasApplied: row !== undefined && row.id >= id,
      resources: RESOURCES.filter((name) => row?.wants.has(name)),
      ...model.describe('x'),
    });
  }
});

test('a session claims at most as many resources as it can have shares, and can still change those', () => {
  const claims = new Claims();
  const wants = Array.from({ length: SHARES_PER_SESSION_MAX + 1 }, (_, n) => createWant(`r${n}`));
  claims.update(1, { ...EMPTY_REQUEST, wants });
  expect(claims.getResources(1).size).toBe(SHARES_PER_SESSION_MAX);
  claims.update(1, { ...EMPTY_REQUEST, base: 1, wants: [createWant('r0', 9)] });
  expect(claims.list('r0')).toMatchObject([{ perSecond: 9 }]);
});
