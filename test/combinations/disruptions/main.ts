/**
 * Runs one round and prints its counts: `node main.ts FAKETIME SETUP SEED CLIENTS CYCLES`. A planted bug needs
 * its own process, because it is planted as modules load.
 */
import { runRound } from './round.ts';
import { SETUPS } from './setups.ts';

const [faketime = '', name, seed, clients, cycles] = process.argv.slice(2);
const setup = SETUPS.find((candidate) => candidate.name === name);
if (setup === undefined) throw new Error(`unknown setup '${name}': see setups.ts`);
const counts = await runRound({
  faketime,
  setup,
  seed: Number(seed),
  cycles: Number(cycles),
  clients: Number(clients),
});
console.log(JSON.stringify(counts));
