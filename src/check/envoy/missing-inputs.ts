/** Finds the actions that read a header or metadata which is missing or has changed when Envoy calls the service. */
import { compileRegex } from './conditions.ts';
import {
  AUTHZ_FILTER,
  type Input,
  JWT_FILTER,
  select,
  toHeader,
  toMetadata,
} from './filter-effects.ts';
import type { Chain } from './filters.ts';
import type { Findings } from './findings.ts';
import {
  findKeyedNamespaces,
  type KeyedNamespaces,
  listCodeInputs,
  listReads,
  type Read,
} from './item-inputs.ts';
import { Message } from './message.ts';
import { listEarlierSteps, type Step } from './request-steps.ts';
import type { Route } from './routes.ts';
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

/** The way of one route's requests through the proxy. */
interface Passage {
  readonly chain: Chain;
  readonly route: Route;
  readonly steps: readonly Step[];
  readonly keyed: KeyedNamespaces;
}

/** Clients or Envoy itself send these headers, so replacing one for the upstream is no mistake. */
const CLIENT_HEADER =
  /^the header (?::|x-envoy-|x-forwarded-|(?:authorization|cookie|host|user-agent|x-request-id|.*api-?key)$)/;
/** Filters write to these namespaces without naming them in their configuration. */
const IMPLICIT_METADATA =
  /^the metadata envoy\.(?:common|filters\.http\.(?!jwt_authn|ext_authz|(?:header|json)_to_metadata))/;
const WHOLE_VALUE = /^\s*request\.\w+(?:\[[^\]]+\])?\s*$/;
const PATH_EXTRACTION = /^\s*re\.extract\(request\.(?:url_)?path, *'([^'\\]+)', *r'\\1'\)\s*$/;
const EFFECT = 'so the action cannot see it and the limit does not apply as intended';
/** By the filter that owns the namespace. */
const UNWRITTEN_FIXES: Readonly<Record<string, string>> = {
  [JWT_FILTER]:
    "A rule of jwt_authn must match the route, and the path must start with a provider's payload_in_metadata",
  [AUTHZ_FILTER]: 'Add ext_authz before the rate limit filter, and enable it for the route',
  '': "Correct the namespace, or add the filter that writes it. For a route's metadata, set source: ROUTE_ENTRY",
};

const listInputs = (item: Message, keyed: KeyedNamespaces): Input[] =>
  listReads(item, keyed).map(({ input }) => input);
const mayWriteMetadata = ({ isOpaque, isOff }: Step): boolean => isOpaque && !isOff;
const findWorst = (missing: readonly MissingInput[]): MissingInput | null =>
  missing.find(({ isCertain }) => isCertain) ?? missing[0] ?? null;

/** Checks the routes of one chain. */
export class MissingInputs {
  readonly #chain: Chain;
  readonly #keyed: KeyedNamespaces;
  readonly #findings: Findings;
  /** Routes often share a list although only some authenticate, so unwritten metadata is judged after the last route. */
  readonly #unwritten: [SentDescriptor, string, MissingInput][] = [];
  readonly #writtenBefore = new Set<Input>();
  readonly #writtenAfter = new Set<Input>();

  constructor(chain: Chain, findings: Findings) {
    this.#chain = chain;
    this.#keyed = findKeyedNamespaces(chain.filters);
    this.#findings = findings;
  }

