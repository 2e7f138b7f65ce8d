/** Renders the Markdown in docs/runbooks.md as elements, because the Content Security Policy forbids `innerHTML`. */
import type { JSX } from 'preact';
import { type Content, el } from '../element.ts';
import { formatLink } from '../route.ts';
import { keepFlagsWhole, renderCode } from './layout.ts';

export interface Section {
  readonly title: string;
  /** The anchors of the section and its subsections. The first one links to the section itself. */
  readonly anchors: readonly string[];
  readonly body: string;
}

const SECTION_START = /^(?=<a id="[^"]+"><\/a>\n## )|(?<!<\/a>\n)^(?=## )/m;
const BLOCK = /^ *```.*\n[\s\S]*?^ *```|^### .*|(?:^(?! *```).+\n?)+/gm;
const INLINE = /(`[^`]+`|\*\*[^*]+\*\*|\[[^\]]+\]\([^)]+\))/;
const LIST_ITEM = /^(?:\d+\.|-) /m;

export function splitSections(markdown: string): Section[] {
  return markdown.split(SECTION_START).map((text) => {
    const headings = [...text.matchAll(/^#{2,3} (.*)/gm)].map(([, heading = '']) => heading);
    const ids = [...text.matchAll(/<a id="([^"]+)"/g)].map(([, id = '']) => id);
    const slugs = headings.map((heading) =>
      heading
        .toLowerCase()
        .replace(/[^\w -]/g, '')
        .replaceAll(' ', '-'),
    );
    const body = text.replace(/^(?:##? .*| *<a id=.*| *<!--.*-->)\n/gm, '');
    return { title: headings[0] ?? 'Before you begin', anchors: [...slugs, ...ids], body };
  });
}

export function renderMarkdown(text: string): Content {
  return (text.match(BLOCK) ?? []).map((block) => renderBlock(block.trim()));
}

function renderBlock(block: string): JSX.Element {
  const lines = block.split('\n');
  if (block.startsWith('```')) return renderCode(lines.slice(1, -1));
  if (block.startsWith('### ')) return el('h3', block.slice(4));
  if (block.startsWith('|')) {
    const [titles = [], , ...rows] = lines.map((line) =>
      line
        .split(/(?<!\\)\|/)
        .slice(1, -1)
        .map((cell) => renderInline(cell.replaceAll('\\|', '|'))),
    );
    const body = rows.map((cells) =>
      el(
        'tr',
        cells.map((cell) => el('td', cell)),
      ),
    );
    return el(
      'table',
      el(
        'thead',
        el(
          'tr',
          titles.map((title) => el('th', title)),
        ),
      ),
      el('tbody', body),
    );
  }
  const [lead = '', ...items] = block.split(LIST_ITEM);
  const listItems = items.map((item) => el('li', renderInline(item)));
  const [number] = /^\d+(?=\. )/m.exec(block) ?? [];
  const list =
    number === undefined ? el('ul', listItems) : el('ol', { start: Number(number) }, listItems);
  return el('div', lead !== '' && el('p', renderInline(lead)), items.length > 0 && list);
}

function renderInline(text: string): Content {
  return text
    .replace(/\s+/g, ' ')
    .split(INLINE)
    .map((part) => {
      if (part.startsWith('`')) return el('code', keepFlagsWhole(part.slice(1, -1)));
      if (part.startsWith('**')) return el('strong', renderInline(part.slice(2, -2)));
      const [, title, target = ''] = /^\[(.+)\]\((.+)\)$/.exec(part) ?? [];
      if (title === undefined) return part;
      if (target.startsWith('#'))
        return el(
          'a',
          { href: formatLink('runbooks', { section: target.slice(1) }) },
          renderInline(title),
        );
      // Weir serves no other documentation page, so show the page's repository path instead of a link.
      return [
        renderInline(title),
        el('span.muted', ` (${`docs/${target}`.replace(/^docs\/(?:\.\.\/|(?=https?:))/, '')})`),
      ];
    });
}
