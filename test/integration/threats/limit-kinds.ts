/**
 * Every way in which a limit handles a value that a client chose. Each kind has its own domain, so one Weir serves all
 * of them. The tests in this folder send their values through each kind.
 */
import type { JsonObject } from '@bufbuild/protobuf';
import { FIELD_TABLE } from '../../../src/config/schema/field-table.ts';

export interface LimitKind {
  readonly domain: string;
  /** The limits file, without its domain. */
  readonly file: JsonObject;
  /** Defaults to one descriptor, `user=VALUE`. */
  readonly buildDescriptors?: (value: string) => JsonObject[];
  /** The decisions for the first two requests with a new value. Defaults to allowed, and then rejected. */
  readonly codes?: readonly [string, string];
}

const ONE_A_YEAR = { unit: 'year', requests_per_unit: 1 };
const ALLOWED = ['OK', 'OK'] as const;
const REJECTED = ['OVER_LIMIT', 'OVER_LIMIT'] as const;

/** Builds a file that allows each user one request. */
function buildFile(limit: JsonObject = {}, rule: JsonObject = {}): JsonObject {
  return { descriptors: [{ key: 'user', rate_limit: { ...ONE_A_YEAR, ...limit }, ...rule }] };
}

function buildDescriptor(entries: Record<string, string>, fields: JsonObject = {}): JsonObject {
  return { entries: Object.entries(entries).map(([key, value]) => ({ key, value })), ...fields };
}

export const LIMIT_KINDS: readonly LimitKind[] = [
  { domain: 'fixed', file: buildFile({ unit_multiplier: 2 }, { metadata: { tier: 'free' } }) },
  { domain: 'sliding', file: buildFile({ algorithm: 'sliding_window' }, { charge: 'all' }) },
  { domain: 'bucket', file: buildFile({ algorithm: 'token_bucket', burst: 1 }) },
  {
    domain: 'concurrent',
    file: { descriptors: [{ key: 'user', concurrent: { requests: 1, expires: '1h' } }] },
  },
  { domain: 'leased', file: buildFile({ quota: 'leased' }) },
  { domain: 'lockout', file: buildFile({ block_for: '1h' }) },
  { domain: 'usage', file: buildFile({ name: 'yearly', calendar: true, keep_periods: 2 }) },
  { domain: 'thresholds', file: buildFile({ warn_near: true, suggest: true }) },
  { domain: 'detailed', file: buildFile({}, { detailed_metric: true }) },
  { domain: 'wildcard', file: buildFile({}, { value: '*' }) },
  {
    domain: 'quota-mode',
    file: { charge: 'all_or_nothing', ...buildFile({}, { quota_mode: true }) },
  },
  { domain: 'shadow', file: buildFile({}, { shadow_mode: true }), codes: ALLOWED },
  {
    domain: 'unlimited',
    file: { descriptors: [{ key: 'user', rate_limit: { unlimited: true } }] },
    codes: ALLOWED,
  },
  { domain: 'exempt', file: { descriptors: [{ key: 'user', exempt: true }] }, codes: ALLOWED },
  {
    domain: 'shared',
    file: buildFile({ requests_per_unit: 0 }, { values: ['ann', '*'], share_threshold: true }),
    codes: REJECTED,
  },
  { domain: 'unmatched', file: buildFile({}, { cidr: ['192.0.2.0/24'] }), codes: ALLOWED },
  {
    domain: 'missing-key',
    file: { required_keys: ['tenant'], on_missing_key: 'closed', ...buildFile() },
    codes: REJECTED,
  },
  {
    domain: 'multiple',
    file: {
      on_limit: { problem: true, body: 'Over {name}', headers: { 'x-limit': '{limit}' } },
      descriptors: [
        {
          key: 'user',
          rate_limits: [
            { name: 'yearly', ...ONE_A_YEAR },
            { name: 'daily', unit: 'day', requests_per_unit: 5 },
          ],
        },
      ],
    },
  },
  {
    domain: 'value-to-metric',
    file: { descriptors: [{ key: 'tenant', value_to_metric: true, ...buildFile() }] },
    buildDescriptors: (value) => [buildDescriptor({ tenant: value, user: 'ann' })],
  },
  {
    domain: 'customer',
    file: {
      customer_key: 'customer',
      descriptors: [{ key: 'customer', ...buildFile({ name: 'calls', plans: { pro: 5 } }) }],
    },
    buildDescriptors: (value) => [buildDescriptor({ customer: value, user: 'ann' })],
  },
  {
    // The value is also sent as the billing day, where it is invalid.
    domain: 'billing-day',
    file: buildFile({ starts_on: 'day' }),
    buildDescriptors: (value) => [buildDescriptor({ user: value, day: value })],
  },
  {
    domain: 'supplied',
    file: buildFile({ requests_per_unit: 5 }),
    buildDescriptors: (value) => [
      buildDescriptor({ user: value }, { limit: { requestsPerUnit: 1, unit: 'YEAR' } }),
    ],
  },
  {
    domain: 'reported-cost',
    file: { costs: 'reported', ...buildFile({ requests_per_unit: 3, keep_periods: 1 }) },
    buildDescriptors: (value) => [buildDescriptor({ user: value }, { hitsAddend: 2 })],
  },
  {
    domain: 'undeclared-cost',
    file: { charge: 'all_or_nothing', ...buildFile({ requests_per_unit: 3, keep_periods: 1 }) },
    buildDescriptors: (value) => [buildDescriptor({ user: value }, { hitsAddend: 2 })],
  },
  {
    domain: 'zero-hit-check',
    file: buildFile({ keep_periods: 1 }),
    buildDescriptors: (value) => [buildDescriptor({ user: value }, { hitsAddend: 0 })],
    codes: ALLOWED,
  },
  {
    domain: 'refund',
    file: buildFile({ keep_periods: 1 }),
    buildDescriptors: (value) => [
      buildDescriptor({ user: value }, { hitsAddend: 1, isNegativeHits: true }),
    ],
    codes: ALLOWED,
  },
  { domain: 'critical', file: { on_store_failure: 'local', critical: true, ...buildFile() } },
];

/** The keys of a limits file that no kind uses, each with the reason why it never handles a client's value. */
const IRRELEVANT_FIELDS: Readonly<Record<string, string>> = {
  timezone: 'It only moves the start of a window.',
  week_starts: 'It only moves the start of a window.',
  hidden: 'It only removes text from responses.',
  replaces: 'It only skips limits by their names.',
};

/** The limits files of all kinds, by file name. JSON is valid YAML. */
export const LIMITS_FILES: Readonly<Record<string, string>> = Object.fromEntries(
  LIMIT_KINDS.map(({ domain, file }) => [`${domain}.yaml`, JSON.stringify({ domain, ...file })]),
);

/** Returns the request as proto3 JSON. */
export function buildRequest({ domain, buildDescriptors }: LimitKind, value: string): JsonObject {
  return { domain, descriptors: buildDescriptors?.(value) ?? [buildDescriptor({ user: value })] };
}

/** Returns the decisions for the first two requests with a new value. */
export function listExpectedCodes({ codes }: LimitKind): readonly string[] {
  return codes ?? ['OK', 'OVER_LIMIT'];
}

/** Returns the keys of a limits file that need either a row in LIMIT_KINDS or a reason in IRRELEVANT_FIELDS. */
export function listUncoveredFields(): string[] {
  const text = Object.values(LIMITS_FILES).join();
  return FIELD_TABLE.map(({ name }) => name).filter(
    (name) => !text.includes(`"${name}":`) && !(name in IRRELEVANT_FIELDS),
  );
}
