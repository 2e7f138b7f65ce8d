/** The steps that can change a request on its way through Envoy: early mutations, filters, and last the router. */
import { type Effects, readEffects, readRouterEffects } from './filter-effects.ts';
import type { Chain } from './filters.ts';
import type { Message } from './message.ts';
import { listOverrides, type Route } from './routes.ts';
import type { SentDescriptor } from './sent-descriptors.ts';

export interface Step extends Effects {
  /** Absent for the router, whose changes the route configures. */
  readonly filter?: Message;
  readonly name: string;
}

export function listSteps(route: Route, { manager, filters }: Chain): Step[] {
  const early = manager?.getList('early_header_mutation_extensions') ?? [];
  const steps = [...early, ...filters].map((filter) => {
    const name = filter.getText('name');
    const [override] = listOverrides(route, name);
    return { ...readEffects(filter, override, route.conditions), filter, name };
  });
  return [...steps, { ...readRouterEffects(route.route, route.levels), name: 'router' }];
}

/** Returns the steps before the filter that sends the descriptor. */
export function listEarlierSteps(steps: readonly Step[], { filter }: SentDescriptor): Step[] {
  return steps.slice(
    0,
    steps.findIndex((step) => step.filter === filter.message),
  );
}
