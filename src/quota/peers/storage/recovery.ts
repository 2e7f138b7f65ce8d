/**
 * Recovers the Raft log at startup. After a killed process or a failed sync, readable data may exist only in the page
 * cache. Recovery therefore rewrites and syncs the last segment (log file), and drops its final record if that is
 * incomplete. Earlier segments and snapshots were already synced, but their directory entries still need a sync.
 */
import { NO_GROUP } from '../../raft/group-identity.ts';
import { LOG_START, type NodeId } from '../../raft/log-entry.ts';
import { selectEntriesAfter } from '../../raft/restored-state.ts';
import { formatVoterList, isSameVoterList } from '../discovery/voter-list.ts';
import { type DirectoryScan, formatFinding } from './directory-scan.ts';
import { type Disk, writeFileAtomically } from './disk.ts';
import {
  formatSegmentName,
  IDENTITY_FILE,
  isDataFile,
  isStorageFile,
  isTemporaryFile,
  parseSegmentNumber,
} from './file-names.ts';
import { encodeIdentity, FORMAT_VERSION, type Identity } from './identity.ts';
import { encodeRecord, type LogRecord } from './log-record.ts';
import type { LogTail } from './log-writer.ts';
import { encodeSegmentHeader, SEGMENT_HEADER_BYTES } from './segment.ts';
import { SegmentSpans } from './segment-spans.ts';
import { LOST_DISK_ADVICE, RESET_GROUP_ADVICE, StorageError } from './storage-error.ts';
import type { StorageLimits } from './storage-limits.ts';

/** ext4 creates this directory at the root of every file system. */
const IGNORED_NAMES: readonly string[] = ['lost+found'];

/** Reads the data files and removes temporary files left by a crash. */
export async function readFiles(disk: Disk): Promise<Map<string, Uint8Array>> {
  const files = new Map<string, Uint8Array>();
  const names = await disk.list();
  for (const name of names) {
    if (isTemporaryFile(name)) await disk.remove(name);
    else if (isDataFile(name)) files.set(name, await disk.read(name));
  }
  // A snapshot's directory entry may exist only in the page cache, and the next log record will depend on it.
  await disk.syncDirectory();
  const unexpected = names.find((name) => !isStorageFile(name) && !IGNORED_NAMES.includes(name));
  if (files.size === 0 && unexpected !== undefined) {
    throw new StorageError(
      'other-identity',
      `the directory contains '${unexpected}' but no Raft state. A new voter needs an empty directory.`,
    );
  }
  return files;
}

/** Returns true if the directory is empty or its initialization was interrupted. */
export function isUninitialized(files: ReadonlyMap<string, Uint8Array>): boolean {
  const [firstName = formatSegmentName(1)] = files.keys();
  const size = files.get(firstName)?.length ?? SEGMENT_HEADER_BYTES;
  return files.size <= 1 && firstName === formatSegmentName(1) && size === SEGMENT_HEADER_BYTES;
}

/** The voter that is opening the directory. */
export type DirectoryOwner = Pick<Identity, 'clusterId' | 'nodeId'> & {
  readonly voters: readonly NodeId[];
};

/** Throws a StorageError if this voter cannot start from the directory. */
export function assertUsable(
  scan: DirectoryScan,
  { clusterId, nodeId, voters }: DirectoryOwner,
): void {
  const { identity, problems } = scan;
  const [firstProblem] = problems;
  if (identity !== null && (identity.clusterId !== clusterId || identity.nodeId !== nodeId)) {
    throw new StorageError(
      'other-identity',
      `the directory belongs to voter '${identity.nodeId}' of cluster '${identity.clusterId}', ` +
        `not to voter '${nodeId}' of cluster '${clusterId}'. Check QUOTA_DATA_DIR.`,
    );
  }
  const storedVoters = identity?.voters ?? voters;
  if (!isSameVoterList(storedVoters, voters)) {
    throw new StorageError(
      'other-identity',
      `the Raft group in this directory has the voters ${formatVoterList(storedVoters)}, but QUOTA_PEERS names ${formatVoterList(voters)}. The list cannot be ` +
        'changed, because that could create two separate majorities. Restore QUOTA_PEERS. To change the ' +
        `voters, ${RESET_GROUP_ADVICE}`,
    );
  }
  if (firstProblem === undefined) return;
  const more = problems.length === 1 ? '' : ` (and ${problems.length - 1} more)`;
  const description = formatFinding(firstProblem) + more;
  throw firstProblem.file === IDENTITY_FILE
    ? new StorageError(
        'other-identity',
        `${description}. If QUOTA_DATA_DIR is correct and no newer release wrote it, the data is damaged. ${LOST_DISK_ADVICE}`,
      )
    : new StorageError('corrupt', `${description}. ${LOST_DISK_ADVICE}`);
}

