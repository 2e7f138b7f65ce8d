/** The frame around every view: navigation, search, health and the banner. */

import { type FunctionComponent, h, type JSX } from 'preact';
import { useEffect, useLayoutEffect, useRef } from 'preact/hooks';
import { renderBanner } from './components/banner.ts';
import { renderBrand, renderIcon } from './components/icons.ts';
import { renderEmpty, renderHeading, type ViewProps } from './components/layout.ts';
import { SearchBox } from './components/search-box.ts';
import { el } from './element.ts';
import { RedisOutageContext, useFleet } from './fleet.ts';
import { formatLink, useRoute, type ViewName } from './route.ts';
import { useSession } from './session.ts';
import { CustomerView } from './views/customer.ts';
import { CustomersView } from './views/customers.ts';
import { HistoryView } from './views/history.ts';
import { LimitsView } from './views/limits.ts';
import { LiveView } from './views/live.ts';
import { LockoutsView } from './views/lockouts.ts';
import { OverridesView } from './views/overrides.ts';
import { OverviewView } from './views/overview.ts';
import { loadRunbooks, RunbooksView } from './views/runbooks.ts';
import { UsageView } from './views/usage.ts';

const VIEWS: Readonly<
  Record<ViewName, readonly [title: string, component: FunctionComponent<ViewProps>]>
> = {
  overview: ['Overview', OverviewView],
  limits: ['Limits', LimitsView],
  customers: ['Customers', CustomersView],
  customer: ['Customer', CustomerView],
  usage: ['Usage', UsageView],
  live: ['Live traffic', LiveView],
  overrides: ['Overrides', OverridesView],
  lockouts: ['Lockouts', LockoutsView],
  history: ['History', HistoryView],
  runbooks: ['Runbooks', RunbooksView],
};
const NAVIGATION = [
  'overview',
  'limits',
  'customers',
  'usage',
  'live',
  'overrides',
  'lockouts',
  'history',
  'runbooks',
] as const;

export function Shell({
  signOut,
  togglePause,
  dialog,
}: {
  signOut: () => void;
  togglePause: () => void;
  dialog: JSX.Element | null;
}): JSX.Element {
  const { caller, isPollingPaused } = useSession();
  const { view, params } = useRoute();
  const fleet = useFleet();
  const { health } = fleet;
  const main = useRef<HTMLElement>(null);
  const [title, component] = Object.hasOwn(VIEWS, view)
    ? VIEWS[view as ViewName]
    : ['Not found', NotFoundView];
  // Showing the fleet's name keeps operators from changing the wrong deployment.
  const fleetName = caller.fleet || location.host;
  useEffect(() => {
    document.title = `${title} · ${fleetName} · Weir`;
  }, [title, fleetName]);
  // Prefetches the runbooks. If this fails, the Runbooks view retries and shows the error.
  useEffect(() => void loadRunbooks().catch(() => {}), []);
  const page = view === 'customer' ? `${params.domain} ${params.descriptor}` : view;
  const firstPage = useRef<string | null>(page);
  // Focuses the new page before the browser paints it. After the paint, the operator may already be typing in a field.
  useLayoutEffect(() => {
    if (firstPage.current === page) return;
    firstPage.current = null;
    main.current?.focus({ preventScroll: true });
    window.scrollTo(0, 0);
  }, [page]);
  return el(
    'div.shell',
    h(Sidebar, { view, fleetName, signOut }),
    el(
      'div.workspace',
      el(
        'section.topbar',
        { 'aria-label': 'Search and health' },
        h(SearchBox, null),
        el(`a.health.${health.level}`, { href: formatLink('overview') }, health.title),
        el(
          'button.icon-button',
          {
            type: 'button',
            onClick: togglePause,
            'aria-label': isPollingPaused ? 'Resume updates' : 'Pause updates',
            title: isPollingPaused ? 'Resume updates' : 'Pause updates',
          },
          renderIcon(isPollingPaused ? 'play' : 'pause'),
        ),
      ),
      el(
        'main',
        { ref: main, tabIndex: -1 },
        renderBanner(health),
        el(
          'div',
          { class: health.level === 'stale' ? 'view outdated' : 'view' },
          h(component, { key: page, params, fleet }),
        ),
      ),
    ),
    h(RedisOutageContext.Provider, { value: Boolean(fleet.snapshot?.top.notHeard) }, dialog),
  );
}

function Sidebar({
  view,
  fleetName,
  signOut,
}: {
  view: string;
  fleetName: string;
  signOut: () => void;
}): JSX.Element {
  const { caller, canChange } = useSession();
  const section = view === 'customer' ? 'customers' : view;
  const links = NAVIGATION.map((name) =>
    el(
      'a',
      { href: formatLink(name), 'aria-current': name === section && 'page' },
      renderIcon(name),
      VIEWS[name][0],
    ),
  );
  return el(
    'header.sidebar',
    renderBrand(fleetName),
    el('nav', { 'aria-label': 'Views' }, links),
    el(
      'div.account',
      el(
        'div',
        el('strong', caller.name || 'Local access'),
        el('small', canChange ? 'Can make changes' : 'Read-only'),
      ),
      caller.name !== '' && el('button.small', { type: 'button', onClick: signOut }, 'Sign out'),
    ),
  );
}

function NotFoundView(): JSX.Element {
  return el(
    'div.stack',
    renderHeading('Not found', ''),
    el('div.card', renderEmpty('This page does not exist', 'Choose a view from the navigation.')),
  );
}
