/** Reads `customer_key`, and suggests it if a customer would otherwise need several records for one plan. */
import type { DescriptorConfig, DomainConfig } from '../../core/rules/limits-file.ts';
import type { TreeMap } from '../yaml/tree.ts';
import { asString, type DescriptorProblems, matchesManyValues } from './matchers.ts';

export function readCustomerKey(
  root: TreeMap,
  descriptors: readonly DescriptorConfig[],
  problems: DescriptorProblems,
): Pick<DomainConfig, 'customerKey'> {
  if (root['customer_key'] === undefined) {
    const key = findKeyWithPlansOnSeveralLevels(descriptors);
    if (key === null) return {};
    problems.warn(
      ['domain'],
      `plans appear on several levels, but a record such as ${key}=acme covers only that exact descriptor. To cover all of a customer's limits, add customer_key: ${key}. To keep separate records, add customer_key: ''`,
    );
    return {};
  }
  const customerKey = asString(root['customer_key']);
  if (/[*=]/.test(customerKey))
    problems.error(['customer_key'], 'customer_key must be one entry key, without * or =');
  else if (customerKey !== '' && descriptors.every(({ key }) => key !== customerKey))
    problems.warn(['customer_key'], `no descriptor in this file has the key '${customerKey}'`);
  return { customerKey };
}

/** Returns the outermost key that matches many values and leads to plans in descriptors with different keys. */
function findKeyWithPlansOnSeveralLevels(descriptors: readonly DescriptorConfig[]): string | null {
  const levels: DescriptorConfig[] = [];
  const firstPaths = new Map<string, string>();
  for (const descriptor of descriptors) {
    const { depth, limit, additionalLimits } = descriptor;
    levels.length = depth;
    levels.push(descriptor);
    if (!limit?.plans && !additionalLimits?.some(({ plans }) => plans)) continue;
    const path = levels.map(({ key }) => key).join('\n');
    for (const { key } of levels.filter(matchesManyValues)) {
      if ((firstPaths.get(key) ?? path) !== path) return key;
      firstPaths.set(key, path);
    }
  }
  return null;
}
