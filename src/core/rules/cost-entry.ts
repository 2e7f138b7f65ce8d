/**
 * The descriptor entry `weir_cost` declares whether the descriptor's cost asks for quota or reports finished work. The
 * entry is removed before matching, so it never selects a rule or appears in a counter key.
 */
import type { Descriptor, RateLimitRequest } from './request.ts';

export const COST_KEY = 'weir_cost';
const REPORTED_VALUES = new Set(['reported', 'estimated']);

export function hasCostEntry({ descriptors }: RateLimitRequest): boolean {
  for (let i = 0; i < descriptors.length; i++) {
    const { entries } = descriptors[i] as Descriptor;
    for (let j = 0; j < entries.length; j++) if (entries[j]?.key === COST_KEY) return true;
  }
  return false;
}

/** Moves the `weir_cost` entry from `entries` to `cost`. An unknown value means `upfront`. */
export function extractCostEntry(
  descriptor: Descriptor,
  onUnknownValue?: (value: string) => void,
): Descriptor {
  const declarations = descriptor.entries.filter(({ key }) => key === COST_KEY);
  if (declarations.length === 0) return descriptor;
  for (const { value } of declarations)
    if (!REPORTED_VALUES.has(value) && value !== 'upfront') onUnknownValue?.(value);
  return {
    ...descriptor,
    entries: descriptor.entries.filter(({ key }) => key !== COST_KEY),
    cost: declarations.every(({ value }) => REPORTED_VALUES.has(value)) ? 'reported' : 'upfront',
    isEstimate: declarations.some(({ value }) => value === 'estimated'),
  };
}
