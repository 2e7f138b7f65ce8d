/** Reads a limit's `plans`, which maps each customer plan to its own number of requests. */

import { isPlanName } from '../../core/rules/customer-limit.ts';
import { UNLIMITED } from '../../core/rules/limit.ts';
import type { Plans } from '../../core/rules/limits-file.ts';
import { isTreeMap, type TreeMap } from '../yaml/tree.ts';
import { getRequestsMax } from './algorithm.ts';
import { asString, type DescriptorProblems } from './matchers.ts';

/** Caps memory use, because each plan is compiled into a separate limit. */
const PLANS_MAX = 100;

export function readPlans(
  limit: TreeMap,
  problems: Pick<DescriptorProblems, 'error'>,
  requestsMax = getRequestsMax(limit),
): { readonly plans?: Plans } {
  const { plans: tree } = limit;
  if (!isTreeMap(tree)) return {};
  const plans: [name: string, requests: number][] = [];
  for (const [name, value] of Object.entries(tree)) {
    const text = asString(value);
    const requests = text === 'unlimited' ? UNLIMITED : Number(text);
    if (text !== 'unlimited' && (!/^\d{1,16}$/.test(text) || requests > requestsMax)) {
      const message = `${name} must be unlimited or an integer from 0 to ${requestsMax}, not '${text}'`;
      problems.error(['plans', name], message);
    }
    if (!isPlanName(name)) {
      problems.error(
        ['plans', name],
        `invalid plan name '${name}': it cannot start with a digit or contain a space, a comma, = or /`,
      );
    }
    plans.push([name, requests]);
  }
  if (plans.length > PLANS_MAX) {
    problems.error(['plans'], `too many plans: the maximum is ${PLANS_MAX}`);
  }
  // `fromEntries` defines own properties, so a plan named `__proto__` stays an ordinary key.
  return { plans: Object.fromEntries(plans) };
}
