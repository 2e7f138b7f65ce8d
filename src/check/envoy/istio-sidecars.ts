/** What the check knows about Istio's proxies: their own listeners, and the patches that would reach Weir's sidecar. */
import { readFilter } from './filters.ts';
import type { Findings } from './findings.ts';
import { findService, getNamespace, listInSpecs, type Objects } from './istio-selectors.ts';
import type { Message } from './message.ts';
import { changesRateLimiting } from './relevance.ts';

/** By default, an EnvoyFilter in this namespace applies to every namespace. */
export const ROOT_NAMESPACE = 'istio-system';
/** The chart and the Kustomize base give Weir's pods this label. */
const [NAME_LABEL, WEIR_NAME] = ['app.kubernetes.io/name', 'weir'];
/** The `stat_prefix` of the listeners in Istio's bootstrap, which serve the proxy's metrics and readiness. */
const OWN_STAT_PREFIX = /^(?:agent|(?:secure_(?:merged_)?)?stats)$/;
/** Istio reserves ports in this range. */
const OWN_PORT = /^15\d{3}$/;

interface Pods {
  /** Empty if the filter's cluster doesn't name a Service. */
  readonly namespace: string;
  readonly port: string;
  readonly labels: Message['fields'];
}

/** Whether Istio added this listener, which serves no client: it has the proxy's own port, or a sidecar's outbound calls. */
export function isIstioListener(listener: Message, manager: Message): boolean {
  const port = listener.getChild('address', 'socket_address')?.getText('port_value') ?? '';
  const isOwn = OWN_PORT.test(port) && OWN_STAT_PREFIX.test(manager.getText('stat_prefix'));
  const isOutbound =
    listener.getText('traffic_direction') === 'OUTBOUND' && listener.isFalse('bind_to_port');
  return (isOwn || isOutbound) && !changesRateLimiting(manager);
}

const getSelector = (owner: Message): Message['fields'] =>
  owner.getChild('spec', 'workload_selector', 'labels')?.fields ?? {};
/** Istio applies the EnvoyFilters with the lowest priority first. */
const getPriority = (owner: Message): number => Number(owner.getChild('spec')?.getText('priority'));

/** Whether a patch removes an HTTP filter from only Weir's own pods, so that it changes no client's limits. */
export const isRemovalFromWeir = (owner: Message, patch: Message): boolean =>
  findRemovedFilter(patch) !== null && getSelector(owner)[NAME_LABEL] === WEIR_NAME;

/** Returns the name of the HTTP filter that a patch removes, or null. */
function findRemovedFilter(patch: Message): string | null {
  const isRemoval =
    patch.getText('apply_to') === 'HTTP_FILTER' &&
    patch.getChild('patch')?.getText('operation') === 'REMOVE';
  const filter = patch.getChild('match', 'listener', 'filter_chain', 'filter', 'sub_filter');
  return isRemoval && filter ? filter.getText('name') : null;
}

/** Reports each rate limit filter that Weir's own sidecar would get, together with descriptors to send. */
export function reportSelfCalls(objects: Objects, findings: Findings): void {
  const patches = (objects.get('EnvoyFilter') ?? []).flatMap((owner) =>
    listInSpecs([owner], 'config_patches').map((patch) => ({ owner, patch })),
  );
  const lists = patches.filter(
    ({ patch }) =>
      /^(?:VIRTUAL_HOST|HTTP_ROUTE)$/.test(patch.getText('apply_to')) && changesRateLimiting(patch),
  );
  for (const { owner, patch } of patches) {
    const value = patch.getChild('patch', 'value');
    const filter = value && patch.getText('apply_to') === 'HTTP_FILTER' ? readFilter(value) : null;
    if (filter === null) continue;
    const weir = findPods(filter.service, objects);
    const applies = (own: (typeof patches)[number]): boolean =>
      selectsPods(own.owner, weir) && selectsInboundCalls(own.patch, weir.port);
    const hasItems = filter.config.has('rate_limits') || lists.some(applies);
    const removals = patches.filter(
      (own) =>
        findRemovedFilter(own.patch) === filter.name &&
        maySelectPods(own.owner, weir) &&
        selectsInboundCalls(own.patch, weir.port),
    );
    const isRemoved = removals.some((own) => getPriority(own.owner) >= getPriority(owner));
    const fix =
      removals.length > 0
        ? `Give the EnvoyFilter that removes the filter a priority above ${getPriority(owner)}, so that Istio applies it later`
        : 'Add a workloadSelector, or remove the filter as weir-sidecar does in k8s/gateways/istio.yaml';
    if (applies({ owner, patch }) && hasItems && !isRemoved)
      findings.add(
        'calls-itself',
        patch,
        `if Weir is in the mesh, its own sidecar gets this filter and asks Weir about every call to Weir, so nothing is counted. ${fix}`,
      );
  }
}

/** Without Weir's Service in the input, this assumes the port and the label of the chart. */
function findPods(cluster: string, objects: Objects): Pods {
  const [, port = '8081', name, namespace = ''] =
    /^outbound\|(\d+)\|[^|]*\|([\w-]+)\.([\w-]+)/.exec(cluster) ?? [];
  const labels = findService(name, namespace, objects)?.getChild('spec', 'selector')?.fields;
  return { namespace, port, labels: labels ?? { [NAME_LABEL]: WEIR_NAME } };
}

function selectsPods(owner: Message, { namespace, labels }: Pods): boolean {
  return (
    [ROOT_NAMESPACE, namespace || ROOT_NAMESPACE].includes(getNamespace(owner)) &&
    selectsLabels(owner, labels)
  );
}

/**
 * Like `selectsPods`, but assumes what the input leaves open: a namespace, or the further labels of an EnvoyFilter that
 * names Weir. A Service's selector has only some of its pods' labels.
 */
function maySelectPods(owner: Message, pods: Pods): boolean {
  const [namespace, wanted] = [getNamespace(owner), getSelector(owner)];
  const labels = { ...(wanted[NAME_LABEL] === WEIR_NAME && wanted), ...pods.labels };
  return (
    (pods.namespace === '' || ['', ROOT_NAMESPACE, pods.namespace].includes(namespace)) &&
    selectsLabels(owner, labels)
  );
}

const selectsLabels = (owner: Message, labels: Pods['labels']): boolean =>
  listInSpecs([owner], 'target_refs').length === 0 &&
  Object.entries(getSelector(owner)).every(([name, value]) => labels[name] === value);

/** An absent condition selects everything. */
const allows = (parent: Message | undefined, field: string, ...values: string[]): boolean =>
  ['', ...values].includes(parent?.getText(field) ?? '');

function selectsInboundCalls(patch: Message, port: string): boolean {
  const match = patch.getChild('match');
  const routes = match?.getChild('route_configuration');
  // The input doesn't show a proxy's metadata, so a patch that requires some is taken to be for other pods.
  if (match?.getChild('proxy')?.has('metadata')) return false;
  return (
    allows(match, 'context', 'ANY', 'SIDECAR_INBOUND') &&
    allows(match?.getChild('listener'), 'port_number', port) &&
    allows(match?.getChild('listener', 'filter_chain'), 'destination_port', port) &&
    allows(routes, 'name', `inbound|${port}||`) &&
    allows(routes, 'port_number', port) &&
    allows(routes, 'gateway') &&
    allows(routes?.getChild('vhost'), 'name', `inbound|http|${port}`) &&
    allows(routes?.getChild('vhost', 'route'), 'name', 'default')
  );
}
