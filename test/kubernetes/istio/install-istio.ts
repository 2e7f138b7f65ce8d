/** Installs Istio from a Helm repository on loopback, because the guide names the chart `istio/gateway`. */
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { basename, join } from 'node:path';
import { until } from '../cluster.ts';
import { HERE, type Mesh } from './mesh.ts';
import { ISTIO_VERSION } from './programs.ts';

export const HELM = 'helm --namespace istio-system';
const CHARTS = ['base', 'istio-control/istio-discovery', 'gateway'];
const GATEWAY_API_CRDS = 'tests/integration/pilot/testdata/gateway-api-crd.yaml';

async function serveCharts(mesh: Mesh): Promise<void> {
  const folder = await mesh.run('mkdir -p ~/charts && echo ~/charts');
  const server = createServer(({ url = '' }, response) => {
    readFile(join(folder, basename(url))).then(
      (body) => response.end(body),
      () => response.writeHead(404).end(),
    );
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  await mesh.run(`cd '${mesh.programs.checkout}/manifests/charts'
    helm package ${CHARTS.join(' ')} --version ${ISTIO_VERSION} --app-version ${ISTIO_VERSION} --destination ~/charts
    helm repo index ~/charts
    helm repo add --force-update istio http://127.0.0.1:${(server.address() as AddressInfo).port}`);
}

export async function installIstio(mesh: Mesh): Promise<void> {
  await serveCharts(mesh);
  await mesh.run(`kubectl apply --server-side -f '${mesh.programs.checkout}/${GATEWAY_API_CRDS}'
    ${HELM} install istio-base istio/base --create-namespace
    ${HELM} install istiod istio/istiod --values ${HERE}/istiod-values.yaml --wait --timeout 10m
    ${HELM} install istio-ingressgateway istio/gateway --values ${HERE}/gateway-values.yaml
    kubectl create secret tls site --namespace istio-system \\
      --cert test/protocol/tls/server.pem --key test/protocol/tls/server.key.pem`);
  // The API server may not reach istiod's webhooks yet.
  await until(async () => (await mesh.run(`kubectl apply -f ${HERE}/site.yaml`)) !== '');
  await mesh.run('kubectl rollout status deployment --namespace shop');
  await until(async () => (await mesh.send(1, 'https://shop.example/', 'ann')) === '200');
}