/** Creates an empty log. The directory is initialized only after `writeIdentity` has also run. */
export async function createLog(disk: Disk, limits: StorageLimits): Promise<LogTail> {
  const spans = new SegmentSpans();
  const name = formatSegmentName(1);
  const file = await writeFileAtomically(disk, name, encodeSegmentHeader(1));
  spans.addSegment(name);
  return { disk, limits, spans, file, nextNumber: 1, lastIndex: 0 };
}

/** Opens the log for appending. `scan.problems` must be empty. */
export async function resumeLog(
  { disk, limits }: Pick<LogTail, 'disk' | 'limits'>,
  scan: DirectoryScan,
  files: ReadonlyMap<string, Uint8Array>,
): Promise<LogTail> {
  const { spans, nextNumber, entries } = scan;
  // `soundBytes` is the length of the segment's undamaged prefix.
  const { name = '', soundBytes = 0 } = scan.segments.at(-1) ?? {};
  const repair = buildRepairRecord(scan, limits);
  const repairBytes = repair === null ? new Uint8Array() : encodeRecord(repair, nextNumber);
  const header = encodeSegmentHeader(parseSegmentNumber(name) ?? nextNumber);
  const records = files.get(name)?.subarray(header.length, Math.max(soundBytes, header.length));
  const file = await writeFileAtomically(
    disk,
    name,
    Buffer.concat([header, records ?? new Uint8Array(), repairBytes]),
  );
  const lastIndex = (repair?.entries ?? entries).at(-1)?.index ?? 0;
  if (repair === null) return { disk, limits, spans, file, nextNumber, lastIndex };
  spans.addRecord(repair, repairBytes.length);
  return { disk, limits, spans, file, nextNumber: nextNumber + 1, lastIndex };
}

/**
 * Returns a record that replaces all log entries, or null if none is needed. If the log conflicts with the snapshot or
 * ends before it, the record empties the log. Otherwise the next startup would append newer entries to the outdated
 * ones. If the log is large, the record keeps only the entries after the snapshot, so that older segments can be
 * deleted.
 */
function buildRepairRecord(
  scan: DirectoryScan,
  { directoryBytesMax }: StorageLimits,
): LogRecord | null {
  const { term, vote, entries, spans } = scan;
  const snapshot = scan.snapshot?.meta ?? LOG_START;
  const liveEntries = selectEntriesAfter(snapshot, entries);
  const isSuperseded = entries.length > 0 && liveEntries.length === 0;
  if (!isSuperseded && spans.bytes <= directoryBytesMax / 2) return null;
  return { term, vote, snapshot, truncateFrom: 1, entries: liveEntries };
}

/** Returns the identity for this start. `previous` is null for a new directory. */
export function buildIdentity(
  { clusterId, nodeId, voters }: DirectoryOwner,
  previous: Identity | null,
): Identity {
  const { starts = 0, group = NO_GROUP } = previous ?? {};
  return {
    format: FORMAT_VERSION,
    clusterId,
    nodeId,
    starts: starts + 1,
    voters: voters.toSorted(),
    group,
  };
}

export async function writeIdentity(disk: Disk, identity: Identity): Promise<void> {
  const file = await writeFileAtomically(disk, IDENTITY_FILE, encodeIdentity(identity));
  await file.close();
}
