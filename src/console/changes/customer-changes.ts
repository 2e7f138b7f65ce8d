/** Defines the console's dialogs for the changes that `weir customer` makes. */
import { formatCount } from '../../core/format-count.ts';
import { parseDescriptor } from '../../core/rules/parse-descriptor.ts';
import { describeAccessChanges, describeSkippedUndo } from '../../customers/records/removals.ts';
import type {
  Customer,
  DeleteCustomerResponse,
  GetCustomerResponse,
  HistoryEntry,
} from '../../gen/weir/admin/v1/customer_pb.ts';
import { customerApi } from '../api.ts';
import { formatDateTime, formatImportCounts, formatRecord, getStoredLimitName } from '../format.ts';
import {
  type Change,
  type ChangeMetadata,
  NO_CHANGE,
  type Outcome,
  toOutcome,
  type Values,
} from './change.ts';
import { removeSeparators } from './override-changes.ts';

/** Long, because the replica compares up to a million rows with the active records. */
export const COMMIT_TIMEOUT_MS = 600_000;

/** The descriptor that a customer page shows. It may have no customer record. */
export interface DomainDescriptor {
  readonly domain: string;
  readonly descriptor: string;
  readonly entries: { key: string; value: string }[];
}

export function toDomainDescriptor(domain: string, descriptor: string): DomainDescriptor {
  const entries = parseDescriptor(descriptor)?.entries ?? [];
  return { domain, descriptor, entries: entries.map(({ key, value }) => ({ key, value })) };
}

export interface RecordChange {
  plan?: string;
  billingDay?: string;
  blocked?: boolean;
  clearLimits?: boolean;
  limits?: { name: string; amount: string }[];
  from?: string;
  until?: string;
  cancel?: string[];
}

export function buildBlock(target: DomainDescriptor, blocked: boolean): Change {
  return {
    title: blocked ? 'Block' : 'Unblock',
    subject: `${target.domain} ${target.descriptor}`,
    successTitle: blocked ? 'Customer blocked' : 'Customer unblocked',
    isDangerous: blocked,
    isBlock: blocked,
    fields: [],
    toCommand: () => ['customer', blocked ? 'block' : 'unblock', target.domain, target.descriptor],
    send: (_values, metadata) => updateCustomer(target, { blocked }, metadata),
  };
}

export function buildDelete({ domain, descriptor }: DomainDescriptor): Change {
  return {
    title: 'Delete record',
    subject: `${domain} ${descriptor}`,
    successTitle: 'Record deleted',
    isDangerous: true,
    fields: [],
    toCommand: () => ['customer', 'delete', domain, descriptor],
    send: async (_values, metadata) =>
      describeUpdate(domain, await customerApi.deleteCustomer({ domain, descriptor, ...metadata })),
  };
}

export function formatUndoLabel({ undoneId }: HistoryEntry): string {
  return undoneId === '' ? 'Undo import' : 'Revert undo';
}

export function buildUndo(entry: HistoryEntry): Change {
  const { domain, undoId, at } = entry;
  return {
    title: formatUndoLabel(entry),
    subject: `${domain} (${entry.undoneId === '' ? 'import' : 'undo'} of ${at && formatDateTime(at)})`,
    successTitle: entry.undoneId === '' ? 'Import undone' : 'Undo reverted',
    isDangerous: true,
    fields: [],
    toCommand: () => ['customer', 'undo', domain, undoId],
    send: async (_values, metadata) => {
      const request = { domain, undoId, ...metadata };
      const { result, skipped, skippedSample } = await customerApi.undoImport(request, {
        timeoutMs: COMMIT_TIMEOUT_MS,
      });
      const { added = 0, changed = 0, removed = 0 } = result?.counts ?? {};
      if (added + changed + removed + skipped === 0) return NO_CHANGE;
      const skip = skipped > 0 ? [describeSkippedUndo(skipped, skippedSample)] : [];
      return {
        effects: [
          formatImportCounts(result?.counts),
          ...describeAccessChanges(result?.accessChanges),
          // Restoring them is the purpose of an undo. The API warns about a customer who is rejected as a result.
          ...describeBillingDays(result?.newCounters),
          ...skip,
        ],
        warnings: result?.warnings ?? [],
      };
    },
  };
}

export function describeBillingDays(newCounters = 0): string[] {
  const text = `The billing day of ${formatCount(newCounters, 'customer')} changes. Each continues on another counter, which is new unless the customer had that day earlier in the period.`;
  return newCounters > 0 ? [text] : [];
}

