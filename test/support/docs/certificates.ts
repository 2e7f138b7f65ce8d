/** Lets tests run the mTLS examples of the manual and of `envoy/`. */
import { fileURLToPath } from 'node:url';

/** The directory of the test certificates, with a trailing slash. */
export const PEMS = fileURLToPath(new URL('../../protocol/tls/', import.meta.url));

/** Replaces an example's certificate paths and names with those of the test certificates. */
export function useTestCertificates(example: string): string {
  return example
    .replaceAll(/\/etc\/[\w/]+\/ca\.crt/g, `${PEMS}ca.pem`)
    .replaceAll('/etc/weir/tls/tls.crt', `${PEMS}server.pem`)
    .replaceAll('/etc/weir/tls/tls.key', `${PEMS}server.key.pem`)
    .replaceAll('/etc/envoy/weir/tls.crt', `${PEMS}envoy.pem`)
    .replaceAll('/etc/envoy/weir/tls.key', `${PEMS}envoy.key.pem`)
    .replaceAll('weir.example.com', 'localhost')
    .replaceAll('envoy.example.com', 'envoy.test');
}
