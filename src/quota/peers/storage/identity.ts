/**
 * The identity file records which voter owns a Raft data directory. A new directory gets its log first, so an identity
 * file without a log proves that the log was lost. Do not edit the file: if two voters share an ID, that ID could vote
 * twice in one term.
 */
import { crc32 } from 'node:zlib';
import { getErrorMessage, type Invalid } from '../../../core/error-text.ts';
import { type GroupRecord, NO_GROUP } from '../../raft/group-identity.ts';
import type { NodeId } from '../../raft/log-entry.ts';

/** The format version of the whole directory. Any other version is rejected. */
export const FORMAT_VERSION = 1;

export interface Identity {
  readonly format: number;
  readonly clusterId: string;
  readonly nodeId: NodeId;
  /** The number of times the directory was opened. Raft uses it as `incarnation`, to tell a voter's runs apart. */
  readonly starts: number;
  /** The sorted IDs of all voters. Null if an older version of Weir wrote the file. */
  readonly voters: readonly NodeId[] | null;
  /** If the file lacks this field, the voter copies it from its peers. */
  readonly group: GroupRecord;
}

export function encodeIdentity(identity: Identity): Uint8Array {
  const { format, clusterId, nodeId, starts, voters, group } = identity;
  // `voters` and `group` have separate checksums, because stored files may lack them, and `checksum` covers only the rest.
  const checksum = computeChecksum(identity);
  const voterFields =
    voters === null ? {} : { voters, votersChecksum: computeFieldChecksum(voters) };
  const groupFields =
    group.id === null ? {} : { group, groupChecksum: computeFieldChecksum(group) };
  const fields = { format, clusterId, nodeId, starts, checksum, ...voterFields, ...groupFields };
  return new TextEncoder().encode(`${JSON.stringify(fields, null, 2)}\n`);
}

export function decodeIdentity(file: Uint8Array): Identity | Invalid {
  let fields: Partial<Record<string, unknown>> | null;
  try {
    fields = JSON.parse(new TextDecoder().decode(file)) as typeof fields;
  } catch (error) {
    return { problem: getErrorMessage(error) };
  }
  const { format, clusterId, nodeId, starts, checksum, voters = null, group = null } = fields ?? {};
  if (typeof format !== 'number') return { problem: 'the format field is missing' };
  if (format !== FORMAT_VERSION)
    return {
      problem: `unsupported format ${format}: this version of Weir reads format ${FORMAT_VERSION}`,
    };
  if (typeof clusterId !== 'string' || typeof nodeId !== 'string' || typeof starts !== 'number') {
    return { problem: 'clusterId, nodeId or starts is missing' };
  }
  const identity = {
    format,
    clusterId,
    nodeId,
    starts,
    voters: voters as Identity['voters'],
    group: (group as GroupRecord | null) ?? NO_GROUP,
  };
  const isIntact =
    checksum === computeChecksum(identity) &&
    (voters === null || fields?.['votersChecksum'] === computeFieldChecksum(voters)) &&
    (group === null || fields?.['groupChecksum'] === computeFieldChecksum(group));
  return isIntact ? identity : { problem: 'checksum mismatch: the file was edited or is corrupt' };
}

function computeFieldChecksum(value: unknown): number {
  return crc32(JSON.stringify(value));
}

function computeChecksum({ format, clusterId, nodeId, starts }: Identity): number {
  return crc32(JSON.stringify([format, clusterId, nodeId, starts]));
}
