/** Reads the keys that nested descriptors inherit. The nearest ancestor that sets a key wins. */
import type { InheritedSettings } from '../../core/rules/limits-file.ts';
import { WEEKDAYS } from '../../core/rules/window.ts';
import { FAILURE_MODES } from '../../core/verdict/failure-mode.ts';
import type { TreeMap } from '../yaml/tree.ts';
import { asString } from './matchers.ts';

/** Returned when no ancestor sets an inheritable key. Callers detect that case by comparing with this object. */
export const NOTHING_INHERITED: InheritedSettings = Object.freeze({});

const WEEK_STARTS = new Map(WEEKDAYS.map((day) => [day.toLowerCase(), day]));

/** At the top level, `charge: all_or_nothing` is a setting of the domain, so only a descriptor passes it down. */
export function readDescriptorInherited(
  map: TreeMap,
  parent: InheritedSettings,
): InheritedSettings {
  const inherited = readInherited(map, parent);
  if (map['charge'] !== 'all_or_nothing') return inherited;
  return { ...inherited, chargesAllOrNothing: true, countsRejected: false };
}

/** Returns `parent` overridden by the keys in `map`. Returns the same object if `map` sets none. */
export function readInherited(map: TreeMap, parent: InheritedSettings): InheritedSettings {
  const { critical, charge, costs } = map;
  const failureMode = FAILURE_MODES.find((mode) => mode === map['on_store_failure']);
  const timeZone = asString(map['timezone']);
  const weekStart = WEEK_STARTS.get(asString(map['week_starts']));
  const own: InheritedSettings = {
    ...(failureMode !== undefined && { failureMode }),
    ...(typeof critical === 'boolean' && { isCritical: critical }),
    ...(timeZone !== '' && { timeZone }),
    ...(weekStart !== undefined && { weekStart }),
    ...(charge === 'all' && { countsRejected: true }),
    ...((costs === 'upfront' || costs === 'reported') && { costs }),
  };
  return Object.keys(own).length === 0 ? parent : { ...parent, ...own };
}
