/** Translates Istio's EnvoyFilters and Envoy Gateway's EnvoyPatchPolicies into one form. */
import { readFilter } from './filters.ts';
import { DUMP_COMMANDS, type Findings } from './findings.ts';
import { isRemovalFromWeir, ROOT_NAMESPACE } from './istio-sidecars.ts';
import { Message, toSnakeCase, type Value } from './message.ts';
import type { Patch, Selector } from './patch-chains.ts';
import { changesRateLimiting } from './relevance.ts';

const ISTIO_TARGETS: ReadonlyMap<string, Patch['target']> = new Map([
  ['HTTP_FILTER', 'http_filters'],
  ['NETWORK_FILTER', 'filters'],
  ['CLUSTER', 'cluster'],
  ['ROUTE_CONFIGURATION', 'route_config'],
  ['VIRTUAL_HOST', 'virtual_hosts'],
  ['HTTP_ROUTE', 'routes'],
]);
const KNOWN_OPERATION =
  /^(?:ADD|MERGE(?:_AND_REPLACE_LIST)?|REPLACE|INSERT_(?:BEFORE|AFTER|FIRST))$/;

function createSelector(conditions: Record<string, string | undefined>): Selector {
  return new Map(
    Object.entries(conditions).flatMap(([name, value]) =>
      value && value !== 'ANY' ? [[name, value]] : [],
    ),
  );
}

const describeUnsupported = (command: string): string =>
  `cannot verify how this patch changes rate limiting. After deploying, check the output of: ${command}`;

function listPatches(object: Message, field: string, findings: Findings): readonly Message[] {
  const patches = object.getChild('spec')?.getList(field) ?? [];
  if (patches.length === 0)
    findings.add(
      'unverified',
      object,
      'found no patches under spec, so this resource limits nothing. Check the spelling and the indentation',
    );
  return patches;
}

export function* readEnvoyFilter(object: Message, findings: Findings): Generator<Patch> {
  const owner = object.getChild('metadata')?.getText('name') ?? '';
  for (const patch of listPatches(object, 'config_patches', findings)) {
    const operation = patch.getChild('patch')?.getText('operation') ?? '';
    const value = patch.getChild('patch', 'value');
    const target = ISTIO_TARGETS.get(patch.getText('apply_to'));
    const isMerge = operation.startsWith('MERGE');
    if (target === 'cluster' && operation !== 'ADD') continue;
    if (isRemovalFromWeir(object, patch)) continue;
    if (
      value === undefined ||
      target === undefined ||
      !KNOWN_OPERATION.test(operation) ||
      (isMerge && target.endsWith('filters'))
    ) {
      if (changesRateLimiting(patch))
        findings.add('unverified', patch, describeUnsupported(DUMP_COMMANDS.istio));
      continue;
    }
    if (target === 'http_filters' && readFilter(value)) checkPosition(patch, operation, findings);
    const host = patch.getChild('match', 'route_configuration', 'vhost');
    if (host !== undefined && changesRateLimiting(value)) checkHostName(host, patch, findings);
    const conditions = {
      ...readIstioConditions(object, patch),
      ...readTargetCondition(target, value, host, isMerge),
    };
    const common = {
      kind: 'EnvoyFilter' as const,
      owner,
      target,
      value,
      ...readOperation(operation, patch),
    };
    for (const reference of listTargets(object))
      yield { ...common, selector: createSelector({ ...conditions, ...reference }) };
  }
}

function readOperation(operation: string, patch: Message): Pick<Patch, 'appends' | 'isFirst'> {
  return {
    appends: operation !== 'MERGE_AND_REPLACE_LIST',
    isFirst:
      operation === 'INSERT_FIRST' || (operation === 'INSERT_BEFORE' && !getSubFilter(patch)),
  };
}

/** A patch applies to each target separately. Targets of different kinds can be one proxy, such as a Gateway and its class. */
function listTargets(object: Message): Record<string, string>[] {
  const targets = object.getChild('spec')?.getList('target_refs') ?? [];
  const conditions = targets.map((own) => ({
    [`target ${own.getText('kind')}`]: own.getText('name'),
  }));
  return targets.length > 0 ? conditions : [{}];
}

const getSubFilter = (patch: Message): string | undefined =>
  patch.getChild('match', 'listener', 'filter_chain', 'filter', 'sub_filter')?.getText('name');

/** Istio ignores the route condition of a patch for a virtual host. */
function readTargetCondition(
  target: Patch['target'],
  value: Message,
  host: Message | undefined,
  isMerge: boolean,
): Record<string, string | undefined> {
  if (target === 'virtual_hosts' && !isMerge) return { host: value.getText('name') };
  if (target !== 'routes') return {};
  if (isMerge) return { route: host?.getChild('route')?.getText('name') };
  return { route: value.getText('name') || `line ${value.location.line}` };
}

