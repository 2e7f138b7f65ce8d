/** The pager and the Refresh button. They use `aria-disabled`, because a disabled button loses the keyboard's focus. */
import { h, type JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { type Content, el } from '../element.ts';
import { formatClock } from '../format.ts';
import type { Paged, Refreshable } from '../polling.ts';

/** For a list that is too expensive to poll every few seconds. `prefix` precedes the time. */
export function renderRefresh(
  { readAtMs, refresh, isRefreshing }: Refreshable<unknown>,
  prefix = 'Read',
): JSX.Element {
  return el(
    'div.actions.total',
    readAtMs !== undefined && el('span.muted', `${prefix} at ${formatClock(readAtMs)}`),
    renderButton('Refresh', isRefreshing ? null : refresh),
  );
}

export function renderPager(pages: Paged<unknown>): JSX.Element {
  return h(Pager, pages);
}

function Pager({ pageNumber, showPrevious, showNext, data }: Paged<unknown>): Content {
  const pager = useRef<HTMLDivElement>(null);
  const focused = pager.current?.querySelector(':focus-visible');
  // The rows of the new page push the pager down.
  useEffect(() => focused?.scrollIntoView({ block: 'nearest' }), [pageNumber, data === undefined]);
  if (showPrevious === null && showNext === null && !focused) return null;
  return el(
    'div.pager',
    { ref: pager, onClickCapture: scrollToTop },
    el('span.muted', `Page ${pageNumber}`),
    renderButton('Previous', showPrevious),
    renderButton('Next', showNext),
  );
}

/** A pointer continues at the new page's first row. A keyboard keeps its place, because the focus must stay visible. */
function scrollToTop({ target, detail }: MouseEvent): void {
  if (detail > 0 && (target as Element).ariaDisabled === 'false') window.scrollTo(0, 0);
}

function renderButton(title: string, act: (() => void) | null): JSX.Element {
  return el(
    'button.small',
    { type: 'button', 'aria-disabled': act === null, onClick: () => act?.() },
    title,
  );
}
