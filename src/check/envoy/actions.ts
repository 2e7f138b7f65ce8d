/** Predicts the descriptor that the actions of a `rate_limits` item produce. */
import type { Condition, ValueRange } from './conditions.ts';
import type { Findings } from './findings.ts';
import { Message, toSnakeCase } from './message.ts';

export interface PredictedEntry {
  readonly key: string;
  /** Null if the value depends on the request. */
  readonly value: string | null;
  /** Envoy may omit the entry and still send the rest of the descriptor. */
  readonly isOptional: boolean;
  readonly action: string;
  /** The request header that supplies the value, in lowercase, or ''. */
  readonly header: string;
  /** Absent if the action can produce any value. */
  readonly range?: ValueRange | undefined;
  /** The only values of an expression that chooses between constants. */
  readonly choices?: readonly string[] | undefined;
}

/** What a route determines about its requests. */
interface RouteFacts {
  /** '' if the cluster is unknown. */
  readonly cluster: string;
  readonly conditions: readonly Condition[];
}

/** The actions that send their `descriptor_value`, with their default keys. */
const CONSTANT_ACTIONS: ReadonlyMap<string, string> = new Map([
  ['generic_key', 'generic_key'],
  ['header_value_match', 'header_match'],
  ['query_parameter_value_match', 'query_match'],
  ['remote_address_match', 'remote_address_match'],
]);
const SELF_NAMED_ACTIONS = new Set([
  'remote_address',
  'masked_remote_address',
  'source_cluster',
  'destination_cluster',
]);
const KEYED_ACTIONS = new Set([
  'request_headers',
  'query_parameters',
  'metadata',
  'dynamic_metadata',
]);
const FORMAT_STRING = /%[A-Z_]{3,}(?:%|\()/;

/** Returns null, and reports why, if the descriptor is unknown. */
export function predictEntries(
  item: Message,
  route: RouteFacts,
  findings: Findings,
): PredictedEntry[] | null {
  const entries = item.getList('actions').map((action) => predictEntry(action, route, findings));
  if (!entries.every((entry) => entry !== null)) return null;
  if (entries.length > 0) return entries;
  findings.add(
    'invalid',
    item,
    'Envoy rejects a rate_limits item without actions. Add actions, or check the indentation',
  );
  return null;
}

function predictEntry(
  message: Message,
  { cluster, conditions }: RouteFacts,
  findings: Findings,
): PredictedEntry | null {
  const [[name, options] = ['', null], ...others] = Object.entries(message.fields);
  if (!(options instanceof Message) || others.length > 0) {
    findings.add(
      'invalid',
      message,
      "Envoy rejects this action, which must have one key and a map, as in '- remote_address: {}'. Check the dashes and the indentation",
    );
    return null;
  }
  const action = toSnakeCase(name);
  const settings = options.getChild('typed_config') ?? options;
  const key = findKey(action, options, settings);
  if (key === undefined) {
    findings.add(
      'unverified',
      message,
      `cannot verify the unknown action '${options.getText('name') || action}'. Check its spelling, or test its limit with requests`,
    );
    return null;
  }
  let value = CONSTANT_ACTIONS.has(action) ? options.getText('descriptor_value') : null;
  const header = settings.getText('header_name').toLowerCase();
  const required = {
    descriptor_key: key,
    descriptor_value: value,
    header_name: action === 'request_headers' ? header : null,
  };
  const [missing] = Object.entries(required).find(([, text]) => text === '') ?? [];
  if (missing !== undefined) {
    findings.add('invalid', message, `Envoy rejects this ${action} action. Set its ${missing}`);
    return null;
  }
  if (FORMAT_STRING.test(value ?? '')) {
    if (action === 'remote_address_match') value = null;
    else
      findings.add(
        'assumed',
        message,
        'by default, Envoy sends this format string literally, so all requests share one counter. Use request_headers or a CEL expression',
      );
  }
  if (action === 'destination_cluster' && cluster !== '') value = cluster;
  const isOptional =
    (settings.isTrue('skip_if_absent') || settings.isTrue('skip_if_error')) &&
    settings.getText('default_value') === '';
  const range = findRange(action, settings, conditions);
  return {
    key,
    value,
    isOptional,
    action: nameExtension(settings) ?? action,
    header,
    range,
    choices: listChoices(settings.getText('text')),
  };
}

/** Reads CEL of the form `a ? 'x' : b ? 'y' : 'z'`. */
function listChoices(expression: string): string[] | undefined {
  const [, ...branches] = expression.split('?');
  const values = branches.map((branch) => /^\s*(["'])([\w .-]+)\1\s*:/.exec(branch)?.[2]);
  values.push(/^[^:]*:\s*(["'])([\w .-]+)\1\s*$/.exec(branches.at(-1) ?? '')?.[2]);
  return values.every((value) => value !== undefined) ? values : undefined;
}

/** Names the extensions that need more than a key and a value from the request. */
function nameExtension({ type }: Message): 'jwt_claim' | 'ai_routes' | undefined {
  if (type.endsWith('.ai_routes.v3.AiRoutesDescriptor')) return 'ai_routes';
  return type.endsWith('.jwt_claim.v3.Descriptor') ? 'jwt_claim' : undefined;
}

function findRange(
  action: string,
  settings: Message,
  all: readonly Condition[],
): ValueRange | undefined {
  if (action === 'masked_remote_address') {
    const v4Bits = Number(settings.getText('v4_prefix_mask_len') || 32);
    const v6Bits = Number(settings.getText('v6_prefix_mask_len') || 128);
    return { kind: 'network', v4Bits, v6Bits };
  }
  if (action !== 'request_headers' || settings.has('default_value')) return undefined;
  const header = settings.getText('header_name').toLowerCase();
  // A matcher sees all values of a repeated header, but the action sends only the first. Pseudo-headers never repeat.
  if (!header.startsWith(':')) return undefined;
  return { kind: 'header', header, conditions: all.filter((own) => own.header === header) };
}

/** Returns undefined for an unknown action. */
function findKey(action: string, options: Message, settings: Message): string | undefined {
  const key = settings.getText('descriptor_key');
  if (SELF_NAMED_ACTIONS.has(action)) return action;
  if (nameExtension(settings) === 'ai_routes') return settings.getText('target_key') || 'ai_target';
  if (CONSTANT_ACTIONS.has(action)) return key || CONSTANT_ACTIONS.get(action);
  if (
    KEYED_ACTIONS.has(action) ||
    /\.rate_limit_descriptors\.\w+\.v3\.Descriptor$/.test(settings.type)
  )
    return key;
  return settings.type.endsWith('Input') ? options.getText('name') : undefined;
}

/** Reads a descriptor of the network filter, which has no actions. */
export function readStaticEntries(descriptor: Message): PredictedEntry[] {
  return descriptor.getList('entries').map((entry) => {
    const text = entry.getText('value');
    const value = FORMAT_STRING.test(text) ? null : text;
    return { key: entry.getText('key'), value, isOptional: false, action: '', header: '' };
  });
}

/** Returns text such as `route=login,[team=*],user=*`. Brackets mark an optional entry. */
export function formatEntries(entries: readonly PredictedEntry[]): string {
  return entries
    .map(({ key, value, isOptional }) => (isOptional ? `[${key}=*]` : `${key}=${value ?? '*'}`))
    .join();
}
