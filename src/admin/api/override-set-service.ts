/** The admin API method that sets an override. */

import { create } from '@bufbuild/protobuf';
import { durationMs, timestampFromMs } from '@bufbuild/protobuf/wkt';
import type { HandlerContext } from '@connectrpc/connect';
import { isOwnScope } from '../../core/domain-scope.ts';
import { NOTHING_CHANGED } from '../../core/dry-run.ts';
import {
  createInvalidError,
  createNotFoundError,
  OperationError,
} from '../../core/operation-error.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import { checkOverride, findReplaced } from '../../customers/overrides/apply-change.ts';
import { findOverrideBlockedValue, type Override } from '../../customers/overrides/override-set.ts';
import {
  type SetOverrideRequest,
  type SetOverrideResponse,
  SetOverrideResponseSchema,
} from '../../gen/weir/admin/v1/admin_pb.ts';
import { mapInBatches, pace } from '../../runtime/pacer.ts';
import { type Methods, resolveAuthor, withCaller } from '../access/context.ts';
import {
  mergeDomains,
  resolveAllDomains,
  selectForDomain,
  TRAFFIC_DOMAINS_MAX,
} from '../access/override-scope.ts';
import { checkSingleAddress } from '../advice/address-forms.ts';
import { warnAboutBlock } from '../advice/block-warnings.ts';
import { warnAboutExemptOverride } from '../advice/exemption-warnings.ts';
import { checkEffect, NO_PROBLEM } from '../advice/match-warnings.ts';
import { describeImpact } from '../advice/override-impact.ts';
import { describeSharedLimits } from '../advice/shared-limit-notes.ts';
import { settleOverride, storeOverrides } from '../changes/set-override.ts';
import type { WriteContext } from '../changes/write-context.ts';
import { checkOthers } from '../clients/other-descriptors.ts';
import { keepBlock, parseEffect, requireLimit } from '../clients/override-targets.ts';
import type { RegistryListing } from '../live/replica-registry.ts';
import { describeReplicaCoverage } from '../problems/replicas.ts';

export function createOverrideSetService(context: WriteContext): Methods<'setOverride'> {
  return { setOverride: (request, call) => setOverride(withCaller(context, call), request, call) };
}

async function setOverride(
  context: WriteContext,
  { override, lasts, validateOnly, others }: SetOverrideRequest,
  call: HandlerContext,
): Promise<SetOverrideResponse> {
  if (override?.target === undefined) throw createInvalidError('override.target: is required');
  if (override.until !== undefined) {
    throw createInvalidError(
      'override.until: cannot be set; remove it and set the lasts field to a duration',
    );
  }
  if (lasts === undefined)
    throw createInvalidError('lasts: is required; give a duration of at most 24 hours');
  checkOthers(others);
  const { domain } = override.target;
  const [set, now] = [context.ruleSource.current, context.wallNow()];
  const lengthMs = Math.round(durationMs(lasts));
  const by = resolveAuthor(call, override.by);
  const terms = { untilMs: now + lengthMs, lengthMs, by, reason: override.reason };
  const domains = resolveAllDomains(call, domain, set);
  const replaceable = context.overrides.set.overrides.filter(({ domain: other }) =>
    domains === null ? other === domain : set?.domains.has(other) || isOwnScope(other, set),
  );
  const each = await buildInEach(domains ?? [domain], domains !== null, async (name) => {
    const rules = set?.domains.get(name);
    const what = keepBlock(replaceable, rules, parseEffect(override, rules));
    const added = { domain: name, what, ...terms };
    checkSingleAddress(findOverrideBlockedValue(added) ?? '');
    await requireLimit(domains === null ? context : null, rules, added.what);
    checkOverride(added, { ruleSet: rules === undefined ? null : set, now });
    return added;
  });
  const listing = await context.registry?.list();
  const { overrides, notes } =
    domains === null ? { overrides: each, notes: [] } : mergeDomains(each, set as RuleSet, listing);
  const { set: before } = context.overrides;
  const [first, ...further] = overrides as [Override, ...Override[]];
  const change = { kind: 'set', override: first, further, isAllDomains: domains !== null } as const;
  const proposed = validateOnly ? context.overrides.preview(change).overrides : null;
  const replaced = findReplaced(before, change, set);
  // The check is only advice, so the override does not wait for it.
  const [historyWarnings, ...matches] = await Promise.all([
    validateOnly ? [] : storeOverrides(context, change, replaced),
    ...each.slice(0, TRAFFIC_DOMAINS_MAX).map((added) => checkEffect(context, added)),
  ]);
  const outcome = validateOnly ? NOTHING_CHANGED : describePropagation(listing);
  const until = timestampFromMs(terms.untilMs);
  const after = proposed ?? context.overrides.set.overrides;
  const responses = await mapInBatches(each, async (added, index) => {
    const settled = await settleOverride(context, added, {
      before: before.overrides,
      after,
      isDryRun: validateOnly,
      search: index < TRAFFIC_DOMAINS_MAX ? 'full' : 'own',
      others,
    });
    const impact = describeImpact(
      context,
      added,
      selectForDomain(replaced, added.domain, set),
      settled,
    );
    const shared =
      added.what.kind !== 'force' && added.what.descriptor
        ? describeSharedLimits(context, added.domain, added.what)
        : [];
    const { notes: matchNotes, warnings } = matches[index] ?? NO_PROBLEM;
    return create(SetOverrideResponseSchema, {
      effects: [...impact.effects, ...shared, ...matchNotes, ...notes, ...historyWarnings, outcome],
      warnings: [
        ...warnings,
        ...impact.warnings,
        ...warnAboutBlock(context, added),
        ...warnAboutExemptOverride(set?.domains.get(added.domain), added.what),
      ],
      until,
      nextRequests: impact.nextRequests,
    });
  });
  return domains === null ? (responses[0] as SetOverrideResponse) : mergeResponses(each, responses);
}

/** `responses` has one response for each override. */
function mergeResponses(
  each: readonly Override[],
  responses: readonly SetOverrideResponse[],
): SetOverrideResponse {
  return create(SetOverrideResponseSchema, {
    effects: [...new Set(responses.flatMap(({ effects }) => effects))],
    warnings: [...new Set(responses.flatMap(({ warnings }) => warnings))],
    until: timestampFromMs((each[0] as Override).untilMs),
    domains: Object.fromEntries(
      each.map((added, n) => [added.domain, responses[n] as SetOverrideResponse]),
    ),
  });
}

/** For the domain `*`, skips the domains that lack the target, and throws if all of them do. */
async function buildInEach(
  domains: readonly string[],
  isAllDomains: boolean,
  build: (domain: string) => Promise<Override>,
): Promise<[Override, ...Override[]]> {
  const built: Override[] = [];
  let notFound = 'the replica has no limits';
  for (const domain of domains) {
    try {
      built.push(await build(domain));
    } catch (error) {
      if (!isAllDomains || !(error instanceof OperationError)) throw error;
      const progress = `stopped at ${domain}, after changing 0 of ${domains.length} domains`;
      if (error.code !== 'not-found')
        throw new OperationError(error.code, `${error.message}; ${progress}`);
      notFound = error.message;
    }
    await pace();
  }
  const [first, ...others] = built;
  if (first === undefined) throw createNotFoundError(`no domain was changed: ${notFound}`);
  return [first, ...others];
}

function describePropagation(listing: RegistryListing | undefined): string {
  return listing === undefined
    ? 'the override applies only to this replica, because Redis is not configured'
    : describeReplicaCoverage(listing);
}
