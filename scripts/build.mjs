/**
 * `npm run build`: bundles src/ into a few JavaScript files in dist/. Each file costs Node about 1 ms and 50 KB to
 * load, and an unbundled start would load hundreds. Lazily imported modules stay in separate files.
 *
 * The npm packages are bundled too, because loading them from node_modules makes a start 1.5× as expensive.
 */
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, extname, isAbsolute, join, relative } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { formatNotices } from './third-party-notices.mjs';

const ROOT = join(dirname(fileURLToPath(import.meta.url)), '..');
const SOURCE = join(ROOT, 'src');
const DIST = join(ROOT, 'dist');
/** The entry points: the service, the CLI and the thread that parses limits files. */
const ENTRIES = ['main', 'cli/weir', 'config/reload/parse-thread'];
/** The Redis scripts and the console's static files. */
const ASSET_EXTENSIONS = ['.lua', '.html', '.css', '.svg'];
/** A start saves this file, and ignores its entries for changed code (src/runtime/bytecode.ts). */
const BYTECODE_FILE = 'bytecode.cache';
const CONSOLE_FOLDER = 'console';
/** npm only warns about `engines`, and an older Node would fail later, such as in the middle of a reload. */
const NODE_CHECK = `if (Number.parseInt(process.versions.node, 10) < 26) {
  console.error('weir: this is Node.js ' + process.versions.node + '. Install Node.js 26 or later');
  process.exit(2);
}`;

/**
 * Each chunk contains the module that `test` matches, and that module's imports. The service loads all of the chunks.
 * The parser thread loads `settings` and `limits`. A health check loads only `settings`.
 */
const CHUNK_GROUPS = [
  { name: 'v8', test: /runtime\/(bytecode|garbage|v8-flags)\.ts$/, priority: 4 },
  { name: 'settings', test: /settings\/read-settings\.ts$/, priority: 3 },
  { name: 'limits', test: /reload\/limits-parser\.ts$/, priority: 2 },
  { name: 'service', test: /service\/compose\.ts$/, priority: 1 },
];

export function hasBundler() {
  return existsSync(join(ROOT, 'node_modules/rolldown/package.json'));
}

/** Rewrites `import.meta.url`, so that asset paths relative to a module resolve in dist/ as they do in src/. */
const moduleUrlPlugin = {
  name: 'module-url',
  transform(code, id) {
    if (!id.startsWith(SOURCE) || !code.includes('import.meta.url')) return null;
    const module = id.slice(SOURCE.length + 1).replace(/\.ts$/, '');
    if (ENTRIES.includes(module)) return null;
    return code.replaceAll('import.meta.url', `new URL('../${module}.js', import.meta.url).href`);
  },
};

/**
 * OpenTelemetry's gRPC exporter loads grpc-js through `createRequire`, which the bundler cannot follow. Its credentials
 * would come from a second copy, which the bundled client refuses and which the image lacks.
 */
const lazyRequirePlugin = {
  name: 'lazy-require',
  transform: {
    filter: { id: /@opentelemetry[\\/]otlp-grpc-exporter-base/ },
    handler: (code) => code.replaceAll('(/* @__PURE__ */ __require())(', 'require('),
  },
};

/**
 * Throws on build errors, but does not check types. Each changed file is replaced atomically, because services may be
 * running from dist/ and builds may run concurrently.
 *
 * The parent folder of `dist` must contain `config/` and `package.json`.
 *
 * @param {{ dist?: string, plugins?: import('rolldown').Plugin[] }} [options]
 */
export async function build({ dist = DIST, plugins = [] } = {}) {
  const staging = join(ROOT, `.cache/dist-${process.pid}`);
  try {
    await writeBundle(staging, plugins);
    const names = listFiles(staging);
    for (const name of names) replaceIfChanged(join(staging, name), join(dist, name));
    for (const name of listFiles(dist)) {
      if (!names.includes(name) && !name.startsWith(BYTECODE_FILE))
        rmSync(join(dist, name), { force: true });
    }
  } finally {
    rmSync(staging, { recursive: true, force: true });
  }
}