  /** Filters before and after authentication may share a list, and only one needs an item's input. Omits the other. */
  addRoute(
    route: Route,
    sent: readonly SentDescriptor[],
    steps: readonly Step[],
  ): SentDescriptor[] {
    const passage = { chain: this.#chain, route, steps, keyed: this.#keyed };
    const missing = sent.map((descriptor) =>
      isAfterResponse(descriptor)
        ? findChangedInput(descriptor, sent, passage)
        : findMissingInput(descriptor, passage),
    );
    const complete = sent.filter((_, index) => !missing[index]);
    const supplied = new Set(complete.map(({ item }) => item));
    for (const own of complete)
      for (const input of listInputs(own.item, this.#keyed)) this.#getWritten(own).add(input);
    return sent.filter((own, index) => {
      const input = missing[index];
      if (!input) return true;
      if (supplied.has(own.item)) return false;
      if (input.unwritten) this.#unwritten.push([own, route.name, input]);
      else this.#add(own.item, route.name, input);
      return true;
    });
  }

  report(): void {
    for (const [sent, route, input] of this.#unwritten) {
      if (this.#getWritten(sent).has(input.unwritten as Input))
        this.#findings.add('evasion', sent.item, `on some routes, ${input.message}`);
      else this.#add(sent.item, route, input);
    }
  }

  /** A call after the response proves nothing about the inputs of a call before it. */
  #getWritten(sent: SentDescriptor): Set<Input> {
    return isAfterResponse(sent) ? this.#writtenAfter : this.#writtenBefore;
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

/** Returns an input of a call before the response that is missing, or null. */
function findMissingInput(sent: SentDescriptor, passage: Passage): MissingInput | null {
  const { chain, steps, keyed } = passage;
  const earlier = listEarlierSteps(steps, sent);
  const later = steps.slice(earlier.length + 1);
  // Patches do not show the filters that the gateway adds.
  const isComplete = chain.manager !== undefined || chain.runsFirst === true;
  const isKnown = isComplete && !earlier.some(mayWriteMetadata);
  const missing = listReads(sent.item, keyed).flatMap((read): MissingInput | [] => {
    const { input } = read;
    const last = earlier.findLastIndex(({ adds, removes }) =>
      [...adds, ...removes].includes(input),
    );
    if (earlier[last]?.adds.includes(input)) return [];
    const isCertain = isComplete && !earlier.slice(last + 1).some(({ isOpaque }) => isOpaque);
    const remover = earlier[last];
    // Removing a client's copy is the safe way to let an authentication service set the header.
    if (remover !== undefined && !isCertain) return [];
    const message = remover
      ? `'${remover.name}' removes ${input} first, ${EFFECT}. Keep the header (forward: true in jwt_authn), or read what that filter adds`
      : (explainLateInput(input, later, chain) ?? explainResponseInput(input, steps));
    if (message !== null) return { message, isCertain };
    const unwritten = findUnwritten(read, passage, later);
    if (unwritten === null || isKnown) return unwritten ?? [];
    // An earlier filter may write any metadata, but rarely to a namespace that another filter fills.
    return findOtherKeyWriter(input, steps)?.isOpaque === false
      ? { ...unwritten, isCertain: false }
      : [];
  });
  return findWorst(missing);
}

/** After the response, an item reads the request as it went upstream. `all` has the route's descriptors. */
function findChangedInput(
  sent: SentDescriptor,
  all: readonly SentDescriptor[],
  passage: Passage,
): MissingInput | null {
  const { steps, keyed } = passage;
  const keys = new Set(sent.entries.map(({ key }) => key));
  const firstCalls = all.filter(
    (other) =>
      !isAfterResponse(other) &&
      other.domain === sent.domain &&
      other.entries.every(({ key }) => keys.has(key)),
  );
  const missing = listReads(sent.item, keyed).flatMap((read): MissingInput | [] => {
    const { input } = read;
    if (steps.some(({ addsFromResponse }) => addsFromResponse?.includes(input))) return [];
    const first = firstCalls.findLast(({ item }) => listInputs(item, keyed).includes(input));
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
    return last < 0 && !first && !later.some(mayWriteMetadata)
      ? (findUnwrittenAfterResponse(read, passage) ?? [])
      : [];
  });
  return findWorst(missing);
}

/** An extension's cluster, such as an aggregate one, may pass the request on to other clusters. */
const mayRunFilters = (cluster: Message): boolean =>
  cluster.has('cluster_type') ||
  cluster.getList('filters').length > 0 ||
  Object.values(cluster.getChild('typed_extension_protocol_options')?.fields ?? {}).some(
    (options) => options instanceof Message && options.getList('http_filters').length > 0,
  );

/** Upstream filters can write metadata too. They are part of the router or the cluster, which the input may lack. */
function findUnwrittenAfterResponse(read: Read, passage: Passage): MissingInput | null {
  const { chain, route } = passage;
  const unwritten = chain.manager === undefined ? null : findUnwritten(read, passage, []);
  if (!unwritten?.isCertain) return unwritten;
  const clusters = chain.clusters.find(route.cluster, route.route);
  const isCertain =
    clusters.length > 0 &&
    !clusters.some(mayRunFilters) &&
    !chain.filters.some((filter) => filter.getChild('typed_config')?.has('upstream_http_filters'));
  return { ...unwritten, isCertain };
}

/** Whether the item's entries certainly differ after a step has changed the input. A matcher or an expression may survive. */
function seesChange(item: Message, input: Input, { paths = [] }: Step): boolean {
  if (select(item, 'actions', 'request_headers', 'header_name').map(toHeader).includes(input))
    return true;
  return select(item, 'actions', 'extension', 'typed_config', 'text').some((text) => {
    if (!listCodeInputs(text, new Set()).includes(input)) return false;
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

function explainResponseInput(input: Input, steps: readonly Step[]): string | null {
  const writer = steps.find(({ addsFromResponse }) => addsFromResponse?.includes(input));
  return writer === undefined
    ? null
    : `'${writer.name}' takes ${input} from the response, ${EFFECT}. To report a cost, set apply_on_stream_done: true. Otherwise, read the value from the request`;
}

/** Finds a filter that writes other keys of the input's namespace. jwt_authn has its own advice. */
function findOtherKeyWriter(input: Input, steps: readonly Step[]): Step | undefined {
  if (input.startsWith(toMetadata(JWT_FILTER))) return undefined;
  return steps.find(({ adds, addsFromResponse = [] }) =>
    [...adds, ...addsFromResponse].some((namespace) => input.startsWith(`${namespace}:`)),
  );
}

/** The result holds only if every filter that has run is understood, and none adds the input. `later` have not run yet. */
function findUnwritten(
  { input, hasFallback }: Read,
  { chain, steps }: Passage,
  later: readonly Step[],
): MissingInput | null {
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
  const sibling = findOtherKeyWriter(input, steps);
  const script = later.find(mayWriteMetadata);
  let message = `no filter adds ${input}, ${EFFECT}. ${UNWRITTEN_FIXES[author ?? '']}`;
  if (sibling !== undefined)
    message = `'${sibling.name}' writes other keys, but not ${input}, ${EFFECT}. Use the same key in that filter and in the item`;
  else if (script !== undefined && author === undefined)
    message = `no earlier filter adds ${input}, ${EFFECT}. If '${script.name}' takes it from the response, set apply_on_stream_done: true. Otherwise, put its writer before the rate limit filter, or correct the namespace`;
  // An action with a fallback may be waiting for a filter that is added later.
  return { message, isCertain: author !== undefined || !hasFallback, unwritten: input };
}
