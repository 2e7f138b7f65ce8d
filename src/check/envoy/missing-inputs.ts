/** Finds the actions that read a header or metadata which is missing or has changed when Envoy calls the service. */
import { compileRegex } from './conditions.ts';
import {
  AUTHZ_FILTER,
  type Input,
  JWT_FILTER,
  listCodeInputs,
  listInputs,
  select,
  toHeader,
  toMetadata,
} from './filter-effects.ts';
import type { Chain } from './filters.ts';
import type { Findings } from './findings.ts';
import type { Message } from './message.ts';
import { listEarlierSteps, type Step } from './request-steps.ts';
import { isAfterResponse, type SentDescriptor } from './sent-descriptors.ts';

interface MissingInput {
  readonly message: string;
  /** False if a filter or the client may supply the input in a way that the check cannot see. */
  readonly isCertain: boolean;
  /** What would make an uncertain finding harmless. By default, a filter that supplies the input. */
  readonly doubt?: string;
  /** Set if no filter writes this input on the route. */
  readonly unwritten?: Input;
}

/** Clients or Envoy itself send these headers, so replacing one for the upstream is no mistake. */
const CLIENT_HEADER =
  /^the header (?::|x-envoy-|x-forwarded-|(?:authorization|cookie|host|user-agent|x-request-id|.*api-?key)$)/;
/** Filters write to these namespaces without naming them in their configuration. */
const IMPLICIT_METADATA =
  /^the metadata envoy\.(?:common|filters\.http\.(?!jwt_authn|ext_authz|header_to_metadata))/;
const WHOLE_VALUE = /^\s*request\.\w+(?:\[[^\]]+\])?\s*$/;
const PATH_EXTRACTION = /^\s*re\.extract\(request\.(?:url_)?path, *'([^'\\]+)', *r'\\1'\)\s*$/;
const EFFECT = 'so the action cannot see it and the limit does not apply as intended';

/** Checks the routes of one chain. */
export class MissingInputs {
  readonly #chain: Chain;
  readonly #findings: Findings;
  /** Routes often share a list although only some authenticate, so unwritten metadata is judged after the last route. */
  readonly #unwritten: [Message, string, MissingInput][] = [];
  readonly #written = new Set<Input>();

  constructor(chain: Chain, findings: Findings) {
    this.#chain = chain;
    this.#findings = findings;
  }

