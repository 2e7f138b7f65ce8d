/** Lists the overrides that a client's page shows. */

import { coversValue } from '../../core/envoy-addresses.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import {
  findBlockedValue,
  findTargetedLimits,
  formatLimitPath,
  type LimitChange,
} from '../../core/rules/overridden-limits.ts';
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { Entry } from '../../core/rules/request.ts';
import { appliesToDomain, type Override } from '../../customers/overrides/override-set.ts';
import { findCustomerEntry } from '../../customers/records/customer-record.ts';
import { findDomain } from '../../limiter/rule-source.ts';
import type { ReadContext } from '../access/context.ts';
import { selectForDomain } from '../access/override-scope.ts';
import { type ClientLimit, resolveAlone } from '../inspect/resolve-alone.ts';
import { locateMeter } from './customer-meters.ts';
import type { CustomerTarget } from './customer-target.ts';
import { selectOverrides } from './next-requests.ts';

/** Returns the domain's mode, and the overrides that reach or name the client, each as an override of the domain. */
export function listClientOverrides(
  { overrides: { set }, ruleSource }: ReadContext,
  domain: string,
  target: CustomerTarget,
): Override[] {
  const rules = findDomain(ruleSource, domain);
  const reaching = new Set(rules && findReaching(ruleSource, rules, target, set.overrides));
  const listed = set.overrides.filter(
    (override) =>
      override.what.kind === 'force' ||
      reaching.has(override) ||
      namesClient(override.what, target, rules?.customerKey),
  );
  return selectForDomain(listed, domain, ruleSource.current);
}

/** An override reaches the client if activating it alone changes one of the limits that the client's record covers. */
function findReaching(
  source: ReadContext['ruleSource'],
  rules: DomainRules,
  target: CustomerTarget,
  all: readonly Override[],
): Override[] {
  const limits = target.rules.map((rule): ClientLimit => {
    const node = rule.longerDescriptor;
    const { entries } = node ? locateMeter(node, target.entries[0] as Entry) : target;
    const [counted] = findTargetedLimits(rules, {
      rule: formatLimitPath(rule),
      descriptor: entries,
    });
    return { rule, key: counted?.key ?? '', entries };
  });
  const descriptors = limits.map(({ entries }) => entries);
  return selectOverrides(all, rules, descriptors).filter(
    (override) =>
      appliesToDomain(override, rules.domain, source.current) &&
      resolveAlone(source, rules, { overrides: [override] }, limits).some(
        ({ isBlocked, change }) => isBlocked || change !== undefined,
      ),
  );
}

/** The limiter cannot be asked about a longer descriptor whose values are unknown, or about a limit that is gone. */
function namesClient(
  change: LimitChange,
  { descriptor, entries }: CustomerTarget,
  customerKey = '',
): boolean {
  const blocked = findBlockedValue(change);
  if (blocked !== null) return entries.some(({ value }) => coversValue(blocked, value));
  if (change.descriptor === undefined) return false;
  const customer = findCustomerEntry(change.descriptor, customerKey);
  return (
    formatDescriptor(change.descriptor) === descriptor ||
    (customer !== null && formatDescriptor([customer]) === descriptor)
  );
}
