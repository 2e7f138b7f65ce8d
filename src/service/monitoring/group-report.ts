/**
 * Turns events of the quota group into log lines and audit events. The quota group is the set of replicas that share
 * leased limits through Raft. A voter (a Raft member) reports a split when it can no longer reach a majority of the
 * voters, as in a network partition.
 */
import { type Audit, NO_AUDIT } from '../../core/events/event.ts';
import type { GroupEvent } from '../../quota/peers/group/group-options.ts';
import type { PeerRejection } from '../../quota/peers/transport/peer-rejection.ts';
import { monotonicNow } from '../../runtime/clocks.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { BoundedLogThrottle } from './rejection-log.ts';

type EventOfKind<Kind> = Extract<GroupEvent, { kind: Kind }>;

const CLOCK_SKEW_LOG_LINES = {
  good: ['INFO', 'clock skew resolved'],
  off: ['WARN', 'clock skew detected'],
} as const;

const VOTER_FAILURE_MESSAGES = {
  'voter-failed':
    'quota voter stopped: it cannot vote or grant shares until the error is fixed; if too few other voters ' +
    'remain, leased limits use their failure modes',
  'disk-lost':
    'quota voter lost its data: it will vote again once it has copied the ledger from the leader',
  'directory-refused':
    'quota voter has the wrong data directory: it does not vote, and leaves the data unchanged',
} as const;

const FOUNDING_MESSAGE =
  'founded a new quota group: all voters have empty data directories, so leased limits start with no usage; ' +
  'unless this is an installation or a reset, reattach the original volumes';

const NO_LEASE_MESSAGES = {
  refused:
    'lease request denied: another replica has the same QUOTA_NODE_ID, or there are more than 1024 replicas; ' +
    'leased limits use their failure modes',
  unanswered:
    'this replica has no leases: no quota leader is responding; leased limits use their failure modes',
} as const;

/** Port scans and TCP health checks abort the TLS handshake with these errors, which are counted but not logged. */
const DISCONNECT_ERROR_PATTERN = /ECONNRESET|EPIPE/;

export interface GroupReporterOptions {
  readonly logger: Logger;
  readonly audit: Audit;
  readonly nodeId: string;
  /** The total number of voters. 0 means a standalone replica, whose elections are not reported. */
  readonly voters: number;
  /** Whether this replica is a voter. Only voters stay connected to the other voters, so only they report splits. */
  readonly isVoter: boolean;
}

export class GroupReporter {
  readonly #options: GroupReporterOptions;
  /** A no-op on a standalone replica. Voter failures must always be audited, so they use `options.audit` instead. */
  readonly #audit: Audit;
  readonly #rejectionThrottle = new BoundedLogThrottle();
  readonly #connectedVoters = new Set<string>();
  #isLeader = false;
  #isSplit = false;
  /** Until the voter has reached a majority once, it is still starting and reports no split. */
  #hadMajority = false;
  #session = 0;

  constructor(options: GroupReporterOptions) {
    this.#options = options;
    this.#audit = options.voters === 0 ? NO_AUDIT : options.audit;
  }

  readonly report = (event: GroupEvent): void => {
    const { logger, audit } = this.#options;
    switch (event.kind) {
      case 'role-changed':
        this.#reportRole(event);
        return;
      case 'voter-failed':
      case 'directory-refused':
      case 'disk-lost': {
        const details = { error: event.error.message };
        logger.error(VOTER_FAILURE_MESSAGES[event.kind], details);
        audit({ name: 'voter-failed', details });
        return;
      }
      case 'voter-waiting':
        logger.warn('quota voter is waiting', { reason: event.reason });
        return;
      case 'voter-rejoined':
        logger.warn('quota voter rejoined: never give it its previous data directory again');
        return;
      case 'group-founded':
        logger.warn(FOUNDING_MESSAGE, { groupId: event.groupId ?? '' });
        return;
      case 'dropped': {
        const { from, reason } = event;
        logger.warn('dropped a message from a quota voter', { from, reason });
        return;
      }
      case 'peer-found':
      case 'peer-lost':
        this.#reportPeer(event);
        return;
      case 'caller-refused':
        this.#reportDeniedPeer(event);
        return;
      case 'storage-note':
        logger.warn('quota storage warning', { note: event.note });
        return;
      case 'storage-opened': {
        const { isNew, incarnation } = event;
        logger.info('quota storage is open', { isNew, incarnation });
        return;
      }
      case 'session-expired': {
        const { instance, session, term } = event;
        logger.info('lease session expired', { holder: instance, session });
        this.#audit({ name: 'session-expired', details: { instance, session }, term });
        return;
      }
      case 'leaseless':
        logger.error(NO_LEASE_MESSAGES[event.reason], { lastFailure: event.failure });
        return;
      case 'diverged': {
        const details = { peer: event.id, index: event.index };
        logger.error('two quota voters have different ledgers: one of them is corrupt', details);
        this.#audit({ name: 'ledgers-differ', details });
        return;
      }
      case 'clock':
        this.#reportClock(event);
        return;
    }
  };

