import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  type DirectoryScan,
  formatFinding,
  type SegmentSummary,
  scanDirectory,
} from '../../quota/peers/storage/directory-scan.ts';
import {
  isDataFile,
  isLockFile,
  parseSegmentNumber,
} from '../../quota/peers/storage/file-names.ts';
import type { SnapshotSummary } from '../../quota/peers/storage/snapshot-file.ts';
import type { RaftEntry } from '../../quota/raft/log-entry.ts';
import { defineCommand } from '../command.ts';
import { CommandError, ExitCode } from '../errors.ts';
import { JSON_OPTION } from '../options.ts';
import { printJson, printLines } from '../output/output.ts';

/** Only the end of the log is shown, because a log can have 100,000 entries. */
const ENTRIES_SHOWN_MAX = 20;
const PAYLOAD_BYTES_SHOWN_MAX = 16;

export const raftInspectCommand = defineCommand({
  name: 'raft inspect',
  summary: "Show the term, vote, snapshots, log and any damage in a voter's storage",
  details:
    "The command only reads, so it is safe on a running voter's directory. A write in progress may be reported as a torn (incomplete) write.",
  arguments: { directory: { help: "the voter's storage directory" } },
  options: JSON_OPTION,
  exitCodes: {
    0: 'a voter can start from the directory',
    1: 'a voter cannot start from the directory',
  },
  run({ directory, json }, { output }) {
    let contents: VoterFiles;
    try {
      contents = readDirectory(directory);
    } catch (error) {
      throw new CommandError(`cannot read ${directory}: ${(error as Error).message}`);
    }
    const scan = scanDirectory(contents.files);
    if (json) printJson(buildJson(scan, contents.locks), output);
    else printLines(formatScan(scan, contents.locks), output);
    return scan.problems.length === 0 ? ExitCode.OK : ExitCode.FAILED;
  },
});

interface VoterFiles {
  readonly files: ReadonlyMap<string, Uint8Array>;
  /** Maps the name of each lock file to its contents, which identify the process that holds the lock. */
  readonly locks: ReadonlyMap<string, string>;
}

function readDirectory(directory: string): VoterFiles {
  const files = new Map<string, Uint8Array>();
  const locks = new Map<string, string>();
  // Only regular files are read, because reading a named pipe would block.
  for (const entry of readdirSync(directory, { withFileTypes: true })) {
    const path = join(directory, entry.name);
    if (!entry.isFile()) continue;
    if (isDataFile(entry.name)) files.set(entry.name, new Uint8Array(readFileSync(path)));
    if (isLockFile(entry.name)) locks.set(entry.name, readFileSync(path, 'utf8').trim());
  }
  return { files, locks };
}

function formatScan(scan: DirectoryScan, locks: VoterFiles['locks']): string[] {
  const { identity, term, vote, entries, torn, warnings, problems } = scan;
  const lines: string[] = [];
  if (identity !== null) {
    const { clusterId, nodeId, starts, format, group } = identity;
    lines.push(`voter ${quote(nodeId)} of cluster ${quote(clusterId)}`);
    if (group.id !== null) lines.push(`group: ${quote(group.id)}`);
    lines.push(`times started: ${starts}, storage format: ${format}`);
  }
  for (const [name, holder] of locks) lines.push(`locked by ${name}: ${holder}`);
  lines.push(`term: ${term}, vote: ${vote === null ? 'none' : quote(vote)}`);
  lines.push(...scan.snapshots.map(formatSnapshot), ...scan.segments.map(formatSegment));
  lines.push(`log: ${formatRange(entries)}`);
  if (entries.length > ENTRIES_SHOWN_MAX) lines.push('  …');
  lines.push(...entries.slice(-ENTRIES_SHOWN_MAX).map(formatEntry));
  if (torn !== null) lines.push(`torn write, discarded at the next start: ${formatFinding(torn)}`);
  lines.push(...warnings.map((finding) => `damaged but not needed: ${formatFinding(finding)}`));
  lines.push(...problems.map((finding) => `problem: ${formatFinding(finding)}`));
  const verdict = problems.length === 0 ? 'can' : 'cannot';
  return [...lines, `a voter ${verdict} start from this directory`];
}

function formatSnapshot({ name, bytes, meta }: SnapshotSummary): string {
  const description = meta === null ? 'damaged' : `up to entry ${meta.index} of term ${meta.term}`;
  return `${name}: ${description}, ${bytes} bytes`;
}

function formatSegment({ name, bytes, records }: SegmentSummary): string {
  const first = parseSegmentNumber(name) ?? 0;
  const range = records.length === 0 ? 'none' : `${first} to ${first + records.length - 1}`;
  const entries = records.flatMap(({ record }) => record.entries);
  return `${name}: records ${range}, ${formatRange(entries)}, ${bytes} bytes`;
}

function formatRange(entries: readonly RaftEntry[]): string {
  const [first] = entries;
  return first === undefined
    ? 'no entries'
    : `${entries.length} entries, from ${first.index} to ${entries.at(-1)?.index}`;
}

function formatEntry({ index, term, payload }: RaftEntry): string {
  const description = payload === null ? 'no-op' : `${payload.length} bytes  ${formatHex(payload)}`;
  return `  ${index}  term ${term}  ${description}`;
}

function buildJson(scan: DirectoryScan, locks: VoterFiles['locks']): object {
  const { identity, term, vote, entries, torn, warnings, problems } = scan;
  return {
    canStart: problems.length === 0,
    identity,
    locks: Object.fromEntries(locks),
    term,
    vote,
    snapshots: scan.snapshots,
    segments: scan.segments.map(({ name, bytes, soundBytes, records }) => ({
      name,
      bytes,
      // The length of the segment's undamaged prefix.
      soundBytes,
      firstRecord: parseSegmentNumber(name),
      records: records.length,
    })),
    firstIndex: entries[0]?.index ?? null,
    lastIndex: entries.at(-1)?.index ?? null,
    lastEntries: entries.slice(-ENTRIES_SHOWN_MAX).map(({ index, term: entryTerm, payload }) => ({
      index,
      term: entryTerm,
      bytes: payload?.length ?? null,
      payload: payload === null ? null : formatHex(payload),
    })),
    torn,
    warnings,
    problems,
  };
}

function formatHex(payload: Uint8Array): string {
  const hex = Buffer.from(payload.subarray(0, PAYLOAD_BYTES_SHOWN_MAX)).toString('hex');
  return payload.length > PAYLOAD_BYTES_SHOWN_MAX ? `${hex}…` : hex;
}

/** Names are quoted because they come from a file and can contain any character. */
function quote(name: string): string {
  return JSON.stringify(name);
}
