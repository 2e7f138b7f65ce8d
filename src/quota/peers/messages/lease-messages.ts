/** Converts lease requests and replies to and from protobuf. */
import { create } from '@bufbuild/protobuf';
import type { Quota } from '../../../core/rules/leased/quota.ts';
import type { Unit } from '../../../core/rules/unit.ts';
import type { WallMs } from '../../../core/time.ts';
import {
  Beyond,
  LeaseRequestSchema,
  type LeaseResponse,
  LeaseResponseSchema,
  RefusalReason,
  type Grant as WireGrant,
  type LeaseRequest as WireLeaseRequest,
  type Quota as WireQuota,
  type Report as WireReport,
  type Roster as WireRoster,
  type LedgerVersion as WireVersion,
} from '../../../gen/weir/peer/v1/peer_pb.ts';
import type {
  CountGrant,
  Grant,
  GrantedLease,
  LeaseRejection,
  LeaseRequest,
  RateGrant,
  Roster,
  Want,
} from '../../ledger/message.ts';
import { decodeAmount, decodeInteger, MalformedPeerMessage, requireField } from './wire-values.ts';

/** The lease protocol version. A leader rejects any other version. */
export const LEASE_VERSION = 1;

/** A voter's reply to a lease request. */
export type LeaseReply = GrantedLease | LeaseRejection | NotLeader;

export interface NotLeader {
  readonly kind: 'not-leader';
  /** Null if the voter knows of no leader. */
  readonly leader: string | null;
}

const REJECTION_REASONS = [
  ['no-session', RefusalReason.NO_SESSION],
  ['ending', RefusalReason.ENDING],
  ['not-opened', RefusalReason.NOT_OPENED],
] as const;

/** What a replica does with hits beyond its share: request a larger share, let the leader decide, or reject them. */
const BEYOND_SHARE_ACTIONS = [
  ['request-more', Beyond.ASK],
  ['leader', Beyond.LEADER],
  ['over', Beyond.OVER],
] as const;

export function encodeLeaseRequest(request: LeaseRequest, clusterId: string): WireLeaseRequest {
  const { id, instance, incarnation, session, seen, health, report, wants, isLeaving } = request;
  return create(LeaseRequestSchema, {
    caller: { clusterId, nodeId: instance, incarnation: BigInt(incarnation) },
    version: LEASE_VERSION,
    id: BigInt(id),
    session: BigInt(session),
    seen: encodeVersion(seen),
    health,
    ...(report === null ? {} : { report: encodeReport(report) }),
    wants: wants.map(({ resource, quota, perSecond, left, need }) => ({
      resource,
      quota: encodeQuota(quota),
      perSecond,
      left: BigInt(Math.max(0, left)),
      need: BigInt(need),
    })),
    base: BigInt(request.base),
    dropped: [...request.dropped],
    ...(request.rosterId !== undefined && { rosterId: BigInt(request.rosterId) }),
    isLeaving,
  });
}

/** Throws MalformedPeerMessage. The ledger validates names and quotas later. */
export function decodeLeaseRequest(wire: WireLeaseRequest): LeaseRequest {
  const { id, session, seen, health, report, wants, isLeaving } = wire;
  const { nodeId, incarnation } = requireField(wire.caller, 'the caller');
  return {
    id: decodeInteger(id),
    instance: nodeId,
    incarnation: decodeInteger(incarnation),
    session: decodeInteger(session),
    seen: decodeVersion(seen),
    health: decodeAmount(health),
    report: report === undefined ? null : decodeReport(report),
    wants: wants.map(
      ({ resource, quota, perSecond, left, need }): Want => ({
        resource,
        quota: decodeQuota(quota),
        perSecond: decodeAmount(perSecond),
        left: decodeInteger(left),
        need: decodeInteger(need),
      }),
    ),
    base: decodeInteger(wire.base),
    dropped: wire.dropped,
    ...(wire.rosterId !== undefined && { rosterId: decodeInteger(wire.rosterId) }),
    isLeaving,
  };
}

/** `wallMs` is when the request arrived. */
export function encodeLeaseReply(reply: LeaseReply, wallMs: WallMs): LeaseResponse {
  return create(LeaseResponseSchema, { wallMs, outcome: encodeOutcome(reply) });
}

function encodeOutcome(reply: LeaseReply) {
  if (reply.kind === 'not-leader') {
    return { case: 'notLeader' as const, value: { leader: reply.leader ?? '' } };
  }
  const common = { id: BigInt(reply.id), version: encodeVersion(reply.version) };
  if (reply.kind === 'refused') {
    const reason = REJECTION_REASONS.find(([name]) => name === reply.reason)?.[1];
    return { case: 'refused' as const, value: { ...common, reason: reason as RefusalReason } };
  }
  const { session, grantedMs, sequence, grants } = reply;
  const value = {
    ...common,
    session: BigInt(session),
    grantedMs,
    sequence: BigInt(sequence),
    serial: BigInt(reply.serial),
    pollMs: reply.pollMs,
    isPartial: reply.isPartial,
    grants: grants.map(encodeGrant),
    ...(reply.roster !== undefined && { roster: encodeRoster(reply.roster) }),
    shouldRotate: reply.shouldRotate === true,
  };
  return { case: 'granted' as const, value };
}

