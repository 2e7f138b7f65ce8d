/** Defines the console's dialogs for the changes that `weir counter` makes. */

import type { MessageInitShape } from '@bufbuild/protobuf';
import { createInvalidError, OperationError } from '../../core/operation-error.ts';
import { formatNameAndValue } from '../../core/rules/limit-name.ts';
import type { CreditCountersRequestSchema } from '../../gen/weir/admin/v1/admin_pb.ts';
import { adminApi, describeError } from '../api.ts';
import { groupDigits } from '../format.ts';
import { type Change, type Field, type Outcome, toOutcome } from './change.ts';
import { type DomainDescriptor, toDomainDescriptor } from './customer-changes.ts';
import { type LimitChoice, removeSeparators } from './override-changes.ts';

const CREDIT_KINDS = {
  reset: { title: 'Reset usage', successTitle: 'Usage reset', command: ['reset'] },
  refund: { title: 'Refund hits', successTitle: 'Hits refunded', command: ['credit'] },
} as const;

export type CreditKind = keyof typeof CREDIT_KINDS;

/** `limits` must not be empty, and the first one is preselected. */
export function buildCredit(
  { domain, descriptor, entries }: DomainDescriptor,
  limits: readonly Pick<LimitChoice, 'rule' | 'name' | 'allows'>[],
  kind: CreditKind,
): Change {
  const choices = limits.map(
    ({ rule, name, allows }) => [rule, groupDigits(formatNameAndValue(name, allows))] as const,
  );
  const ruleField: Field = {
    name: 'rule',
    label: 'Limit',
    initial: choices[0]?.[0] ?? '',
    choices: choices.length > 1 ? [...choices, ['', 'All limits']] : choices,
  };
  const { command, ...titles } = CREDIT_KINDS[kind];
  const isReset = kind === 'reset';
  const hitsField: Field = { name: 'hits', label: 'Hits', initial: '1' };
  return {
    ...titles,
    subject: `${domain} ${descriptor}`,
    isDangerous: isReset,
    fields: isReset ? [ruleField] : [ruleField, hitsField],
    toCommand: ({ rule = '', hits = '' }) => [
      'counter',
      ...command,
      domain,
      descriptor,
      ...(rule === '' ? [] : ['--limit', rule]),
      ...(isReset ? [] : ['--hits', removeSeparators(hits)]),
    ],
    send: async ({ rule = '', hits = '' }, metadata) => {
      const amount = isReset
        ? ({ case: 'all', value: true } as const)
        : ({ case: 'hits', value: parseHits(hits) } as const);
      const target = { domain, entries, rule };
      return await sendCredit({ target, amount, ...metadata });
    },
  };
}

/** Asks how much of the limit to leave free. The server computes the credit, because retries keep raising the count. */
export function buildForgive(
  { domain, descriptor, entries }: DomainDescriptor,
  { rule, name, capacity }: Pick<LimitChoice, 'rule' | 'name'> & { readonly capacity: number },
  initialHits = 1,
): Change {
  return {
    title: 'Forgive hits',
    successTitle: 'Hits forgiven',
    subject: `${domain} ${descriptor}`,
    isDangerous: false,
    fields: [
      {
        name: 'hits',
        label: 'Further hits to allow',
        initial: String(initialHits),
        hint: `Lowers the count of ${name} until this many hits remain. The usage that you bill stays the same.`,
      },
    ],
    toCommand: ({ hits = '' }) => {
      const count = capacity - Number(removeSeparators(hits) || Number.NaN);
      const amount = ['--down-to', Number.isInteger(count) && count >= 0 ? String(count) : 'N'];
      return ['counter', 'credit', domain, descriptor, '--limit', rule, ...amount, '--quota-only'];
    },
    send: async ({ hits = '' }, metadata) => {
      const value = capacity - parseHits(hits);
      if (value < 0 || value === capacity)
        throw createInvalidError(
          `Invalid number of hits '${hits}': expected 1 to ${groupDigits(String(capacity))}, which is the limit.`,
        );
      const amount = { case: 'downTo', value } as const;
      return await sendCredit({ target: { domain, entries, rule }, amount, ...metadata });
    },
  };
}

async function sendCredit(
  request: MessageInitShape<typeof CreditCountersRequestSchema>,
): Promise<Outcome> {
  const response = await adminApi.creditCounters(request).catch((error: unknown) => {
    // During an upgrade, a load balancer can send the call to a replica that lacks `down_to`.
    if (!describeError(error).includes('field 8 of CreditCountersRequest is unknown')) throw error;
    throw createInvalidError(
      'Nothing was changed: this replica is older than Weir 0.18.0. Try again after the upgrade.',
    );
  });
  if (!request.validateOnly && response.counters.some(({ unknown }) => unknown !== ''))
    throw new OperationError(
      'unavailable',
      `Only some limits changed. ${response.effects.join('; ')}`,
    );
  return toOutcome(request.target?.domain ?? '', response.effects, response);
}

/** Returns the credit that the API suggests for a client whose rejected retries have used up a raise, or null. */
export function buildSuggestedCredit({ client }: Outcome): Change | null {
  const next = client?.nextRequests.find(({ suggestedCount }) => suggestedCount > 0);
  if (client === undefined || next === undefined) return null;
  const { descriptor, rule, displayName: name, capacity, suggestedCount } = next;
  const target = toDomainDescriptor(client.domain, descriptor);
  return buildForgive(target, { rule, name, capacity }, capacity - suggestedCount);
}

function parseHits(text: string): number {
  const digits = removeSeparators(text);
  if (/^\d+$/.test(digits)) return Number(digits);
  throw createInvalidError(`Invalid number of hits '${text}': expected a whole number.`);
}
