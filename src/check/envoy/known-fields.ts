/**
 * The fields of Envoy's rate limit API that the check knows. Any other field is misspelled or newer than the check, and
 * may change what Envoy sends. Add a field here only after the check models it, or if it cannot change what is counted.
 */
import type { Findings } from './findings.ts';
import { Message, toSnakeCase } from './message.ts';

const split = (names: string): readonly string[] => names.split(/\s+/);

const NETWORK_FILTER = split(
  'stat_prefix domain descriptors timeout failure_mode_deny rate_limit_service',
);
const HTTP_FILTER = split(`domain stage request_type timeout failure_mode_deny
  rate_limited_as_resource_exhausted rate_limit_service enable_x_ratelimit_headers
  disable_x_envoy_ratelimited_header rate_limited_status response_headers_to_add status_on_error
  stat_prefix filter_enabled filter_enforced failure_mode_deny_percent rate_limits metadata_namespace
  enable_retry_after_header rate_limits_override_option request_quota_mode stream_done_quota_mode
  response_consumer`);
const PER_ROUTE = split(
  'vh_rate_limits override_option rate_limits domain rate_limits_override_option',
);
const FILTER_CONFIG = split('config is_optional disabled');
const ITEM = split(
  'stage disable_key actions limit hits_addend apply_on_stream_done x_ratelimit_option',
);
const CONSTANT = 'descriptor_key descriptor_value default_value';
/** The messages within an item or an action, by the name of their field. */
const ITEM_PARTS: ReadonlyMap<string, readonly string[]> = new Map(
  Object.entries({
    hits_addend: 'number format is_negative_hits',
    limit: 'dynamic_metadata rate_limit',
    request_headers: 'descriptor_key header_name skip_if_absent',
    query_parameters: 'descriptor_key query_parameter_name skip_if_absent',
    masked_remote_address: 'v4_prefix_mask_len v6_prefix_mask_len',
    generic_key: CONSTANT,
    header_value_match: `${CONSTANT} expect_match headers`,
    query_parameter_value_match: `${CONSTANT} expect_match query_parameters`,
    remote_address_match: `${CONSTANT} address_matcher`,
    dynamic_metadata: 'descriptor_key metadata_key default_value',
    metadata: 'descriptor_key metadata_key default_value source skip_if_absent',
    extension: 'name typed_config',
    remote_address: '',
    source_cluster: '',
    destination_cluster: '',
  }).map(([name, fields]) => [name, split(fields)]),
);

/** The values of each enum, in the order of their numbers. */
const ENUMS = {
  request_quota_mode: ['REQUEST_QUOTA_MODE_DEFAULT', 'CHECK_AND_CONSUME', 'CHECK'],
  stream_done_quota_mode: ['STREAM_DONE_QUOTA_MODE_DEFAULT', 'CONSUME'],
  rate_limits_override_option: [
    'RATE_LIMITS_OVERRIDE_OPTION_UNSPECIFIED',
    'MOST_SPECIFIC_ONLY',
    'ALL_LEVELS',
  ],
} as const;
type EnumField = keyof typeof ENUMS;

/** Like Envoy, accepts a number or a name in either case. Returns undefined for an unknown value. */
export function readEnum<Field extends EnumField>(
  message: Message,
  field: Field,
): (typeof ENUMS)[Field][number] | undefined {
  const text = message.has(field) ? message.getText(field).toUpperCase() : '0';
  const names: readonly (typeof ENUMS)[Field][number][] = ENUMS[field];
  return names.find((name, number) => text === name || text === String(number));
}

/** Reports the unknown fields of each message once, although routes share many of them. */
export class UnknownFields {
  readonly #findings: Findings;
  readonly #seen = new WeakSet<Message>();

  constructor(findings: Findings) {
    this.#findings = findings;
  }

  addFilter(config: Message, kind: 'http' | 'network'): void {
    this.#add(config, 'the filter', kind === 'http' ? HTTP_FILTER : NETWORK_FILTER);
  }

  /** `override` is the filter's value in a `typed_per_filter_config`. A patch that edits one has no type. */
  addOverride(override: Message): void {
    const { type } = override;
    const known = [
      ...(type === '' || type.endsWith('.FilterConfig') ? FILTER_CONFIG : []),
      ...(type === '' || type.endsWith('.RateLimitPerRoute') ? PER_ROUTE : []),
    ];
    if (known.length > 0) this.#add(override, "the filter's per-route configuration", known);
    const config = override.getChild('config');
    if (config !== undefined) this.addOverride(config);
  }

  addItem(item: Message): void {
    if (!this.#add(item, 'a rate_limits item', ITEM)) return;
    for (const owner of [item, ...item.getList('actions')])
      for (const [written, part] of Object.entries(owner.fields)) {
        const name = toSnakeCase(written);
        const known = ITEM_PARTS.get(name);
        if (known !== undefined && part instanceof Message) this.#add(part, name, known);
      }
  }

  /** Returns false if the message was added before. */
  #add(message: Message, owner: string, known: readonly string[]): boolean {
    if (this.#seen.has(message)) return false;
    this.#seen.add(message);
    const unknown = [
      ...message.listOtherFields(known).map((name) => `field '${name}' of ${owner}`),
      ...(Object.keys(ENUMS) as EnumField[])
        .filter((field) => known.includes(field) && readEnum(message, field) === undefined)
        .map((field) => `value of ${field}`),
    ];
    for (const text of unknown)
      this.#findings.add(
        'unverified',
        message,
        `cannot verify the unknown ${text}, which may change what is counted. Check its spelling and indentation, or test the limits with requests`,
      );
    return true;
  }
}
