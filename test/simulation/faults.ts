/** Injects each kind of fault. A fault that does not apply, for example to a stopped machine, is skipped. */
import type { Quota } from '../../src/core/rules/leased/quota.ts';
import type { Fault, FaultKind } from './fault-schedule.ts';
import { FirstElection } from './first-election.ts';
import { OldTerms } from './old-terms.ts';
import type { Simulation } from './simulation.ts';
import { canDamageDisk } from './wipes.ts';
import { attachWrongVolume } from './wrong-volumes.ts';

/** The maximum time before a crashed process restarts. */
const DOWN_MS_MAX = 8000;
/** The fraction of its isolation that the leader spends suspended. */
const SUSPENDED_RATIO = 0.8;
/** The duplication rate while appends are being lost. */
const APPEND_LOSS_DUPLICATES = 0.3;
/** Long enough for some commits without half of the voters, then some elections without the leader. */
const FOLLOWER_ISOLATION_MS = 4000;
const LEADER_ISOLATION_MS = 12_000;
const SERVER_MS = 3_600_000;
/** A slow link's latency as a fraction of the fault's duration. */
const LAG_RATIO = 0.1;

export function injectFault(simulation: Simulation, fault: Fault): void | Promise<void> {
  return ACTIONS[fault.kind](simulation, fault);
}

type FaultAction = (simulation: Simulation, fault: Fault) => void | Promise<void>;

const ACTIONS: Readonly<Record<FaultKind, FaultAction>> = {
  cut: ({ network }, { target, amount, ms }) => network.cut(target, amount, ms),
  isolate: (simulation, { target, ms }) => isolate(simulation, target, ms),
  'lone-leader': (simulation, { ms }) => isolateLeader(simulation, ms),
  'old-terms': (simulation, { ms }) => {
    const leader = simulation.voters.find(({ leading }) => leading !== null);
    if (leader === undefined || simulation.oldTerms !== null) return;
    simulation.oldTerms = new OldTerms(leader.id, leader.node!.term);
    simulation.queue.after(ms, () => void (simulation.oldTerms = null));
  },
  split: (simulation, { amount, ms }) => split(simulation, amount, ms),
  loss: ({ network, scenario, queue }, { amount, ms }) => {
    network.loss = amount / 1000;
    queue.after(ms, () => void (network.loss = scenario.loss));
  },
  'append-loss': ({ network, queue }, { amount, ms }) => {
    network.appendLoss = amount / 1000;
    network.duplicates = APPEND_LOSS_DUPLICATES;
    queue.after(ms, () => {
      network.appendLoss = 0;
      network.duplicates = 0;
    });
  },
  duplicates: ({ network, queue }, { amount, ms }) => {
    network.duplicates = amount / 1000;
    queue.after(ms, () => void (network.duplicates = 0));
  },
  reorder: ({ network, queue }, { amount, ms }) => {
    network.spreadMs = amount;
    queue.after(ms, () => network.resetJitter());
  },
  'slow-link': ({ network, queue }, { target, amount, ms }) => {
    network.slow(target, amount, ms * LAG_RATIO);
    queue.after(ms, () => network.slow(target, amount, 0));
  },
  stall: ({ machines }, { target, ms }) => {
    // The stall starts while a lease response is in flight.
    if (!machines[target]!.isBusy) machines[target]!.stallAfterRequestMs = ms;
  },
  sleep: ({ machines }, { target, ms }) => {
    if (!machines[target]!.isBusy) machines[target]!.sleep(ms);
  },
  pause: ({ machines }, { target, ms }) => {
    if (!machines[target]!.isBusy) machines[target]!.sleep(ms, true);
  },
  'wall-jump': ({ machines, queue }, { target, amount, ms }) => {
    // A jump this large comes from a time server and affects every machine.
    const moved = Math.abs(amount) > SERVER_MS ? machines : [machines[target]!];
    for (const machine of moved) machine.moveWall(amount);
    // Half of the jumps are corrected soon, and the rest in the calm phase.
    if (amount % 2 !== 0) return;
    queue.after(ms, () => {
      for (const machine of moved) machine.correctWall();
    });
  },
  kill: (simulation, fault) => stop(simulation, fault, false),
  'power-cut': (simulation, fault) => stop(simulation, fault, true),
  'sync-error': (simulation, { target, ms }) => {
    const voter = simulation.voters[target];
    voter?.disk.failNextSync();
    // A power cut then reveals whether anything relied on the failed sync.
    const cutAfterMs = Math.min(ms, DOWN_MS_MAX);
    simulation.queue.after(cutAfterMs, () => simulation.crash(voter!.machine, true, cutAfterMs));
  },
  'disk-full': ({ voters, queue }, { target, amount, ms }) => {
    voters[target]?.disk.fill(amount);
    queue.after(ms, () => voters[target]?.disk.heal());
  },
  'slow-disk': ({ voters, queue }, { target, amount, ms }) => {
    voters[target]?.disk.slowBy(amount);
    queue.after(ms, () => voters[target]?.disk.heal());
  },
  rot: (simulation, fault) => corruptDisk(simulation, fault),
  'lost-disk': (simulation, fault) => loseDisk(simulation, fault),
  wipe: ({ wipes, voters }, fault) => wipes.wipeSoon(voters[fault.target], fault),
  'wipe-leader': ({ wipes, voters }, fault) =>
    wipes.wipeSoon(
      voters.find(({ leading }) => leading !== null),
      fault,
    ),
  'wipe-in-election': (simulation, fault) => {
    simulation.wipes.wipeInElection(fault);
    return ACTIONS.transfer(simulation, fault);
  },
  'wipe-twice': ({ wipes, voters }, fault) => wipes.wipeTwice(voters[fault.target]!, fault),
  'wipe-founders': (simulation, fault) => {
    simulation.firstElection = new FirstElection(simulation, fault);
  },
  'old-volume': (simulation, fault) => attachWrongVolume(simulation, fault),
  'foreign-volume': (simulation, fault) => attachWrongVolume(simulation, fault),
  'other-list': (simulation, fault) => {
    const voter = simulation.voters[fault.target];
    if (voter === undefined || simulation.voters.length === 1) return;
    // A new disk that failed to open has no voter list to compare with.
    if (voter.hasLostDisk && voter.node === null) return;
    const downMs = Math.min(fault.ms, DOWN_MS_MAX);
    return simulation.crash(
      voter.machine,
      false,
      downMs,
      () => void (voter.hasWrongVoterList = true),
    );
  },
  'set-quota': (simulation, { amount }) => simulation.setQuotas(createQuotaChange(amount)),
  leave: ({ replicas }, { target }) => replicas[target]?.leave(),
  'other-version': ({ voters, queue }, { target, ms }) => {
    voters[target]?.useOtherVersion(queue.now + ms);
  },
  transfer: ({ voters }) => voters.find(({ leading }) => leading !== null)?.transfer(),
};

