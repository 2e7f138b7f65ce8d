/** Surrounds a recipe with what a real gateway has: authentication before it, and routes that change the request after it. */
import { LOCAL_JWKS } from '../clients/jwt.ts';
import {
  ADDRESS_FILTER,
  CORS_FILTER,
  getConnectionConfig,
  getHttpFilters,
  type Listener,
} from './envoy-listeners.ts';

/** The headers that the recipes expect from authentication. Each comes from the token's claim of the same name. */
export const IDENTITY_HEADERS = [
  'x-user-id',
  'x-api-key-id',
  'x-customer',
  'x-plan',
  'x-tenant-id',
  'x-team',
  'x-billing-day',
];

const AUTHENTICATION = {
  name: 'envoy.filters.http.jwt_authn',
  typed_config: {
    '@type': 'type.googleapis.com/envoy.extensions.filters.http.jwt_authn.v3.JwtAuthentication',
    providers: {
      login: {
        local_jwks: LOCAL_JWKS,
        claim_to_headers: IDENTITY_HEADERS.map((name) => ({ header_name: name, claim_name: name })),
      },
    },
    rules: [{ match: { prefix: '/' }, requires: { provider_name: 'login' } }],
  },
};

/** Adds authentication where the guide says, unless the recipe has its own. */
export function addAuthentication(listener: Listener): void {
  const filters = getHttpFilters(listener);
  if (filters.some(({ name }) => name === AUTHENTICATION.name)) return;
  const earlier = filters.findLastIndex(({ name }) => [CORS_FILTER, ADDRESS_FILTER].includes(name));
  filters.splice(earlier + 1, 0, AUTHENTICATION);
}

/** Makes every route rewrite the path and the host, and replace each identity header. */
export function addRewrites(listener: Listener): void {
  const { virtual_hosts } = getConnectionConfig(listener).route_config;
  for (const route of virtual_hosts.flatMap(({ routes }) => routes as { route?: object }[])) {
    if (route.route === undefined) continue;
    Object.assign(route, {
      route: {
        ...route.route,
        regex_rewrite: { pattern: { regex: '^/' }, substitution: '/upstream/' },
        host_rewrite_literal: 'upstream.example',
      },
      request_headers_to_add: IDENTITY_HEADERS.map((key) => ({
        header: { key, value: 'upstream-key' },
        append_action: 'OVERWRITE_IF_EXISTS_OR_ADD',
      })),
    });
  }
}
