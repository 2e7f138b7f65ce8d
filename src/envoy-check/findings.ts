/** What the check reports. docs/guides/checking-envoy.md explains each code. */
import type { Location } from './message.ts';

/** An error is certainly broken. A warning may be intended, or explained by another proxy. A note never fails the check. */
export const SEVERITIES = {
  unreadable: 'error',
  invalid: 'error',
  'no-filter': 'error',
  'unknown-domain': 'error',
  cluster: 'error',
  'cost-ignored': 'error',
  'no-rule': 'warning',
  unreached: 'warning',
  'never-sent': 'warning',
  'counted-twice': 'warning',
  'required-key': 'warning',
  unverified: 'warning',
  evasion: 'note',
  assumed: 'note',
} as const;
type Code = keyof typeof SEVERITIES;

export interface Finding extends Location {
  readonly code: Code;
  readonly severity: (typeof SEVERITIES)[Code];
  /** States the cause, the effect on traffic and the fix. */
  readonly message: string;
}

export const DUMP_COMMANDS = {
  envoy: 'curl localhost:9901/config_dump',
  istio: 'istioctl proxy-config all POD -o json',
  envoyGateway: 'egctl config envoy-proxy all',
} as const;
export const DUMP_ADVICE = `Pass a dump of the running proxy: ${Object.values(DUMP_COMMANDS).join(', or ')}`;

/** A dump repeats one mistake on every route, so equal messages in a file become one finding. */
export class Findings {
  readonly #groups = new Map<string, { readonly first: Finding; readonly lines: Set<number> }>();
  readonly #codes = new Set<Code>();

  add(code: Code, { location }: { readonly location: Location }, message: string): void {
    const id = `${location.file}\0${message}`;
    const first = { ...location, code, severity: SEVERITIES[code], message };
    const group = this.#groups.get(id) ?? { first, lines: new Set() };
    group.lines.add(location.line);
    this.#groups.set(id, group);
    this.#codes.add(code);
  }

  has(code: Code): boolean {
    return this.#codes.has(code);
  }

  list(): Finding[] {
    return [...this.#groups.values()].map(({ first, lines: { size } }) =>
      size === 1 ? first : { ...first, message: `${first.message} (first of ${size} places)` },
    );
  }
}
