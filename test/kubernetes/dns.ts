/** A minimal cluster DNS server for Services, headless Services and pods. */
import { createSocket } from 'node:dgram';
import type { Manifest } from './cluster.ts';

const HEADER_BYTES = 12;
const NXDOMAIN = 3;
const TYPE_A = 1;
/** Caches the object list, because a pod sends several queries per lookup. */
const CACHE_MS = 300;

interface Objects {
  readonly pods: readonly Manifest[];
  readonly services: readonly Manifest[];
}

export function startDnsServer(host: string, read: () => Promise<Objects>): void {
  let objects: Promise<Objects>;
  let readAt = Number.NEGATIVE_INFINITY;
  const socket = createSocket('udp4');
  socket.on('message', (query, { port, address }) => {
    if (performance.now() - readAt > CACHE_MS) {
      objects = read();
      readAt = performance.now();
    }
    void objects.then((current) => socket.send(buildResponse(query, current), port, address));
  });
  socket.bind(53, host);
  socket.unref();
}

function buildResponse(query: Buffer, objects: Objects): Buffer {
  const labels: string[] = [];
  let offset = HEADER_BYTES;
  for (let length = query[offset] ?? 0; length > 0; length = query[offset] ?? 0) {
    labels.push(query.toString('latin1', offset + 1, offset + 1 + length));
    offset += 1 + length;
  }
  const question = query.subarray(HEADER_BYTES, offset + 5);
  const found = resolveName(labels.join('.').toLowerCase(), objects);
  const ips = query.readUInt16BE(offset + 1) === TYPE_A ? (found ?? []) : [];
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt16BE(query.readUInt16BE(0), 0);
  // An authoritative response, with the recursion flags set.
  header.writeUInt16BE(0x8580 | (found === null ? NXDOMAIN : 0), 2);
  header.writeUInt16BE(1, 4);
  header.writeUInt16BE(ips.length, 6);
  // A pointer to the question's name, then the type, class, 1 s TTL and 4-byte address.
  const records = ips.map((ip) =>
    Buffer.from([
      0xc0,
      HEADER_BYTES,
      0,
      TYPE_A,
      0,
      1,
      0,
      0,
      0,
      1,
      0,
      4,
      ...ip.split('.').map(Number),
    ]),
  );
  return Buffer.concat([header, question, ...records]);
}

/** Returns null if the name does not exist. */
function resolveName(name: string, objects: Objects): string[] | null {
  const [, pod, service, namespace] =
    /^(?:([\w-]+)\.)?([\w-]+)\.([\w-]+)\.svc\.cluster\.local$/.exec(name) ?? [];
  const isInNamespace = ({ metadata }: Manifest): boolean => metadata.namespace === namespace;
  const manifest = objects.services
    .filter(isInNamespace)
    .find(({ metadata }) => metadata.name === service);
  if (manifest === undefined) return null;
  const { clusterIP, selector = {}, publishNotReadyAddresses = false } = manifest['spec'];
  if (pod === undefined && clusterIP !== 'None') return [clusterIP];
  const pods = objects.pods
    .filter(isInNamespace)
    .filter(({ metadata }) =>
      Object.entries(selector).every(([key, value]) => metadata.labels?.[key] === value),
    )
    .filter(({ metadata }) => pod === undefined || metadata.name === pod)
    .filter(({ status }) => publishNotReadyAddresses || isReady(status));
  const found = pods.flatMap(({ status }) => status.podIP ?? []);
  return pod !== undefined && found.length === 0 ? null : found;
}

export function isReady({ conditions = [] }: Manifest): boolean {
  return conditions.some(({ type, status }: Manifest) => type === 'Ready' && status === 'True');
}
