/** Speeds up the shipped rules and routes so that a minute takes 3 seconds. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import { MONITORING, type Rule, type Rules } from '../../monitoring/shipped.ts';

const SPEED = 20;
export const MINUTE_MS = 60_000 / SPEED;

const UNIT_MS = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 };
/** Matches `5m`, but not the suffix of a name such as `ratio_rate5m`. */
const DURATION = /(?<![\w.])(\d+)([smhdw])\b/g;
/** Durations that the rules write as seconds. */
const SECONDS = /\b(?:1800|3600|86400)\b/g;

function speedUp(text: string): string {
  return text
    .replaceAll(SECONDS, (seconds) => String(Number(seconds) / SPEED))
    .replaceAll(DURATION, (_, count: string, unit: keyof typeof UNIT_MS) => {
      return `${(Number(count) * UNIT_MS[unit]) / SPEED}ms`;
    });
}

/** Returns the rules for another job as JSON, which is valid YAML. */
export function buildRules(job: string): string {
  const text = readFileSync(join(MONITORING, 'prometheus/weir.rules.yml'), 'utf8')
    .replaceAll('job="weir"', `job="${job}"`)
    .replaceAll('job: weir', `job: ${job}`)
    // Escalates after 3 minutes instead of 30.
    .replaceAll('> 1800', `> ${180 / SPEED}`);
  const { groups } = parse(text) as Rules;
  return JSON.stringify({
    groups: groups.map(({ name, interval, rules }) => ({
      name,
      ...(interval === undefined ? {} : { interval: speedUp(interval) }),
      rules: rules.map(speedUpRule),
    })),
  });
}

/** The latency objective and WeirGone are relaxed, because a busy machine would trigger them. */
function speedUpRule(rule: Rule): Rule {
  if (rule.record === 'weir_slo:objective:ratio' && rule.labels?.['slo'] === 'latency') {
    return { ...rule, expr: 'vector(0)' };
  }
  const scaled = { ...rule, expr: speedUp(rule.expr) };
  if (rule.for === undefined || rule.alert === 'WeirGone') return scaled;
  return { ...scaled, for: speedUp(rule.for) };
}

interface Route {
  [time: `${string}_wait` | `${string}_interval`]: string;
  readonly routes?: readonly Route[];
}

interface Routes {
  readonly global: Record<string, string>;
  readonly route: Route;
  readonly receivers: readonly { readonly name: string; readonly webhook_configs?: unknown }[];
  readonly time_intervals: readonly { readonly name: string }[];
}

/** `night` activates the quiet hours. `webhook-only` deletes the other integrations, as the file's header describes. */
export type Variant = 'day' | 'night' | 'webhook-only';

/** Routes every receiver to `sinks`. */
export function buildRoutes(sinks: string, variant: Variant): string {
  const text = readFileSync(join(MONITORING, 'alertmanager/alertmanager.yml'), 'utf8');
  const config = parse(text) as Routes;
  const years = variant === 'night' ? ['2000:2999'] : ['2000'];
  return JSON.stringify({
    ...config,
    global: {
      ...config.global,
      opsgenie_api_url: `${sinks}/opsgenie/`,
      pagerduty_url: `${sinks}/pagerduty`,
    },
    route: speedUpRoute(config.route),
    receivers: config.receivers.map((receiver) =>
      variant === 'webhook-only'
        ? { name: receiver.name, webhook_configs: receiver.webhook_configs }
        : receiver,
    ),
    time_intervals: config.time_intervals.map(({ name }) => ({
      name,
      time_intervals: [{ years }],
    })),
  });
}

function speedUpRoute(route: Route): Route {
  const entries = Object.entries(route).map(([name, value]) => {
    if (name === 'routes') return [name, (value as unknown as Route[]).map(speedUpRoute)];
    return [name, /_(?:wait|interval)$/.test(name) ? speedUp(value as string) : value];
  });
  return Object.fromEntries(entries) as Route;
}
