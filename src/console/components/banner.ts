/** Lists the fleet's problems above every view, one per row. The API sorts them by severity. */

import type { JSX } from 'preact';
import { formatCount } from '../../core/format-count.ts';
import { el } from '../element.ts';
import type { Health } from '../fleet.ts';
import { toSentence } from '../format.ts';
import { formatLink } from '../route.ts';
import { renderIcon } from './icons.ts';
import { renderBadge, type Tone } from './layout.ts';

/** In a large fleet, every replica can report the same problem. */
const NOTICES_SHOWN_MAX = 6;
/** On a phone, three notices would fill the screen, so the banner starts collapsed. */
const IS_PHONE = matchMedia('(max-width: 860px)').matches;
const OVERRIDE_KINDS = ['mode_override', 'limit_override', 'leftover_override'];
const SEVERITY_BADGES: Readonly<Record<string, readonly [label: string, tone: Tone]>> = {
  critical: ['Critical', 'bad'],
  warning: ['Warning', 'warning'],
  info: ['Info', 'neutral'],
};

export function renderBanner({ level, title, notices }: Health): JSX.Element | null {
  if (notices.length === 0) return null;
  const rows = notices.slice(0, NOTICES_SHOWN_MAX).map(renderNotice);
  const omittedCount = notices.length - rows.length;
  if (omittedCount > 0)
    rows.push(el('li', `${formatCount(omittedCount, 'more notice')}: run weir status to see all.`));
  // Screen readers announce only the title, because the figures in the notices change with every poll.
  return el(
    `details.banner.${level}`,
    { open: !IS_PHONE },
    el(
      'summary.banner-title',
      renderIcon(level === 'paused' ? 'pause' : 'alert'),
      el('strong', { role: 'alert' }, title),
      el('span.banner-toggle', 'Details'),
    ),
    el('ul', rows),
  );
}

/** The console's own notices, such as a lost connection, have no severity. */
function renderNotice(notice: Health['notices'][number]): JSX.Element {
  const { text, runbook, kind = '', severity = '', commands = [] } = notice;
  const badge = SEVERITY_BADGES[severity];
  const purpose = severity === 'info' ? 'If this is a mistake' : 'To restore service';
  return el(
    'li',
    badge !== undefined && renderBadge(...badge),
    el(
      'div',
      toSentence(text),
      commands.map((command) => el('div', `${purpose}, run `, el('code', command))),
    ),
    OVERRIDE_KINDS.includes(kind) && el('a', { href: formatLink('overrides') }, 'Show override'),
    runbook !== '' &&
      el('a', { href: formatLink('runbooks', { section: runbook }) }, 'Open runbook'),
  );
}
