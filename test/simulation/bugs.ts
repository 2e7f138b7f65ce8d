/** One-line bugs in Raft, leases and storage that the simulation must detect. */
import type { SourceBug } from '../support/planted-bug.ts';

const RAFT = '/src/quota/raft/';
const QUOTA = '/src/quota/ledger/';
const STORAGE = '/src/quota/peers/storage/';

const bug = (file: string, right: string, wrong: string): SourceBug => ({
  file: `${file}.ts`,
  right,
  wrong,
});

export const BUGS: Readonly<Record<string, SourceBug>> = {
  'vote-twice': bug(
    `${RAFT}election`,
    'return node.vote === null || node.vote === candidate;',
    'return true;',
  ),
  'forgotten-vote': bug(
    `${RAFT}election`,
    '    node.vote = from;\n    node.durability.recordHardState();',
    '    node.vote = from;',
  ),
  'forgotten-term': bug(`${RAFT}following`, '  node.durability.recordHardState();\n', ''),
  'vote-for-a-shorter-log': bug(
    `${RAFT}election`,
    'return term > local.term || (term === local.term && index >= local.index);',
    'return true;',
  ),
  'disloyal-followers': bug(
    `${RAFT}following`,
    'return now - role.lastContactAt < options.electionTimeoutMs;',
    'return false;',
  ),
  'commit-older-terms': bug(
    `${RAFT}replication`,
    '  if (node.log.at(index)?.term !== node.term) return;\n',
    '',
  ),
  'leader-counts-before-its-disk': bug(
    `${RAFT}replication`,
    'matchIndexes.push(node.durability.durableIndex);',
    'matchIndexes.push(node.log.last.index);',
  ),
  'apply-beyond-commit': bug(
    `${RAFT}replication`,
    'Math.min(node.commit, durability.durableIndex)',
    'durability.durableIndex',
  ),
  'send-before-durable': bug(
    `${RAFT}sending`,
    'if (!node.durability.hold(send)) node.effects.push(send);',
    'node.effects.push(send);',
  ),
  'skip-previous-check': bug(
    `${RAFT}appending`,
    'return local !== null && local.term === term;',
    'return local !== null;',
  ),
  'keep-conflicting-entries': bug(
    `${RAFT}appending`,
    'return local?.term === term;',
    'return local !== null;',
  ),
  'lead-without-quorum': bug(
    `${RAFT}leadership`,
    'if (node.peers.length === 0) return Infinity;',
    'return Infinity;',
  ),
  'vote-after-a-lost-disk': bug(
    `${RAFT}cluster-bootstrap`,
    'if (this.#tryFounding(report, times.receivedAt)) return true;',
    "if (this.#membership === 'new') return Boolean((this.#membership = 'founder'));",
  ),
  'one-round-of-probes': bug(
    `${RAFT}cluster-bootstrap`,
    'sentAt <= this.#firstRoundAt',
    'sentAt < 0',
  ),
  'foreign-volume-accepted': bug(
    `${RAFT}group-identity`,
    'if (this.isOtherGroup(remote)) return false;',
    '',
  ),
  'old-volume-accepted': bug(`${RAFT}group-identity`, 'this.#openedTerm < rejoinTerm', 'false'),
  'vote-while-rejoining': bug(
    `${RAFT}receiving`,
    'if (rejoinTerm !== undefined)',
    "if (rejoinTerm !== undefined && body.kind !== 'vote')",
  ),
  'old-acknowledgment-counted': bug(
    `${RAFT}cluster-bootstrap`,
    'REJOIN_TERM_GAP = 2;',
    'REJOIN_TERM_GAP = 0;',
  ),
  'no-drift-margin': bug(`${QUOTA}options`, 'drift: 0.1,', 'drift: 0,'),
  'new-leader-does-not-wait': bug(
    `${QUOTA}lease-deadlines`,
    'const until = electedAt + toGrantorWaitMs(options.ttlMs, options);',
    'const until = electedAt;',
  ),
  'regrant-before-ack': bug(
    `${QUOTA}rate-account`,
    'const { held } = previous;',
    'const held = target;',
  ),
  'granted-twice': bug(
    `${QUOTA}count-account`,
    'this.taken += added;',
    'this.taken += Math.ceil(added / 2);',
  ),
  'report-twice': bug(
    `${QUOTA}ledger`,
    "    if (sequence <= session.sequence) return rejectCommand('duplicate');\n",
    '',
  ),
  'lease-from-receipt': bug(
    `${QUOTA}holder`,
    'this.#lease.extend(sent, response.grantedMs)',
    'this.#lease.extend({ at: now, wall }, response.grantedMs)',
  ),
  'lease-never-ends': bug(
    `${QUOTA}lease-clock`,
    'return now + this.#gainedMs + (offset - this.#offsetMin) < this.#until;',
    'return this.#until > 0;',
  ),
  'sleep-unnoticed': bug(
    `${QUOTA}lease-clock`,
    'const offset = wall - now;',
    'const offset = this.#offset;',
  ),
  'spend-after-the-window': bug(
    `${QUOTA}held-count`,
    '    if (now >= this.#endsAt) return SpendResult.INSUFFICIENT;\n',
    '',
  ),
  'headroom-before-demand': bug(
    `${QUOTA}rate-plan`,
    'weight: demand * (claims[index] as ResourceClaim).weight,',
    'weight: 1, wants: Math.ceil(demand * options.headroom),',
  ),
  'slow-rebalancing': bug(
    `${QUOTA}response-builder`,
    'if (sessions.size === 1) return 0;',
    'return 0;',
  ),
  'grant-without-room': bug(
    `${QUOTA}response-builder`,
    ' || !ledger.canHoldShare(session, resource)',
    '',
  ),
  'change-sent-once': bug(`${QUOTA}sent-grants`, ' || sent.serial > base', ''),
  'time-never-goes-back': bug(
    `${QUOTA}grantor`,
    "return isDue ? [{ kind: 'set-time', ts }] : [];",
    'return [];',
  ),
  'ledger-reads-a-clock': bug(
    `${QUOTA}ledger`,
    'this.#time = Math.max(this.#time, command.ts);',
    'this.#time = Math.max(this.#time, command.ts + performance.now());',
  ),
  'failed-sync-ignored': bug(
    `${STORAGE}log-writer`,
    'await this.#file.sync();',
    'await this.#file.sync().catch(() => {});',
  ),
  'no-sync': bug(`${STORAGE}log-writer`, 'await this.#file.sync();', ''),
  'changed-list-accepted': bug(
    `${STORAGE}recovery`,
    'if (!isSameVoterList(storedVoters, voters)) {',
    'if (voters.length === 0) {',
  ),
};
