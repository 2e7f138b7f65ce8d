/**
 * Compares proxies that use the same names and domains, such as staging and production. Proxies may divide a domain's limits
 * among them, so a limit counts as reached if any proxy reaches it, and one copy could otherwise hide a mistake in another.
 */
import type { Chain, RateLimitFilter } from './filters.ts';
import type { Findings } from './findings.ts';
import type { Message } from './message.ts';

interface Row {
  readonly descriptors: readonly { readonly descriptor: string }[];
  readonly unverified: number;
}

interface Copy {
  readonly routeConfig: Message;
  readonly routesName: string | undefined;
  readonly descriptors: Set<string>;
  isVerified: boolean;
}

export class ProxyCopies {
  readonly #groups = new Map<string, Map<Message | string, Copy>>();
  readonly #findings: Findings;

  constructor(findings: Findings) {
    this.#findings = findings;
  }

  add(chain: Chain, filters: readonly RateLimitFilter[], rows: readonly Row[]): void {
    const { name, manager, routeConfig, routesName } = chain;
    if (!manager || !routeConfig || filters.length === 0) return;
    const domains = new Set(filters.map(({ config }) => config.getText('domain')));
    const groupId = [routesName ?? name, ...domains].join('\0');
    const group = this.#groups.get(groupId) ?? new Map<Message | string, Copy>();
    // The filter chains of one listener have separate inline routes, but are one proxy.
    const id = routesName === undefined ? routeConfig.location.file : routeConfig;
    const copy = group.get(id) ?? {
      routeConfig,
      routesName,
      descriptors: new Set(),
      isVerified: true,
    };
    this.#groups.set(groupId, group.set(id, copy));
    copy.isVerified &&= rows.length > 0 && rows.every(({ unverified }) => unverified === 0);
    for (const row of rows)
      for (const { descriptor } of row.descriptors) copy.descriptors.add(descriptor);
  }

  report(): void {
    for (const group of this.#groups.values()) {
      const all = new Set([...group.values()].flatMap(({ descriptors }) => [...descriptors]));
      for (const { routeConfig, routesName, descriptors, isVerified } of group.values()) {
        const missing = [...all].find((descriptor) => !descriptors.has(descriptor));
        if (missing === undefined || !isVerified) continue;
        if (routesName !== undefined && descriptors.size === 0)
          this.#findings.addAbsence(
            'unreached',
            routeConfig,
            `no route of this '${routesName}' sends a descriptor, unlike another route configuration with that name, so this proxy limits nothing. Add rate_limits`,
            `no route of this '${routesName}' sends a descriptor`,
          );
        else
          this.#findings.add(
            'assumed',
            routeConfig,
            `these routes do not send '${missing}', unlike another proxy with the same names. If this proxy needs every limit, check it alone`,
          );
      }
    }
  }
}
