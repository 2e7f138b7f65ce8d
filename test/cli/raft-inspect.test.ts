/** `weir raft inspect`: its report on a directory, which it never modifies. */
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { formatSegmentName, formatSnapshotName } from '../../src/quota/peers/storage/file-names.ts';
import { RaftStorage } from '../../src/quota/peers/storage/raft-storage.ts';
import { createLimitsDirectory, makePipe } from '../config/support.ts';
import {
  createPersist,
  createTestSnapshot,
  entries,
  entry,
} from '../quota/peers/storage/support/persists.ts';
import { weir as runWeir } from './run-weir.ts';

const weir = (...args: readonly string[]) => runWeir(args);

async function openVoter() {
  const path = createLimitsDirectory();
  const { storage } = await RaftStorage.open(path, { clusterId: 'c', nodeId: 'a', voters: ['a'] });
  return { path, storage };
}

/** Creates a voter with a snapshot at index 2 and entries up to index 5. */
async function voterDirectory(): Promise<string> {
  const { path, storage } = await openVoter();
  await storage.persist(createPersist({ entries: [...entries(1, 3), entry(4, 1, null)] }));
  await storage.persist(
    createPersist({
      term: 2,
      vote: 'b',
      snapshot: createTestSnapshot(2),
      entries: [entry(5, 2, 'hi')],
    }),
  );
  await storage.close();
  return path;
}

function contentsOf(path: string): unknown[] {
  return readdirSync(path).map((name) => {
    const { mtimeMs, mode } = statSync(join(path, name));
    return [name, mtimeMs, mode, readFileSync(join(path, name), 'hex')];
  });
}

const SEGMENT = formatSegmentName(1);
const SNAPSHOT = formatSnapshotName(2);
const HEX = `${'78'.repeat(16)}…`;

