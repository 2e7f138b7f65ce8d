/**
 * A billing period of the plans recipe, through a real Envoy, two replicas and Redis, with OpenAI's SDK.
 * Cheaper tests are test/integration/envoy/llm/openai.test.ts and test/customers/usage/invoices.test.ts.
 */
import { parse } from 'csv-parse/sync';
import { expect, test } from 'vitest';
import { runAdminCli } from '../../../support/admin-replica.ts';
import { readCodeBlock } from '../../../support/docs/code-blocks.ts';
import { findRecipe } from '../../../support/docs/limits-page.ts';
import { freePort } from '../../../support/free-ports.ts';
import { describeWithEnvoy } from '../../../support/programs.ts';
import { startRedis } from '../../../support/redis/redis-server.ts';
import { useRecipes } from '../../../support/servers/adapt-bootstrap.ts';
import type { Envoy } from '../../../support/servers/envoy.ts';
import type { Bootstrap } from '../../../support/servers/envoy-bootstrap.ts';
import { type Service, startService } from '../../../support/service.ts';
import { ensureTimeInWindow } from '../../../support/window.ts';
import { startEnvoy } from '../fixture.ts';
import { LlmClient, MODES, readToEnd, withWeirCalls } from './llm-client.ts';
import { PROMPT_TOKENS } from './model-apis.ts';
import { StandInModel, TOKENS_BEFORE_PAUSE } from './stand-in-model.ts';

const GUIDE = 'guides/llm-tokens.md';
const [SET_PLAN = '', LIST_TOKENS = ''] = readCodeBlock(GUIDE, 'weir usage')
  .replaceAll(/^weir /gm, '')
  .split('\n');
/** The cost of each complete response. The default budget of 5,500 allows six. */
const TOKENS = 1000;
const REFUND = 700;

interface Deployment {
  readonly envoy: Envoy;
  readonly model: StandInModel;
  readonly replicas: readonly Service[];
  /** Runs a command, checks its exit code (default: 0), and returns its output. */
  readonly weir: (command: string, exitCode?: number) => Promise<string>;
}

async function deploy(resources: AsyncDisposableStack, envoyPath: string): Promise<Deployment> {
  const redis = resources.use(await startRedis());
  const model = resources.use(await StandInModel.start());
  // The request limit cannot recover during the test, however slow the machine is.
  const files = {
    'shop.yaml': readCodeBlock(GUIDE, 'customer_key').replace('unit: minute', 'unit: year'),
  };
  const ADMIN_PORT = String(await freePort());
  const replicas = await Promise.all(
    [{ ADMIN_PORT }, {}].map(async (env) =>
      resources.use(
        await startService({ files, redisPort: redis.port, env: { ...env, REDIS_TIMEOUT: '30s' } }),
      ),
    ),
  );
  const recipe = { ...findRecipe('Plans with a request limit and a token budget'), domain: 'shop' };
  const adapt = (bootstrap: Bootstrap) => useRecipes(bootstrap, [recipe]);
  const envoy = resources.use(
    await startEnvoy(replicas, { application: model }, { envoyPath, adapt }),
  );
  const weir = async (command: string, exitCode = 0): Promise<string> => {
    const [code, ...lines] = await runAdminCli({ ADMIN_PORT }, command.split(' '));
    expect(code, lines.join('\n')).toBe(exitCode);
    return lines.join('\n');
  };
  return { envoy, model, replicas, weir };
}

const connect = ({ envoy }: Deployment, customer: string): LlmClient =>
  new LlmClient(envoy.url, customer, { maxRetries: 0 });

/** Sends requests in every mode, one after the other, and returns how many were allowed. */
async function send(deployment: Deployment, customer: string, count: number): Promise<number> {
  const client = connect(deployment, customer);
  for (let sent = 0; sent < count; sent++) {
    const complete = () => client.complete(TOKENS, MODES[sent % MODES.length]);
    await withWeirCalls(deployment.envoy, 2, complete).catch((error: unknown) => {
      expect(error).toMatchObject({ status: 429 });
    });
  }
  return client.statuses.filter((status) => status === 200).length;
}

/** Runs a command that changes a customer, and waits until every replica explains `descriptor` as `shown`. */
async function change(
  { replicas, weir }: Deployment,
  command: string,
  descriptor: string,
  shown: RegExp,
) {
  await weir(command);
  for (const replica of replicas) {
    await expect
      .poll(() => replica.get('debug', `/explain?domain=shop&descriptor=${descriptor}`))
      .toMatch(shown);
  }
}

