import { h, type JSX } from 'preact';
import { useRef } from 'preact/hooks';
import { type Content, el } from '../element.ts';

export interface Column<T> {
  readonly title: string;
  /** CSS classes: `number` (right-aligned), `short` (no wrap), `secondary` (hidden on phones), `buttons` (no title). */
  readonly kind?: string;
  readonly render: (row: T) => Content;
}

interface TableProps<T> {
  readonly columns: readonly (Column<T> | false)[];
  readonly rows: readonly T[];
  readonly empty: Content;
  /** Set this if a refresh can reorder the rows. The table then keeps their order while it is hovered or focused. */
  readonly getKey?: (row: T) => string;
}

export function renderTable<T>(props: TableProps<T>): JSX.Element {
  return h(Table<T>, props);
}

function Table<T>({ columns, rows, empty, getKey }: TableProps<T>): JSX.Element {
  const body = useRef<HTMLTableSectionElement>(null);
  const shown = useRef(rows);
  const isHoveredOrFocused = body.current?.matches(
    matchMedia('(hover: hover)').matches ? ':hover, :has(:focus-visible)' : ':has(:focus-visible)',
  );
  if (getKey === undefined || isHoveredOrFocused !== true) shown.current = rows;
  else {
    const latest = new Map(rows.map((row) => [getKey(row), row]));
    shown.current = shown.current.map((row) => latest.get(getKey(row)) ?? row);
  }
  if (shown.current.length === 0) return el('div', empty);
  const visible = columns.filter((column) => column !== false);
  const titles = visible.map(({ title, kind }) =>
    el('th', { class: kind, scope: 'col' }, el('span', title)),
  );
  const renderRow = (row: T, index: number) =>
    el(
      'tr',
      { key: getKey?.(row) ?? index },
      visible.map(({ kind, render }) => el('td', { class: kind }, render(row))),
    );
  return el(
    'table',
    el('thead', el('tr', titles)),
    el('tbody', { ref: body }, shown.current.map(renderRow)),
  );
}