describe('weir raft inspect', () => {
  test('shows the identity, vote, snapshots and log', async () => {
    const path = await voterDirectory();
    const before = contentsOf(path);
    expect(weir('raft', 'inspect', path)).toEqual({
      code: 0,
      printed: [
        'voter "a" of cluster "c"',
        'times started: 1, storage format: 1',
        'term: 2, vote: "b"',
        `${SNAPSHOT}: up to entry 2 of term 1, 45 bytes`,
        `${SEGMENT}: records 1 to 2, 5 entries, from 1 to 5, 1899 bytes`,
        'log: 5 entries, from 1 to 5',
        `  1  term 1  600 bytes  ${HEX}`,
        `  2  term 1  600 bytes  ${HEX}`,
        `  3  term 1  600 bytes  ${HEX}`,
        '  4  term 1  no-op',
        '  5  term 2  2 bytes  6869',
        'a voter can start from this directory',
      ],
      errors: [],
    });
    expect(contentsOf(path)).toEqual(before);
  });

  test('prints the report as JSON', async () => {
    const path = await voterDirectory();
    const { code, printed } = weir('raft', 'inspect', '--json', path);
    expect(code).toBe(0);
    expect(JSON.parse(printed.join('\n'))).toMatchObject({
      canStart: true,
      identity: { clusterId: 'c', nodeId: 'a', starts: 1 },
      locks: {},
      term: 2,
      vote: 'b',
      snapshots: [{ name: SNAPSHOT, meta: { index: 2, term: 1, size: 5 } }],
      segments: [{ name: SEGMENT, firstRecord: 1, records: 2, bytes: 1899, soundBytes: 1899 }],
      firstIndex: 1,
      lastIndex: 5,
      lastEntries: [{}, {}, {}, { payload: null, bytes: null }, { bytes: 2, payload: '6869' }],
      torn: null,
      warnings: [],
      problems: [],
    });
  });

  test('shows the end of a long log, and a lock', async () => {
    const { path, storage } = await openVoter();
    await storage.persist(createPersist({ vote: null, entries: entries(1, 30) }));
    const lines = weir('raft', 'inspect', path).printed;
    expect(lines[2]).toMatch(new RegExp(`^locked by lock-[\\w-]+: \\{"pid":${process.pid},`));
    expect(lines[3]).toBe('term: 1, vote: none');
    expect(lines.slice(6, 8)).toEqual(['  …', `  11  term 1  600 bytes  ${HEX}`]);
    await storage.close();
  });

  test('handles an empty log without a snapshot', async () => {
    const { path, storage } = await openVoter();
    await storage.close();
    const { code, printed } = weir('raft', 'inspect', path);
    expect(code).toBe(0);
    expect(printed.slice(3)).toEqual([
      `${SEGMENT}: records none, no entries, 20 bytes`,
      'log: no entries',
      'a voter can start from this directory',
    ]);
    expect(JSON.parse(weir('raft', 'inspect', path, '--json').printed.join(''))).toMatchObject({
      firstIndex: null,
      lastIndex: null,
    });
  });

  test('reports a torn write with its position, and succeeds', async () => {
    const path = await voterDirectory();
    const bytes = readFileSync(join(path, SEGMENT));
    writeFileSync(join(path, SEGMENT), bytes.subarray(0, 1890));
    const before = contentsOf(path);
    const { code, printed } = weir('raft', 'inspect', path);
    expect(code).toBe(0);
    expect(printed).toContain(
      `torn write, discarded at the next start: ${SEGMENT} at byte 1863: the file ends within a record`,
    );
    expect(contentsOf(path)).toEqual(before);
  });

  test('reports damage with its position, and fails only if the file is needed', async () => {
    const path = await voterDirectory();
    writeFileSync(join(path, SNAPSHOT), 'x');
    const spare = weir('raft', 'inspect', path);
    expect(spare.code).toBe(0);
    expect(spare.printed).toContain(`${SNAPSHOT}: damaged, 1 bytes`);
    expect(spare.printed).toContain(
      `damaged but not needed: ${SNAPSHOT} at byte 0: the file ends within its header`,
    );
    const bytes = readFileSync(join(path, SEGMENT));
    bytes[100] = 0;
    writeFileSync(join(path, SEGMENT), bytes);
    const { code, printed } = weir('raft', 'inspect', path);
    expect(code).toBe(1);
    expect(printed.at(-2)).toBe(`problem: ${SEGMENT} at byte 20: the record fails its checksum`);
    expect(printed.at(-1)).toBe('a voter cannot start from this directory');
    expect(JSON.parse(weir('raft', 'inspect', '--json', path).printed.join(''))).toMatchObject({
      canStart: false,
      problems: [{ file: SEGMENT, offset: 20 }],
    });
  });

  test('fails for a directory that does not belong to a voter', () => {
    const path = createLimitsDirectory();
    makePipe(join(path, SEGMENT));
    mkdirSync(join(path, SNAPSHOT));
    const { code, printed } = weir('raft', 'inspect', path);
    expect(code).toBe(1);
    expect(printed).toContain('problem: identity.json at byte 0: the file is missing');
  });

  test.each([
    [['raft'], 'missing command: expected one of inspect'],
    [['raft', 'repair', 'x'], "unknown command 'repair'"],
    [['raft', 'inspect'], "missing required argument 'directory'"],
    [['raft', 'inspect', 'a', 'b'], "too many arguments for 'inspect'"],
    [['raft', 'inspect', '--all', 'a'], "unknown option '--all'"],
  ])('%j is a usage error', (args, message) => {
    const { code, errors } = weir(...args);
    expect(code).toBe(2);
    expect(errors[0]).toContain(message);
  });

  test('reports why a directory is unreadable', () => {
    const path = join(createLimitsDirectory(), 'none');
    const { code, errors } = weir('raft', 'inspect', path);
    expect(code).toBe(1);
    expect(errors[0]).toMatch(/^weir: cannot read .*none: ENOENT/);
  });
});
