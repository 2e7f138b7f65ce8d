/** The evidence for choosing a limit's value: how many clients lower and higher values would have rejected. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { formatCount } from '../../core/format-count.ts';
import type { CandidateCounts, Suggestions } from '../../gen/weir/admin/v1/admin_pb.ts';
import type { Rule } from '../../gen/weir/admin/v1/rule_pb.ts';
import { renderBadge, renderEmpty, renderLoading, renderSelect } from '../components/layout.ts';
import { renderTable } from '../components/table.ts';
import { el } from '../element.ts';
import { formatNumber, formatPercent, groupDigits } from '../format.ts';
import { formatLink } from '../route.ts';

interface Props {
  readonly domain: string;
  readonly rule: Rule;
  /** Undefined while it loads. */
  readonly suggestions: Suggestions | undefined;
  readonly replicaCount: number;
}

export function SuggestionTable({ domain, rule, suggestions, replicaCount }: Props): JSX.Element {
  const [allows, setAllows] = useState(rule.allows);
  if (suggestions === undefined) return renderLoading();
  // Counts from before an edit of the limit have other candidates.
  const groups = suggestions.limits.filter(
    (group) => group.rule === rule.path && String(group.candidates) === String(rule.candidates),
  );
  const counts = groups.find((group) => group.allows === allows) ?? groups[0];
  if (counts === undefined)
    return renderEmpty(
      'No clients counted yet',
      'Counting starts again when a replica restarts or the limit changes.',
    );
  const { replicas } = suggestions;
  const choices = groups.map(
    (group) => [group.allows, `Clients with ${groupDigits(group.allows)}`] as const,
  );
  return el(
    'div.evidence',
    el(
      'div',
      (groups.length > 1 || counts.allows !== rule.allows) &&
        renderSelect('Clients', counts.allows, choices, setAllows),
      el(
        'p',
        el('strong', formatCount(counts.exceeded[0] ?? 0, 'client')),
        ', each counted once per window.',
      ),
      el(
        'p.muted',
        `Counted by ${replicas} of ${formatCount(Math.max(replicas, replicaCount), 'replica')} since each one started. For longer periods, query weir_limit_beyond_total.`,
      ),
      el(
        'p.muted',
        'Real demand can be higher, because an enforced limit or the over-limit cache can keep requests from being counted.',
      ),
      rule.isTrial &&
        el(
          'p',
          el(
            'a',
            { href: formatLink('live', { domain, only: 'shadowed' }) },
            'Watch what shadow mode allows',
          ),
        ),
    ),
    renderCandidates(counts),
  );
}

function renderCandidates({ allows, candidates, exceeded }: CandidateCounts): JSX.Element {
  const [clients = 0] = exceeded;
  const rows = candidates.map((candidate, index) => ({
    limit: allows.replace(/^\d+|^unlimited$/, String(candidate)),
    count: exceeded[index] ?? 0,
  }));
  const renderShare = ({ count }: { count: number }): JSX.Element => {
    const share = Math.min(1, count / Math.max(1, clients));
    const bar = el('span', { style: { width: `${100 * share}%` } });
    return el(
      'span.meter',
      el('span.track', bar),
      count > 0 && share < 0.001 ? '< 0.1%' : formatPercent(share),
    );
  };
  return renderTable({
    rows: rows.slice(1),
    empty: null,
    columns: [
      {
        title: 'Limit',
        render: ({ limit }) =>
          el(
            'div.actions',
            el('span.amount', groupDigits(limit)),
            limit === allows && renderBadge('Current', 'accent'),
          ),
      },
      { title: 'Would reject', kind: 'number', render: ({ count }) => formatNumber(count) },
      { title: 'Of all clients', kind: 'short', render: renderShare },
    ],
  });
}
