/**
 * The admin API methods that read and write each customer record as one string. The API calls these standing limits.
 * A write is translated into the change that UpdateCustomer or DeleteCustomer would make.
 */
import { create } from '@bufbuild/protobuf';
import { createInvalidError, OperationError } from '../../../core/operation-error.ts';
import type { DomainRules } from '../../../core/rules/domain-rules.ts';
import type { WallMs } from '../../../core/time.ts';
import { checkAuthor } from '../../../customers/overrides/override-set.ts';
import { parseStandingLimit } from '../../../customers/records/customer-change.ts';
import { toVisibleText } from '../../../customers/records/record-timeline.ts';
import {
  ListStandingLimitsResponseSchema,
  SetStandingLimitsResponseSchema,
  type StandingLimit,
} from '../../../gen/weir/admin/v1/admin_pb.ts';
import { findDomain } from '../../../limiter/rule-source.ts';
import { nextTurn } from '../../../runtime/pacer.ts';
import { type AdminContext, type Methods, resolveAuthor } from '../context.ts';
import { mayUseDomain } from '../domain-access.ts';
import { applyChanges, CUSTOMERS_PER_TURN, type TargetedChange } from './apply-changes.ts';
import {
  changeRecordText,
  checkDomainName,
  RECORD_LENGTH_MAX,
  requireDomain,
  requireStore,
  resolveChangedCustomer,
  resolveCustomer,
} from './customer-target.ts';
import { countChanges } from './describe-change.ts';
import { changeCustomer } from './record-service.ts';

const LIMITS_PER_REQUEST_MAX = 1000;

export function createStandingLimitService(
  context: AdminContext,
): Methods<'setStandingLimits' | 'listStandingLimits'> {
  const { ruleSource, wallNow } = context;
  return {
    setStandingLimits: async ({ domain, limits, reason, validateOnly, ...request }, call) => {
      requireStore(context);
      // Limits can still be removed from a domain that no longer has a limits file.
      const rules = limits.some(({ limit }) => limit !== '')
        ? requireDomain(ruleSource, domain)
        : findDomain(ruleSource, domain);
      if (rules === undefined) checkDomainName(domain);
      if (limits.length > LIMITS_PER_REQUEST_MAX)
        throw createInvalidError(
          `limits: too many entries; send at most ${LIMITS_PER_REQUEST_MAX} per request`,
        );
      const origin = { domain, by: resolveAuthor(call, request.by), reason };
      checkAuthor(origin);
      const now = wallNow();
      const { changes, faults } = await validateLimits({ name: domain, rules }, limits, now);
      if (faults.length > 0) return create(SetStandingLimitsResponseSchema, { faults });
      const [first, second] = changes;
      if (first === undefined || second !== undefined) {
        const results = await applyChanges(context, origin, changes, validateOnly);
        return create(SetStandingLimitsResponseSchema, countChanges(results));
      }
      const scope = { origin, rules, now };
      const { result, response } = await changeCustomer(context, scope, first, validateOnly);
      const { effects = [], warnings = [] } = response;
      return create(SetStandingLimitsResponseSchema, {
        ...countChanges([result]),
        effects,
        warnings,
      });
    },

    listStandingLimits: async ({ domain, descriptor: text, pageToken }, call) => {
      const store = requireStore(context);
      if (text === '') {
        const { records, next } = await store.readPage(domain, pageToken);
        const limits = records
          .filter((record) => mayUseDomain(call, record.domain))
          .map((record) => ({
            descriptor: record.descriptor,
            limit: toVisibleText(record.text, wallNow()),
          }))
          .filter(({ limit }) => limit !== '');
        return create(ListStandingLimitsResponseSchema, { limits, nextPageToken: next });
      }
      if (domain === '') throw createInvalidError('domain: is required if descriptor is set');
      if (pageToken !== '')
        throw createInvalidError('pageToken: cannot be combined with descriptor');
      const { descriptor } = resolveCustomer(findDomain(ruleSource, domain), text);
      const [stored = ''] = await store.read(domain, [descriptor]);
      const limit = toVisibleText(stored, wallNow());
      const limits = limit === '' ? [] : [{ descriptor, limit }];
      return create(ListStandingLimitsResponseSchema, { limits });
    },
  };
}

async function validateLimits(
  domain: { readonly name: string; readonly rules: DomainRules | undefined },
  limits: readonly StandingLimit[],
  now: WallMs,
): Promise<{ changes: TargetedChange[]; faults: { index: number; text: string }[] }> {
  const changes: TargetedChange[] = [];
  const faults: { index: number; text: string }[] = [];
  for (const [index, { descriptor, limit }] of limits.entries()) {
    try {
      if (limit.length > RECORD_LENGTH_MAX)
        throw createInvalidError(`limit is longer than ${RECORD_LENGTH_MAX} characters`);
      const change = parseStandingLimit(limit);
      const target = resolveChangedCustomer(domain, descriptor, change);
      // Applying the change to an empty record validates it without Redis.
      changeRecordText('', change, { rules: target.rules, now });
      changes.push({ target, change });
    } catch (error) {
      if (!(error instanceof OperationError)) throw error;
      faults.push({ index, text: error.message });
    }
    if ((index + 1) % CUSTOMERS_PER_TURN === 0) await nextTurn();
  }
  return { changes, faults };
}
