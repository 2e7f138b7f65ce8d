/**
 * Encodes the quota ledger's commands as Raft log entries. The first number is the format version. A voter that does
 * not know the version must stop, because skipping the entry would make its ledger diverge.
 */

import { NAME_BYTES_MAX, REPORT_ITEMS_MAX } from '../../core/rules/leased/bounds.ts';
import { findQuotaProblem, type Quota } from '../../core/rules/leased/quota.ts';
import type { Unit } from '../../core/rules/unit.ts';
import { ByteReader, ByteWriter, MalformedBytes } from './bytes.ts';
import type { Command, ReportItem } from './command.ts';

const VERSION = 1;

/** A command's kind is stored on disk as its index in this list, so only append to the list. */
const KINDS = [
  // Index 0 is unused.
  null,
  'open-session',
  'close-session',
  'expire-session',
  'allocate',
  'revoke',
  'ack',
  'report',
  'set-quota',
  'set-time',
] as const satisfies readonly (Command['kind'] | null)[];

const QUOTA_NONE = 0;
const QUOTA_COUNT = 1;
const QUOTA_RATE = 2;

/** Numbers must be non-negative integers. Strings must be well-formed and within NAME_BYTES_MAX. */
export function encodeCommand(command: Command): Uint8Array {
  const writer = new ByteWriter();
  writer.number(VERSION).number(KINDS.indexOf(command.kind)).number(command.ts);
  writeFields(writer, command);
  return writer.finish();
}

function writeFields(writer: ByteWriter, command: Command): void {
  switch (command.kind) {
    case 'set-time':
      return;
    case 'open-session':
      writer.text(command.instance).number(command.incarnation);
      return;
    case 'close-session':
    case 'expire-session':
      writer.number(command.session);
      return;
    case 'allocate':
    case 'revoke':
    case 'ack':
      writer.text(command.resource).number(command.session).number(command.generation);
      if (command.kind !== 'ack') writer.number(command.amount).number(command.burst);
      return;
    case 'report':
      writer.number(command.session).number(command.sequence).number(command.items.length);
      for (const { resource, window, used, returned } of command.items) {
        writer.text(resource).number(window).number(used).number(returned);
      }
      return;
    case 'set-quota':
      writer.text(command.resource);
      if (command.quota === null) writer.number(QUOTA_NONE);
      else writeQuota(writer, command.quota);
      return;
  }
}

/** Throws MalformedBytes if the bytes are not a command of this version. Throws no other errors. */
export function decodeCommand(bytes: Uint8Array): Command {
  const reader = new ByteReader(bytes);
  const version = reader.number();
  if (version !== VERSION)
    throw new MalformedBytes(`unsupported ledger command version ${version}: expected ${VERSION}`);
  const kind = KINDS[reader.number(KINDS.length - 1)] ?? null;
  if (kind === null) throw new MalformedBytes('invalid ledger command kind 0');
  const command = readFields(reader, kind, reader.number());
  reader.end();
  return command;
}

function readFields(reader: ByteReader, kind: Command['kind'], ts: number): Command {
  switch (kind) {
    case 'set-time':
      return { kind, ts };
    case 'open-session':
      return { kind, ts, instance: reader.text(NAME_BYTES_MAX), incarnation: reader.number() };
    case 'close-session':
    case 'expire-session':
      return { kind, ts, session: reader.number() };
    case 'allocate':
    case 'revoke': {
      const share = readShare(reader);
      return { kind, ts, ...share, amount: reader.number(), burst: reader.number() };
    }
    case 'ack':
      return { kind, ts, ...readShare(reader) };
    case 'report': {
      const session = reader.number();
      const sequence = reader.number();
      const items = reader.list(REPORT_ITEMS_MAX, () => readItem(reader));
      return { kind, ts, session, sequence, items };
    }
    case 'set-quota':
      return { kind, ts, resource: reader.text(NAME_BYTES_MAX), quota: readQuota(reader) };
  }
}

function readShare(reader: ByteReader): { resource: string; session: number; generation: number } {
  return {
    resource: reader.text(NAME_BYTES_MAX),
    session: reader.number(),
    generation: reader.number(),
  };
}

function readItem(reader: ByteReader): ReportItem {
  return {
    resource: reader.text(NAME_BYTES_MAX),
    window: reader.number(),
    used: reader.number(),
    returned: reader.number(),
  };
}

export function writeQuota(writer: ByteWriter, quota: Quota): void {
  writer.number(quota.kind === 'count' ? QUOTA_COUNT : QUOTA_RATE);
  writer.number(quota.limit).number(quota.unit);
  if (quota.kind === 'rate') writer.number(quota.burst);
}

/** Returns null for `QUOTA_NONE`. */
export function readQuota(reader: ByteReader): Quota | null {
  const kind = reader.number(QUOTA_RATE);
  if (kind === QUOTA_NONE) return null;
  const limit = reader.number();
  const unit = reader.number() as Unit;
  const quota: Quota =
    kind === QUOTA_COUNT
      ? { kind: 'count', limit, unit }
      : { kind: 'rate', limit, unit, burst: reader.number() };
  const problem = findQuotaProblem(quota);
  if (problem !== null) throw new MalformedBytes(problem);
  return quota;
}
