/**
 * Encodes the quota ledger for snapshots and for comparing voters. The encoding is canonical, because sessions (runs of
 * replicas), resources (leased counters) and shares are sorted. Two ledgers are therefore equal exactly when their
 * bytes are.
 */
import {
  isValidName,
  NAME_BYTES_MAX,
  RESOURCES_MAX,
  SESSIONS_MAX,
  SHARES_MAX,
  SHARES_PER_SESSION_MAX,
} from '../../core/rules/leased/bounds.ts';
import { computeWindowStart, LIMIT_MAX } from '../../core/rules/leased/quota.ts';
import { ByteReader, ByteWriter, MalformedBytes } from './bytes.ts';
import type { SessionId } from './command.ts';
import { readQuota, writeQuota } from './command-codec.ts';
import type { CountAccount } from './count-account.ts';
import { type Account, createAccount, Ledger } from './ledger.ts';
import type { RateAccount } from './rate-account.ts';
import type { RateShareSize } from './rate-bucket.ts';
import type { CountShare, RateShare, Session } from './share.ts';

const VERSION = 1;

/** The 64-bit fingerprint joins two 32-bit FNV-1a hashes (lanes) with different seeds. It is not cryptographic. */
const FNV_PRIME = 0x01000193;
const FIRST_SEED = 0x811c9dc5;
const SECOND_SEED = 0x9e3779b9;

export function encodeLedger(ledger: Ledger): Uint8Array {
  const writer = new ByteWriter();
  writer.number(VERSION).number(ledger.time).number(ledger.generation);
  writer.number(ledger.sessions.size);
  for (const [id, session] of sortByKey(ledger.sessions)) {
    writer.number(id).text(session.instance).number(session.incarnation).number(session.sequence);
  }
  writer.number(ledger.accounts.size);
  for (const [name, account] of sortByKey(ledger.accounts)) {
    writer.text(name);
    writeQuota(writer, account.quota);
    if (account.kind === 'count') writeCounts(writer, account);
    else writeRates(writer, account);
  }
  return writer.finish();
}

/** Returns 16 hex digits. Voters with different hashes at the same log index have diverged. */
export function hashLedger(ledger: Ledger): string {
  return computeFingerprint(encodeLedger(ledger));
}

/** Throws only MalformedBytes: for data that is truncated, unsorted, out of range or inconsistent. */
export function decodeLedger(bytes: Uint8Array): Ledger {
  const reader = new ByteReader(bytes);
  const version = reader.number();
  if (version !== VERSION)
    throw new MalformedBytes(`unsupported ledger snapshot version ${version}: expected ${VERSION}`);
  const time = reader.number();
  const generation = reader.number();
  const sessions = reader.list(SESSIONS_MAX, () => readSession(reader));
  assertAscending(sessions.map(({ id }) => id));
  const ids = new Set(sessions.map(({ id }) => id));
  const accounts = reader.list(RESOURCES_MAX, () => readAccount(reader, ids));
  assertAscending(accounts.map(([name]) => name));
  reader.end();
  const ledger = Ledger.restore({ time, generation, sessions, accounts });
  assertBounds(ledger);
  return ledger;
}

function writeCounts(writer: ByteWriter, { window, taken, totals, shares }: CountAccount): void {
  writer.number(window).number(taken);
  writer.number(totals.granted).number(totals.used);
  writer.number(totals.returned).number(totals.stranded).number(shares.size);
  for (const [session, share] of sortByKey(shares)) {
    writer.number(session).number(share.term).number(share.generation).number(share.window);
    writer.number(share.granted).number(share.used).number(share.returned);
  }
}

function writeRates(writer: ByteWriter, { shares }: RateAccount): void {
  writer.number(shares.size);
  for (const [session, { term, generation, held, target }] of sortByKey(shares)) {
    writer.number(session).number(term).number(generation);
    writer.number(held.rate).number(held.burst).number(target.rate).number(target.burst);
  }
}

function readSession(reader: ByteReader): Session {
  const id = reader.number();
  const instance = readName(reader);
  return { id, instance, incarnation: reader.number(), sequence: reader.number() };
}

function readAccount(reader: ByteReader, sessions: ReadonlySet<SessionId>): [string, Account] {
  const name = readName(reader);
  const quota = readQuota(reader);
  if (quota === null) throw new MalformedBytes('invalid ledger: a resource has no quota');
  const account = createAccount(quota, 0);
  if (account.kind === 'count') readCounts(reader, account);
  else readRates(reader, account);
  for (const session of account.shares.keys()) {
    if (!sessions.has(session))
      throw new MalformedBytes('invalid ledger: a share belongs to an unknown session');
  }
  return [name, account];
}

