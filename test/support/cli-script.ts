import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const bundledMain = process.env['SERVICE_MAIN'];

/** The `weir` command from the bundle that was built for the tests, which starts much faster, or else from source. */
export const CLI_SCRIPT =
  bundledMain === undefined
    ? fileURLToPath(new URL('../../src/cli/weir.ts', import.meta.url))
    : join(dirname(bundledMain), 'cli/weir.js');
