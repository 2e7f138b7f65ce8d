/** Runs compose.yaml as a user does, with images built from local programs instead of the public images. */
import { fileURLToPath } from 'node:url';
import type { Podman } from '../../scripts/image/podman.ts';
import { fromConda } from '../../scripts/program-sources.mjs';
import { type ProgramLocation, readPrograms } from '../support/programs.ts';
import { runWithDocker } from '../support/servers/docker-api.ts';
import { buildProgramImage, type Program } from './program-image.ts';

const FOLDER = fileURLToPath(new URL('../../.cache/docker-compose', import.meta.url));
const PINS = {
  'linux-64/docker-compose-5.5.1-hfc2019e_0.conda':
    '3e0d851dd1a79de75ae7b07d4821179dac2724d870a76b207a6832670bec1bc0',
};

/** `--wait` is omitted because it needs health checks, which Podman delegates to systemd. */
const SCRIPT = `set -eu
compose=$1 node=$2 ask=$3 list=$4
run() { "$compose" --ansi never "$@"; }
run up --no-build --detach >&2
"$node" --input-type=module -e "$ask"
run exec -T weir node -e "$list"
run down --timeout 1 >&2`;
/**
 * Envoy fails open until Weir is up and whenever Weir is slow, so the script tries new users until one is rejected as
 * expected.
 */
const SEND_REQUESTS = `
const ask = () => fetch('http://127.0.0.1:10000/', { headers: { 'x-user-id': user } })
  .then(({ status }) => status, () => 0);
const giveUpAt = Date.now() + 120000;
let user = 0;
let codes = [];
while (codes.join(' ') !== '200 200 200 429' && Date.now() < giveUpAt) {
  user += 1;
  codes = [await ask(), await ask(), await ask(), await ask()];
  await new Promise((resolve) => setTimeout(resolve, 200));
}
console.log(codes.join(' '));`;
/**
 * Lists the Redis keys, because the responses would be the same without Redis. A counter expires when its minute ends,
 * so the script sends requests until Redis has one.
 */
const LIST = `
const redis = require('net').connect(6379, 'redis');
const giveUpAt = Date.now() + 60000;
const sendAndList = () => fetch('http://127.0.0.1:10000/', { headers: { 'x-user-id': 'ann' } })
  .then(() => redis.write('KEYS *basic*\\r\\n'));
redis.on('data', (keys) => {
  if (!keys.includes('basic') && Date.now() < giveUpAt) return void setTimeout(sendAndList, 200);
  console.log(JSON.stringify(keys.toString()));
  process.exit();
});
sendAndList();`;

/** The images under test. */
interface TestImages {
  readonly weir: string;
  readonly redis: string;
}

/** Returns the statuses of one user's four requests, and the keys in Redis. */
export async function runComposeExample(podman: Podman, compose: string): Promise<string[]> {
  const args = [compose, process.execPath, SEND_REQUESTS, LIST];
  const printed = await runWithDocker(podman, ['sh', '-c', SCRIPT, 'sh', ...args]);
  return printed.split('\n');
}

/** Prepares all images of compose.yaml, and returns the path of docker-compose. */
export async function prepareCompose(
  podman: Podman,
  base: string,
  { weir, redis }: TestImages,
): Promise<string> {
  const proxy = { program: requireProgram(readPrograms().envoy), command: ['envoy'] };
  await buildPublicImage(podman, base, 'envoyproxy/envoy:v1.40-latest', proxy);
  await podman.run('tag', weir, 'docker.io/library/weir:latest');
  await podman.run('tag', redis, 'docker.io/library/redis:7');
  return fromConda(PINS, FOLDER, 'docker-compose');
}

/** Also tags the image under docker.io, where Docker looks for it. */
export async function buildPublicImage(
  podman: Podman,
  base: string,
  name: string,
  program: Program,
): Promise<void> {
  await buildProgramImage(podman, base, name, program);
  await podman.run('tag', `localhost/${name}`, `docker.io/${name}`);
}

export function requireProgram(location: ProgramLocation): string {
  if (location.kind === 'absent') throw new Error(location.reason);
  return location.path;
}