/** Throws MalformedPeerMessage if the reply is invalid or its outcome is unknown. */
export function decodeLeaseReply({ outcome }: LeaseResponse): LeaseReply {
  switch (outcome.case) {
    case 'notLeader':
      return { kind: 'not-leader', leader: outcome.value.leader || null };
    case 'refused': {
      const { id, version, reason } = outcome.value;
      const knownReason = REJECTION_REASONS.find(([, wireValue]) => wireValue === reason)?.[0];
      const common = { id: decodeInteger(id), version: decodeVersion(version) };
      return {
        kind: 'refused',
        ...common,
        reason: requireField(knownReason, 'a known rejection reason'),
      };
    }
    case 'granted': {
      const { id, session, version, grantedMs, sequence, grants, roster, shouldRotate } =
        outcome.value;
      return {
        kind: 'granted',
        id: decodeInteger(id),
        session: decodeInteger(session),
        version: decodeVersion(version),
        grantedMs: decodeAmount(grantedMs),
        sequence: decodeInteger(sequence),
        serial: decodeInteger(outcome.value.serial),
        pollMs: decodeAmount(outcome.value.pollMs),
        isPartial: outcome.value.isPartial,
        grants: grants.map(decodeGrant).filter((grant) => grant !== null),
        ...(roster !== undefined && { roster: decodeRoster(roster), shouldRotate }),
      };
    }
    default:
      throw new MalformedPeerMessage('the lease response has an unknown outcome');
  }
}

export function encodeQuota(quota: Quota) {
  const { limit, unit } = quota;
  const burst = quota.kind === 'rate' ? { burst: BigInt(quota.burst) } : {};
  return { limit: BigInt(limit), unit, ...burst };
}

/** Both sides use Envoy's numbers for units. The ledger validates the unit later. */
export function decodeQuota(wire: WireQuota | undefined): Quota {
  const { limit, unit, burst } = requireField(wire, 'the quota');
  const common = { limit: decodeInteger(limit), unit: unit as Unit };
  if (burst === undefined) return { kind: 'count', ...common };
  return { kind: 'rate', ...common, burst: decodeInteger(burst) };
}

function encodeVersion({ term, generation }: { term: number; generation: number }) {
  return { term: BigInt(term), generation: BigInt(generation) };
}

function decodeVersion(wire: WireVersion | undefined) {
  const { term, generation } = requireField(wire, 'the version');
  return { term: decodeInteger(term), generation: decodeInteger(generation) };
}

function encodeReport({ sequence, items }: NonNullable<LeaseRequest['report']>) {
  return {
    sequence: BigInt(sequence),
    items: items.map(({ resource, window, used, returned }) => ({
      resource,
      window: BigInt(window),
      used: BigInt(used),
      returned: BigInt(returned),
    })),
  };
}

function decodeReport({ sequence, items }: WireReport): NonNullable<LeaseRequest['report']> {
  return {
    sequence: decodeInteger(sequence),
    items: items.map(({ resource, window, used, returned }) => ({
      resource,
      window: decodeInteger(window),
      used: decodeInteger(used),
      returned: decodeInteger(returned),
    })),
  };
}

function encodeRoster({ id, closed, entries }: Roster) {
  return {
    id: BigInt(id),
    closed: [...closed],
    entries: (entries ?? []).map(({ digest, carried }) =>
      carried === null ? { digest } : { digest, carried: BigInt(carried) },
    ),
    isUnchanged: entries === null,
  };
}

function decodeRoster(wire: WireRoster): Roster {
  const closed = wire.closed.map(({ unit, endsInMs }) => ({
    unit: unit as Unit,
    endsInMs: decodeAmount(endsInMs),
  }));
  const entries = wire.entries.map(({ digest, carried }) => ({
    digest,
    carried: carried === undefined ? null : decodeInteger(carried),
  }));
  return { id: decodeInteger(wire.id), closed, entries: wire.isUnchanged ? null : entries };
}

function encodeGrant(grant: Grant) {
  const { resource } = grant;
  const beyond = BEYOND_SHARE_ACTIONS.find(([name]) => name === grant.beyond)?.[1] as Beyond;
  return {
    resource,
    beyond,
    share: grant.kind === 'count' ? encodeCountGrant(grant) : encodeRateGrant(grant),
  };
}

function encodeCountGrant(grant: CountGrant) {
  const { window, endsInMs, granted, used, returned, isRevoked, free } = grant;
  const value = {
    window: BigInt(window),
    endsInMs,
    granted: BigInt(granted),
    used: BigInt(used),
    returned: BigInt(returned),
    isRevoked,
    free: BigInt(free),
  };
  return { case: 'count' as const, value };
}

function encodeRateGrant({ rate, burst, tokens }: RateGrant) {
  const value = { rate: BigInt(rate), burst: BigInt(burst), tokens: BigInt(tokens) };
  return { case: 'rate' as const, value };
}

/** Returns null if a newer leader sends an unknown kind of share. The replica then has no share, which is safe. */
function decodeGrant({ resource, beyond: wireValue, share }: WireGrant): Grant | null {
  const beyond =
    BEYOND_SHARE_ACTIONS.find(([, candidate]) => candidate === wireValue)?.[0] ?? 'request-more';
  switch (share.case) {
    case 'count': {
      const { window, endsInMs, granted, used, returned, isRevoked, free } = share.value;
      return {
        kind: 'count',
        resource,
        beyond,
        window: decodeInteger(window),
        endsInMs: decodeAmount(endsInMs),
        granted: decodeInteger(granted),
        used: decodeInteger(used),
        returned: decodeInteger(returned),
        isRevoked,
        free: decodeInteger(free),
      };
    }
    case 'rate': {
      const { rate, burst, tokens } = share.value;
      return {
        kind: 'rate',
        resource,
        beyond,
        rate: decodeInteger(rate),
        burst: decodeInteger(burst),
        tokens: decodeInteger(tokens),
      };
    }
    default:
      return null;
  }
}
