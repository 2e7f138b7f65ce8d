/** Helpers that build persists and open a storage on a simulated disk. */
import { expect } from 'vitest';
import {
  type OpenedStorage,
  RaftStorage,
  type StorageOptions,
} from '../../../../../src/quota/peers/storage/raft-storage.ts';
import { StorageError } from '../../../../../src/quota/peers/storage/storage-error.ts';
import type { Persist } from '../../../../../src/quota/raft/effect.ts';
import type { RaftEntry } from '../../../../../src/quota/raft/log-entry.ts';
import { createSnapshot, type Snapshot } from '../../../../../src/quota/raft/snapshot.ts';
import { SimulatedDisk } from '../../../../support/simulated-disk.ts';

/** Longer than a sector and never zero, so that a lost sector is detectable. */
const LONG_PAYLOAD = 'x'.repeat(600);

export function createPersist(overrides: Partial<Persist> = {}): Persist {
  const defaults = { snapshot: null, truncateFrom: null, entries: [] };
  return { kind: 'persist', sequence: 1, term: 1, vote: 'a', ...defaults, ...overrides };
}

export function entry(index: number, term = 1, text: string | null = LONG_PAYLOAD): RaftEntry {
  return { index, term, payload: text === null ? null : new TextEncoder().encode(text) };
}

/** Creates entries `from` to `to` in term 1. */
export function entries(from: number, to: number): RaftEntry[] {
  return Array.from({ length: to - from + 1 }, (_, i) => entry(from + i));
}

export function createTestSnapshot(index: number, term = 1, text = 'state'): Snapshot {
  return createSnapshot({ index, term }, new TextEncoder().encode(text));
}

export function openStorage(
  disk: SimulatedDisk,
  overrides: Partial<StorageOptions> = {},
): Promise<OpenedStorage> {
  const options = { clusterId: 'c', nodeId: 'a', voters: ['a'], disk: disk.attach(), ...overrides };
  return RaftStorage.open('/voter', options);
}

export async function openOnNewDisk(overrides: Partial<StorageOptions> = {}) {
  const disk = new SimulatedDisk(1);
  const { storage } = await openStorage(disk, overrides);
  return { disk, storage };
}

/** Opens the storage, runs the persists and closes it. */
export async function writePersists(
  disk: SimulatedDisk,
  persists: readonly Persist[],
  overrides: Partial<StorageOptions> = {},
): Promise<void> {
  const { storage } = await openStorage(disk, overrides);
  for (const persist of persists) await storage.persist(persist);
  await storage.close();
}

/** Asserts that the promise rejects with a StorageError, and returns the error. */
export async function expectStorageError(promise: Promise<unknown>): Promise<StorageError> {
  const error = await promise.then(
    () => null,
    (reason: unknown) => reason,
  );
  expect(error).toBeInstanceOf(StorageError);
  return error as StorageError;
}

export function expectPersistError(
  storage: RaftStorage,
  overrides: Partial<Persist> = {},
): Promise<StorageError> {
  return expectStorageError(storage.persist(createPersist(overrides)));
}
