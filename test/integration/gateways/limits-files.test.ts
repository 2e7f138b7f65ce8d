/**
 * Replays the gateways' output for the guides that use limits files, with the address filter and two patched routes.
 * The gateways authenticate tokens, and /upload replaces x-tenant-id.
 */
import { expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { runAdminCli, startOwnRedis } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { GENERATION_PATH } from '../../support/servers/upstream.ts';
import { startService } from '../../support/service.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { ReplayedGateway } from './replay.ts';
import {
  buildLimits,
  findGuideBlock,
  type Resource,
  readProjectFile,
  readRecording,
  SCENARIOS,
} from './scenarios.ts';

const ORIGINS = ['http://shop.example', 'https://shop.example', 'https://api.example'];
const repeat = (count: number, status: number): number[] => Array(count).fill(status);

describeWithEnvoy('recorded gateways with limits files', (envoyPath) => {
  async function start(recording: Resource, limits: object) {
    const ADMIN_PORT = String(await freePort());
    const weir = await startService({
      files: { 'gateway.yaml': stringify(limits).replaceAll('unit: minute\n', 'unit: day\n') },
      redisPort: (await startOwnRedis()).port,
      env: { ADMIN_PORT },
    });
    onTestFinished(() => weir[Symbol.asyncDispose]());
    const gateway = await ReplayedGateway.start(envoyPath, recording, weir.ports.grpc);
    return { gateway, readStatus: () => runAdminCli({ ADMIN_PORT }, ['status']) };
  }

  test.each(['istio', 'envoy-gateway-patch', 'envoy-gateway-patch-v2'] as const)(
    '%s',
    async (name) => {
      await ensureTimeInWindow(86_400, 120);
      const kind = SCENARIOS[name]().gateway;
      const { gateway, readStatus } = await start(readRecording(name), buildLimits(kind));
      expect(await gateway.runGuideCheck(kind)).toBe(findGuideBlock(kind, '200 429'));

      // The check exhausted this user's limit, which applies on every listener and every patched route.
      const exhausted = { 'x-user-id': 'http://shop.example/' };
      for (const origin of ORIGINS) {
        for (const path of ['/', '/login', '/signin', '/upload'])
          expect(await gateway.send(1, origin + path, exhausted), origin + path).toEqual([429]);
      }

      for (const [index, origin] of ORIGINS.slice(0, 2).entries()) {
        const client = { 'x-forwarded-for': `192.0.2.${index + 1}` };
        const failing = { ...client, authorization: 'Bearer wrong' };
        expect(await gateway.send(2, `${origin}/login`, client)).toEqual([200, 200]);
        expect(await gateway.send(4, `${origin}/login`, failing)).toEqual([401, 401, 401, 429]);
        expect(await gateway.send(1, `${origin}//login`, client)).toEqual([429]);

        const attempts = await gateway.sendReported(6, `${origin}/signin`, failing);
        expect(attempts).toEqual([...repeat(5, 401), 429]);
        expect(await gateway.send(1, `${origin}/cart`, client)).toEqual([200]);

        const tenant = { 'x-tenant-id': origin };
        const openUpload = () =>
          gateway.open(`${origin}/upload`, { ...tenant, 'x-seconds': '600' });
        const uploads = await Promise.all(repeat(20, 0).map(openUpload));
        expect(uploads.map(({ statusCode }) => statusCode)).toEqual(repeat(20, 200));
        expect(await gateway.send(1, `${origin}/upload`, tenant)).toEqual([429]);
        expect(await gateway.send(1, `${origin}/UPLOAD.json`, tenant)).toEqual([429]);
        await gateway.disconnect(uploads);
        expect(await gateway.sendReported(1, `${origin}/upload`, tenant)).toEqual([200]);
      }
      expect((await readStatus()).filter((line) => String(line).includes('not limited'))).toEqual(
        [],
      );
    },
  );

  test.each(['istio', 'envoy-gateway-patch', 'envoy-gateway-patch-v2'] as const)(
    '%s counts no preflight, and lets a script read the 429 of the address filter',
    async (name) => {
      await ensureTimeInWindow(86_400, 120);
      const { gateway } = await start(readRecording(name), buildLimits(SCENARIOS[name]().gateway));
      for (const [index, site] of ORIGINS.slice(0, 2).entries()) {
        const url = `${site}/login`;
        const page = { origin: 'https://app.example', 'x-forwarded-for': `192.0.2.${index + 1}` };
        const preflight = { ...page, 'access-control-request-method': 'POST' };
        const stranger = { ...preflight, origin: 'https://other.example' };
        expect(await gateway.send(6, url, preflight)).toEqual(repeat(6, 200));
        await gateway.send(6, url, stranger);
        expect(await gateway.send(6, url, page)).toEqual([...repeat(5, 200), 429]);
        expect((await gateway.open(url, page)).resume().headers).toMatchObject({
          'access-control-allow-origin': page.origin,
          'access-control-expose-headers': expect.stringContaining('retry-after'),
          'retry-after': expect.any(String),
        });
      }
    },
  );

  test('Istio counts LLM tokens on every listener', async () => {
    await ensureTimeInWindow(86_400, 120);
    const recording = JSON.parse(JSON.stringify(readRecording('istio-tokens')), (key, value) =>
      key === 'inline_string' && value.includes('llm-usage.lua')
        ? readProjectFile('envoy/llm-usage.lua')
        : value,
    );
    const limits = parse(readProjectFile('envoy/limits/token-quota.yaml'));
    const { gateway } = await start(recording, { ...limits, domain: 'istio' });
    // Each response reports 1,000 tokens, and only the third exceeds the budget.
    for (const origin of ORIGINS) {
      const statuses = await gateway.sendReported(4, origin + GENERATION_PATH, {
        'x-user-id': origin,
      });
      expect(statuses, origin).toEqual([200, 200, 200, 429]);
    }
    for (const origin of ORIGINS) {
      const user = { 'x-user-id': origin };
      const upgrade = { ...user, connection: 'upgrade', upgrade: 'websocket' };
      expect(await gateway.send(1, `${origin}/v1/models`, user), origin).toEqual([200]);
      expect(await gateway.send(1, `${origin}/v1/realtime`, upgrade), origin).toEqual([426]);
    }
  });

  test("weir status explains why a recipe's unchanged domain limits nothing", async () => {
    const { gateway, readStatus } = await start(readRecording('istio'), {
      ...buildLimits('istio'),
      domain: 'shop',
    });
    expect(await gateway.send(6, 'http://shop.example/login')).toEqual(repeat(6, 200));
    await expect
      .poll(readStatus)
      .toContainEqual(
        expect.stringMatching(/domain 'istio' are not limited.*nearest domain is 'shop'/),
      );
  });
});
