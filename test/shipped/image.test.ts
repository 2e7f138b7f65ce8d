/** Checks that the image builds, serves requests, and starts under third-party manifests. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { ensureBaseImage } from '../../scripts/image/base-image.ts';
import { buildImage } from '../../scripts/image/build-image.ts';
import { Podman } from '../../scripts/image/podman.ts';
import { installTools } from '../../scripts/tools.mjs';
import { until } from '../support/child.ts';
import { findRedisProgram } from '../support/programs.ts';
import { runWithDocker } from '../support/servers/docker-api.ts';
import { ensureTimeInWindow } from '../support/window.ts';
import { readBillOfMaterials } from './bill-of-materials.ts';
import { prepareCompose, runComposeExample } from './compose.ts';
import { followMonitoringPage } from './monitoring-page.ts';
import { buildProgramImage, redisImage } from './program-image.ts';
import { runCrowdedOutage } from './small-container.ts';
import { WeirContainer } from './weir-container.ts';

const IMAGE = 'localhost/weir:test';
const REDIS = 'localhost/redis:7';
/** The directory where testcontainers is installed. */
const CONTAINERS = fileURLToPath(new URL('../../tools/containers', import.meta.url));
const TWO_WEIRS = fileURLToPath(new URL('./two-weirs.ts', import.meta.url));
/** The keys are world-readable. */
const PEMS = fileURLToPath(new URL('../protocol/tls', import.meta.url));
const OWN_BYTES_MAX = 16 * 2 ** 20;
const BUILD_MS_MAX = 15 * 60_000;
const CONTAINER_MS_MAX = 5 * 60_000;

/** Limited to five requests per minute. */
const CHECKOUT = { domain: 'example', key: 'path', value: '/checkout' };
const FIVE_PASS = '200 200 200 200 200 429';

/** Without Podman, prints a warning and returns null. In CI, throws instead. */
function findPodman(): Podman | null {
  try {
    return new Podman();
  } catch (error) {
    if (process.env['CI'] === 'true') throw error;
    process.stderr.write(
      `weir: skipping the image tests because Podman is unavailable: ${(error as Error).message}\n`,
    );
    return null;
  }
}

