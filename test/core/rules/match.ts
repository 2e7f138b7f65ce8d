import type { Descriptor } from '../../../src/core/rules/request.ts';
import { Check } from '../../../src/core/verdict/check.ts';
import { compileDomain, type TestDescriptor, testDescriptor } from '../../support/rules.ts';

/** Compiles the rules of the domain `d`, and matches a descriptor such as `a=1,b=2`. */
export function match(
  rules: readonly TestDescriptor[],
  descriptor: string | Descriptor,
  options?: Parameters<typeof compileDomain>[2],
): Check {
  const check = new Check();
  const request = typeof descriptor === 'string' ? testDescriptor(descriptor) : descriptor;
  compileDomain('d', rules, options).match(request, check);
  return check;
}
