/** Resolves what the kubelet would give Weir's container, from rendered manifests. */
import type { Manifest } from './kubernetes-tools.ts';

export type Role = 'server' | 'voter';
type Values = Record<string, string>;

/** Returns undefined if the manifests have no pods of this role. */
export function findWorkload(manifests: readonly Manifest[], role: Role): Manifest | undefined {
  return manifests.find(
    ({ spec }) => spec?.template?.metadata.labels['app.kubernetes.io/component'] === role,
  );
}

/** Returns the decoded data of a ConfigMap or Secret. A missing one keeps a pod from starting, unless it is optional. */
function readData(manifests: readonly Manifest[], kind: string, reference: Manifest): Values {
  const name = reference['name'] ?? reference['secretName'];
  const found = manifests.find(
    (manifest) => manifest['kind'] === kind && manifest['metadata'].name === name,
  );
  if (found === undefined && !reference['optional']) throw new Error(`no ${kind} ${name}`);
  const data: Values = found?.['data'] ?? {};
  if (kind === 'ConfigMap') return data;
  return Object.fromEntries(Object.entries(data).map(([key, value]) => [key, atob(value)]));
}

/** As in Kubernetes, a later source takes precedence, and `env` takes precedence over `envFrom`. */
export function resolveEnv(manifests: readonly Manifest[], role: Role, podName = 'POD'): Values {
  const [{ env, envFrom = [] }] = findWorkload(manifests, role)!['spec'].template.spec.containers;
  const resolved: Values = {};
  for (const { configMapRef, secretRef } of envFrom) {
    const kind = secretRef === undefined ? 'ConfigMap' : 'Secret';
    Object.assign(resolved, readData(manifests, kind, secretRef ?? configMapRef));
  }
  for (const { name, value, valueFrom } of env) {
    if (valueFrom === undefined) resolved[name] = value;
    else if (valueFrom.fieldRef?.fieldPath === 'metadata.name') resolved[name] = podName;
    else if (valueFrom.fieldRef?.fieldPath === 'status.hostIP') resolved[name] = '127.0.0.1';
    else {
      const kind = valueFrom.secretKeyRef === undefined ? 'ConfigMap' : 'Secret';
      const reference = valueFrom.secretKeyRef ?? valueFrom.configMapKeyRef;
      const { key, optional } = reference;
      const found = readData(manifests, kind, reference)[key];
      if (found !== undefined) resolved[name] = found;
      else if (!optional) throw new Error(`the ${kind} of ${name} has no key ${key}`);
    }
  }
  return resolved;
}

/** Returns the contents of the files that ConfigMaps and Secrets provide, by their path in the container. */
export function resolveFiles(manifests: readonly Manifest[], role: Role): Values {
  const { containers, volumes } = findWorkload(manifests, role)!['spec'].template.spec;
  const files: Values = {};
  for (const { name, mountPath } of containers[0].volumeMounts) {
    const volume = volumes.find((candidate: Manifest) => candidate['name'] === name) ?? {};
    for (const { configMap, secret } of volume.projected?.sources ?? [volume]) {
      const source = configMap ?? secret;
      if (source === undefined) continue;
      const data = readData(manifests, secret === undefined ? 'ConfigMap' : 'Secret', source);
      const items = source.items ?? Object.keys(data).map((key) => ({ key, path: key }));
      for (const { key, path } of items) {
        if (data[key] === undefined) throw new Error(`the volume ${name} has no key ${key}`);
        files[`${mountPath}/${path}`] = data[key];
      }
    }
  }
  return files;
}

export function buildSecret(
  name: string,
  values: Readonly<Record<string, string | Buffer>>,
): Manifest {
  const entries = Object.entries(values).map(([key, value]) => [key, btoa(value.toString())]);
  return {
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name },
    data: Object.fromEntries(entries),
  };
}
