/** Storage errors and their translation from system errors. */

export const RESET_GROUP_ADVICE =
  'reset the group: see docs/guides/global-quotas.md#reset-the-group';
/** A voter that ran with only part of the data it acknowledged would break Raft's safety. */
export const LOST_DISK_ADVICE =
  'Restart the voter with an empty directory, never a backup: see docs/guides/global-quotas.md#replace-a-voters-disk';

export type StorageErrorCode =
  /** Another process is using the directory. */
  | 'locked'
  /** The directory belongs to another voter or cluster, has an unsupported format, or holds unrelated files. */
  | 'other-identity'
  /** Acknowledged data is missing or damaged. */
  | 'corrupt'
  | 'disk-full'
  /** EROFS, EACCES or EPERM. */
  | 'not-writable'
  /** EIO or any other system error. */
  | 'io'
  /** A record or the directory would exceed its size limit. */
  | 'too-large'
  /** A bug in the caller, such as noncontiguous entries or concurrent `persist` calls. */
  | 'misuse'
  | 'closed';

export class StorageError extends Error {
  readonly code: StorageErrorCode;

  constructor(code: StorageErrorCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.name = 'StorageError';
    this.code = code;
  }
}

const CODES_BY_ERRNO: Readonly<Record<string, StorageErrorCode>> = {
  ENOSPC: 'disk-full',
  EDQUOT: 'disk-full',
  EROFS: 'not-writable',
  EACCES: 'not-writable',
  EPERM: 'not-writable',
};

const ADVICE: Readonly<Partial<Record<StorageErrorCode, string>>> = {
  'disk-full': 'Free some disk space and restart. No acknowledged data was lost.',
  'not-writable': 'The directory must be writable by this process.',
  io: 'The state of the disk is unknown, so the voter stopped and will reopen its storage. Check the disk.',
};

/** `operation` prefixes the message, for example `cannot write the Raft log`. */
export function translateError(error: unknown, operation: string): StorageError {
  if (error instanceof StorageError) return error;
  const { code: errno = '', message } = error as NodeJS.ErrnoException;
  const code = CODES_BY_ERRNO[errno] ?? 'io';
  return new StorageError(code, `${operation}: ${message}. ${ADVICE[code]}`, error);
}
