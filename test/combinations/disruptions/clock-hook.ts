/** Preloaded into supervisors and workers, which read the simulated time from a file. */
import { readFileSync } from 'node:fs';
import { installClock } from './clock.ts';

const path = process.env['WEIR_TEST_CLOCK'] ?? '';

installClock(() => Number(readFileSync(path, 'utf8')));