  /** Reports this replica's current lease session, or 0 if it has none. */
  reportSession(session: number): void {
    if (session === this.#session) return;
    const last = this.#session;
    this.#session = session;
    if (last !== 0) this.#audit({ name: 'session-lost', details: { session: last } });
    if (session !== 0) this.#audit({ name: 'session-opened', details: { session } });
  }

  /**
   * The event stream drops an event if its `term` is older than the latest leader's. A new leader may already exist
   * when `leader-lost` is written, so that event puts its term in `details`, which the stream does not check.
   */
  #reportRole({ role, term, leader }: EventOfKind<'role-changed'>): void {
    const { logger, nodeId, voters } = this.#options;
    const isDebug = voters === 0 || role === 'candidate' || role === 'pre-candidate';
    const fields = { role, term, leader: leader ?? '' };
    logger.log(isDebug ? 'DEBUG' : 'INFO', 'quota voter changed', fields);
    const isLeader = role === 'leader';
    if (isLeader === this.#isLeader) return;
    this.#isLeader = isLeader;
    if (isLeader) this.#audit({ name: 'leader-elected', details: { leader: nodeId }, term });
    else this.#audit({ name: 'leader-lost', details: { term, successor: leader } });
  }

  #reportPeer(event: EventOfKind<'peer-found' | 'peer-lost'>): void {
    const { logger, voters, isVoter } = this.#options;
    const { kind, id } = event;
    if (kind === 'peer-found') {
      logger.info('quota voter connected', { peer: id });
      this.#connectedVoters.add(id);
    } else {
      logger.warn('quota voter disconnected', { peer: id, text: event.details });
      this.#connectedVoters.delete(id);
    }
    if (!isVoter) return;
    const reached = this.#connectedVoters.size + 1;
    const hasMajority = reached * 2 > voters;
    const isSplit = this.#hadMajority && !hasMajority;
    this.#hadMajority ||= hasMajority;
    if (isSplit === this.#isSplit) return;
    this.#isSplit = isSplit;
    this.#audit({
      name: isSplit ? 'split-detected' : 'split-healed',
      details: { reached, voters },
    });
  }

  /** A denied peer keeps retrying, so each reason is logged immediately and then at growing intervals. */
  #reportDeniedPeer({ cause, caller, address, reason, subject }: PeerRejection): void {
    if (cause === 'handshake' && DISCONNECT_ERROR_PATTERN.test(reason)) return;
    const suppressed = this.#rejectionThrottle.record(`${reason} ${subject}`, monotonicNow());
    if (suppressed < 0) return;
    const fields = {
      peer: caller,
      address,
      reason,
      subject,
      ...(suppressed > 0 && { leftOut: suppressed }),
    };
    this.#options.logger.warn('denied a quota peer', fields);
  }

  #reportClock({ id, state, skewMs: exactMs }: EventOfKind<'clock'>): void {
    const { logger, nodeId } = this.#options;
    const skewMs = Math.round(exactMs);
    const [level, text] = CLOCK_SKEW_LOG_LINES[state];
    logger.log(level, text, { host: id ?? 'this one', skewMs });
    const details = { host: id ?? nodeId, isOwn: id === null, state, skewMs };
    this.#audit({ name: 'clock-changed', details });
  }
}
