/** The xDS control plane of a gateway, and the certificates that Envoy Gateway mounts to reach it. */
import { readFileSync } from 'node:fs';
import { ServerCredentials } from '@grpc/grpc-js';
import { onTestFinished } from 'vitest';
import { ControlPlane, type Resource } from '../../config/xds/control-plane.ts';
import { PEMS } from '../../support/docs/certificates.ts';

export const pem = (name: string): Buffer => readFileSync(`${PEMS}${name}.pem`);

const IDENTITY = { cert_chain: pem('server'), private_key: pem('server.key') };
export const MTLS = ServerCredentials.createSsl(pem('ca'), [IDENTITY], true);
export const CERTIFICATE_FILES = {
  'certs/ca.crt': String(pem('ca')),
  'certs/tls.crt': String(pem('server')),
  'certs/tls.key': String(pem('server.key')),
};

/** The control plane stops when the test finishes. */
export async function startControlPlane(resources: readonly Resource[], tls?: ServerCredentials) {
  const server = new ControlPlane();
  await server.listen(0, tls);
  onTestFinished(() => server[Symbol.dispose]());
  server.set(resources);
  return server;
}