function readIstioConditions(object: Message, patch: Message): Record<string, string | undefined> {
  const namespace = object.getChild('metadata')?.getText('namespace');
  const labels = Object.entries(
    object.getChild('spec', 'workload_selector', 'labels')?.fields ?? {},
  );
  const listener = patch.getChild('match', 'listener');
  const routes = patch.getChild('match', 'route_configuration');
  return {
    ...Object.fromEntries(labels.map(([name, value]) => [`label ${name}`, JSON.stringify(value)])),
    namespace: namespace === ROOT_NAMESPACE ? '' : namespace,
    context: patch.getChild('match')?.getText('context'),
    version: patch.getChild('match', 'proxy')?.getText('proxy_version'),
    listener: listener?.getText('name') || listener?.getText('port_number'),
    sni: listener?.getChild('filter_chain')?.getText('sni'),
    routeConfig: ['name', 'gateway', 'port_name', 'port_number']
      .flatMap((name) => routes?.getText(name) || [])
      .join(' '),
    host:
      routes?.getChild('vhost')?.getText('name') ||
      routes?.getChild('vhost')?.getText('domain_name'),
  };
}

function checkPosition(patch: Message, operation: string, findings: Findings): void {
  const previous = getSubFilter(patch);
  const isLast =
    operation === 'INSERT_AFTER'
      ? !previous || previous.endsWith('.router')
      : operation === 'ADD' && !patch.getChild('patch')?.has('filter_class');
  if (isLast)
    findings.add(
      'invalid',
      patch,
      `${operation} puts the rate limit filter after the router, so Envoy rejects the listener. Use INSERT_BEFORE`,
    );
}

function checkHostName(host: Message, patch: Message, findings: Findings): void {
  const name = host.getText('name');
  if (!/^$|:\d+$|\||^allow_any$/.test(name))
    findings.add(
      'never-sent',
      host,
      `Istio names virtual hosts HOST:PORT, so '${name}' selects nothing and the patch limits nothing. Add the port, or remove the name`,
    );
  else if (name.startsWith('inbound|') && patch.getChild('match')?.getText('context') === 'GATEWAY')
    findings.add(
      'never-sent',
      host,
      `'${name}' is a sidecar's virtual host, so it selects nothing on a gateway and the patch limits nothing. Use HOST:PORT, or context: SIDECAR_INBOUND`,
    );
  else if (name.startsWith('*:'))
    findings.add(
      'assumed',
      host,
      `'${name}' is a literal name, so hosts other than * are not limited. To select every host, remove the name`,
    );
}

export function* readPatchPolicy(object: Message, findings: Findings): Generator<Patch> {
  const owner = object.getChild('metadata')?.getText('name') ?? '';
  const gateway = object.getChild('spec', 'target_ref')?.getText('name');
  const namespace = object.getChild('metadata')?.getText('namespace');
  for (const patch of listPatches(object, 'json_patches', findings)) {
    const read = readJsonPatch(patch);
    if (read !== null) {
      const { conditions, ...rest } = read;
      const selector = createSelector({ gateway, namespace, ...conditions });
      yield { ...rest, kind: 'EnvoyPatchPolicy', owner, selector };
    } else if (changesRateLimiting(patch))
      findings.add('unverified', patch, describeUnsupported(DUMP_COMMANDS.envoyGateway));
  }
}

const isIndex = (step: string): boolean => /^(?:\d+$|-$|\*$|\[)/.test(step);

/** Splits `jsonPath` and `path` into field names and list indexes. A JSONPath filter counts as an index. */
function listSteps(operation: Message): string[] {
  const selected = operation.getText('json_path').match(/\[\?\(.*?\)\]|\[[^\]]*\]|[\w*]+/g) ?? [];
  const pointer = operation.getText('path').split('/').filter(Boolean);
  return [
    ...selected.map((step) => step.replace(/^\[(?:["'](.*)["']|(\d+|\*))\]$/, '$1$2')),
    ...pointer.map((step) => step.replaceAll('~1', '/').replaceAll('~0', '~')),
  ];
}

type JsonPatch = Omit<Patch, 'kind' | 'owner' | 'selector'> & {
  readonly conditions: Record<string, string>;
};

/** Returns null unless the patch adds a cluster, a filter or something in a route configuration. */
function readJsonPatch(patch: Message): JsonPatch | null {
  const operation = patch.getChild('operation');
  if (operation === undefined || !/^(?:add|replace)$/.test(operation.getText('op'))) return null;
  const steps = listSteps(operation);
  const names = steps.map(toSnakeCase);
  const list = names.findLastIndex((step) =>
    /^(?:(?:http_)?filters|virtual_hosts|routes)$/.test(step),
  );
  const inner = list < 0 ? steps : steps.slice(list + 2);
  const value = inner.reduceRight<Value>(
    (child, step) => (isIndex(step) ? [child] : operation.derive({ [step]: child })),
    operation.get('value'),
  );
  if (!(value instanceof Message)) return null;
  const type = patch.getText('type').split('.').at(-1);
  const name = patch.getText('name');
  const target = (names[list] ??
    (type === 'Cluster' ? 'cluster' : 'route_config')) as Patch['target'];
  const common = { target, value, appends: inner.some(isIndex), isFirst: steps[list + 1] === '0' };
  if (type !== 'RouteConfiguration') {
    const conditions = { listener: name, chain: steps.slice(0, list).join('/') };
    return inner.length === 0 && target !== 'route_config' ? { ...common, conditions } : null;
  }
  const select = (field: string): string => {
    const index = names.includes(field) ? (steps[names.indexOf(field) + 1] ?? '*') : '*';
    return index === '*' ? '' : index;
  };
  return {
    ...common,
    conditions: { routeConfig: name, host: select('virtual_hosts'), route: select('routes') },
  };
}
