/** Defines the console's dialogs for the changes that `weir override set` and `weir override clear` make. */
import { durationFromMs } from '@bufbuild/protobuf/wkt';
import { createInvalidError, OperationError } from '../../core/operation-error.ts';
import { formatNameAndValue, formatTarget } from '../../core/rules/limit-name.ts';
import { BLOCK_NAME } from '../../core/rules/overridden-limits.ts';
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { NextRequest, Override } from '../../gen/weir/admin/v1/admin_pb.ts';
import { parseGoDuration } from '../../settings/go-duration.ts';
import { adminApi, describeChangeError } from '../api.ts';
import { formatDateTime, formatEffect, groupDigits, isBlockingOverride } from '../format.ts';
import { extractValue } from '../search/query.ts';
import {
  type Change,
  type ChangeMetadata,
  type Field,
  type Outcome,
  toOutcome,
  type Values,
} from './change.ts';
import { warnAboutValue } from './value-warnings.ts';

export interface ChangeTarget {
  readonly domain: string;
  readonly rule: string;
  readonly entries: { key: string; value: string }[];
}

export interface LimitChoice extends ChangeTarget {
  readonly name: string;
  /** The limit that is enforced now. */
  readonly allows: string;
  /** The prefilled new limit. */
  readonly suggested: string;
}

const DURATION_MS_MAX = 86_400_000;
const CLEARED_LISTED_MAX = 5;
const DURATION: Field = {
  name: 'duration',
  label: 'Duration',
  initial: '1h',
  presets: ['15m', '1h', '2h', '24h'],
  hint: 'Any duration up to 24 hours, such as 90m.',
};

/** `limits` must not be empty. The first one is preselected. */
export function buildLimitOverride(subject: string, limits: readonly LimitChoice[]): Change {
  const findLimit = (index = '0'): LimitChoice => limits[Number(index)] as LimitChoice;
  const limitField: Field = {
    name: 'limit',
    label: 'Limit',
    initial: '0',
    choices: limits.map(({ name, allows }, index) => [
      String(index),
      groupDigits(formatNameAndValue(name, allows)),
    ]),
    derive: (index) => ({ amount: findLimit(index).suggested }),
  };
  const amountField = {
    name: 'amount',
    label: 'New limit',
    initial: findLimit().suggested,
    hint: 'A number, or a factor such as 2x. A factor multiplies the limit without overrides.',
  };
  return {
    title: 'Override limit',
    subject,
    successTitle: 'Override set',
    // A client who keeps retrying can outgrow the prefilled value while the dialog is open.
    refreshesPreview: limits.some(({ entries }) => entries.length > 0),
    fields: [limitField, amountField, DURATION],
    toCommand: ({ limit, amount = amountField.initial, duration = '' }) => {
      const [target, effect] = [findLimit(limit), parseAmount(amount)];
      const prefix = target.entries.length > 0 && target.rule !== '' ? `${target.rule}=` : '';
      return [
        'override',
        'set',
        ...toArguments(target),
        `--${effect.case}`,
        `${prefix}${effect.value}`,
        '--for',
        duration,
      ];
    },
    send: ({ limit, amount = amountField.initial, duration = '' }, metadata) => {
      const { domain, rule, entries } = findLimit(limit);
      return setOverride({ domain, rule, entries }, parseAmount(amount), duration, metadata);
    },
  };
}

/**
 * Gives each exhausted limit its suggested value. One factor for all limits would not do: it loses to an earlier override
 * that names a limit, and can lower an earlier raise. `single` is the dialog for one limit.
 */
