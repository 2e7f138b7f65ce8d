/**
 * A contact tells siblings how to reach a process. Its text, `1,host,port,tls,worker,key`, is part of the process's name
 * in the list of replicas, so it has no colon or space. The first field is the format version.
 */
import { BlockList, isIP } from 'node:net';

export interface Contact {
  /** An IP address, so that an outage needs no DNS. */
  readonly host: string;
  /** The replica's HTTP port. */
  readonly port: number;
  readonly isTls: boolean;
  /** The number of the worker behind that port, or 0 without workers. */
  readonly worker: number;
  readonly key: Buffer;
}

const CONTACT_PATTERN = /^1,([\da-f.-]{2,45}),(\d{1,5}),([01]),(\d{1,4}),([\w-]{22})$/i;
const PORT_MAX = 65_535;

/** Unspecified, link-local (which includes cloud metadata services), multicast and broadcast addresses. */
const FORBIDDEN = new BlockList();
FORBIDDEN.addSubnet('0.0.0.0', 8);
FORBIDDEN.addSubnet('169.254.0.0', 16);
FORBIDDEN.addSubnet('224.0.0.0', 4);
FORBIDDEN.addAddress('255.255.255.255');
FORBIDDEN.addAddress('::', 'ipv6');
FORBIDDEN.addSubnet('fe80::', 10, 'ipv6');
FORBIDDEN.addSubnet('ff00::', 8, 'ipv6');

export function isSiblingAddress(host: string): boolean {
  const family = isIP(host);
  return family !== 0 && !FORBIDDEN.check(host, family === 4 ? 'ipv4' : 'ipv6');
}

export function formatContact({ host, port, isTls, worker, key }: Contact): string {
  const address = host.replaceAll(':', '-');
  return [1, address, port, Number(isTls), worker, key.toString('base64url')].join();
}

/** Returns null for another format version, and for a contact to which nothing may be sent. */
export function parseContact(text: string): Contact | null {
  const [, address = '', portText, tls, worker, keyText = ''] = CONTACT_PATTERN.exec(text) ?? [];
  const [host, port] = [address.replaceAll('-', ':'), Number(portText)];
  if (!isSiblingAddress(host) || port === 0 || port > PORT_MAX) return null;
  const key = Buffer.from(keyText, 'base64url');
  return { host, port, isTls: tls === '1', worker: Number(worker), key };
}
