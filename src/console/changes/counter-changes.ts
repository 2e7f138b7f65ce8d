/** Defines the console's dialogs for the changes that `weir counter` makes. */
import { createInvalidError, OperationError } from '../../core/operation-error.ts';
import { formatNameAndValue } from '../../core/rules/limit-name.ts';
import { adminApi } from '../api.ts';
import { groupDigits } from '../format.ts';
import { type Change, type Field, type Outcome, toOutcome } from './change.ts';
import { type DomainDescriptor, toDomainDescriptor } from './customer-changes.ts';
import { type LimitChoice, removeSeparators } from './override-changes.ts';

const CREDIT_KINDS = {
  reset: { title: 'Reset usage', successTitle: 'Usage reset', command: ['reset'] },
  refund: { title: 'Refund hits', successTitle: 'Hits refunded', command: ['credit'] },
  forgive: {
    title: 'Forgive hits',
    successTitle: 'Hits forgiven',
    command: ['credit', '--quota-only'],
  },
} as const;

export type CreditKind = keyof typeof CREDIT_KINDS;

/** `limits` must not be empty, and the first one is preselected. */
export function buildCredit(
  { domain, descriptor, entries }: DomainDescriptor,
  limits: readonly Pick<LimitChoice, 'rule' | 'name' | 'allows'>[],
  kind: CreditKind,
  initialHits = 1,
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
  const [isReset, quotaOnly] = [kind === 'reset', kind === 'forgive'];
  const hitsField: Field = {
    name: 'hits',
    label: 'Hits',
    initial: String(initialHits),
    ...(quotaOnly && { hint: 'Returns quota, and leaves the usage that you bill unchanged.' }),
  };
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
      const response = await adminApi.creditCounters({ target, amount, quotaOnly, ...metadata });
      const isPartial =
        !metadata.validateOnly && response.counters.some(({ unknown }) => unknown !== '');
      if (isPartial)
        throw new OperationError(
          'unavailable',
          `Only some limits changed. ${response.effects.join('; ')}`,
        );
      return toOutcome(domain, response.effects, response);
    },
  };
}

/** Returns the credit that the API suggests for a client whose rejected retries have used up a raise, or null. */
export function buildSuggestedCredit({ client }: Outcome): Change | null {
  const next = client?.nextRequests.find(({ suggestedCredit }) => suggestedCredit > 0);
  if (client === undefined || next === undefined) return null;
  const { descriptor, rule, displayName: name, allows, suggestedCredit } = next;
  const target = toDomainDescriptor(client.domain, descriptor);
  return buildCredit(target, [{ rule, name, allows }], 'forgive', suggestedCredit);
}

function parseHits(text: string): number {
  const digits = removeSeparators(text);
  if (/^\d+$/.test(digits)) return Number(digits);
  throw createInvalidError(`Invalid number of hits '${text}': expected a whole number.`);
}
