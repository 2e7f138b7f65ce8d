/** Runs Istio's own rate limit task with the service that it expects, and then with only the image replaced. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ensureTimeInWindow } from '../../support/window.ts';
import { until } from '../cluster.ts';
import { findReference, OLD_IMAGE, WEIR_IMAGE } from '../gateways/images.ts';
import { HERE, type Mesh } from './mesh.ts';

const GATEWAY = 'http://shop.example:8080';
const SAMPLE = 'samples/ratelimit/rate-limit-service.yaml';
const REQUESTS = { page: '/productpage', api: '/api/v1/products/[1-3]' };
const VARYING_HEADER = /^(?:date|x-envoy-upstream-service-time): .*\r\n/gm;

/** Returns the whole responses, with their headers and bodies. */
async function runTask(mesh: Mesh, image: string): Promise<{ page: string; api: string }> {
  const sample = readFileSync(join(mesh.programs.checkout, SAMPLE), 'utf8');
  const replaced = sample.replace(/docker\.io\/envoyproxy\/ratelimit:\S+/, image);
  await mesh.run('kubectl apply -f - && kubectl rollout status deployment/redis', replaced);
  await mesh.waitForPods(
    'default',
    'app: ratelimit',
    (pods) => pods.length === 1 && pods[0]?.spec.containers[0].image === image,
  );
  // Both services have a limit of 100 for any other path, and the filter fails closed.
  await until(async () =>
    (
      await mesh.run(`curl -s -w '%{http_code} ' ${`${GATEWAY}/${Date.now()} `.repeat(201)}`)
    ).includes('429'),
  );
  await ensureTimeInWindow(60, 20);
  await mesh.run(
    'kubectl exec deployment/redis -- node -e "net.connect(6379).end(\'FLUSHALL\\r\\n\').resume()"',
  );
  const get = async (...paths: string[]): Promise<string> => {
    const urls = paths.map((path) => `'${GATEWAY}${path}'`).join(' ');
    return (await mesh.run(`curl -si ${urls}`)).replaceAll(VARYING_HEADER, '');
  };
  return { page: await get(REQUESTS.page, REQUESTS.page), api: await get(REQUESTS.api) };
}

export async function compareIstioTask(mesh: Mesh): Promise<Record<string, string>> {
  await mesh.run(`kubectl delete envoyfilter weir --namespace istio-system
    kubectl apply -f ${HERE}/task.yaml`);
  const expected = await runTask(mesh, OLD_IMAGE);
  const actual = await runTask(mesh, WEIR_IMAGE);
  assert.deepEqual(actual, expected);
  const listStatuses = (text: string): string =>
    text.match(/(?<=^HTTP\/1.1 )\d+/gm)?.join(' ') ?? '';
  return {
    page: listStatuses(actual.page),
    api: listStatuses(actual.api),
    sameAs: findReference() === null ? 'the previous release' : 'envoyproxy/ratelimit',
  };
}
