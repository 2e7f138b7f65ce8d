/** Defines the dialogs that schedule a plan, add a top-up and cancel a dated value. */
import { createInvalidError } from '../../core/operation-error.ts';
import type { Counter } from '../../gen/weir/admin/v1/admin_pb.ts';
import type { DatedValue } from '../../gen/weir/admin/v1/customer_pb.ts';
import { getStoredLimitName, groupDigits } from '../format.ts';
import { type Change, demoteWarnings, type Values } from './change.ts';
import {
  type DomainDescriptor,
  type RecordChange,
  toCliOptions,
  updateCustomer,
} from './customer-changes.ts';
import { removeSeparators } from './override-changes.ts';

const QUOTA_UNITS = ['day', 'week', 'month', 'year'];

export function buildDatedPlan(target: DomainDescriptor, plans: readonly string[]): Change {
  const { domain, descriptor } = target;
  const choices = [...plans, ''].map((name) => [name, name || 'No plan'] as const);
  const time = { initial: '', isOptional: true, presets: ['period-end'] };
  return {
    title: 'Schedule plan',
    subject: `${domain} ${descriptor}`,
    successTitle: 'Plan scheduled',
    fields: [
      { name: 'plan', label: 'Plan', initial: plans[0] ?? '', choices },
      {
        ...time,
        name: 'from',
        label: 'From',
        hint: 'For a downgrade. Leave it empty to start now.',
      },
      {
        ...time,
        name: 'until',
        label: 'Until',
        hint: 'The end of a trial. Write 2027-02-01 (UTC) or 2027-02-01T09:00+01:00.',
      },
    ],
    toCommand: (values) => [
      'customer',
      'set',
      domain,
      descriptor,
      ...toCliOptions(toPlanChange(values)),
      // Without a time, the command would make a permanent change.
      ...(values['from'] || values['until'] ? [] : ['--until', 'TIME']),
    ],
    send: async (values, metadata) => {
      if (values['from'] || values['until'])
        return updateCustomer(target, toPlanChange(values), metadata);
      throw createInvalidError('Enter From or Until. For a permanent change, choose Change plan.');
    },
  };
}

/** A trial is a plan with only an end. No plan is preselected, because plans have no order, and any may be a downgrade. */
export function buildTrial(target: DomainDescriptor, plans: readonly string[]): Change {
  const change = buildDatedPlan(target, plans);
  const choices = ['', ...plans].map((name) => [name, name || 'Choose a plan'] as const);
  const fields = change.fields
    .filter(({ name }) => name !== 'from')
    .map((field) => ({
      ...field,
      ...(field.name === 'plan' && { choices, initial: '' }),
      isOptional: false,
    }));
  return { ...change, title: 'Start trial', successTitle: 'Trial started', fields };
}

/** A top-up ends with its limit's period, so it is meant for a quota, even while a burst limit rejects the customer. */
function rankForTopUp({ unit, isOver, isUnlimited }: Counter): number {
  const length = isUnlimited ? 0 : QUOTA_UNITS.indexOf(unit) + 1;
  return length > 0 && isOver ? length + QUOTA_UNITS.length : length;
}

/** Preselects an exhausted quota, or else the longest one. Among equals, the order of `counters` decides. */
export function buildTopUp(target: DomainDescriptor, counters: readonly Counter[]): Change {
  const { domain, descriptor } = target;
  const ranked = counters.toSorted((a, b) => rankForTopUp(b) - rankForTopUp(a));
  const allows = new Map(ranked.map((counter) => [getStoredLimitName(counter), counter.allows]));
  const choices = [...allows].map(
    ([name, text]) => [name, `${name} (${groupDigits(text)})`] as const,
  );
  // One ID per dialog makes a retry after a timeout safe. `randomUUID` is unavailable on plain HTTP.
  const requestId = crypto.getRandomValues(new Uint32Array(2)).join('-');
  return {
    title: 'Top up',
    subject: `${domain} ${descriptor}`,
    successTitle: 'Top-up added',
    fields: [
      { name: 'name', label: 'Limit', initial: choices[0]?.[0] ?? '', choices },
      { name: 'amount', label: 'Amount to add', initial: '' },
      { name: 'until', label: 'Until', initial: 'period-end', presets: ['period-end'] },
    ],
    toCommand: (values) => [
      'customer',
      'set',
      domain,
      descriptor,
      ...toCliOptions(toTopUpChange(values)),
    ],
    send: async (values, metadata) => {
      const { name, amount = '' } = values;
      if (/^\+?0+$/.test(amount)) throw createInvalidError('The amount must be at least 1.');
      const change = toTopUpChange(values);
      const outcome = await updateCustomer(target, change, { ...metadata, requestId });
      if (!counters.some((counter) => counter.isUnlimited && getStoredLimitName(counter) === name))
        return outcome;
      const warning = `the customer's limit ${name} is unlimited, so the top-up adds nothing`;
      return { ...outcome, warnings: [...outcome.warnings, warning] };
    },
  };
}

export function buildCancel(target: DomainDescriptor, { value, until }: DatedValue): Change {
  const { domain, descriptor } = target;
  const plan = until === undefined ? 'scheduled-plan' : 'temporary-plan';
  const change = { cancel: [value.case === 'limit' ? value.value.name : plan] };
  return {
    title: 'Remove dated value',
    subject: `${domain} ${descriptor}`,
    successTitle: 'Dated value removed',
    isDangerous: true,
    fields: [],
    toCommand: () => ['customer', 'set', domain, descriptor, ...toCliOptions(change)],
    // Ending the value is the purpose of this dialog, so it needs no warning.
    send: (_values, metadata) => updateCustomer(target, change, metadata).then(demoteWarnings),
  };
}

function toPlanChange({ plan = '', from, until }: Values): RecordChange {
  return {
    plan,
    ...(from && { from }),
    ...(until && { until }),
  };
}

function toTopUpChange({ name = '', amount = '', until = '' }: Values): RecordChange {
  return {
    limits: [{ name, amount: `+${removeSeparators(amount.replace(/^\+/, ''))}` }],
    ...(until && { until }),
  };
}