const found = findPodman();
describe.skipIf(found === null)('the image', () => {
  const podman = found as Podman;
  let base: string;
  let compose: string;
  beforeAll(async () => {
    base = await ensureBaseImage(podman);
    await buildImage(podman, base, IMAGE);
    await buildProgramImage(podman, base, 'redis:7', redisImage(findRedisProgram()));
    compose = await prepareCompose(podman, base, { weir: IMAGE, redis: REDIS });
  }, BUILD_MS_MAX);

  test(
    'enforces the example limits, is healthy, and drains on SIGTERM',
    async () => {
      await using weir = await WeirContainer.start(podman, [IMAGE]);
      await weir.waitUntilHealthy();
      await ensureTimeInWindow(60, 20);
      expect(await weir.send(CHECKOUT, 6)).toBe(FIVE_PASS);
      expect(await weir.health()).toBe(0);
      expect((await weir.exec('id', '-u')).stdout).toBe('1000');
      expect(await weir.stop()).toBe('0');
    },
    CONTAINER_MS_MAX,
  );

  test(
    'is healthy with TLS, on one interface',
    async () => {
      const tls = { CERT: 'server.pem', KEY: 'server.key.pem' };
      const env = [
        'HTTP_SERVER_USE_TLS=true',
        'HOST=127.0.0.2',
        ...Object.entries(tls).map(([name, file]) => `GRPC_SERVER_TLS_${name}=/pems/${file}`),
      ];
      const args = [`--volume=${PEMS}:/pems:ro`, ...env.map((text) => `--env=${text}`), IMAGE];
      await using weir = await WeirContainer.start(podman, args);
      await until(
        () => weir.health(),
        (code) => code === 0,
      );
    },
    CONTAINER_MS_MAX,
  );

  test(
    'starts as `/bin/ratelimit` under any user, with a read-only file system and no capabilities',
    async () => {
      const uid = 100_000 + Math.floor(Math.random() * 1_000_000);
      const hardened = [
        `--user=${uid}:0`,
        '--read-only',
        '--read-only-tmpfs=false',
        '--cap-drop=all',
        '--security-opt=no-new-privileges',
        '--memory=256m',
        '--workdir=/',
      ];
      const command = ['--entrypoint=["/bin/ratelimit"]', IMAGE, '--a-flag-of-another-service=1'];
      await using weir = await WeirContainer.start(podman, [...hardened, ...command]);
      await weir.waitUntilHealthy();
      await ensureTimeInWindow(60, 20);
      expect(await weir.send(CHECKOUT, 6)).toBe(FIVE_PASS);
      expect((await weir.exec('id', '-u')).stdout).toBe(String(uid));
      expect((await weir.exec('touch', '/app/x', '/tmp/x')).code).not.toBe(0);
      expect(await weir.stop()).toBe('0');
    },
    CONTAINER_MS_MAX,
  );

  test(
    'survives a Redis outage with 300,000 addresses, and a reload, in 128 MiB',
    async () => {
      const { evictions, log, exitCode } = await runCrowdedOutage(podman, IMAGE);
      expect(evictions).toBeGreaterThan(0);
      expect(log).not.toContain('is too low');
      expect(exitCode).toBe('0');
    },
    CONTAINER_MS_MAX,
  );

  test(
    'warns at the start if it has less than 128 MiB',
    async () => {
      await using weir = await WeirContainer.start(podman, ['--memory=100m', IMAGE]);
      await expect.poll(() => weir.readLog()).toContain('the memory limit of 100 MiB is too low');
    },
    CONTAINER_MS_MAX,
  );

  test(
    "loads limits from envoyproxy/ratelimit's default path",
    async () => {
      const directory = mkdtempSync(join(tmpdir(), 'weir-'));
      onTestFinished(() => rmSync(directory, { recursive: true }));
      const file = join(directory, 'shop.yaml');
      const rule = '{ key: user, rate_limit: { unit: year, requests_per_unit: 2 } }';
      writeFileSync(file, `domain: shop\ndescriptors: [${rule}]\n`);
      const volume = `--volume=${file}:/srv/runtime_data/current/config/shop.yaml:ro`;
      await using weir = await WeirContainer.start(podman, [
        volume,
        '--env=RUNTIME_WATCH_ROOT=false',
        IMAGE,
      ]);
      await weir.waitUntilHealthy();
      expect(await weir.send({ domain: 'shop', key: 'user', value: 'ann' }, 3)).toBe('200 200 429');
    },
    CONTAINER_MS_MAX,
  );

  test(
    'enforces limits behind Envoy with Redis, using compose.yaml',
    async () => {
      const [responses, counters] = await runComposeExample(podman, compose);
      expect(responses).toBe('200 200 200 429');
      expect(counters).toContain('basic');
    },
    CONTAINER_MS_MAX,
  );

  test(
    'shares counters between two containers, also during a Redis outage and after the Redis address changes',
    async () => {
      await installTools(CONTAINERS);
      const command = [process.execPath, TWO_WEIRS, IMAGE, REDIS];
      const printed = await runWithDocker(podman, command);
      expect(printed.split('\n')).toEqual(Array(3).fill('200 200 200 429'));
    },
    CONTAINER_MS_MAX,
  );

  test(
    'runs every command in docs/guides/monitoring.md',
    async () => {
      const { printed, grafana } = await followMonitoringPage(podman, base, compose);
      expect(grafana).toEqual({
        home: 'Weir / Overview',
        dashboards: ['weir-internals.json', 'weir-limits.json', 'weir-overview.json'],
        prometheus: 200,
      });
      const responses = printed.join('').match(/^{"status".*$/gm) ?? [];
      expect(responses).toHaveLength(5);
      for (const response of responses) expect(response).toMatch(/"value":/);
    },
    CONTAINER_MS_MAX,
  );

  test('has the command `weir`', async () => {
    const run = ['run', '--rm', '--network=none', IMAGE];
    expect(await podman.run(...run, 'weir', 'check', 'config/limits')).toMatch(/: 0 errors/);
  });

  test('has none of the Node package managers of its base', async () => {
    const run = ['run', '--rm', '--network=none', '--user=0'];
    const find = `find / -xdev -regextype egrep -regex '.*/(npm|npx|corepack|yarn)[^/]*' -prune -print`;
    expect(await podman.run(...run, base, 'npm', '--version')).toMatch(/^\d+\./);
    expect((await podman.run(...run, base, 'sh', '-c', find)).split('\n')).toEqual(
      expect.arrayContaining(
        ['npm', 'npx', 'corepack', 'yarn'].map((name) => `/usr/local/bin/${name}`),
      ),
    );
    expect(await podman.run(...run, IMAGE, 'sh', '-c', find)).toBe('');
  });

  test('includes the admin API definition and the notices of bundled code', async () => {
    const files = ['/app/proto/weir/admin/v1/admin.proto', '/app/dist/THIRD_PARTY_NOTICES.txt'];
    const text = await podman.run('run', '--rm', '--network=none', IMAGE, 'cat', ...files);
    expect(text).toContain('service AdminService');
    expect(text).toContain('Copyright 2008 Google Inc.');
    expect(text).toMatch(/^preact \d[^]*^uplot \d/m);
  });

  test('starts with its own bytecode', async () => {
    // The service would replace bytecode that V8 rejects, because root can write to the folder.
    const script = `before=$(ls -i dist/bytecode.cache) && mkfifo /tmp/log || exit
      BACKEND_TYPE=memory USE_STATSD=false ratelimit > /tmp/log 2>&1 &
      grep -q 'weir serves' /tmp/log && test "$before" = "$(ls -i dist/bytecode.cache)" && echo unchanged`;
    const run = ['run', '--rm', '--network=none', '--user=0', IMAGE];
    expect(await podman.run(...run, 'sh', '-c', script)).toBe('unchanged');
  });

  test('can load every optional chunk, although its packages are bundled', async () => {
    const load = `
      const folder = '/app/dist/chunks/';
      const files = fs.readdirSync(folder);
      Promise.all(files.map((file) => import(folder + file))).then(() => {
        require('/app/node_modules/re2js');
        console.log(files.includes('span-export.js'));
      });`;
    expect(await podman.run('run', '--rm', '--network=none', IMAGE, 'node', '-e', load)).toBe(
      'true',
    );
  });

  test('matches its bill of materials exactly', async () => {
    const inside = `
      const packages = fs.globSync('/app/**/node_modules/{*,@*/*}/package.json');
      for (const path of packages) {
        const { name, version } = JSON.parse(fs.readFileSync(path, 'utf8'));
        console.log('pkg:npm/' + name.replace('@', '%40') + '@' + version);
      }
      console.log('pkg:generic/node@' + process.versions.node);`;
    const debian = 'pkg:deb/debian/${Package}@${Version}?arch=${Architecture}\\n';
    const run = ['run', '--rm', '--network=none', IMAGE];
    const installed = [
      await podman.run(...run, 'node', '-e', inside),
      await podman.run(...run, 'dpkg-query', '-W', '-f', debian),
    ];
    const folder = mkdtempSync(join(tmpdir(), 'weir-sbom-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    podman.writeScript(join(folder, 'docker'));
    const path = [folder, process.env['PATH']].join(delimiter);
    const listed = await readBillOfMaterials([IMAGE], { ...process.env, PATH: path });
    // The same version may be installed in two places.
    const unique = new Set(installed.join('\n').split('\n').map(decodeURIComponent));
    expect(listed.map(decodeURIComponent).toSorted()).toEqual([...unique].toSorted());
  });

  test('adds at most 16 MiB to its base', async () => {
    const readSize = async (name: string): Promise<number> =>
      Number(await podman.run('image', 'inspect', '--format={{.Size}}', name));
    expect((await readSize(IMAGE)) - (await readSize(base))).toBeLessThan(OWN_BYTES_MAX);
  });
});