/** Sends only the fields that the operator edits, so concurrent changes to other fields are kept. */
export function buildRecordChange(
  target: DomainDescriptor,
  { customer, counters, coveredCounters, plans }: GetCustomerResponse,
): Change {
  const { plan = '', billingDay = '', limits = [] } = customer ?? {};
  const names = [
    ...new Set([
      ...[...counters, ...coveredCounters]
        .filter(({ fromRequest }) => !fromRequest)
        .map(getStoredLimitName),
      ...limits.map(({ name }) => name),
    ]),
  ];
  // A record can hold several unnamed limits, one for each unit.
  const ownLimits = names.flatMap((name) => {
    const own = limits.filter((limit) => limit.name === name);
    return own.length > 0 ? own : [{ name, amount: '' }];
  });
  const diff = (values: Values): RecordChange => {
    const entered = ownLimits.map(({ name }, index) => ({
      name,
      amount: removeSeparators(values[`limit${index}`] ?? ''),
    }));
    const edited = entered.filter(({ amount }, index) => amount !== ownLimits[index]?.amount);
    // The API can remove a single limit only by name. To edit an unnamed limit, clear all limits and set them again.
    const clearLimits = edited.some(({ name }) => name === '');
    return {
      ...(values['plan'] !== plan && { plan: values['plan'] ?? '' }),
      ...(values['billingDay'] !== billingDay && { billingDay: values['billingDay'] ?? '' }),
      clearLimits,
      limits: clearLimits ? entered.filter(({ amount }) => amount !== '') : edited,
    };
  };
  const planChoices = [...new Set(['', ...plans, plan])].map(
    (name) => [name, name || 'No plan'] as const,
  );
  return {
    title: 'Change plan',
    subject: `${target.domain} ${target.descriptor}`,
    successTitle: 'Customer updated',
    reload: async () => {
      const { domain, descriptor } = target;
      return buildRecordChange(target, await customerApi.getCustomer({ domain, descriptor }));
    },
    fields: [
      { name: 'plan', label: 'Plan', initial: plan, choices: planChoices },
      ...ownLimits.map(({ name, amount }, index) => ({
        name: `limit${index}`,
        label: name === '' ? 'Own limit' : `Own limit for ${name}`,
        initial: amount,
        isOptional: true,
        ...(index === ownLimits.length - 1 && {
          hint: "The customer's own limit takes precedence over the plan. Leave it empty to use the plan.",
        }),
      })),
      {
        name: 'billingDay',
        label: 'Billing day',
        initial: billingDay,
        isOptional: true,
        hint: 'A day of the month, or a date for yearly limits.',
      },
    ],
    toCommand: (values) => [
      'customer',
      'set',
      target.domain,
      target.descriptor,
      ...toCliOptions(diff(values)),
    ],
    send: async (values, metadata) =>
      toCliOptions(diff(values)).length === 0
        ? NO_CHANGE
        : updateCustomer(target, diff(values), metadata),
  };
}

export function toCliOptions(change: RecordChange): string[] {
  const { plan, billingDay, clearLimits, limits = [], from, until, cancel = [] } = change;
  return [
    ...toCliOption('plan', plan),
    ...toCliOption('billing-day', billingDay),
    ...(clearLimits === true ? ['--unset', 'limits'] : []),
    ...limits.flatMap(({ name, amount }) =>
      amount === '' ? ['--unset', name] : ['--limit', name === '' ? amount : `${name}=${amount}`],
    ),
    ...toCliOption('from', from),
    ...toCliOption('until', until),
    ...cancel.flatMap((name) => ['--cancel', name]),
  ];
}

export async function updateCustomer(
  { domain, descriptor }: DomainDescriptor,
  change: RecordChange,
  metadata: ChangeMetadata & { readonly requestId?: string },
): Promise<Outcome> {
  const request = { domain, descriptor, change, ...metadata };
  return describeUpdate(domain, await customerApi.updateCustomer(request));
}

export function describeRecord(customer: Customer | undefined): string {
  return formatRecord(customer?.summary || 'no record');
}

function describeUpdate(
  domain: string,
  response: Omit<DeleteCustomerResponse, '$typeName'> & { readonly after?: Customer | undefined },
): Outcome {
  const { before, after, effects } = response;
  const [from, to] = [describeRecord(before), describeRecord(after)];
  return toOutcome(domain, from === to ? effects : [`${from} → ${to}`, ...effects], response);
}

function toCliOption(flag: string, value: string | undefined): string[] {
  if (value === undefined) return [];
  return value === '' ? ['--unset', flag] : [`--${flag}`, value];
}
