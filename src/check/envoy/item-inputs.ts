/** What the actions and the cost of an item read from a request. */
import {
  type Input,
  JWT_FILTER,
  listMatches,
  readOwnEffects,
  toHeader,
  toMetadata,
} from './filter-effects.ts';
import { readFilter } from './filters.ts';
import { Message } from './message.ts';

/** The metadata namespaces whose keys are compared. In any other, a key counts as present if its namespace is. */
export type KeyedNamespaces = ReadonlySet<Input>;

export interface Read {
  readonly input: Input;
  /** Envoy still sends the descriptor if the input is missing. */
  readonly hasFallback: boolean;
}

const FORMAT_METADATA = /%DYNAMIC_METADATA\(([\w.-]+)(?::([\w.-]+)[:)])?/g;
const CEL_METADATA =
  /\bmetadata\.filter_metadata\[["']([\w.-]+)(?:["']\](?:\.(\w+)\b(?!\()|\[["']([\w.-]+)["']\]))?/g;

/** A namespace's keys are known if each filter that is known to write it names them. Weir chooses the keys that it writes. */
export function findKeyedNamespaces(filters: readonly Message[]): KeyedNamespaces {
  const keyed = new Set<Input>();
  const open = new Set<Input>();
  for (const filter of filters) {
    const { adds, addsFromResponse = [] } = readOwnEffects(filter);
    const written = new Set([...adds, ...addsFromResponse]);
    for (const input of written)
      (written.values().some((other) => other.startsWith(`${input}:`)) ? keyed : open).add(input);
    open.add(toMetadata(readFilter(filter)?.config.getText('metadata_namespace') ?? ''));
  }
  return keyed.difference(open).add(toMetadata(JWT_FILTER));
}

const toInput = (keyed: KeyedNamespaces, namespace = '', key = ''): Input =>
  toMetadata(namespace, keyed.has(toMetadata(namespace)) ? key : '');

export const readsDynamicMetadata = (action: Message): boolean =>
  /^(?:DYNAMIC|0|)$/i.test(action.getText('source'));

export function listReads(item: Message, keyed: KeyedNamespaces): Read[] {
  const reads: Read[] = [];
  let code = item.getChild('hits_addend')?.getText('format') ?? '';
  for (const action of item.getList('actions')) {
    const [options] = Object.values(action.fields);
    if (!(options instanceof Message)) continue;
    const settings = options.getChild('typed_config') ?? options;
    const hasFallback = settings.has('default_value') || settings.isTrue('skip_if_absent');
    const add = (input: Input): unknown => reads.push({ input, hasFallback });
    const key = settings.getChild('metadata_key');
    code += ` ${settings.getText('text')}`;
    if (settings.has('header_name')) add(toHeader(settings.getText('header_name')));
    if (key !== undefined && readsDynamicMetadata(settings))
      add(toInput(keyed, key.getText('key'), key.getList('path')[0]?.getText('key')));
    for (const matcher of settings.getList('headers')) add(toHeader(matcher.getText('name')));
  }
  return [...reads, ...listCodeInputs(code, keyed).map((input) => ({ input, hasFallback: false }))];
}

/** Lists what CEL or a format string reads. */
export function listCodeInputs(code: string, keyed: KeyedNamespaces): Input[] {
  return [
    ...listMatches(code, /(?:%REQ\(|request\.headers\[["'])(:?[\w-]+)[)"']/g).map(toHeader),
    ...listMatches(code, /\brequest\.(?:url_)?(path|host)\b/g).map((name) =>
      toHeader(name === 'path' ? ':path' : ':authority'),
    ),
    ...[...code.matchAll(FORMAT_METADATA), ...code.matchAll(CEL_METADATA)].map(
      ([, namespace, key, quotedKey]) => toInput(keyed, namespace, key ?? quotedKey),
    ),
  ];
}