export function buildRaiseOfSeveral(exhausted: readonly LimitChoice[], single: Change): Change {
  const steps = exhausted.map((limit) => buildLimitOverride(single.subject, [limit]));
  const isRaised = ({ descriptor, rule, cause, startsLockout }: NextRequest): boolean =>
    (startsLockout || !['block', 'lockout', 'closed'].includes(cause)) &&
    exhausted.some(
      (limit) => limit.rule === rule && formatDescriptor(limit.entries) === descriptor,
    );
  // A dry run does not see the other steps, so it warns about the limits that they raise.
  const dropExpectedWarnings = (outcome: Outcome): readonly string[] => {
    const rejected = outcome.client?.nextRequests.filter((next) => next.outcome === 'rejected');
    return rejected?.length && rejected.every(isRaised) ? [] : outcome.warnings;
  };
  return {
    ...single,
    title: 'Override limits',
    successTitle: 'Overrides set',
    alternative: {
      text: `${steps.length} limits are exhausted, and each gets an override. You can also raise one limit, to a value of your choice.`,
      change: single,
    },
    steps,
    refreshesPreview: false,
    fields: [DURATION],
    send: async (values, metadata) => {
      const outcomes: Outcome[] = [];
      try {
        for (const step of steps) outcomes.push(await step.send(values, metadata));
      } catch (error) {
        if (metadata.validateOnly || outcomes.length === 0) throw error;
        throw createPartialError(exhausted, outcomes.length, error);
      }
      const effects = [...new Set(outcomes.flatMap((outcome) => outcome.effects))];
      if (!metadata.validateOnly) return { ...(outcomes.at(-1) as Outcome), effects };
      return { effects, warnings: [...new Set(outcomes.flatMap(dropExpectedWarnings))] };
    },
  };
}

/** The failed call knows only of its own override, and may say that nothing was changed. */
function createPartialError(limits: readonly LimitChoice[], stored: number, cause: unknown): Error {
  const names = limits.map(({ name }) => name);
  return new OperationError(
    'unavailable',
    `Stored only ${stored} of ${limits.length} overrides: ${names.slice(0, stored).join(', ')}. The override of ${names[stored]} failed: ${describeChangeError(cause)}`,
  );
}

/** Blocks a client with an override. Used without Redis, where a customer record cannot store the block. */
export function buildTemporaryBlock(base: Omit<ChangeTarget, 'rule'>): Change {
  const target = { ...base, rule: '' };
  return {
    title: 'Block',
    subject: formatTarget(target),
    successTitle: 'Client blocked',
    isDangerous: true,
    isBlock: true,
    fields: [DURATION],
    toCommand: ({ duration = '' }) => [
      'override',
      'set',
      ...toArguments(target),
      '--limit',
      '0',
      '--for',
      duration,
    ],
    send: ({ duration = '' }, metadata) =>
      setOverride(target, { case: 'limit', value: '0' }, duration, metadata),
  };
}

function toValueBlock({ domain = '', value = '' }: Values): Change {
  return buildTemporaryBlock({ domain, entries: [{ key: '*', value: extractValue(value) }] });
}

/** Blocks an ID, an address or a network under every key. The first of `domains` is preselected. */
export function buildValueBlock(domains: readonly string[], initialValue: string): Change {
  return {
    ...toValueBlock({}),
    title: 'Block under every key',
    subject: 'Every request that has this value',
    successTitle: 'Value blocked',
    fields: [
      {
        name: 'domain',
        label: 'Domain',
        initial: domains[0] ?? '',
        choices: domains.map((domain) => [domain, domain === '*' ? 'Every domain' : domain]),
      },
      {
        name: 'value',
        label: 'Value',
        initial: initialValue,
        hint: 'An ID, an IP address or a network. Any other client that sends this value under some key is blocked too.',
      },
      { ...DURATION, initial: '24h' },
    ],
    toCommand: (values) => toValueBlock(values).toCommand(values),
    send: async (values, metadata) => {
      const { domain = '', value = '' } = values;
      const [outcome, warnings] = await Promise.all([
        toValueBlock(values).send(values, metadata),
        warnAboutValue(domain, extractValue(value)),
      ]);
      return { ...outcome, warnings: [...outcome.warnings, ...warnings] };
    },
  };
}

export function buildModeOverride(domains: readonly string[], initialDomain: string): Change {
  const modes = [
    ['open', 'Open: allow all requests'],
    ['closed', 'Closed: reject all requests that match a limit'],
    ['local', 'Local: count on each replica, without Redis'],
  ] as const;
  return {
    title: 'Set domain mode',
    subject: 'All traffic of a domain',
    successTitle: 'Domain mode set',
    isDangerous: true,
    fields: [
      {
        name: 'domain',
        label: 'Domain',
        initial: initialDomain,
        choices: domains.map((domain) => [domain, domain]),
      },
      { name: 'mode', label: 'Mode', initial: 'open', choices: modes },
      DURATION,
    ],
    toCommand: ({ domain = '', mode = '', duration = '' }) => [
      'override',
      'set',
      domain,
      '--mode',
      mode,
      '--for',
      duration,
    ],
    send: ({ domain = '', mode = '', duration = '' }, metadata) =>
      setOverride(
        { domain, rule: '', entries: [] },
        { case: 'mode', value: mode },
        duration,
        metadata,
      ),
  };
}