/** What happens to each customer during the period. */
const CUSTOMERS: Readonly<Record<string, (deployment: Deployment) => Promise<void>>> = {
  /** Exhausts the budget, then upgrades. */
  async acme(deployment) {
    expect(await send(deployment, 'acme', 8)).toBe(6);
    await change(deployment, SET_PLAN, 'customer=acme,meter=tokens', /effective limit: 1000000/);
    expect(await send(deployment, 'acme', 3)).toBe(3);
  },

  /** Is blocked during a stream. */
  async unpaid(deployment) {
    const stream = await connect(deployment, 'unpaid').startPausedStream(TOKENS);
    const block = 'customer block shop customer=unpaid --reason unpaid';
    await change(deployment, block, 'customer=unpaid,meter=tokens', /blocked/);
    expect(await send(deployment, 'unpaid', 1)).toBe(0);
    await withWeirCalls(deployment.envoy, 1, () => {
      deployment.model.resume();
      return readToEnd(stream);
    });
  },

  /** Overruns the budget with streams that all start before the first is charged. */
  async concurrent(deployment) {
    const client = connect(deployment, 'concurrent');
    await withWeirCalls(deployment.envoy, 2 * 8, async () => {
      const streams = await Promise.all(
        Array.from({ length: 8 }, () => client.startPausedStream(TOKENS)),
      );
      deployment.model.resume();
      await Promise.all(streams.map((stream) => readToEnd(stream)));
    });
    expect(await send(deployment, 'concurrent', 1)).toBe(0);
  },

  async disconnected(deployment) {
    expect(await send(deployment, 'disconnected', 2)).toBe(2);
    await withWeirCalls(deployment.envoy, 2, async () => {
      const stream = await connect(deployment, 'disconnected').startPausedStream(TOKENS);
      // Leaving the loop aborts the request.
      for await (const _ of stream) break;
    });
  },

  /** Exceeds the request limit. */
  async hasty(deployment) {
    const limit = 'customer set shop customer=hasty --limit requests=2 --reason trial';
    await change(deployment, limit, 'customer=hasty,meter=requests', /\b2\/year/);
    expect(await send(deployment, 'hasty', 4)).toBe(2);
  },

  async refunded(deployment) {
    expect(await send(deployment, 'refunded', 3)).toBe(3);
    await deployment.weir(
      `counter credit shop customer=refunded,meter=tokens --hits ${REFUND} --reason outage`,
    );
  },
};

/** Returns the rows of an export by customer. */
async function readUsage({ weir }: Deployment, command: string) {
  // The explanations of notes follow the rows.
  const [csv = ''] = (await weir(command)).split(/^.*\bnote \w+ \(/m);
  const rows = parse<Record<string, number | string>>(csv, {
    columns: true,
    cast: true,
  });
  return Object.fromEntries(rows.map((row) => [row['key_customer'], row]));
}

describeWithEnvoy('a billing period', (envoyPath) => {
  test('bills the tokens that the model delivered, or marks the row as estimated', async () => {
    await using resources = new AsyncDisposableStack();
    await ensureTimeInWindow(86_400, 60);
    const deployment = await deploy(resources, envoyPath);
    for (const run of Object.values(CUSTOMERS)) await run(deployment);

    const delivered = Object.fromEntries(deployment.model.delivered);
    expect(delivered).toEqual({
      acme: 9 * TOKENS,
      unpaid: TOKENS,
      concurrent: 8 * TOKENS,
      disconnected: 2 * TOKENS + PROMPT_TOKENS + TOKENS_BEFORE_PAUSE,
      hasty: 2 * TOKENS,
      refunded: 3 * TOKENS,
    });
    // The deployment is younger than the period.
    const notes = 'partial_period';
    // Replicas write usage in the background.
    await expect
      .poll(() => readUsage(deployment, LIST_TOKENS))
      .toMatchObject({
        acme: {
          allowed: delivered['acme'],
          rejected: 2,
          plan: 'pro',
          notes: `${notes} plan_changed`,
        },
        unpaid: { allowed: delivered['unpaid'], notes },
        concurrent: { allowed: delivered['concurrent'], rejected: 1, notes },
        disconnected: { notes: `estimated_costs ${notes}` },
        hasty: { allowed: delivered['hasty'], notes },
        refunded: { allowed: 3 * TOKENS - REFUND, refunded: REFUND, notes },
      });
    const billed = (await readUsage(deployment, LIST_TOKENS))['disconnected']?.['allowed'];
    expect(billed).toBeGreaterThan(2 * TOKENS + TOKENS_BEFORE_PAUSE);
    expect(billed).toBeLessThanOrEqual(delivered['disconnected'] as number);
    expect(await deployment.weir(`${LIST_TOKENS} --strict --accept ${notes}`, 1)).toContain(
      'note estimated_costs (1 row)',
    );
  });
});
