import { type Environment, readSettings } from '../../src/settings/read-settings.ts';
import type { Settings } from '../../src/settings/settings.ts';

/** Parses settings as the service does. Throws if they are invalid. */
export function parseTestSettings(env: Environment): Settings {
  const result = readSettings(env);
  if ('problems' in result) throw new Error(result.problems.join('\n'));
  return result.settings;
}
