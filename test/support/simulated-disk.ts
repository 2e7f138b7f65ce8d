/**
 * An in-memory disk that provides only the guarantees of the `Disk` interface, driven by a seed. After a power cut,
 * each unsynced sector may be lost, a file may have any size between its old and new size, and each unsynced directory
 * change may be undone. As on Linux, a failed sync marks the pages clean, leaves them readable, and reports the error
 * only once.
 *
 * `plan` sees every operation and injects faults. A crashed operation may be partly applied, and the process stays dead
 * until `powerCut` or `restartProcess`.
 */
import type { Disk, DiskFile } from '../../src/quota/peers/storage/disk.ts';
import { StorageError } from '../../src/quota/peers/storage/storage-error.ts';

const SECTOR_BYTES = 512;

export type Operation =
  'list' | 'read' | 'create' | 'write' | 'sync' | 'rename' | 'remove' | 'sync-directory' | 'lock';

/** The fault to inject into an operation, or null to let it succeed. */
export type Fault = 'crash' | 'EIO' | 'ENOSPC' | 'EROFS' | null;

export class CrashError extends Error {}

/** Returns a seeded generator of integers in [0, n) (mulberry32). */
export function createSeededRandom(seed: number): (n: number) => number {
  let state = seed >>> 0;
  return (n) => {
    state = (state + 0x6d2b79f5) >>> 0;
    let x = Math.imul(state ^ (state >>> 15), state | 1);
    x ^= x + Math.imul(x ^ (x >>> 7), x | 61);
    return Math.floor((((x ^ (x >>> 14)) >>> 0) / 2 ** 32) * n);
  };
}

interface Inode {
  /** The page cache, which serves reads. */
  cache: Uint8Array;
  /** The bytes that survive a power cut, up to `durableSize`. Sectors are written atomically. */
  durable: Uint8Array;
  durableSize: number;
  /** Cached sectors that may be written back at any time. */
  readonly dirty: Set<number>;
}

export class SimulatedDisk {
  plan: (operation: Operation, name: string) => Fault = () => null;
  /** If true, each write accepts a random number of bytes, at least one. */
  hasShortWrites = false;
  capacityBytes = Infinity;
  /** The number of operations since the process started. */
  operations = 0;
  readonly #random: (n: number) => number;
  readonly #names = new Map<string, Inode>();
  /** The inodes that each name has referred to since the last directory sync, oldest first. undefined means no file. */
  readonly #pending = new Map<string, (Inode | undefined)[]>();
  #generation = 0;
  #isDead = false;
  #isLocked = false;

  constructor(seed: number) {
    this.#random = createSeededRandom(seed);
  }

