import { expect, test } from 'vitest';
import { listAnnotationAndVariableQueries } from '../integration/monitoring/queries.ts';
import { describeWithPrometheus } from '../support/programs.ts';
import { type Check, evaluate, parsePage } from './promtool.ts';

const END_SECONDS = 1800;
const START_SECONDS = 1200;
const DOWNTIME_SECONDS = 45;

function scrapeAt(seconds: number): Map<string, number> {
  const scrape = (instance: string, start: number) =>
    parsePage(
      `weir_build_info 1\nprocess_start_time_seconds ${start}`,
      `job="weir",instance="${instance}"`,
    );
  return new Map([
    ...scrape('steady', 0),
    ...(seconds < START_SECONDS - DOWNTIME_SECONDS ? scrape('restarted', 0) : []),
    ...(seconds > START_SECONDS
      ? [...scrape('restarted', START_SECONDS), ...scrape('new', START_SECONDS)]
      : []),
  ]);
}

describeWithPrometheus('with promtool', () => {
  test.each([5, 15, 30, 60])(
    'the charts tell a restart from a new replica, with scrapes every %i s',
    async (scrapeSeconds) => {
      // On a short time range, Grafana's $__rate_interval is four scrape intervals.
      const queries = listAnnotationAndVariableQueries(`${4 * scrapeSeconds}s`);
      const marks = (name: string, instance: string): Check => [
        END_SECONDS / 60,
        `group by (instance) (count_over_time((${queries.find(({ source }) => source.endsWith(name))?.expression})[20m:${scrapeSeconds}s]))`,
        `instance="${instance}"`,
      ];
      const scrapes = Array.from({ length: END_SECONDS / scrapeSeconds }, (_, index) =>
        scrapeAt(index * scrapeSeconds),
      );
      const checks = [marks('Restarts', 'restarted'), marks('New replicas', 'new')];
      expect(await evaluate(scrapes, checks, { groups: [], scrapeSeconds })).toBe('');
    },
  );
});
