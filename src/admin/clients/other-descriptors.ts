/** Chooses the other descriptors of a client's request, whose limits may reject it although its own limit does not. */

import { createInvalidError } from '../../core/operation-error.ts';
import {
  describeInvalidDescriptor,
  formatDescriptor,
  parseDescriptor,
} from '../../core/rules/parse-descriptor.ts';
import type { Entries } from '../../core/rules/request.ts';
import { escapeInvisible } from '../../core/visible-text.ts';
import type { ListRejectionsResponse } from '../../gen/weir/admin/v1/rejection_pb.ts';

/** As many as a logged request can have. */
const OTHERS_MAX = 32;

export interface Others {
  readonly others: readonly Entries[];
  /** The request may have further descriptors, which are unknown. */
  readonly isRequestPartial: boolean;
  readonly areOthersCrowds: boolean;
}

export const NO_OTHERS: Others = { others: [], isRequestPartial: false, areOthersCrowds: false };

/** Throws unless the `others` field of a request is valid. */
export function checkOthers(texts: readonly string[]): void {
  if (texts.length > OTHERS_MAX)
    throw createInvalidError(
      `others: has ${texts.length} descriptors; the maximum is ${OTHERS_MAX}`,
    );
  const invalid = texts.find((text) => text !== '' && parseDescriptor(text) === null);
  if (invalid !== undefined)
    throw createInvalidError(`others: ${describeInvalidDescriptor(escapeInvisible(invalid))}`);
}

/** Takes the request that the caller has `named`, or else the client's latest rejected request, or else the crowds. */
export function selectOthers(
  entries: Entries,
  named: readonly string[],
  listing: ListRejectionsResponse | null,
): Others {
  const own = formatDescriptor(entries);
  const request =
    named.length > 0
      ? named
      : listing?.rejections.find((row) => !row.isShadow && row.request.includes(own))?.request;
  // A limit of 0, such as that of a closed path, is not used up by a crowd, and most clients never match it.
  const crowds = (listing?.crowds ?? [])
    .filter(({ isPartial, allows }) => !isPartial && !/^0\b/.test(allows))
    .map(({ descriptor }) => descriptor);
  const texts = new Set(request ?? crowds);
  const isRequestPartial = texts.delete('') || request === undefined;
  texts.delete(own);
  return {
    others: [...texts].map((text) => parseDescriptor(text)?.entries ?? []),
    isRequestPartial,
    areOthersCrowds: request === undefined,
  };
}
