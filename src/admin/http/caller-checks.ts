/** Checks where an HTTP request comes from, and to which host name it was sent. */

import type { IncomingMessage } from 'node:http';
import { unmapAddress } from '../../core/socket-address.ts';

/** The rest of 127.0.0.0/8 is not local: Istio's sidecar forwards remote traffic from 127.0.0.6. */
const LOCAL_ADDRESSES: ReadonlySet<string> = new Set(['127.0.0.1', '::1']);

/** Headers that proxies add. Envoy always sets `x-forwarded-proto`. */
const PROXY_HEADER = /^(?:forwarded|via|x-real-ip|x-forwarded-.*)$/;

/** Returns null if the request comes directly from this machine or pod, and otherwise why it does not. */
export function explainNonLocal({ socket, headers }: IncomingMessage): string | null {
  const address = unmapAddress(socket.remoteAddress) ?? 'an unknown address';
  if (!LOCAL_ADDRESSES.has(address)) return `it comes from ${address}, not from 127.0.0.1 or ::1`;
  const header = Object.keys(headers).find((name) => PROXY_HEADER.test(name));
  return header === undefined ? null : `its ${header} header shows that a proxy forwarded it`;
}

const HOST = /^(\[[\da-f:.]+(?:%[\w.%-]+)?\]|[^:[\]]+?)\.?(?::\d*)?$/;
const IP_ADDRESS = /^(?:\[.*\]|\d{1,3}(?:\.\d{1,3}){3})$/;

/**
 * Checks the `Host` header against `allowed` (DEBUG_ALLOWED_HOSTS), a list of lowercase names and `*.suffix` patterns.
 * An empty list allows every host. The check stops DNS rebinding, in which a web page points its own domain name at
 * this server. That attack needs a name, so IP addresses are always allowed. Prometheus and kubelet use the pod IP.
 */
export function isHostAllowed(header: string | undefined, allowed: readonly string[]): boolean {
  // Only HTTP/1.0 clients, such as HAProxy's health check, omit the header. Browsers never do.
  if (allowed.length === 0 || header === undefined) return true;
  const name = HOST.exec(header.toLowerCase())?.[1];
  if (name === undefined) return false;
  if (name === 'localhost' || IP_ADDRESS.test(name)) return true;
  return allowed.some((pattern) =>
    pattern.startsWith('*.') ? name.endsWith(pattern.slice(1)) : name === pattern,
  );
}
