/** Small building blocks that the views share. */

import { type Timestamp, timestampDate } from '@bufbuild/protobuf/wkt';
import { h, type JSX } from 'preact';
import { findAnyKeyValue, parseDescriptor } from '../../core/rules/parse-descriptor.ts';
import { shortenNames } from '../../core/short-names.ts';
import { describeError } from '../api.ts';
import { type Content, el } from '../element.ts';
import type { Fleet } from '../fleet.ts';
import { formatAge, formatDateTime, formatNumber, formatTimeLeft } from '../format.ts';
import type { Polled } from '../polling.ts';
import { formatLink, type Params, replaceRoute, type ViewName } from '../route.ts';
import { useCustomerDescriptor, useSession } from '../session.ts';

export interface ViewProps {
  readonly params: Params;
  readonly fleet: Fleet;
}

export type Tone = 'neutral' | 'good' | 'warning' | 'bad' | 'accent';
export type Choices = readonly (readonly [value: string, title: string])[];

/** For a field that takes IDs or names, which a phone must not capitalize or correct. */
export const VERBATIM_INPUT = {
  autocapitalize: 'none',
  autocomplete: 'off',
  spellcheck: false,
} as const;

/** At or above this utilization, a counter is shown as nearly exhausted. */
const NEAR_LIMIT_RATIO = 0.8;

export function renderHeading(
  title: Content,
  subtitle: Content,
  ...actions: Content[]
): JSX.Element {
  return el(
    'div.heading',
    el('div', el('h1', title), el('p.muted', subtitle)),
    el('div.actions', actions),
  );
}

export function renderCard(title: string, aside: Content, ...body: Content[]): JSX.Element {
  return el(
    'section.card',
    el('div.card-header', el('h2', title), el('div.actions.muted', aside)),
    ...body,
  );
}

export function renderStat(title: string, value: Content, detail: Content): JSX.Element {
  return el('div.card.stat', el('span.muted', title), el('strong', value), el('small', detail));
}

export function renderBadge(text: string, tone: Tone = 'neutral'): JSX.Element {
  return el(`span.badge.${tone}`, text);
}

export function renderEmpty(title: string, advice: Content): JSX.Element {
  return el('div.empty', el('strong', title), el('p', advice));
}

export function renderNote(tone: Tone, ...content: Content[]): JSX.Element {
  return el(`div.note.${tone}`, ...content);
}

/** Shows the data, or a placeholder while it loads. If a refresh fails, shows the error above the old data. */
export function renderPolled<T>({ data, error }: Polled<T>, render: (data: T) => Content): Content {
  const prefix = data === undefined ? 'Cannot load this data: ' : 'This data is out of date: ';
  return [
    error !== undefined && renderNote('bad', prefix, describeError(error)),
    data === undefined ? error === undefined && renderLoading() : render(data),
  ];
}

export function renderLoading(): JSX.Element {
  return el('div.empty.loading', 'Loading…');
}

/** `fraction` can exceed 1, because counters may include rejected hits. The bar is then full. */
export function renderMeter(fraction: number): JSX.Element {
  const tone = fraction >= 1 ? 'bad' : fraction >= NEAR_LIMIT_RATIO ? 'warning' : 'accent';
  return renderBar(fraction, tone);
}

/** The usage of a limit's busiest client. A limit that stops a client is doing its job, so a full bar is not red. */
export function renderPeakUsage(fraction: number): JSX.Element {
  return renderBar(fraction, fraction >= 1 ? 'warning' : 'accent');
}

function renderBar(fraction: number, tone: string): JSX.Element {
  const bar = el(`span.${tone}`, { style: { width: `${100 * Math.min(1, fraction)}%` } });
  return el(
    'span.meter',
    el('span.track', bar),
    // The addend undoes rounding errors: 100 × (23 / 20) is just below 115.
    el('span', `${formatNumber(Math.floor(100 * fraction + 1e-9))}%`),
  );
}

/** Shows how long ago a time was. The `%` in `pattern` is replaced with the duration, as in `% ago`. */
export function renderTime(time: Timestamp | undefined, pattern: string): Content {
  return time === undefined ? '–' : renderInstant(time, pattern.replace('%', formatAge(time)));
}

/** Like `renderTime`, for a time in the future. Shows `ended` once the time has passed. */
export function renderDeadline(
  time: Timestamp | undefined,
  pattern: string,
  ended: string,
): Content {
  if (time === undefined) return '–';
  const left = formatTimeLeft(time);
  return renderInstant(time, left === null ? ended : pattern.replace('%', left));
}

function renderInstant(time: Timestamp, text: string): JSX.Element {
  return el(
    'time',
    { dateTime: timestampDate(time).toISOString(), title: formatDateTime(time) },
    text,
  );
}

export function renderClientLink(domain: string, descriptor: string): JSX.Element {
  const href = formatLink('customer', { domain, descriptor });
  return el('a.name', { href }, renderDescriptorText(descriptor));
}

