import { COMPILE_CACHE, SERVICE_MAIN } from './service.ts';

/** Returns the CLI that belongs to a service's entry point, in a bundle or in the source. */
export const findCli = (main: string): string => main.replace(/main(\.[jt]s)$/, 'cli/weir$1');

/** The `weir` command from the bundle that was built for the tests, which starts much faster, or else from source. */
export const CLI_SCRIPT = findCli(SERVICE_MAIN);

/** Without the compile cache, each run from source spends most of its time stripping types. */
export const CLI_ENV = { PATH: process.env['PATH'], NODE_COMPILE_CACHE: COMPILE_CACHE };
