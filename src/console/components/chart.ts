/** A live chart of one rate. The number above the chart shows the latest sample, or the one under the pointer. */
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import UPlot from 'uplot';
import { el } from '../element.ts';
import type { Sample } from '../fleet.ts';
import { formatClock, formatRate } from '../format.ts';

const HEIGHT_PX = 170;
const SPAN_SECONDS_MIN = 60;
/** With fewer samples than this, the chart looks empty, so it shows a hint. */
const SAMPLES_TO_HIDE_HINT = 5;
const FONT = '11px system-ui, sans-serif';
const COMPACT_NUMBER_FORMAT = new Intl.NumberFormat('en-US', {
  notation: 'compact',
  maximumSignificantDigits: 3,
});

interface ChartProps {
  readonly title: string;
  readonly series: 'allowed' | 'rejected';
  readonly samples: readonly Sample[];
}

export function RateChart({ title, series, samples }: ChartProps): JSX.Element {
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<UPlot | null>(null);
  const [hoveredIndex, setHoveredIndex] = useState<number | null>(null);
  useEffect(() => {
    const element = container.current as HTMLDivElement;
    const chart = new UPlot(buildOptions(element, series, setHoveredIndex), [[], []], element);
    plot.current = chart;
    const observer = new ResizeObserver(() =>
      chart.setSize({ width: element.clientWidth, height: HEIGHT_PX }),
    );
    observer.observe(element);
    const scheme = matchMedia('(prefers-color-scheme: dark)');
    const repaint = (): void => chart.redraw();
    scheme.addEventListener('change', repaint);
    return () => {
      scheme.removeEventListener('change', repaint);
      observer.disconnect();
      chart.destroy();
    };
  }, [series]);
  useEffect(() => {
    plot.current?.setData([
      samples.map(({ atMs }) => atMs / 1000),
      samples.map((sample) => sample[series]),
    ]);
  }, [samples, series]);
  const sample = samples.at(hoveredIndex ?? -1);
  const rate = sample?.[series] ?? null;
  const peak = Math.max(0, ...samples.map((each) => each[series] ?? 0));
  return el(
    'section.card',
    el(
      'div.chart-header',
      el(
        'div',
        el(`h2.${series}`, title),
        el('strong', rate === null ? '–' : formatRate(rate)),
        el('span.muted', ' per second'),
      ),
      el(
        'small',
        hoveredIndex !== null && sample !== undefined
          ? formatClock(sample.atMs)
          : `Peak ${formatRate(peak)}`,
      ),
    ),
    el('div.chart', {
      ref: container,
      ...(samples.length < SAMPLES_TO_HIDE_HINT && { 'data-hint': 'Collecting data…' }),
      role: 'img',
      'aria-label': `${title} per second in the last hour`,
    }),
  );
}

function buildOptions(
  element: HTMLElement,
  series: string,
  hover: (index: number | null) => void,
): UPlot.Options {
  const readColor = (name: string) => () => getComputedStyle(element).getPropertyValue(`--${name}`);
  const axis = { stroke: readColor('muted'), font: FONT, ticks: { show: false } };
  return {
    width: element.clientWidth,
    height: HEIGHT_PX,
    padding: [8, 26, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, points: { show: false } },
    hooks: { setCursor: [({ cursor }) => hover(cursor.idx ?? null)] },
    scales: {
      x: {
        range: ({ data: [times] }) => {
          const end = times[times.length - 1] ?? Date.now() / 1000;
          return [Math.min(times[0] ?? end, end - SPAN_SECONDS_MIN), end];
        },
      },
      y: { range: (_chart, _min, max) => [0, Math.max(1, 1.15 * max)] },
    },
    axes: [
      {
        ...axis,
        size: 28,
        space: 80,
        grid: { show: false },
        values: (_chart, ticks) => ticks.map((seconds) => formatClock(1000 * seconds)),
      },
      {
        ...axis,
        size: 44,
        grid: { stroke: readColor('line'), width: 1 },
        values: (_chart, ticks) => ticks.map((tick) => COMPACT_NUMBER_FORMAT.format(tick)),
      },
    ],
    series: [
      {},
      {
        stroke: readColor(series),
        fill: readColor(`${series}-fill`),
        width: 2,
        points: { show: false },
      },
    ],
  };
}
