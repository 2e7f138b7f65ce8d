/**
 * Validates gateway manifests against their CRDs, as `kubectl apply` does. Most CRDs come from upstream Go modules,
 * verified by checksum.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Ajv } from 'ajv';
import { parse } from 'yaml';
import { SPECS } from './gateway-kinds.ts';
import type { Manifest } from './kubernetes-tools.ts';

/** The subset of JSON Schema that Kubernetes uses. */
export interface Schema {
  readonly type?: string;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly items?: Schema;
  readonly additionalProperties?: Schema | boolean;
  readonly [keyword: string]: unknown;
}

interface Definitions {
  readonly module: string;
  readonly sum: string;
  readonly file: string;
}

/** By API group. */
const DEFINITIONS: Readonly<Record<string, Definitions>> = {
  'gateway.envoyproxy.io': {
    module: 'github.com/envoyproxy/gateway@v1.9.1',
    sum: 'h1:vAVp6/AlBXJ1aOhp1mxL7fNEzVEfjADUguUhm2wzxQY=',
    file: 'charts/gateway-helm/charts/crds/crds/generated/gateway.envoyproxy.io_envoypatchpolicies.yaml',
  },
  'networking.istio.io': {
    module: 'istio.io/api@v1.32.1',
    sum: 'h1:smoH1LsLI03zNgZletPJD2WJCqYsAmxYs/a5RT/WXC4=',
    file: 'kubernetes/customresourcedefinitions.gen.yaml',
  },
  'projectcontour.io': {
    module: 'github.com/projectcontour/contour@v1.33.8',
    sum: 'h1:QoOfwqWws+CVRFpsRC2+f1DmB5IdurtyUtepIsiWfE0=',
    file: 'examples/contour/01-crds.yaml',
  },
  'monitoring.coreos.com': {
    module: 'github.com/prometheus-operator/prometheus-operator@v0.92.1',
    sum: 'h1:rHWuFo6SVya4FBSCNg2DCzyc4xAv54zk3eDTzp5mQZc=',
    file: 'bundle.yaml',
  },
  'gateway.networking.k8s.io': {
    module: 'sigs.k8s.io/gateway-api@v1.6.3',
    sum: 'h1:lKpJa5bGlraC/QeACvCpsHLdmO6y0iKfzVl6gzaFEYc=',
    file: 'config/crd/standard/gateway.networking.k8s.io_referencegrants.yaml',
  },
};

/** Returns one line per validation error. Throws for an unknown kind. */
export function validateManifest(object: Manifest): string[] {
  // CEL rules are not checked.
  const ajv = new Ajv({ strict: false, allErrors: true, validateFormats: false });
  const isValid = ajv.compile(toStrictSchema(findSchema(object)));
  if (isValid(object)) return [];
  return (ajv.errors ?? isValid.errors ?? []).map(
    ({ instancePath, message, params }) => `${instancePath} ${message} ${JSON.stringify(params)}`,
  );
}

function findSchema({ apiVersion, kind }: Manifest): Schema {
  const own = SPECS[apiVersion]?.[kind];
  if (own !== undefined) return { type: 'object', properties: { spec: own }, required: ['spec'] };
  const [group = '', version] = apiVersion.split('/');
  const found = loadCrd(group, kind);
  const schema = found?.['spec'].versions.find(({ name }: Manifest) => name === version)?.schema;
  if (schema === undefined) throw new Error(`no definition of ${kind} in ${apiVersion}`);
  return schema.openAPIV3Schema;
}

/** Downloads the CustomResourceDefinition of a kind. Returns undefined for an unknown kind. */
export function loadCrd(group: string, kind: string): Manifest | undefined {
  const definitions = DEFINITIONS[group];
  if (definitions === undefined) return undefined;
  const { module, sum, file } = definitions;
  // Runs outside the project's own Go modules.
  const options = { cwd: tmpdir(), encoding: 'utf8' } as const;
  const fetched = JSON.parse(execFileSync('go', ['mod', 'download', '-json', module], options));
  if (fetched.Sum !== sum)
    throw new Error(`${module} has the checksum ${fetched.Sum}, expected ${sum}`);
  // A file has megabytes of definitions, so only the one for `kind` is parsed.
  const text = readFileSync(join(fetched.Dir, file), 'utf8')
    .split(/^---$/m)
    .find((document) => document.includes(`\n    kind: ${kind}\n`));
  return text === undefined ? undefined : (parse(text) as Manifest);
}

/** Forbids unknown fields, as `kubectl` does. */
function toStrictSchema(schema: Schema, isTop = true): Schema {
  const { properties, items, additionalProperties, exclusiveMaximum, ...others } = schema;
  const convertChild = (child: Schema): Schema => toStrictSchema(child, false);
  const isOpen = isTop || schema['x-kubernetes-preserve-unknown-fields'] === true;
  return {
    ...others,
    // In Kubernetes, this is a boolean that modifies `maximum`.
    ...(exclusiveMaximum === true && { exclusiveMaximum: schema['maximum'] }),
    ...(items && { items: convertChild(items) }),
    ...(additionalProperties !== undefined && {
      additionalProperties:
        typeof additionalProperties === 'object'
          ? convertChild(additionalProperties)
          : additionalProperties,
    }),
    ...(properties && {
      properties: Object.fromEntries(
        Object.entries(properties).map(([name, child]) => [name, convertChild(child)]),
      ),
      ...(!isOpen && additionalProperties === undefined && { additionalProperties: false }),
    }),
  };
}