/** Returns paths relative to `folder`. */
function listFiles(folder) {
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => relative(folder, join(parentPath, name)));
}

function replaceIfChanged(file, target) {
  if (existsSync(target) && readFileSync(target).equals(readFileSync(file))) return;
  mkdirSync(dirname(target), { recursive: true });
  renameSync(file, target);
}

async function writeBundle(dist, plugins) {
  const { rolldown } = await import('rolldown');
  const bundle = await rolldown({
    cwd: ROOT,
    input: Object.fromEntries(ENTRIES.map((entry) => [entry, join(SOURCE, `${entry}.ts`)])),
    platform: 'node',
    // Otherwise a chunk may import shared code from an entry point, and thereby run it.
    preserveEntrySignatures: 'strict',
    // Only the unbundled source calls `import.meta.resolve`.
    transform: { target: 'node26', define: { 'import.meta.resolve': 'undefined' } },
    plugins: [moduleUrlPlugin, lazyRequirePlugin, ...plugins],
    // Both warnings report a missed optimization. A re-export cycle in @connectrpc/connect causes the second one.
    checks: { ineffectiveDynamicImport: false, ineffectiveChunkOptimization: false },
    onLog: failOnWarning,
  });
  const { output } = await bundle.write({
    dir: dist,
    // Only the bytecode of CommonJS can be saved after it has run (src/runtime/bytecode.ts).
    format: 'cjs',
    strict: true,
    intro: ({ isEntry }) => (isEntry ? NODE_CHECK : ''),
    dynamicImportInCjs: false,
    // A chunk is as deep in dist/ as a module in src/<folder>/, so relative paths to config/ and package.json work.
    chunkFileNames: 'chunks/[name].js',
    codeSplitting: { groups: CHUNK_GROUPS },
    // The output is not minified, so stack traces need no source maps. The maps would be larger than the code.
    comments: false,
  });
  writeFileSync(join(dist, 'package.json'), '{ "type": "commonjs" }\n');
  const bundled = listBundledFiles([...output, ...(await writeConsole(dist))]);
  writeFileSync(join(dist, 'THIRD_PARTY_NOTICES.txt'), formatNotices(bundled));
  for (const path of readdirSync(SOURCE, { recursive: true })) {
    if (ASSET_EXTENSIONS.includes(extname(path))) cpSync(join(SOURCE, path), join(dist, path));
  }
  chmodSync(join(dist, 'cli/weir.js'), 0o755);
}

/** Bundles the console for browsers. Returns the bundler's output. */
async function writeConsole(dist) {
  const { rolldown } = await import('rolldown');
  const bundle = await rolldown({
    cwd: ROOT,
    input: join(SOURCE, CONSOLE_FOLDER, 'main.ts'),
    platform: 'browser',
    transform: { target: 'es2023' },
    onLog: failOnWarning,
  });
  const file = join(dist, CONSOLE_FOLDER, 'page.js');
  const { output } = await bundle.write({ file, minify: true });
  cpSync(join(ROOT, 'docs/runbooks.md'), join(dist, CONSOLE_FOLDER, 'runbooks.md'));
  return output;
}

function failOnWarning(level, { message }) {
  if (level === 'warn') throw new Error(message);
}

/**
 * Lists the bundled files for the license notices. A module without a path is a helper that rolldown injects, so it is
 * attributed to rolldown.
 */
function listBundledFiles(output) {
  const rolldown = join(ROOT, 'node_modules/rolldown/package.json');
  const ids = output.flatMap((chunk) => chunk.moduleIds ?? []);
  return ids.map((id) => (isAbsolute(id) ? id : rolldown));
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  try {
    await build();
  } catch (error) {
    console.error(`weir: ${error.message}`);
    process.exitCode = 1;
  }
}
