import type { Values } from './table.ts';

/**
 * The inputs for building settings, and the messages collected along the way. A problem prevents startup, while a note
 * is only logged.
 */
export interface SettingsContext {
  readonly values: Values;
  /** True if the variable is set and not empty. */
  readonly isSet: (name: keyof Values) => boolean;
  /** Returns the raw text of any environment variable, even one that is not a Weir setting, or '' if it is unset. */
  readonly getEnv: (name: string) => string;
  readonly pathExists: (path: string) => boolean;
  readonly problems: string[];
  readonly notes: string[];
}
