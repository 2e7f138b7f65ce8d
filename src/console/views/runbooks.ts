/** Shows this release's docs/runbooks.md. Weir serves the file itself, so no internet access is needed. */
import type { JSX } from 'preact';
import { renderHeading, renderPolled, renderSelect, type ViewProps } from '../components/layout.ts';
import { renderMarkdown, type Section, splitSections } from '../components/markdown.ts';
import { el } from '../element.ts';
import { usePoll } from '../polling.ts';
import { formatLink } from '../route.ts';

/** Fetched once, so that the runbooks stay readable if the replica goes down. */
let sections: Promise<Section[]> | null = null;

export function loadRunbooks(): Promise<Section[]> {
  sections ??= fetch('runbooks.md')
    .then(async (response) => {
      if (!response.ok) throw new Error(`runbooks.md: HTTP status ${response.status}`);
      return splitSections(await response.text());
    })
    .catch((error: unknown) => {
      sections = null;
      throw error;
    });
  return sections;
}

export function RunbooksView({
  params: { section: anchor = 'emergency-actions' },
}: ViewProps): JSX.Element {
  const polled = usePoll(loadRunbooks, [], null);
  const renderSection = (all: readonly Section[]) => {
    const {
      title = '',
      anchors = [],
      body = '',
    } = all.find((section) => section.anchors.includes(anchor)) ?? all[0] ?? {};
    const choices = all.map((section) => [section.anchors[0] ?? 'start', section.title] as const);
    const select = renderSelect('Runbook', anchors[0] ?? 'start', choices, (section) =>
      location.assign(formatLink('runbooks', { section })),
    );
    return [el('div.toolbar', select), el('article', el('h2', title), renderMarkdown(body))];
  };
  return el(
    'div.stack',
    renderHeading('Runbooks', 'What to do when something is wrong.'),
    el('div.card', renderPolled(polled, renderSection)),
  );
}
