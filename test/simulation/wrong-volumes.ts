/** Restarts a voter on a volume that its rejoin has superseded, or on one of another group, and later on its own. */
import type { Fault } from './fault-schedule.ts';
import type { Simulation } from './simulation.ts';
import type { Voter } from './voter.ts';
import { canDamageDisk } from './wipes.ts';

/** A foreign volume's term may be below or above the group's. */
const FOREIGN_TERMS = 100;

export async function attachWrongVolume(simulation: Simulation, fault: Fault): Promise<void> {
  const { voters, queue } = simulation;
  const isOld = fault.kind === 'old-volume';
  const candidates = voters.filter(
    (voter) =>
      voter.node !== null &&
      !voter.hasLostDisk &&
      !voter.isCorrupted &&
      (!isOld || voter.supersededVolume !== null),
  );
  const voter = candidates[fault.target % candidates.length];
  // Two wrong volumes may be unaware of each other. They exchange messages, but are no majority.
  if (voters.some(({ ownVolume }) => ownVolume !== null)) return;
  if (!canDamageDisk(simulation, voter)) return;
  const ids = voters.map(({ id }) => id);
  const term = 2 + (fault.amount % FOREIGN_TERMS);
  const volume = isOld ? voter.supersededVolume! : await voter.disk.createForeignVolume(ids, term);
  await simulation.crash(voter.machine, false, 0, () => {
    voter.ownVolume = voter.disk.swap(volume);
  });
  simulation.wrongVolumes += 1;
  queue.after(fault.ms, () => returnOwnVolume(simulation, voter));
}

export async function returnOwnVolume(simulation: Simulation, voter: Voter): Promise<void> {
  const { ownVolume } = voter;
  if (ownVolume === null) return;
  await simulation.crash(voter.machine, false, 0);
  voter.disk.swap(ownVolume);
  voter.ownVolume = null;
}
