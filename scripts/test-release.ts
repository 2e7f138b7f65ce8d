/** `npm run test:release [-- PART...]`: runs the tests that `.ci/run` leaves out. */
import { fileURLToPath } from 'node:url';
import { PARTS } from './release/parts.ts';
import { runParts } from './release/run-parts.ts';

const root = fileURLToPath(new URL('..', import.meta.url));

process.exitCode = runParts(PARTS, process.argv.slice(2), { root, print: console.log });
