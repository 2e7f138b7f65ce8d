/** Crosses the recipes with grpc-js, as the client and as the application. */
import { once } from 'node:events';
import { promisify } from 'node:util';
import {
  status as Code,
  credentials,
  Client as GrpcClient,
  Metadata,
  Server,
  ServerCredentials,
  type ServerWritableStream,
  type StatusObject,
} from '@grpc/grpc-js';
import { expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { readCodeBlock } from '../../support/docs/code-blocks.ts';
import { combineRecipes } from '../../support/docs/combine-recipes.ts';
import { RECIPES_PAGE } from '../../support/docs/limits-page.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { buildLoadAssignment } from '../../support/servers/adapt-bootstrap.ts';
import type { Bootstrap } from '../../support/servers/envoy-bootstrap.ts';
import { Gateway } from './gateway.ts';
import { type Client, listVariants, type Reply, testPairs } from './pairs.ts';
import { copyRecipe, findRecipe, type Recipe, selectRecipes } from './recipes.ts';

const GRPC_DEFAULTS = parse(readCodeBlock('guides/recipes.md', 'grpc-retry-pushback-ms'));
const NO_RETRY = parse(/`(headers: \{ grpc-retry-pushback-ms.*?)`/.exec(RECIPES_PAGE)?.[1] ?? '');

function useGrpcDefaults(recipe: Recipe): Recipe {
  const limits = { ...parse(recipe.limits), ...GRPC_DEFAULTS };
  if (recipe.isQuota) Object.assign(limits.descriptors[0].on_limit, NO_RETRY);
  return { ...recipe, limits: stringify(limits) };
}

const RECIPES = selectRecipes({
  'MCP and the APIs of models use JSON over HTTP': ({ kind }) => kind === 'mcp' || kind === 'llm',
  'a gRPC call has no content-length': ({ kind }) => kind === 'upload',
  "a gRPC call's path has no ID or query": ({ sample }) => /\d/.test(sample.path),
  'a gRPC client sets its own user-agent': ({ sample }) => 'user-agent' in sample.headers,
}).map(useGrpcDefaults);

const REFUNDS = findRecipe('Refund server errors');
const REFUND_CASES = (['DEADLINE_EXCEEDED', 'INTERNAL', 'UNAVAILABLE', 'DATA_LOSS'] as const).map(
  (name) => ({
    name,
    recipe: copyRecipe(REFUNDS, name),
  }),
);
const UNREACHABLE: Recipe = {
  ...copyRecipe(REFUNDS, 'without an upstream'),
  envoy: combineRecipes(REFUNDS.title).envoy.replace('cluster: application', 'cluster: down'),
};
const CLIENT_ERRORS = copyRecipe(REFUNDS, 'INVALID_ARGUMENT');

const HTTP_CASES = [
  { title: 'Limit per user', type: 'application/problem+json', hasRetryAfter: true },
  { title: 'Monthly quota', type: 'text/plain', hasRetryAfter: false },
].map((row) => ({
  ...row,
  recipe: useGrpcDefaults(copyRecipe(findRecipe(row.title), 'over HTTP')),
}));

const CODES: Readonly<Record<number, Code>> = {
  200: Code.OK,
  401: Code.UNAUTHENTICATED,
  404: Code.NOT_FOUND,
  429: Code.RESOURCE_EXHAUSTED,
};
const SERVICE_CONFIG = {
  methodConfig: [
    {
      name: [{}],
      retryPolicy: {
        maxAttempts: 3,
        initialBackoff: '0.01s',
        maxBackoff: '0.01s',
        backoffMultiplier: 1,
        retryableStatusCodes: ['RESOURCE_EXHAUSTED'],
      },
    },
  ],
};

const identity = (bytes: Buffer): Buffer => bytes;
/** The recipes' paths, such as `/login`, stand for the paths of methods. */
const toMethod = ({ sample }: Recipe): string => sample.path.replace(/^\/$/, '/shop.Shop/Get');

/** Like envoy/application.mjs, obeys `x-answer` and `x-seconds`. `x-code` names any other status. */
function serve(call: ServerWritableStream<Buffer, Buffer>): void {
  const { 'x-answer': answer = 200, 'x-code': name, 'x-seconds': seconds } = call.metadata.getMap();
  const code = name === undefined ? CODES[Number(answer)] : Code[name as keyof typeof Code];
  if (code !== Code.OK) return void call.emit('error', { code });
  call.write(Buffer.from('answer'));
  if (seconds === undefined) call.end();
}

async function startApplication(resources: AsyncDisposableStack): Promise<{ port: number }> {
  const server = resources.adopt(new Server(), (own) => own.forceShutdown());
  for (const method of new Set(RECIPES.map(toMethod)))
    server.register(method, serve, identity, identity, 'serverStream');
  const bind = promisify(server.bindAsync.bind(server));
  return { port: await bind('127.0.0.1:0', ServerCredentials.createInsecure()) };
}

/** Calls the application over HTTP/2, as the guide says, and adds a cluster without a reachable endpoint. */
function adaptBootstrap({ static_resources: { clusters } }: Bootstrap): void {
  const [application, weir] = clusters as unknown as [object, Record<string, unknown>];
  const { typed_extension_protocol_options } = weir;
  Object.assign(application, { typed_extension_protocol_options });
  clusters.push({ name: 'down', load_assignment: buildLoadAssignment('down', []) });
}

function connect(url: string, recipe: Recipe, more: Record<string, string> = {}): Client {
  const { headers, isConcurrent } = recipe.sample;
  const open = (options = {}) =>
    new GrpcClient(new URL(url).host, credentials.createInsecure(), options);
  const plain = open();
  const retrying = open({ 'grpc.service_config': JSON.stringify(SERVICE_CONFIG) });
  const metadata = Metadata.fromHttp2Headers({ ...headers, ...more });
  if (isConcurrent) metadata.set('x-seconds', '600');
  const inFlight: { cancel(): void }[] = [];

  const send = async (client: GrpcClient): Promise<Reply> => {
    const method = toMethod(recipe);
    const call = client.makeServerStreamRequest(method, identity, identity, Buffer.of(), metadata);
    inFlight.push(call);
    try {
      await once(call.resume(), isConcurrent ? 'data' : 'end');
      // Canceling the call emits an error.
      call.on('error', () => {});
      return { status: Code.OK, message: '', delaySeconds: null };
    } catch (error) {
      const { code, details, metadata: trailers } = error as StatusObject;
      const delaySeconds = Number(trailers.get('grpc-retry-pushback-ms')[0]) / 1000 || null;
      return { status: code, message: details, delaySeconds };
    }
  };
  const release = (): void => {
    for (const call of inFlight.splice(0)) call.cancel();
  };
  return {
    send: () => send(plain),
    sendWithRetries: async () => (await send(retrying)).status,
    release,
    [Symbol.asyncDispose]: async () => {
      release();
      plain.close();
      retrying.close();
    },
  };
}

describeWithEnvoy('a gRPC client', (envoyPath) => {
  const refunds = [...REFUND_CASES.map(({ recipe }) => recipe), UNREACHABLE, CLIENT_ERRORS];
  const gateway = new Gateway(envoyPath, {
    recipes: [...listVariants(RECIPES), ...refunds, ...HTTP_CASES.map(({ recipe }) => recipe)],
    startApplication,
    adaptBootstrap,
  });

  testPairs(gateway, RECIPES, {
    connect: (recipe) => connect(gateway.getUrl(recipe), recipe),
    convertStatus: (status) => CODES[status] as Code,
  });

  test.each([...REFUND_CASES, { name: 'UNAVAILABLE', recipe: UNREACHABLE } as const])(
    '$recipe.title: the call is refunded',
    async ({ name, recipe }) => {
      await using client = connect(gateway.getUrl(recipe), recipe, { 'x-code': name });
      for (let sent = 0; sent <= recipe.sample.allowed; sent++)
        expect(await gateway.withReport(client.send)).toMatchObject({ status: Code[name] });
    },
  );

  test.each(HTTP_CASES)(
    '$title: an HTTP client of the same site gets its usual 429',
    async ({ recipe, type, hasRetryAfter }) => {
      const url = gateway.getUrl(recipe);
      await using client = connect(url, recipe);
      for (let sent = 0; sent < recipe.sample.allowed; sent++) await client.send();
      const { status, headers, body } = await fetch(url, { headers: recipe.sample.headers });
      await body?.cancel();
      expect([status, headers.get('content-type'), headers.has('retry-after')]).toEqual([
        429,
        type,
        hasRetryAfter,
      ]);
    },
  );

  test("the client's own error is not refunded", async () => {
    const more = { 'x-code': 'INVALID_ARGUMENT' };
    await using client = connect(gateway.getUrl(CLIENT_ERRORS), CLIENT_ERRORS, more);
    for (let sent = 0; sent < CLIENT_ERRORS.sample.allowed; sent++)
      expect(await client.send()).toMatchObject({ status: Code.INVALID_ARGUMENT });
    expect(await client.send()).toMatchObject({ status: Code.RESOURCE_EXHAUSTED });
  });
});