function stop(simulation: Simulation, fault: Fault, isPowerCut: boolean): Promise<void> {
  const downMs = Math.min(fault.ms, DOWN_MS_MAX);
  return simulation.crash(simulation.machines[fault.target]!, isPowerCut, downMs);
}

/**
 * Wipes a voter's disk at the worst time: the only other copies of its acknowledged entries are on a minority, whose
 * leader is then isolated.
 */
function loseDisk(simulation: Simulation, { target }: Fault): void {
  const { voters, queue } = simulation;
  const voter = voters[target];
  const leader = voters.find(({ leading }) => leading !== null);
  if (!canDamageDisk(simulation, voter) || leader === undefined || leader === voter) return;
  const others = voters.filter((other) => other !== voter && other !== leader);
  const isolated = others.slice(0, voters.length >> 1);
  for (const { machine } of isolated) isolate(simulation, machine.index, FOLLOWER_ISOLATION_MS);
  queue.after(FOLLOWER_ISOLATION_MS, async () => {
    if (simulation.isMeasured) return;
    isolate(simulation, leader.machine.index, LEADER_ISOLATION_MS);
    await simulation.wipes.wipeNow(voter);
  });
}

function corruptDisk(simulation: Simulation, { target, ms }: Fault): void | Promise<void> {
  const voter = simulation.voters[target];
  if (!canDamageDisk(simulation, voter) || voter.isCorrupted || voter.hasLostDisk) return;
  // A corrupt voter never returns, and the first election needs every voter.
  if (simulation.raftChecks.terms === 0) return;
  voter.isCorrupted = true;
  const downMs = Math.min(ms, DOWN_MS_MAX);
  return simulation.crash(voter.machine, false, downMs, () => voter.disk.rot());
}

function isolate({ network, machines }: Simulation, target: number, ms: number): void {
  for (const { index } of machines) {
    if (index === target) continue;
    network.cut(index, target, ms);
    network.cut(target, index, ms);
  }
}

/** Partitions the leader from the voters, but not from holders, and suspends it for most of that time. */
function isolateLeader({ network, voters }: Simulation, ms: number): void {
  const machine = voters.find(({ leading }) => leading !== null)?.machine;
  if (machine === undefined || machine.isBusy) return;
  for (const { machine: other } of voters) {
    if (other === machine) continue;
    network.cut(machine.index, other.index, ms);
    network.cut(other.index, machine.index, ms);
  }
  const suspendedMs = ms * SUSPENDED_RATIO;
  if (machine.canSleep) machine.sleep(suspendedMs);
  else machine.stall(suspendedMs);
}

/** Partitions the machines whose bit is set from the others. */
function split({ network, machines }: Simulation, bits: number, ms: number): void {
  const isIn = (index: number): boolean => ((bits >> index) & 1) === 1;
  for (const a of machines) {
    for (const b of machines)
      if (isIn(a.index) !== isIn(b.index)) network.cut(a.index, b.index, ms);
  }
}

/** Halves, raises or restores the quota, each with equal probability. */
function createQuotaChange(draw: number): (quota: Quota) => Quota {
  const factor = [0.5, 1.5, 1][draw % 3]!;
  return (quota) => {
    const limit = Math.max(1, Math.floor(quota.limit * factor));
    if (quota.kind === 'count') return { ...quota, limit };
    return { ...quota, limit, burst: Math.max(1, Math.floor(quota.burst * factor)) };
  };
}
