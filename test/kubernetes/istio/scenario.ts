/**
 * guide.gateway.test.ts runs this script in an isolated network. It follows the Istio guide, stops at the first wrong
 * result, and prints its measurements as JSON.
 */
import { Cluster, type ClusterOptions } from '../cluster.ts';
import { runSteps } from '../gateways/run-steps.ts';
import { installIstio } from './install-istio.ts';
import { compareIstioTask } from './istio-task.ts';
import { Mesh } from './mesh.ts';
import type { Programs } from './programs.ts';
import {
  limitEverySidecar,
  limitGatewayApi,
  limitLogins,
  limitSidecar,
  serveBrowser,
} from './proxy-steps.ts';
import {
  crashReplica,
  editLimits,
  followGuide,
  installKustomization,
  joinMesh,
  removeSiblingsService,
  restartInMesh,
  restartReplicas,
  stopKustomizedRedis,
  stopRedisInMesh,
} from './replica-steps.ts';

const STEPS = {
  installIstio,
  followGuide,
  editLimits,
  restartOutsideMesh: restartReplicas,
  crashOutsideMesh: crashReplica,
  joinMesh,
  restartInMesh,
  stopRedisInMesh,
  crashInMesh: crashReplica,
  limitLogins,
  serveBrowser,
  limitGatewayApi,
  limitSidecar,
  limitEverySidecar,
  installKustomization,
  stopKustomizedRedis,
  removeSiblingsService,
  compareIstioTask,
};
const LOGS = `kubectl logs --namespace weir --selector app.kubernetes.io/name=weir --prefix --tail=30
  istioctl proxy-status`;

const [options, programs] = JSON.parse(process.argv[2] ?? '') as [ClusterOptions, Programs];
const cluster = await Cluster.start(options);
await runSteps(STEPS, new Mesh(programs, cluster.kubeconfig), LOGS);
