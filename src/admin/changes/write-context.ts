/**
 * The means to change anything. The floors below cannot import this type, and a handler only passes it on.
 * test/architecture.test.ts enforces both.
 */

import type { Audit } from '../../core/events/event.ts';
import type { OverrideWriter } from '../../customers/overrides/override-controller.ts';
import type { CustomerStore } from '../../customers/store/customer-store.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { ReadContext } from '../access/context.ts';
import { requireStore } from '../clients/customer-target.ts';
import type { History } from '../history.ts';
import type { Replica } from '../replica/replica.ts';

export interface WriteContext extends ReadContext {
  readonly writers: {
    /** Its changes reach the other replicas. */
    readonly overrides: OverrideWriter;
    readonly customerLimits: CustomerStore | null;
    readonly history: History;
    readonly replica: Pick<Replica, 'changeCounters'>;
    /** `announce` logs changes regardless of LOG_LEVEL. */
    readonly logger: Pick<Logger, 'announce'>;
    readonly audit: Audit;
  };
}

export function requireWritableStore({
  writers,
  isBehindProxy = false,
}: WriteContext): CustomerStore {
  return requireStore({ customerLimits: writers.customerLimits, isBehindProxy });
}
