/** Signs tokens that Envoy's jwt_authn filter accepts with `LOCAL_JWKS`. */
import { createHmac } from 'node:crypto';

const SECRET = 'example-key-for-a-local-test-only';

const encode = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url');

export const LOCAL_JWKS = {
  inline_string: JSON.stringify({
    keys: [{ kty: 'oct', alg: 'HS256', k: Buffer.from(SECRET).toString('base64url') }],
  }),
};

/** Returns the value of an `authorization` header. */
export function buildBearer(claims: object): string {
  const signed = `${encode({ alg: 'HS256' })}.${encode(claims)}`;
  return `Bearer ${signed}.${createHmac('sha256', SECRET).update(signed).digest('base64url')}`;
}
