/** Finds the actions that read a header or metadata which is not there when the rate limit filter runs. */
import {
  AUTHZ_FILTER,
  type Effects,
  type Input,
  JWT_FILTER,
  listInputs,
  listNewHeaders,
  readEffects,
  select,
  toHeader,
  toMetadata,
} from './filter-effects.ts';
import type { Chain } from './filters.ts';
import type { Message } from './message.ts';
import type { Route } from './routes.ts';
import type { SentDescriptor } from './sent-descriptors.ts';

export interface MissingInput {
  readonly message: string;
  /** False if a filter or the client may supply the input in a way that the check cannot see. */
  readonly isCertain: boolean;
}

interface Step extends Effects {
  readonly filter: Message;
  readonly name: string;
}

/** Clients or Envoy itself send these headers, so replacing one for the upstream is no mistake. */
const CLIENT_HEADER =
  /^the header (?::|x-envoy-|x-forwarded-|(?:authorization|cookie|host|user-agent|x-request-id|.*api-?key)$)/;
const EFFECT = 'so the action cannot see it and the limit does not apply as intended';

/** Returns the first input of the descriptor that is missing, or null. */
export function findMissingInput(
  { item, filter }: SentDescriptor,
  route: Route,
  chain: Chain,
): MissingInput | null {
  const inputs = listInputs(item);
  if (inputs.length === 0) return null;
  if (item.isTrue('apply_on_stream_done')) return findRemovedByRouter(inputs, route, chain);
  const steps = listSteps(route, chain);
  const position = steps.findIndex((step) => step.filter === filter.message);
  const earlier = steps.slice(0, position);
  const later = steps.slice(position + 1);
  // Patches do not show the filters that the gateway adds.
  const isComplete = chain.manager !== undefined || chain.runsFirst === true;
  for (const input of inputs) {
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
      : (explainLateInput(input, later, route, chain) ??
        (isCertain ? explainUnwritten(input, chain) : null));
    if (message !== null) return { message, isCertain };
  }
  return null;
}

/** After the response, every filter has run, and the router has changed the request's headers. */
function findRemovedByRouter(
  inputs: readonly Input[],
  route: Route,
  chain: Chain,
): MissingInput | null {
  const levels = listLevels(route, chain);
  const added = select(levels, 'request_headers_to_add', 'header', 'key').map(toHeader);
  const input = select(levels, 'request_headers_to_remove')
    .map(toHeader)
    .find((removed) => inputs.includes(removed) && !added.includes(removed));
  if (input === undefined) return null;
  const message = `request_headers_to_remove removes ${input} before an item with apply_on_stream_done runs, ${EFFECT}. Keep the header, or copy it to metadata with header_to_metadata`;
  return { message, isCertain: true };
}

/** The router applies the header changes of each level. */
const listLevels = ({ route, host }: Route, { routeConfig }: Chain): Message[] =>
  [route, host, routeConfig].filter((level) => level !== undefined);

function listSteps({ overrides, route }: Route, { manager, filters }: Chain): Step[] {
  const match = route.getChild('match');
  const path = match?.getText('prefix') || match?.getText('path') || '/';
  const early = manager?.getList('early_header_mutation_extensions') ?? [];
  return [...early, ...filters].map((filter) => {
    const name = filter.getText('name');
    const effects = readEffects(
      filter,
      overrides.some(({ fields }) => Object.hasOwn(fields, name)),
    );
    return {
      ...effects,
      filter,
      name,
      removes: effects.removesAt?.(path) === false ? [] : effects.removes,
    };
  });
}

function explainLateInput(
  input: Input,
  later: readonly Step[],
  route: Route,
  chain: Chain,
): string | null {
  if (CLIENT_HEADER.test(input)) return null;
  const writer = chain.manager && later.find(({ adds }) => adds.includes(input));
  if (writer)
    return `'${writer.name}' adds ${input} after the rate limit filter has run, ${EFFECT}. Move the rate limit filter after '${writer.name}'`;
  const options = listLevels(route, chain).flatMap((level) =>
    level.getList('request_headers_to_add'),
  );
  return listNewHeaders(options).includes(input)
    ? `request_headers_to_add sets ${input} after the rate limit filter has run, ${EFFECT}. Read the header's source, or use a generic_key`
    : null;
}

/** Only jwt_authn and ext_authz write to their own namespaces. */
function explainUnwritten(input: Input, { runsFirst }: Chain): string | null {
  const author = [JWT_FILTER, AUTHZ_FILTER].find((name) => input.startsWith(toMetadata(name)));
  if (author === undefined) return null;
  return runsFirst
    ? `the patch puts the rate limit filter before '${author}', which adds ${input}, ${EFFECT}. Insert the filter before envoy.filters.http.router`
    : `no filter adds ${input}, ${EFFECT}. ${author === JWT_FILTER ? "The path must start with a provider's payload_in_metadata" : 'Add ext_authz before the rate limit filter'}`;
}