function readCounts(reader: ByteReader, account: CountAccount): void {
  account.window = reader.number();
  if (account.window !== computeWindowStart(account.quota, account.window)) {
    throw new MalformedBytes('invalid ledger: a window is not aligned to its unit');
  }
  account.taken = reader.number();
  account.totals = {
    granted: reader.number(),
    used: reader.number(),
    returned: reader.number(),
    stranded: reader.number(),
  };
  const shares = reader.list(SESSIONS_MAX, () => readCountShare(reader));
  assertAscending(shares.map(([session]) => session));
  for (const [session, share] of shares) account.shares.set(session, share);
}

function readCountShare(reader: ByteReader): [SessionId, CountShare] {
  const session = reader.number();
  const shareVersion = { term: reader.number(), generation: reader.number() };
  const window = reader.number();
  const granted = reader.number();
  return [
    session,
    { ...shareVersion, window, granted, used: reader.number(), returned: reader.number() },
  ];
}

function readRates(reader: ByteReader, account: RateAccount): void {
  const shares = reader.list(SESSIONS_MAX, () => readRateShare(reader));
  assertAscending(shares.map(([session]) => session));
  for (const [session, share] of shares) account.shares.set(session, share);
}

function readRateShare(reader: ByteReader): [SessionId, RateShare] {
  const session = reader.number();
  const shareVersion = { term: reader.number(), generation: reader.number() };
  return [session, { ...shareVersion, held: readSize(reader), target: readSize(reader) }];
}

function readSize(reader: ByteReader): RateShareSize {
  return { rate: reader.number(LIMIT_MAX), burst: reader.number(LIMIT_MAX) };
}

function readName(reader: ByteReader): string {
  const name = reader.text(NAME_BYTES_MAX);
  if (!isValidName(name)) throw new MalformedBytes('invalid ledger: a name is empty');
  return name;
}

function assertBounds(ledger: Ledger): void {
  let count = 0;
  for (const account of ledger.accounts.values()) {
    count += account.shares.size;
    for (const { generation } of account.shares.values()) {
      if (generation > ledger.generation)
        throw new MalformedBytes('invalid ledger: a share has a future generation');
    }
  }
  if (count > SHARES_MAX)
    throw new MalformedBytes(`invalid ledger: more than ${SHARES_MAX} shares`);
  for (const id of ledger.sessions.keys()) {
    if (id > ledger.generation)
      throw new MalformedBytes('invalid ledger: a session has a future generation');
    if (ledger.getResources(id).size > SHARES_PER_SESSION_MAX) {
      throw new MalformedBytes('invalid ledger: a session has too many shares');
    }
  }
  const violation = ledger.findViolation();
  if (violation !== null) throw new MalformedBytes(`invalid ledger: ${violation}`);
}

function sortByKey<K extends string | number, V>(
  entries: Iterable<readonly [K, V]>,
): (readonly [K, V])[] {
  return [...entries].sort(([a], [b]) => (a < b ? -1 : 1));
}

function assertAscending(keys: readonly (string | number)[]): void {
  const isAscending = keys.every(
    (key, index) => index === 0 || key > (keys[index - 1] as typeof key),
  );
  if (!isAscending) throw new MalformedBytes('invalid ledger: keys are out of order');
}

/** Returns 16 hex digits. */
export function computeFingerprint(bytes: Uint8Array): string {
  let firstLane = FIRST_SEED;
  let secondLane = SECOND_SEED;
  for (const byte of bytes) {
    firstLane = Math.imul(firstLane ^ byte, FNV_PRIME);
    // The second lane also rotates, so that the same change cannot cancel out in both lanes.
    secondLane = Math.imul(((secondLane << 5) | (secondLane >>> 27)) ^ byte, FNV_PRIME);
  }
  return toHex(mix(firstLane)) + toHex(mix(secondLane ^ bytes.length));
}

/** The MurmurHash3 finalizer (Appleby). */
function mix(value: number): number {
  let mixed = value ^ (value >>> 16);
  mixed = Math.imul(mixed, 0x85ebca6b);
  mixed ^= mixed >>> 13;
  mixed = Math.imul(mixed, 0xc2b2ae35);
  return (mixed ^ (mixed >>> 16)) >>> 0;
}

function toHex(value: number): string {
  return value.toString(16).padStart(8, '0');
}
