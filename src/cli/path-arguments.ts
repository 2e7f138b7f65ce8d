/**
 * `npm run weir` changes the working directory to the repository. A path argument may be relative to the repository or
 * to the user's directory (`callerCwd`).
 */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';

const PATH_FLAG = /^--?config(?:_dir)?(?:=(.*))?$/s;

/** Returns true if none of the paths exists in `callerCwd`, and at least one exists in the working directory. */
export function arePathsRelativeToCwd(args: readonly string[], callerCwd: string): boolean {
  const paths = findPaths(args);
  return (
    !paths.some((path) => existsSync(resolve(callerCwd, path))) &&
    paths.some((path) => existsSync(path))
  );
}

function findPaths([command, ...rest]: readonly string[]): readonly string[] {
  const takesPositionalPaths = command === 'check' || command === 'raft';
  const args = takesPositionalPaths ? rest : [command ?? '', ...rest];
  const flagValues = args.flatMap((arg, index) => {
    const match = PATH_FLAG.exec(arg);
    return match === null ? [] : [match[1] ?? args[index + 1] ?? ''];
  });
  const arePositional = takesPositionalPaths && flagValues.length === 0;
  return (arePositional ? args.filter((arg) => !arg.startsWith('-')) : flagValues).filter(
    (path) => path !== '',
  );
}