/** Links the target of a history entry, which may not be one client in an existing domain. */
export function renderTargetLink(domain: string, descriptor: string): JSX.Element {
  return h(TargetLink, { domain, descriptor });
}

function TargetLink({ domain, descriptor }: Record<'domain' | 'descriptor', string>): JSX.Element {
  const isKnown = useSession().caller.domains.includes(domain);
  if (isKnown && !isAnyKey(descriptor)) return renderClientLink(domain, descriptor);
  const text = renderDescriptorText(descriptor);
  if (!isKnown && domain !== '*') return el('span.name', text);
  return el('a.name', { href: formatLink('overrides', { domain: isKnown ? domain : '' }) }, text);
}

/** Whether the descriptor is `*=VALUE`, which no request has. */
export function isAnyKey(descriptor: string): boolean {
  return findAnyKeyValue(parseDescriptor(descriptor)?.entries) !== null;
}

/** Like `renderClientLink`, but one meter of a customer leads to the whole customer. */
export function renderCustomerLink(domain: string, descriptor: string): JSX.Element {
  return h(CustomerLink, { domain, descriptor });
}

function CustomerLink({
  domain,
  descriptor,
}: Record<'domain' | 'descriptor', string>): JSX.Element {
  const href = formatLink('customer', {
    domain,
    descriptor: useCustomerDescriptor(domain, descriptor),
  });
  return el('a.name', { href }, renderDescriptorText(descriptor));
}

/** A longer word would push a table out of its card. */
const LONG_WORD = /\S{30}/;

/** Renders bold text for a table cell, which breaks inside a word only if it has a long one. */
export function renderStrong(text: string): JSX.Element {
  return el(LONG_WORD.test(text) ? 'strong.name' : 'strong', text);
}

/** Like `renderStrong`, for plain text. */
export function renderUnbroken(text: string): JSX.Element {
  return el(LONG_WORD.test(text) ? 'span.name' : 'span.amount', text);
}

/** Lets a narrow column break the line after a key or an entry instead of inside a value. */
export function renderDescriptorText(descriptor: string): Content {
  return shortenNames(descriptor)
    .split(/(?<=[=,])/)
    .map((part, index) => [index > 0 && el('wbr'), part]);
}

export function renderSelect(
  label: string,
  value: string,
  choices: Choices,
  select: (value: string) => void,
): JSX.Element {
  const options = choices.map(([choice, title]) => el('option', { value: choice }, title));
  return el(
    'select',
    { 'aria-label': label, value, onChange: (event) => select(event.currentTarget.value) },
    options,
  );
}

export function renderFilter(
  label: string,
  value: string,
  change: (value: string) => void,
): JSX.Element {
  const props = { 'aria-label': label, placeholder: label, ...VERBATIM_INPUT, value };
  return el('input.filter', {
    type: 'search',
    ...props,
    onInput: (event) => change(event.currentTarget.value),
  });
}

export function renderCode(lines: readonly string[]): JSX.Element {
  return el(
    'pre',
    lines.map((line) => el('span', keepFlagsWhole(line))),
  );
}

/** Browsers break lines after a hyphen, which would split `--for` into `--` and `for`. */
export function keepFlagsWhole(text: string): Content {
  return text
    .split(/(?<=^| )(--[a-z-]{1,24})(?=$|[ =])/)
    .map((part, index) => (index % 2 === 0 ? part : el('span.flag', part)));
}

/** Lists `domain` even if no limits file defines it, so that the selection always matches the URL. */
export function renderDomainSelect(
  domains: readonly string[],
  domain: string,
  select: (domain: string) => void,
): JSX.Element {
  const choices = [...new Set([...domains, domain])].map(
    (name) => [name, name || 'All domains'] as const,
  );
  return renderSelect('Domain', domain, choices, select);
}

/** Choosing a domain drops the view's other parameters. */
export function renderDomainSwitch(view: ViewName, domains: readonly string[], domain: string) {
  return renderDomainSelect(domains, domain, (name) => replaceRoute(view, { domain: name }));
}

export function renderNoDomains(title: string): JSX.Element {
  return el(
    'div.stack',
    renderHeading(title, ''),
    el(
      'div.card',
      renderEmpty('No limits are loaded', 'Add a limits file, and validate it with weir check.'),
    ),
  );
}

/**
 * Returns a message if `domain` is unknown and has no rows, and null otherwise. '' means all domains. An unknown domain
 * can have rows, because overrides, history and traffic do not need a limits file.
 */
export function renderUnknownDomain(
  domains: readonly string[],
  domain: string,
  rows: readonly unknown[],
): JSX.Element | null {
  if (rows.length > 0 || domain === '' || domains.includes(domain)) return null;
  return renderEmpty(
    `The domain '${domain}' does not exist`,
    'No active limits file defines it. Choose another domain.',
  );
}