  /** Filters before and after authentication may share a list, and only one needs an item's input. Omits the other. */
  addRoute(
    route: string,
    sent: readonly SentDescriptor[],
    steps: readonly Step[],
  ): SentDescriptor[] {
    const missing = sent.map((descriptor) =>
      isAfterResponse(descriptor)
        ? findChangedInput(descriptor, sent, steps, this.#chain)
        : findMissingInput(descriptor, steps, this.#chain),
    );
    const supplied = new Set(sent.filter((_, index) => !missing[index]).map(({ item }) => item));
    for (const item of supplied) for (const input of listInputs(item)) this.#written.add(input);
    return sent.filter(({ item }, index) => {
      const input = missing[index];
      if (!input) return true;
      if (supplied.has(item)) return false;
      if (input.unwritten) this.#unwritten.push([item, route, input]);
      else this.#add(item, route, input);
      return true;
    });
  }

  report(): void {
    for (const [item, route, input] of this.#unwritten) {
      if (!this.#written.has(input.unwritten as Input)) this.#add(item, route, input);
      else this.#findings.add('evasion', item, `on some routes, ${input.message}`);
    }
  }

  #add(
    item: Message,
    route: string,
    { message, isCertain, doubt = 'a filter supplies the input' }: MissingInput,
  ): void {
    if (isCertain)
      this.#findings.add('missing-input', { location: item.location, subjects: [route] }, message);
    else this.#findings.add('assumed', item, `unless ${doubt}, ${message}`);
  }
}

/** Returns the first input of a call before the response that is missing, or null. */
function findMissingInput(
  sent: SentDescriptor,
  steps: readonly Step[],
  chain: Chain,
): MissingInput | null {
  const earlier = listEarlierSteps(steps, sent);
  // Patches do not show the filters that the gateway adds.
  const isComplete = chain.manager !== undefined || chain.runsFirst === true;
  for (const input of listInputs(sent.item)) {
    const last = earlier.findLastIndex(({ adds, removes }) =>
      [...adds, ...removes].includes(input),
    );
    if (earlier[last]?.adds.includes(input)) continue;
    const isCertain = isComplete && !earlier.slice(last + 1).some(({ isOpaque }) => isOpaque);
    const remover = earlier[last];
    // Removing a client's copy is the safe way to let an authentication service set the header.
    if (remover !== undefined && !isCertain) continue;
    const message = remover
      ? `'${remover.name}' removes ${input} first, ${EFFECT}. Keep the header (forward: true in jwt_authn), or read what that filter adds`
      : explainLateInput(input, steps.slice(earlier.length + 1), chain);
    if (message !== null) return { message, isCertain };
    const isKnown = isComplete && earlier.every(({ isOpaque, isOff }) => !isOpaque || isOff);
    const unwritten = isKnown ? findUnwritten(input, sent, chain) : null;
    if (unwritten !== null) return unwritten;
  }
  return null;
}

/** After the response, an item reads the request as it went upstream. `all` has the route's descriptors. */
function findChangedInput(
  sent: SentDescriptor,
  all: readonly SentDescriptor[],
  steps: readonly Step[],
  chain: Chain,
): MissingInput | null {
  const keys = new Set(sent.entries.map(({ key }) => key));
  const firstCalls = all.filter(
    (other) =>
      !isAfterResponse(other) &&
      other.domain === sent.domain &&
      other.entries.every(({ key }) => keys.has(key)),
  );
  const missing = listInputs(sent.item).flatMap((input): MissingInput | [] => {
    const first = firstCalls.findLast(({ item }) => listInputs(item).includes(input));
    const later = steps.slice(first ? listEarlierSteps(steps, first).length + 1 : 0);
    const last = later.findLastIndex(({ adds, removes }) => [...adds, ...removes].includes(input));
    const mayBeAdded = later.slice(last + 1).some(({ isOpaque }) => isOpaque);
    const isRemoved = last >= 0 && !later[last]?.adds.includes(input) && (first || !mayBeAdded);
    // Without a first call, the item may be meant to read what a later step sets.
    const step = isRemoved
      ? later[last]
      : first && later.find(({ changes }) => changes.includes(input));
    if (step !== undefined) {
      const cause = step.filter
        ? `'${step.name}' ${isRemoved ? 'removes' : 'changes'}`
        : isRemoved
          ? 'request_headers_to_remove removes'
          : 'the route rewrites';
      const message = `${cause} ${input} before an item with apply_on_stream_done reads it, so the cost, refund or release misses the client's counter. Read a copy in both items: docs/guides/recipes.md#copy-the-identity-to-metadata`;
      const isCertain = !step.isConditional && (!!isRemoved || seesChange(sent.item, input, step));
      return { message, isCertain, doubt: 'both calls get the same value' };
    }
    // A cluster's own filters can write metadata too, so this is never certain.
    const unwritten =
      last < 0 && !first && !mayBeAdded && chain.manager && findUnwritten(input, sent, chain);
    return unwritten ? { ...unwritten, isCertain: false } : [];
  });
  return missing.find(({ isCertain }) => isCertain) ?? missing[0] ?? null;
}

/** Whether the item's entries certainly differ after a step has changed the input. A matcher or an expression may survive. */
function seesChange(item: Message, input: Input, { paths = [] }: Step): boolean {
  if (select(item, 'actions', 'request_headers', 'header_name').map(toHeader).includes(input))
    return true;
  return select(item, 'actions', 'extension', 'typed_config', 'text').some((text) => {
    if (!listCodeInputs(text).includes(input)) return false;
    if (WHOLE_VALUE.test(text)) return true;
    const regex = compileRegex(PATH_EXTRACTION.exec(text)?.[1] ?? '()');
    const [before, after] = paths.map((path) => {
      const match = regex?.groupCount() ? regex.matcher(path) : undefined;
      return match?.find() ? match.group(1) : null;
    });
    return !!before && before !== after;
  });
}

function explainLateInput(input: Input, later: readonly Step[], { manager }: Chain): string | null {
  // The order of patched filters is unknown.
  const writer = later.find(({ adds, filter }) => (manager || !filter) && adds.includes(input));
  if (writer === undefined || CLIENT_HEADER.test(input)) return null;
  return writer.filter
    ? `'${writer.name}' adds ${input} after the rate limit filter has run, ${EFFECT}. Move the rate limit filter after '${writer.name}'`
    : `request_headers_to_add sets ${input} after the rate limit filter has run, ${EFFECT}. Read the header's source, or use a generic_key`;
}

/** Call this only if no filter that the check understands adds the input, and no other filter has run. */
function findUnwritten(input: Input, { item }: SentDescriptor, chain: Chain): MissingInput | null {
  const namespaces = chain.filters.flatMap((filter) => [
    filter.getText('name'),
    filter.getChild('typed_config')?.getText('metadata_namespace') ?? '',
  ]);
  const author = [JWT_FILTER, AUTHZ_FILTER].find((name) => input.startsWith(toMetadata(name)));
  const isImplicit =
    IMPLICIT_METADATA.test(input) || namespaces.some((name) => toMetadata(name) === input);
  if (author === undefined && (input.startsWith('the header') || isImplicit)) return null;
  if (chain.runsFirst) {
    const message = `the patch puts the rate limit filter before ${author ? `'${author}', which` : 'any filter that'} adds ${input}, ${EFFECT}. Insert the filter before envoy.filters.http.router`;
    return { message, isCertain: author !== undefined };
  }
  const fix = {
    [JWT_FILTER]:
      "A rule of jwt_authn must match the route, and the path must start with a provider's payload_in_metadata",
    [AUTHZ_FILTER]: 'Add ext_authz before the rate limit filter, and enable it for the route',
    '': "Correct the namespace, or add the filter that writes it. For a route's metadata, set source: ROUTE_ENTRY",
  }[author ?? ''];
  // An action with a fallback may be waiting for a filter that is added later.
  const hasFallback = /\["(?:default_value|skip_if_absent)"/.test(JSON.stringify(item));
  const message = `no filter adds ${input}, ${EFFECT}. ${fix}`;
  return { message, isCertain: author !== undefined || !hasFallback, unwritten: input };
}
