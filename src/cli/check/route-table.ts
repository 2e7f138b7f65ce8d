/** Lists the routes of `weir check --envoy`, grouped by what they send. Long text is wrapped, never cut. */

import type { DescriptorReport, RouteReport } from '../../check/envoy/check-envoy.ts';
import { groupBy } from '../../core/group-by.ts';
import { escapeInvisible } from '../../core/visible-text.ts';

const WIDTH = 120;
/** The limits of a longer descriptor start on the next line. */
const DESCRIPTOR_WIDTH_MAX = 64;
/** `--json` lists the other routes of a group. */
const ROUTES_SHOWN_MAX = 20;
const ESCAPES_SHOWN_MAX = 3;

/** Breaks text at spaces. `first` precedes the first line, and `indent` the others. */
export function wrap(text: string, first: string, indent: string): string[] {
  const lines: string[] = [];
  let rest = escapeInvisible(text);
  for (let prefix = first; rest !== ''; prefix = indent) {
    const room = WIDTH - prefix.length;
    const space = rest.lastIndexOf(' ', room);
    const end = rest.length <= room || space <= 0 ? room : space;
    lines.push(prefix + rest.slice(0, end));
    rest = rest.slice(end).trimStart();
  }
  return lines;
}

export function formatRoutes(routes: readonly RouteReport[]): string[] {
  const groups = groupBy(routes, ({ descriptors, unverified }) =>
    JSON.stringify([descriptors, unverified > 0]),
  );
  const namesakes = new Set(
    [...groupBy(routes, formatHost)].flatMap(([host, own]) =>
      own.some(({ file }) => file !== own[0]?.file) ? host : [],
    ),
  );
  return [...groups.values()].flatMap((group) => [
    ...formatNames(group, namesakes),
    ...formatDescriptors(group[0] as RouteReport),
    '',
  ]);
}

const formatHost = ({ listenerKind, listener, virtualHost }: RouteReport): string =>
  `${listenerKind} ${listener}${virtualHost === '' ? '' : `, host ${virtualHost}`}`;

/** `namesakes` are the hosts that several files define. */
function formatNames(routes: readonly RouteReport[], namesakes: ReadonlySet<string>): string[] {
  const hosts = groupBy(routes.slice(0, ROUTES_SHOWN_MAX), (route) => {
    const host = formatHost(route);
    return namesakes.has(host) ? `${host} in ${route.file}` : host;
  });
  const lines = [...hosts].flatMap(([host, own]) =>
    wrap(`${host}: ${own.map(({ route }) => route).join(', ')}`, '', '    '),
  );
  const hidden = routes.length - ROUTES_SHOWN_MAX;
  return hidden > 0 ? [...lines, `and ${hidden} more, which --json lists`] : lines;
}

function formatDescriptors({ descriptors, unverified }: RouteReport): string[] {
  const names = descriptors.map(({ domain, descriptor, afterResponse }) =>
    escapeInvisible(`${domain}  ${descriptor}${afterResponse ? ' (after the response)' : ''}`),
  );
  const width = names
    .filter(({ length }) => length <= DESCRIPTOR_WIDTH_MAX)
    .reduce((widest, { length }) => Math.max(widest, length), 8);
  const lines = descriptors.flatMap((descriptor, index) => {
    const name = names[index] as string;
    const limits = listLimits(descriptor).map(escapeInvisible);
    const fits = name.length <= width && limits.every(({ length }) => width + 4 + length <= WIDTH);
    return fits && limits.length > 0
      ? limits.map((limit, row) => `  ${(row === 0 ? name : '').padEnd(width)}  ${limit}`)
      : [
          ...wrap(name, '  ', '    '),
          ...limits.flatMap((limit) => wrap(limit, '      ', '        ')),
        ];
  });
  if (unverified > 0) lines.push('  descriptors that the check cannot verify');
  return lines.length > 0 ? lines : ['  no limit'];
}

function formatExamples(texts: readonly string[]): string {
  const shown = [...new Set(texts)];
  const more = shown.splice(ESCAPES_SHOWN_MAX).length > 0 ? ['others'] : [];
  return [...shown, ...more].join(' or ');
}

function listLimits(descriptor: DescriptorReport): string[] {
  const { suppliesLimit, limits, limitCount, partial, earlierRoutes, knownDomain } = descriptor;
  const texts = limits.map(
    ({ displayName, limit, shadowMode }) =>
      `${limit}${shadowMode ? ' in shadow mode' : ''}${limitCount > 1 || partial ? ` (${displayName})` : ''}`,
  );
  if (limitCount > limits.length) texts.push(`and ${limitCount - limits.length} more`);
  const escapes = descriptor.escapes
    .filter((text) => text !== descriptor.descriptor)
    .map((text) => text || 'a request without any entry');
  if (partial)
    texts.push(
      `otherwise no limit${escapes.length > 0 ? `, such as for ${formatExamples(escapes)}` : ''}`,
    );
  if (earlierRoutes.length > 0)
    texts.push(`not if the earlier route ${formatExamples(earlierRoutes)} matches`);
  if (suppliesLimit) texts.unshift('supplied by Envoy');
  return texts.length === 0 && knownDomain ? ['no limit'] : texts;
}