  /** Simulates a power failure, which loses part of the unsynced data. */
  powerCut(): void {
    for (const [name, states] of this.#pending) {
      this.#set(name, states[this.#random(states.length)]);
    }
    this.#pending.clear();
    for (const inode of this.#names.values()) this.#loseUnsynced(inode);
    this.restartProcess();
  }

  /** Simulates a process restart. Unsynced data stays readable. */
  restartProcess(): void {
    this.#generation++;
    this.operations = 0;
    this.#isDead = false;
    this.#isLocked = false;
  }

  /** Flips one bit. */
  flipBit(name: string, offset: number): void {
    const { cache, durable } = this.inode(name);
    for (const bytes of [cache, durable]) {
      if (offset < bytes.length) bytes[offset] = (bytes[offset] ?? 0) ^ (1 << this.#random(8));
    }
  }

  /** Replaces or removes a file durably, as an operator would. */
  put(name: string, bytes: Uint8Array | null): void {
    this.#set(name, bytes === null ? undefined : createInode(bytes));
    this.#pending.delete(name);
  }

  readBytes(name: string): Uint8Array {
    return this.inode(name).cache.slice();
  }

  get names(): string[] {
    return [...this.#names.keys()].sort();
  }

  /** Returns a handle that is valid until the current process dies. */
  attach(): Disk {
    return new Mount(this, this.#generation);
  }

  takeLock(generation: number): () => Promise<void> {
    if (this.#isLocked) throw new StorageError('locked', 'the disk is in use');
    this.#isLocked = true;
    return async () => {
      if (generation === this.#generation) this.#isLocked = false;
    };
  }

  syncNames(): void {
    this.#pending.clear();
  }

  async writeTo(generation: number, name: string, inode: Inode, write: Write): Promise<number> {
    let acceptedBytes = write.bytes.length;
    if (this.hasShortWrites) acceptedBytes = 1 + this.#random(acceptedBytes);
    const used = [...this.#names.values()].reduce((sum, { cache }) => sum + cache.length, 0);
    const freeBytes = Math.max(this.capacityBytes - used, 0);
    const growth = Math.max(write.offset + acceptedBytes - inode.cache.length, 0);
    acceptedBytes -= Math.max(growth - freeBytes, 0);
    await this.perform(
      generation,
      'write',
      name,
      () => {
        if (acceptedBytes <= 0 && write.bytes.length > 0) throw createSystemError('ENOSPC', name);
        copyInto(inode, write.offset, write.bytes.subarray(0, acceptedBytes));
      },
      () => copyInto(inode, write.offset, write.bytes.subarray(0, this.#random(acceptedBytes + 1))),
    );
    return acceptedBytes;
  }

  async syncFile(generation: number, name: string, inode: Inode): Promise<void> {
    const syncAll = (): void => {
      const { cache, durable, dirty } = inode;
      const written = new Uint8Array(cache.length);
      written.set(durable.subarray(0, cache.length));
      for (const sector of dirty) {
        const from = sector * SECTOR_BYTES;
        written.set(cache.subarray(from, from + SECTOR_BYTES), from);
      }
      Object.assign(inode, { durable: written, durableSize: cache.length });
      dirty.clear();
    };
    // After a crash during the sync, the remaining sectors may or may not be written.
    const onCrash = (): void => this.#syncPartly(inode);
    const onError = (): void => {
      this.#syncPartly(inode);
      inode.dirty.clear();
    };
    await this.perform(generation, 'sync', name, syncAll, onCrash, onError);
  }

  /** Runs `apply` on success, `onCrash` on a crash (by default all or nothing), and `onError` on an error. */
  async perform(
    generation: number,
    operation: Operation,
    name: string,
    apply: () => void = () => undefined,
    onCrash: () => void = () => {
      if (this.#random(2) === 0) apply();
    },
    onError: () => void = () => undefined,
  ): Promise<void> {
    this.#assertAlive(generation);
    await Promise.resolve();
    this.#assertAlive(generation);
    this.operations++;
    const fault = this.plan(operation, name);
    if (fault === null) {
      apply();
    } else if (fault === 'crash') {
      this.#isDead = true;
      onCrash();
      throw new CrashError(`crashed in ${operation} ${name}`);
    } else {
      onError();
      throw createSystemError(fault, `${operation} ${name}`);
    }
  }

  #assertAlive(generation: number): void {
    if (this.#isDead || generation !== this.#generation)
      throw new CrashError('the process is dead');
  }

  inode(name: string): Inode {
    const inode = this.#names.get(name);
    if (inode === undefined) throw createSystemError('ENOENT', name);
    return inode;
  }

  change(name: string, inode: Inode | undefined): void {
    const states = this.#pending.get(name) ?? [this.#names.get(name)];
    this.#pending.set(name, [...states, inode]);
    this.#set(name, inode);
  }

  #set(name: string, inode: Inode | undefined): void {
    if (inode === undefined) this.#names.delete(name);
    else this.#names.set(name, inode);
  }

  #loseUnsynced(inode: Inode): void {
    this.#syncPartly(inode);
    const cache = new Uint8Array(inode.durableSize);
    cache.set(inode.durable.subarray(0, cache.length));
    Object.assign(inode, { cache, durable: cache.slice() });
    inode.dirty.clear();
  }

  /** Writes back a random subset of the dirty sectors, and picks a size between the old and the new one. */
  #syncPartly(inode: Inode): void {
    const { cache, durable, durableSize, dirty } = inode;
    if (dirty.size === 0) return;
    const between = durableSize + this.#random(cache.length - durableSize + 1);
    const sizes = [durableSize, cache.length, between];
    const result = new Uint8Array(cache.length);
    result.set(durable);
    for (const sector of dirty) {
      if (this.#random(2) === 0) continue;
      const from = sector * SECTOR_BYTES;
      result.set(cache.subarray(from, from + SECTOR_BYTES), from);
    }
    inode.durable = result;
    inode.durableSize = sizes[this.#random(sizes.length)] ?? durableSize;
  }
}

interface Write {
  readonly bytes: Uint8Array;
  readonly offset: number;
}

class Mount implements Disk {
  readonly #disk: SimulatedDisk;
  readonly #generation: number;

  constructor(disk: SimulatedDisk, generation: number) {
    this.#disk = disk;
    this.#generation = generation;
  }

  async list(): Promise<readonly string[]> {
    await this.#disk.perform(this.#generation, 'list', '');
    return this.#disk.names;
  }

  async read(name: string): Promise<Uint8Array> {
    await this.#disk.perform(this.#generation, 'read', name);
    return this.#disk.inode(name).cache.slice();
  }

  async create(name: string): Promise<DiskFile> {
    const inode = createInode(new Uint8Array());
    await this.#disk.perform(this.#generation, 'create', name, () => {
      if (this.#disk.names.includes(name)) throw createSystemError('EEXIST', name);
      this.#disk.change(name, inode);
    });
    return new SimulatedFile(this.#disk, this.#generation, name, inode);
  }

  async rename(from: string, to: string): Promise<void> {
    await this.#disk.perform(this.#generation, 'rename', to, () => {
      this.#disk.change(to, this.#disk.inode(from));
      this.#disk.change(from, undefined);
    });
  }

  async remove(name: string): Promise<void> {
    await this.#disk.perform(this.#generation, 'remove', name, () => {
      this.#disk.inode(name);
      this.#disk.change(name, undefined);
    });
  }

  async syncDirectory(): Promise<void> {
    await this.#disk.perform(this.#generation, 'sync-directory', '', () => this.#disk.syncNames());
  }

  async lock(): Promise<() => Promise<void>> {
    await this.#disk.perform(this.#generation, 'lock', '');
    return this.#disk.takeLock(this.#generation);
  }
}

class SimulatedFile implements DiskFile {
  readonly #disk: SimulatedDisk;
  readonly #generation: number;
  readonly #name: string;
  readonly #inode: Inode;

  constructor(disk: SimulatedDisk, generation: number, name: string, inode: Inode) {
    this.#disk = disk;
    this.#generation = generation;
    this.#name = name;
    this.#inode = inode;
  }

  write(bytes: Uint8Array, offset: number): Promise<number> {
    return this.#disk.writeTo(this.#generation, this.#name, this.#inode, { bytes, offset });
  }

  sync(): Promise<void> {
    return this.#disk.syncFile(this.#generation, this.#name, this.#inode);
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}

function createInode(bytes: Uint8Array): Inode {
  const dirty = new Set<number>();
  return { cache: bytes, durable: bytes.slice(), durableSize: bytes.length, dirty };
}

function copyInto(inode: Inode, offset: number, bytes: Uint8Array): void {
  const end = offset + bytes.length;
  const cache = new Uint8Array(Math.max(inode.cache.length, end));
  cache.set(inode.cache);
  cache.set(bytes, offset);
  inode.cache = cache;
  for (let sector = Math.floor(offset / SECTOR_BYTES); sector * SECTOR_BYTES < end; sector++)
    inode.dirty.add(sector);
}

function createSystemError(code: string, subject: string): Error {
  return Object.assign(new Error(`${code}: ${subject}`), { code });
}