export function buildClear(override: Override): Change {
  const { domain = '', rule: named = '', entries = [] } = override.target ?? {};
  const isBlock = isBlockingOverride(override);
  // Without a rule, the descriptor's raises would be cleared too.
  const rule = isBlock ? BLOCK_NAME : named;
  const target = { domain, rule, entries };
  const limitArguments = entries.length > 0 && rule !== '' ? ['--limit', rule] : [];
  return {
    title: isBlock ? 'Unblock' : 'Clear override',
    subject: formatTarget({ ...target, rule: override.displayName }),
    successTitle: isBlock ? 'Block lifted' : 'Override cleared',
    fields: [],
    toCommand: () => ['override', 'clear', ...toArguments(target), ...limitArguments],
    send: (_values, metadata) => clearOverrides(target, false, metadata),
  };
}

export function buildClearAll(domains: readonly string[]): Change {
  return {
    title: 'Clear all overrides',
    subject: 'Every override of a domain',
    successTitle: 'Overrides cleared',
    isDangerous: true,
    refreshesPreview: true,
    fields: [
      {
        name: 'domain',
        label: 'Domain',
        initial: domains[0] ?? '',
        choices: domains.map((domain) => [domain, domain]),
      },
    ],
    toCommand: ({ domain = '' }) => ['override', 'clear', domain, '--all'],
    send: ({ domain = '' }, metadata) =>
      clearOverrides({ domain, rule: '', entries: [] }, true, metadata),
  };
}

/** Writes an entry without a value as `key=`, because the CLI would read a bare `key` as part of a limit's name. */
function toArguments({ domain, rule, entries }: ChangeTarget): string[] {
  const target =
    entries.length === 0
      ? rule
      : entries.map((entry) => formatDescriptor([entry]) + (entry.value === '' ? '=' : '')).join();
  return target === '' ? [domain] : [domain, target];
}

export function removeSeparators(amount: string): string {
  return amount.replace(/^\d{1,3}(?:,\d{3})+(?![\d,])/, (digits) => digits.replaceAll(',', ''));
}

function parseAmount(amount: string): Extract<Override['effect'], { case: 'limit' | 'scale' }> {
  const [, factor] = /^(\d+(?:\.\d+)?)\s*[x×]$/i.exec(amount) ?? [];
  return factor === undefined
    ? { case: 'limit', value: removeSeparators(amount) }
    : { case: 'scale', value: Number(factor) };
}

async function setOverride(
  target: ChangeTarget,
  effect: Override['effect'],
  duration: string,
  { by, reason, validateOnly }: ChangeMetadata,
): Promise<Outcome> {
  const durationMs = parseGoDuration(duration);
  if (durationMs === null || durationMs <= 0 || durationMs > DURATION_MS_MAX)
    throw createInvalidError(
      `Invalid duration '${duration}': expected a duration such as 30m or 2h, up to 24h.`,
    );
  const lasts = durationFromMs(Math.round(durationMs));
  const response = await adminApi.setOverride({
    override: { target, effect, by, reason },
    lasts,
    validateOnly,
  });
  const { effects, until } = response;
  const expiry = until === undefined ? [] : [`expires on ${formatDateTime(until)}`];
  return toOutcome(target.domain, [...effects, ...expiry], response);
}

async function clearOverrides(
  target: ChangeTarget,
  all: boolean,
  metadata: ChangeMetadata,
): Promise<Outcome> {
  const response = await adminApi.clearOverrides({
    target,
    all,
    maxListed: CLEARED_LISTED_MAX,
    ...metadata,
  });
  const { cleared, clearedTotal } = response;
  const texts = cleared.map(
    (override) =>
      `${formatTarget({ ...(override.target ?? target), rule: override.displayName })}: removes “${formatEffect(override)}”`,
  );
  if (clearedTotal > texts.length) texts.push(`and ${clearedTotal - texts.length} more`);
  return toOutcome(target.domain, [...texts, ...response.effects], response);
}
