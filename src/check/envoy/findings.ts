/** What the check reports. docs/reference/envoy-check.md explains each code. */
import type { Location } from './message.ts';

/**
 * An error is certainly broken. A warning may be intended, or explained by another proxy. A note never fails the check.
 * Pipelines name the codes in `--allow`, so a released code must not change.
 */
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
  'missing-input': 'warning',
  unpaired: 'warning',
  'patch-ignored': 'warning',
  'cluster-address': 'warning',
  'calls-itself': 'warning',
  'counted-twice': 'warning',
  'required-key': 'warning',
  unverified: 'warning',
  evasion: 'note',
  assumed: 'note',
} as const;
export type Code = keyof typeof SEVERITIES;

export interface Finding extends Location {
  readonly code: Code;
  readonly severity: (typeof SEVERITIES)[Code];
  /** States the cause, the effect on traffic and the fix. */
  readonly message: string;
  readonly isAllowed: boolean;
}

/** What a finding is about. */
export interface Source {
  readonly location: Location;
  /** The route or rule that `--allow` can name. By default, these are the routes that list the source. */
  readonly subjects?: Iterable<string>;
}

/** Whether the user has accepted a finding, for all of its subjects. */
export type IsAllowed = (code: string, location: Location, subjects: readonly string[]) => boolean;

export const DUMP_COMMANDS = {
  envoy: 'curl localhost:9901/config_dump',
  istio: 'istioctl proxy-config all POD -o json',
  envoyGateway: 'egctl config envoy-proxy all',
} as const;
export const DUMP_ADVICE = `Pass a dump of the running proxy: ${Object.values(DUMP_COMMANDS).join(', or ')}`;
/** Shows where the one list goes, which differs between Envoy and each gateway. */
export const LIST_GUIDE = 'docs/guides/everyday-limits.md#add-a-recipe-to-your-list';

interface Report {
  readonly code: Code;
  readonly source: Source;
  readonly message: string;
  /** Replaces the message if any part of the input is unverified. */
  readonly doubt?: string;
}

export class Findings {
  /** Routes share items, so one source often gets the same message many times. */
  readonly #reports = new Map<Source, Map<string, Report>>();
  readonly #routes = new Map<Source, Set<string>>();
  readonly #codes = new Set<Code>();

  add(code: Code, source: Source, message: string): void {
    this.#add({ code, source, message });
  }

  /**
   * Reports that something is absent. It may be in a part of the input that the check cannot verify, and the finding then
   * becomes a note with the text `doubt`.
   */
  addAbsence(code: Code, source: Source, message: string, doubt: string): void {
    this.#add({ code, source, message, doubt });
  }

  #add(report: Report): void {
    this.#reports.getOrInsertComputed(report.source, () => new Map()).set(report.message, report);
    this.#codes.add(report.code);
  }

  /** Records that a route lists or uses `source`. */
  addRoute(source: Source, route: string): void {
    this.#routes.getOrInsertComputed(source, () => new Set()).add(route);
  }

  has(code: Code): boolean {
    return this.#codes.has(code);
  }

  /** A dump repeats one mistake on every route, so equal messages in a file become one finding. */
  list(isAllowed: IsAllowed): Finding[] {
    const groups = new Map<string, { readonly first: Finding; readonly lines: Set<number> }>();
    for (const report of [...this.#reports.values()].flatMap((own) => [...own.values()])) {
      const first = this.#resolve(report, isAllowed);
      const id = [first.file, first.isAllowed, first.message].join('\0');
      groups.getOrInsertComputed(id, () => ({ first, lines: new Set() })).lines.add(first.line);
    }
    return [...groups.values()].map(({ first, lines: { size } }) =>
      size === 1 ? first : { ...first, message: `${first.message} (first of ${size} places)` },
    );
  }

  #resolve({ code: reported, source, message, doubt }: Report, isAllowed: IsAllowed): Finding {
    const isDoubtful = doubt !== undefined && this.has('unverified');
    const code = isDoubtful ? 'assumed' : reported;
    const { location, subjects = this.#routes.get(source) ?? [] } = source;
    return {
      ...location,
      code,
      severity: SEVERITIES[code],
      message: isDoubtful
        ? `${doubt} in the part of the input that could be verified. Test with requests`
        : message,
      isAllowed: isAllowed(code, location, [...subjects]),
    };
  }
}
