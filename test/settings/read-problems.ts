import { type Environment, readSettings } from '../../src/settings/read-settings.ts';

export function readProblems(env: Environment): readonly string[] {
  const result = readSettings(env);
  return 'problems' in result ? result.problems : [];
}
