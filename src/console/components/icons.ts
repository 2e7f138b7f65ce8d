import type { JSX } from 'preact';
import { el } from '../element.ts';

/** Stroked paths on a 20 × 20 grid. */
const PATHS = {
  overview: 'M2 11h3.5l2.5-7 4 12 2.5-7H18',
  limits: 'M3.5 15.5a7.5 7.5 0 1 1 13 0M10 12l3-4.5',
  customers:
    'M8 9a3 3 0 1 0 0-6 3 3 0 0 0 0 6M2 17c0-6.5 12-6.5 12 0M14 3.5a3 3 0 0 1 0 5M16 12.5q2 1.5 2 4.5',
  usage: 'M3 17h14M5.5 14V9.5M10 14V3.5M14.5 14V7',
  live: 'M3 6.5h13l-3-3M17 13.5H4l3 3',
  overrides:
    'M3 6h7m4 0h3M3 14h3m4 0h7M10 6a2 2 0 1 0 4 0 2 2 0 0 0-4 0M6 14a2 2 0 1 0 4 0 2 2 0 0 0-4 0',
  lockouts: 'M4 9h12v8H4zM6.5 9V6.5a3.5 3.5 0 0 1 7 0V9M10 12v2',
  history: 'M2.5 10a7.5 7.5 0 1 0 15 0 7.5 7.5 0 0 0-15 0M10 6v4l3 2',
  runbooks: 'M10 5Q7 3 2.5 4v11.5Q7 14.5 10 17q3-2.5 7.5-1.5V4Q13 3 10 5v12',
  search: 'M3 9a6 6 0 1 0 12 0A6 6 0 0 0 3 9m10.5 4.5L17 17',
  alert: 'M10 2.5 18.5 17h-17zM10 8v4m0 2.5v.01',
  check: 'M2 10a8 8 0 1 0 16 0 8 8 0 0 0-16 0m4.5.5L9 13l4.5-5.5',
  close: 'm5 5 10 10M15 5 5 15',
  pause: 'M7 4.5v11m6-11v11',
  play: 'M6 4v12l10-6z',
} as const;

export function renderIcon(name: keyof typeof PATHS): JSX.Element {
  return el(
    'svg.icon',
    { viewBox: '0 0 20 20', 'aria-hidden': true },
    el('path', { d: PATHS[name] }),
  );
}

export function renderBrand(fleetName: string): JSX.Element {
  return el(
    'div.brand',
    el('img', { src: 'icon.svg', alt: '', width: 32, height: 32 }),
    el('div', el('strong', 'Weir'), el('small', fleetName)),
  );
}
