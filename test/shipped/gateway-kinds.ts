/**
 * Handwritten schemas for the kgateway and Emissary-ingress fields that k8s/gateways uses. They mirror the upstream
 * types, whose definitions are not in any package registry.
 */
import type { Schema } from './gateway-schemas.ts';

const TEXT: Schema = { type: 'string', minLength: 1 };
const FLAG: Schema = { type: 'boolean' };
const DURATION: Schema = { type: 'string', pattern: '^([0-9]{1,5}(h|m|s|ms)){1,4}$' };
const oneOf = (...values: readonly string[]): Schema => ({ type: 'string', enum: values });
const list = (items: Schema): Schema => ({ type: 'array', minItems: 1, items });
/** A trailing `!` marks a required field. */
function fields(named: Readonly<Record<string, Schema>>): Schema {
  const entries = Object.entries(named).map(([name, schema]) => [name.replace('!', ''), schema]);
  const required = Object.keys(named).filter((name) => name.endsWith('!'));
  const properties = Object.fromEntries(entries) as Record<string, Schema>;
  return { type: 'object', properties, required: required.map((name) => name.slice(0, -1)) };
}

const PORT: Schema = { type: 'integer', minimum: 1, maximum: 65_535 };
const BACKEND = fields({ 'name!': TEXT, namespace: TEXT, 'port!': PORT });
const TARGET = fields({ 'group!': TEXT, 'kind!': TEXT, 'name!': TEXT, sectionName: TEXT });
const KGATEWAY_ENTRY: Schema = {
  ...fields({
    'type!': oneOf('Generic', 'Header', 'RemoteAddress', 'Path'),
    generic: fields({ 'key!': TEXT, 'value!': TEXT }),
    header: TEXT,
  }),
  oneOf: [
    { properties: { type: { enum: ['Generic'] } }, required: ['generic'] },
    { properties: { type: { enum: ['Header'] } }, required: ['header'] },
    { properties: { type: { enum: ['RemoteAddress', 'Path'] } } },
  ],
};
const KGATEWAY = {
  GatewayExtension: fields({
    // Newer releases ignore this field.
    type: oneOf('ExtAuth', 'ExtProc', 'RateLimit', 'JWT', 'OAuth2'),
    'rateLimit!': fields({
      'domain!': TEXT,
      timeout: DURATION,
      failOpen: FLAG,
      'grpcService!': fields({ 'backendRef!': BACKEND, authority: TEXT }),
    }),
  }),
  TrafficPolicy: fields({
    targetRefs: list(TARGET),
    'rateLimit!': fields({
      'global!': fields({
        'extensionRef!': fields({ 'name!': TEXT, namespace: TEXT }),
        'descriptors!': list(fields({ 'entries!': list(KGATEWAY_ENTRY) })),
      }),
    }),
  }),
};

const EMISSARY_LABEL: Schema = {
  ...fields({
    remote_address: fields({ 'key!': TEXT }),
    generic_key: fields({ key: TEXT, 'value!': TEXT }),
    request_headers: fields({ 'key!': TEXT, 'header_name!': TEXT, omit_if_not_present: FLAG }),
  }),
  minProperties: 1,
  maxProperties: 1,
};
const EMISSARY_GROUP: Schema = {
  type: 'object',
  minProperties: 1,
  maxProperties: 1,
  additionalProperties: list(EMISSARY_LABEL),
};
const EMISSARY = {
  RateLimitService: fields({
    'service!': TEXT,
    protocol_version: oneOf('v2', 'v3'),
    domain: TEXT,
    timeout_ms: { type: 'integer' },
    failure_mode_deny: FLAG,
  }),
  Mapping: fields({
    hostname: TEXT,
    'prefix!': TEXT,
    'service!': TEXT,
    labels: { type: 'object', additionalProperties: list(EMISSARY_GROUP) },
  }),
};

/** The schema of `spec` by `apiVersion` and `kind`. */
export const SPECS: Readonly<Record<string, Readonly<Record<string, Schema>>>> = {
  'gateway.kgateway.dev/v1alpha1': KGATEWAY,
  'getambassador.io/v3alpha1': EMISSARY,
};
