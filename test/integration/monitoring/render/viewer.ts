/** Renders dashboards in Chromium, using the page in tools/dashboards and a proxy to Prometheus. */
import { execFile, spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync } from 'node:fs';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { fromApt, fromPath } from '../../../../scripts/program-sources.mjs';
import { installTools } from '../../../../scripts/tools.mjs';
import { type GrafanaDashboard, toPerses } from './perses.ts';

const ROOT = fileURLToPath(new URL('../../../..', import.meta.url));
const TOOLS = join(ROOT, 'tools/dashboards');
const BUILT = join(ROOT, '.cache/dashboards');
const MODULES = join(TOOLS, 'node_modules');
/** The page's libraries expect a `global`. */
const PAGE = `<!doctype html><meta charset="utf-8"><link rel="stylesheet" href="/page.css"><div id="root"></div>
<script>window.global = window;</script><script type="module" src="/page.js"></script>`;
const BUNDLE: Readonly<Record<string, string>> = {
  '/page.js': 'text/javascript',
  '/page.css': 'text/css',
};
const BOARD = /^\/boards\/([\w-]+)\.json$/;
const PROMETHEUS = '/prometheus';

function run(command: string, args: readonly string[], cwd: string): void {
  const { status, error } = spawnSync(command, args, { cwd, stdio: ['ignore', 2, 2] });
  if (status !== 0) throw new Error(`${command} ${args[0]}: ${error?.message ?? `exit ${status}`}`);
}

/** The first build takes several minutes. */
export async function buildViewer(): Promise<void> {
  await installTools(TOOLS);
  mkdirSync(BUILT, { recursive: true });
  run(
    join(MODULES, '.bin/esbuild'),
    [
      'page.jsx',
      '--bundle',
      '--minify',
      '--format=esm',
      '--jsx=automatic',
      '--loader:.woff=dataurl',
      '--loader:.woff2=dataurl',
      '--define:process.env.NODE_ENV="production"',
      // Otherwise the bundle has two copies that do not share their context.
      `--alias:@tanstack/react-query=${join(MODULES, '@tanstack/react-query/build/lib/index.mjs')}`,
      '--log-level=error',
      `--outfile=${join(BUILT, 'page.js')}`,
    ],
    TOOLS,
  );
}

export interface RenderOptions {
  /** The image path of each dashboard. */
  readonly files: ReadonlyMap<GrafanaDashboard, string>;
  readonly prometheusUrl: string;
  /** The time range, such as `15m`. */
  readonly duration: string;
}

/** Writes each image. Throws if Chromium is unavailable. */
export async function draw({ files, prometheusUrl, duration }: RenderOptions): Promise<void> {
  const boards = new Map(
    [...files.keys()].map((board) => [board.uid, JSON.stringify(toPerses(board, duration))]),
  );
  const server = createServer((incoming, outgoing) => {
    const path = incoming.url ?? '/';
    if (path.startsWith(PROMETHEUS)) return proxyRequest(incoming, outgoing, prometheusUrl);
    const type = BUNDLE[path];
    if (type !== undefined) {
      outgoing.setHeader('content-type', type).end(readFileSync(join(BUILT, path)));
    } else if (BOARD.test(path)) outgoing.end(boards.get(BOARD.exec(path)?.[1] as string));
    else outgoing.setHeader('content-type', 'text/html').end(PAGE);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  const pairs = [...files].flatMap(([{ uid }, file]) => [
    `http://127.0.0.1:${port}/?board=${uid}`,
    file,
  ]);
  try {
    // Runs asynchronously, because this process serves the page.
    const args = [join(TOOLS, 'draw.mjs'), findChromium(), ...pairs];
    const { stderr } = await promisify(execFile)(process.execPath, args);
    process.stderr.write(stderr);
  } finally {
    server.closeAllConnections();
    server.close();
  }
}

function findChromium(): string {
  try {
    return fromPath('chromium', 'google-chrome', 'chrome');
  } catch {
    return fromApt('chromium', 'chromium');
  }
}

function proxyRequest(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  prometheusUrl: string,
): void {
  const { method, headers } = incoming;
  const url = prometheusUrl + (incoming.url as string).slice(PROMETHEUS.length);
  const upstream = request(url, { method, headers }, (response) => {
    outgoing.writeHead(response.statusCode as number, response.headers);
    response.pipe(outgoing);
  });
  upstream.on('error', () => outgoing.writeHead(502).end());
  incoming.pipe(upstream);
}
