/**
 * image.test.ts runs this script. It starts two Weir containers and a Redis, and prints the statuses of four
 * requests: before Redis stops, during the outage, and after Redis has a new address. `runWithDocker` removes the containers.
 */
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { pause, until } from '../support/child.ts';
import { ensureTimeInWindow } from '../support/window.ts';

/** A subset of the testcontainers types, which are available only after installation. */
interface Testcontainers {
  readonly GenericContainer: new (image: string) => ContainerBuilder;
  readonly Network: new () => { start(): Promise<Network> };
  readonly Wait: {
    forHttp(path: string, port: number): object;
    forLogMessage(text: RegExp): object;
  };
}
interface Network {
  getName(): string;
}
interface ContainerBuilder {
  withNetwork(network: Network): ContainerBuilder;
  withNetworkAliases(name: string): ContainerBuilder;
  withEnvironment(variables: Readonly<Record<string, string>>): ContainerBuilder;
  withBindMounts(
    mounts: readonly { source: string; target: string; mode: 'ro' }[],
  ): ContainerBuilder;
  withExposedPorts(...ports: readonly { container: number; host: number }[]): ContainerBuilder;
  withWaitStrategy(strategy: object): ContainerBuilder;
  start(): Promise<Container>;
}
interface Container {
  getHost(): string;
  getMappedPort(port: number): number;
  getIpAddress(network: string): string;
  stop(): Promise<unknown>;
}

const [weirImage = '', redisImage = ''] = process.argv.slice(2);
const packages = createRequire(new URL('../../tools/containers/package.json', import.meta.url));
const { GenericContainer, Network, Wait } = packages('testcontainers') as Testcontainers;

/** These limits allow three requests per user and minute. */
const LIMITS = fileURLToPath(new URL('../../envoy/limits', import.meta.url));
const EXPECTED_STATUSES = '200 200 200 429';
const GIVE_UP_AFTER_MS = 60_000;
/** Every port of the image must be published, or the wait for Podman never ends. */
const IMAGE_PORTS = [8080, 8081, 6070, 9090];
/**
 * Podman does not reserve the host ports that it chooses, so two containers can get the same one. Each container adds
 * its offset to the image's ports instead. Those ports are free, because the script has its own network namespace.
 */
const HOST_PORT_OFFSETS = [10_000, 20_000];

const network = await new Network().start();

function startRedis(): Promise<Container> {
  return new GenericContainer(redisImage)
    .withNetwork(network)
    .withNetworkAliases('redis')
    .withWaitStrategy(Wait.forLogMessage(/Ready to accept connections/))
    .start();
}

function startWeir(portOffset: number): Promise<Container> {
  const ports = IMAGE_PORTS.map((port) => ({ container: port, host: port + portOffset }));
  return new GenericContainer(weirImage)
    .withNetwork(network)
    .withEnvironment({
      REDIS_URL: 'redis:6379',
      // A longer timeout prevents a fallback to local counters on a busy machine.
      REDIS_TIMEOUT: '5s',
      // By default, Weir becomes healthy even if its first connection takes too long.
      REDIS_HEALTH_CHECK_ACTIVE_CONNECTION: 'true',
      LIMITS_DIRECTORY: '/limits',
    })
    .withBindMounts([{ source: LIMITS, target: '/limits', mode: 'ro' }])
    .withExposedPorts(...ports)
    .withWaitStrategy(Wait.forHttp('/healthcheck', 8080))
    .start();
}

const toUrl = (weir: Container, port: number, path: string): string =>
  `http://${weir.getHost()}:${weir.getMappedPort(port)}/${path}`;

function post(weir: Container, user: string, hitsAddend: number): Promise<Response> {
  const descriptors = [{ entries: [{ key: 'user', value: user }], hitsAddend }];
  const body = JSON.stringify({ domain: 'basic', descriptors });
  return fetch(toUrl(weir, 8080, 'json'), { method: 'POST', body });
}

const send = async (weir: Container, user: string): Promise<number> =>
  (await post(weir, user, 1)).status;

/** Sends the whole limit to one container, and one more request to the other once it has heard of those hits. */
async function sendPinned([pinned, other]: readonly [Container, Container]): Promise<string> {
  // The first call to each container waits for Redis to fail.
  await Promise.all([send(pinned, 'first'), send(other, 'first')]);
  await ensureTimeInWindow(60, 20);
  const codes = [await send(pinned, 'cat'), await send(pinned, 'cat'), await send(pinned, 'cat')];
  // A zero-hit check counts nothing, and the response omits a remainder of 0.
  await until(
    async () => (await post(other, 'cat', 0)).text(),
    (body) => !body.includes('limitRemaining'),
  );
  return [...codes, await send(other, 'cat')].join(' ');
}

/** Without shared counters, all four requests would be allowed. */
async function sendAlternating(weirs: readonly Container[], user: string): Promise<string> {
  await ensureTimeInWindow(60, 20);
  const codes: number[] = [];
  for (const weir of [...weirs, ...weirs]) codes.push(await send(weir, user));
  return codes.join(' ');
}

const redis = await startRedis();
const weirs = await Promise.all(HOST_PORT_OFFSETS.map(startWeir));
console.log(await sendAlternating(weirs, 'ann'));

for (const weir of weirs)
  await until(
    async () => (await fetch(toUrl(weir, 6070, 'metrics'))).text(),
    (page) => /^weir_store_replicas 2$/m.test(page),
  );
await redis.stop();
console.log(await sendPinned(weirs as [Container, Container]));

const next = await startRedis();
const address = (container: Container): string => container.getIpAddress(network.getName());
if (address(next) === address(redis)) throw new Error('Redis came back at its old address');
const deadline = Date.now() + GIVE_UP_AFTER_MS;
let statuses = '';
for (let user = 1; statuses !== EXPECTED_STATUSES && Date.now() < deadline; user += 1) {
  statuses = await sendAlternating(weirs, `ben-${user}`);
  await pause(200);
}
console.log(statuses);
