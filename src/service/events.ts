/**
 * Sets up the audit and abuse events of this process. Without EVENTS_STREAM nothing is recorded, but the hybrid logical
 * clock still runs. Other replicas in QUOTA_PEERS may record events, and they need its timestamps to order them.
 */
import type { AbuseMonitor } from '../core/events/abuse-monitor.ts';
import { type Audit, NO_AUDIT } from '../core/events/event.ts';
import { HybridClock } from '../core/hlc/hybrid-clock.ts';
import type { Settings } from '../settings/settings.ts';
import type { Telemetry } from '../telemetry/telemetry.ts';
import type { EventRecorderOptions } from './event-recorder.ts';
import type { EventsLifecycle } from './service.ts';

export interface Events extends EventsLifecycle {
  /** Orders events across replicas. */
  readonly clock: HybridClock;
  readonly audit: Audit;
  /** Null if events are not recorded. */
  readonly abuse: AbuseMonitor | null;
  register(telemetry: Telemetry): void;
}

const DISABLED_EVENTS: Omit<Events, 'clock'> = {
  audit: NO_AUDIT,
  abuse: null,
  register: () => {},
  start: () => {},
  recordStopping: () => {},
  stop: () => Promise.resolve(),
};

export async function openEvents(
  settings: Settings,
  options: EventRecorderOptions,
): Promise<Events> {
  const { events, redis } = settings;
  if (events === null || redis === null) return { clock: new HybridClock(), ...DISABLED_EVENTS };
  const { EventRecorder } = await import('./event-recorder.ts');
  return new EventRecorder({ ...settings, events, redis }, options);
}
