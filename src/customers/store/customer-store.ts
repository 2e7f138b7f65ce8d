/**
 * The admin API's interface to customer records and the change history. The store treats a record as opaque text, and
 * equal records have equal text. Methods fail with an OperationError. If its code is `unavailable`, the message says
 * whether a change may have been applied.
 */

import type { WallMs } from '../../core/time.ts';
import type { AccessCounts } from '../records/removals.ts';
import type { ReplaceScope } from '../records/replace-scope.ts';

export interface RecordText {
  readonly domain: string;
  /** In the form `customer=acme`. */
  readonly descriptor: string;
  /** '' means that the descriptor has no record. */
  readonly text: string;
}

export interface RecordPage {
  readonly records: readonly RecordText[];
  /** The token of the next page, or '' after the last. */
  readonly next: string;
  /** A hash of all records. If two pages have different digests, a record changed between the reads. */
  readonly digest: string;
}

export interface RecordChange {
  readonly descriptor: string;
  readonly before: string;
  readonly after: string;
}

export interface UpdatePlan {
  /** The new text of each descriptor, in the same order. '' removes the record. */
  readonly texts: readonly string[];
  /** The fields that the update sets in each record (see record-fields.ts). The default is all of them. */
  readonly fields?: readonly (readonly string[])[];
  /** Written atomically with the records. */
  readonly history: readonly HistoryNote[];
}

export interface ChangeCounts {
  added: number;
  changed: number;
  unchanged: number;
  removed: number;
}

export interface HistoryNote {
  readonly domain: string;
  /** '' if the change is not about one descriptor. */
  readonly descriptor: string;
  /** Opaque to the store. */
  readonly text: string;
}

export interface HistoryEntry extends HistoryNote {
  readonly id: string;
  /** By the Redis clock. */
  readonly atMs: WallMs;
}

export interface HistoryQuery {
  readonly matches: (entry: HistoryEntry) => boolean;
  readonly countMax: number;
  /** '' for the newest entries. */
  readonly pageToken: string;
  /** Whether to read the edits of the limits too. Those that release 0.7.0 recorded are always read. */
  readonly includesEdits?: true;
}

export interface HistoryPage {
  /** Newest first. The work per page is bounded, so a page can be short or empty although `next` is set. */
  readonly entries: readonly HistoryEntry[];
  readonly next: string;
}

export interface ImportRow {
  readonly descriptor: string;
  /** '' removes the record. */
  readonly text: string;
  /** True if `text` keeps fields of an existing record. The import fails if that record is removed meanwhile. */
  readonly isMerged?: boolean;
  /** The fields that the row sets (see record-fields.ts). The default is all of them. */
  readonly fields?: readonly string[];
}

export interface ImportTarget {
  readonly id: string;
  readonly domain: string;
}

/** Every change of an import, in the store's own encoding. */
export interface UndoData {
  /** False if there are too many changes to keep. */
  readonly isComplete: boolean;
  readonly isEmpty: boolean;
  encode(): string;
}

/** What an import changes. */
export interface ImportOutcome {
  readonly counts: ChangeCounts;
  /** The number of existing records that the import lists or removes. */
  readonly covered: number;
  /** The numbers of unlisted records that `ImportOptions.scope` protects. */
  readonly kept: { readonly otherKeys: number; readonly blocked: number };
  /** The number of unlisted records of which `reduceUnlisted` has left something. */
  readonly reduced: number;
  /** The number of customers who lose their record or their plan, or who are unlisted and lose another value. */
  readonly removals: number;
  readonly accessChanges: AccessCounts;
  /** Up to 100 changes of each rank (`rankChange`). */
  readonly sample: readonly RecordChange[];
  /** The changes of existing records that `ImportOptions.isCut` selects. A large import lists only the first of them. */
  readonly cuts: { readonly total: number; readonly listed: readonly RecordChange[] };
  readonly undo: UndoData;
}

export interface ImportOptions {
  /** The number of rows that the client has sent. A different number in the store reveals rows lost in a failover. */
  readonly rowCount: number;
  /** Also removes the domain's records that the import does not list. */
  readonly isReplace: boolean;
  /** Restricts `isReplace`. The default is the whole domain. */
  readonly scope?: ReplaceScope;
  /** Returns what remains of an unlisted record in the scope. `fields` are those that any row sets. The default is ''. */
  readonly reduceUnlisted?: (descriptor: string, text: string, fields: readonly string[]) => string;
  /** Selects the changes for `ImportOutcome.cuts`. */
  readonly isCut?: (change: RecordChange) => boolean;
  /** Returns a record as operators see it. A write that changes nothing visible is not reported as a change. */
  readonly toVisible?: (text: string) => string;
  /** True if the caller has access to only some domains. */
  readonly isRestricted?: boolean;
  /** Counts the changes without applying them, and leaves the import open. */
  readonly isDryRun: boolean;
  /** Called before `describe`, and again by a retry. If it throws, nothing changes. */
  readonly review?: (outcome: ImportOutcome) => void;
  readonly describe: (counts: ChangeCounts) => HistoryNote;
}

export interface CustomerStore {
  /** Returns the text of each descriptor, or '' if it has no record. */
  read(domain: string, descriptors: readonly string[]): Promise<string[]>;

  /**
   * Returns about 1,000 records of a domain, or of all domains if `domain` is ''. Pass '' for the first page. A token
   * is valid on every replica and across failovers, and no record appears twice.
   */
  readPage(domain: string, pageToken: string): Promise<RecordPage>;

  /**
   * Updates up to 1,000 distinct descriptors atomically. `plan` receives their current texts, and is called again if
   * another write intervenes. If it throws, nothing changes. When the promise resolves, the change is active on this
   * replica.
   */
  update(
    domain: string,
    descriptors: readonly string[],
    plan: (texts: readonly string[]) => UpdatePlan | Promise<UpdatePlan>,
  ): Promise<RecordChange[]>;

  /** Returns the ID of a new import, which any replica can continue while this one runs. An idle import expires. */
  beginImport(domain: string): Promise<string>;

  /** Stages up to 1,000 rows. If any repeat a descriptor of this import, stages nothing and returns their indexes. */
  addImportRows(target: ImportTarget, rows: readonly ImportRow[]): Promise<number[]>;

  /**
   * Activates the import as a whole and closes it. Rejects with `conflict` if that would overwrite or remove a record
   * that was written after the import began, and with `full` if Redis lacks the memory for it.
   */
  commitImport(target: ImportTarget, options: ImportOptions): Promise<ChangeCounts>;

  /** Does nothing if the import is no longer open. */
  abortImport(target: ImportTarget): Promise<void>;

  /** Keeps the changes of a committed import under a new ID. Returns false if they are too many. */
  saveUndo(target: ImportTarget, undo: UndoData): Promise<boolean>;

  /** Returns the changes that `saveUndo` kept, or null if they are unknown or no longer kept. */
  readUndo(target: ImportTarget): Promise<RecordChange[] | null>;

  /** Records a change that is stored elsewhere, such as an override or a counter reset. */
  appendHistory(note: HistoryNote): Promise<void>;

  readHistory(query: HistoryQuery): Promise<HistoryPage>;
}
