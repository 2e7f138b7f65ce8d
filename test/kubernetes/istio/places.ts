/** Reads the guide's table of places, and adapts istio.yaml to one of them as the guide says. */
import assert from 'node:assert/strict';
import { parse } from 'yaml';
import {
  type Resource,
  readObjects,
  readProjectFile,
} from '../../integration/gateways/scenarios.ts';

export interface Place {
  readonly namespace: string;
  /** The pods' label, as in `app: orders`. */
  readonly label: string;
  readonly context: string;
  readonly deployment: string;
  /** The path of the field that holds the pods' annotations. */
  readonly annotations: string;
}

/** Returns the row whose first cell starts with `title`. */
function readPlace(title: string): Place {
  const row = readProjectFile('docs/getting-started/istio.md')
    .split('\n')
    .find((line) => line.startsWith(`| ${title}`));
  const cells = row?.split(' | ').slice(1) ?? [];
  const [namespace, label, context, deployment, annotations] = cells.map(
    (cell) => cell.split('`')[1],
  );
  assert(namespace && label && context && deployment && annotations, `no row for ${title}`);
  return { namespace, label, context, deployment, annotations };
}

export const INGRESS = readPlace('Ingress gateway');
export const GATEWAY_API = readPlace('Gateway API gateway');
export const SIDECAR = readPlace('[Sidecar]');

/** Returns a copy of the EnvoyFilter `weir`, with more lists of patches. */
export function buildEnvoyFilter(place: Place, ...patches: readonly Resource[][]): Resource {
  const filter = readObjects('k8s/gateways/istio.yaml').find(({ kind }) => kind === 'EnvoyFilter');
  const { metadata, spec } = filter;
  metadata.namespace = place.namespace;
  if (place !== INGRESS) metadata.name += `-${place.deployment}`;
  spec.workloadSelector.labels = parse(place.label);
  spec.configPatches.push(...structuredClone(patches.flat()));
  for (const { match } of spec.configPatches) match.context = place.context;
  return filter;
}
