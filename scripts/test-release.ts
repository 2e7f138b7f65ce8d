/** `npm run test:release [-- STAGE...]`: runs the tests that `.ci/run` leaves out. */
import { fileURLToPath } from 'node:url';
import { runStages } from './release/run-stages.ts';
import { STAGES } from './release/stages.ts';

const root = fileURLToPath(new URL('..', import.meta.url));

process.exitCode = runStages(STAGES, process.argv.slice(2), { root, print: console.log });
