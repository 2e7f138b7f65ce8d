/** Polls the sampled decisions of all replicas for one listener. */

import type { HandlerContext } from '@connectrpc/connect';
import { createInvalidError, OperationError } from '../../core/operation-error.ts';
import type { ReadContext } from '../access/context.ts';
import { CALLER } from '../access/domain-access.ts';
import type { TailPage } from '../live/tail-buffer.ts';
import type { TailFilter } from '../replica/live.ts';

const LISTENER_LENGTH_MAX = 100;

/** Returns the listener's decisions since its previous call. */
export function pollTail(
  { live }: ReadContext,
  call: HandlerContext,
  listener: string,
  filter: TailFilter,
): TailPage {
  if (listener === '' || listener.length > LISTENER_LENGTH_MAX) {
    throw createInvalidError(
      `listener: must be a unique name of 1 to ${LISTENER_LENGTH_MAX} characters`,
    );
  }
  // Prefix the listener with the caller's name, so that one caller cannot read another's decisions.
  const page = live.tail(`${call.values.get(CALLER)?.name ?? ''} ${listener}`, filter);
  if (page === null) {
    throw new OperationError(
      'full',
      'this replica has too many weir tail sessions: close one or retry later',
    );
  }
  return page;
}
