/**
 * Classifies errors by the rows of redis-error-rows.ts. Error replies match by their longest prefix. Connection errors
 * match by their system, TLS or ioredis code.
 */
import type { StoreFailure } from '../../limiter/counter-store.ts';
import {
  CONNECTION_ERRORS,
  REPLY_ERRORS,
  type RedisErrorRow,
  UNKNOWN_REPLY,
} from './redis-error-rows.ts';

const CONNECTION_LOST_ROW = CONNECTION_ERRORS.at(-1) as RedisErrorRow;

const ROWS_BY_FIRST_WORD = indexByFirstWord();

function indexByFirstWord(): ReadonlyMap<string, readonly [prefix: string, row: RedisErrorRow][]> {
  const map = new Map<string, [string, RedisErrorRow][]>();
  const prefixes = REPLY_ERRORS.flatMap((row) =>
    row.prefixes.map((prefix) => [prefix, row] as const),
  );
  for (const [prefix, row] of prefixes.toSorted(([a], [b]) => b.length - a.length)) {
    const word = getFirstWord(prefix);
    map.getOrInsertComputed(word, () => []).push([prefix, row]);
  }
  return map;
}

function getFirstWord(text: string): string {
  const end = text.indexOf(' ');
  return end < 0 ? text : text.slice(0, end);
}

/** The prefix that Redis up to 6.2 adds to the error of a command inside a script. */
const SCRIPT_PREFIX =
  /^(?:ERR Error running script \(call to \w+\): )?(?:@?user_script: ?\d+: )+-?/;

function stripScriptPrefix(text: string): string {
  const stripped = text.replace(SCRIPT_PREFIX, '');
  // Redis up to 6.2 also omits the error code if it is ERR.
  return stripped === text || /^[A-Z]{2,}(?: |$)/.test(stripped) ? stripped : `ERR ${stripped}`;
}

export function classifyReplyError(message: string): RedisErrorRow {
  const text = stripScriptPrefix(message);
  const rows = ROWS_BY_FIRST_WORD.get(getFirstWord(text)) ?? [];
  return rows.find(([prefix]) => text.startsWith(prefix))?.[1] ?? UNKNOWN_REPLY;
}

/** Like `classifyReplyError`, but with the advice for Sentinels. */
export function classifySentinelError(text: string): RedisErrorRow {
  const row = classifyReplyError(text);
  return { ...row, advice: row.sentinelAdvice ?? row.advice };
}

/** Returns true for an error reply from Redis, as opposed to a connection error. */
export function isReplyError(error: unknown): error is Error {
  return error instanceof Error && error.name === 'ReplyError';
}

export function classifyConnectionError(error: unknown): RedisErrorRow {
  const code = getErrorCode(error);
  const matchesCode = ({ prefixes }: RedisErrorRow) =>
    prefixes.some((prefix) => code.startsWith(prefix));
  return code === ''
    ? CONNECTION_LOST_ROW
    : (CONNECTION_ERRORS.find(matchesCode) ?? CONNECTION_LOST_ROW);
}

/** The ioredis messages for invalid RESP and for an unsolicited reply. */
const PROTOCOL_ERROR = /^(?:Unknown RESP type|Expected CRLF|Command queue state error)/;

/** ioredis sets no code for socket timeouts and protocol errors, so this supplies one. */
function getErrorCode(error: unknown): string {
  if (!(error instanceof Error)) return '';
  if (PROTOCOL_ERROR.test(error.message)) return 'PARSER';
  if (error.message.startsWith('Socket timeout')) return 'SOCKET_TIMEOUT';
  const { code } = error as NodeJS.ErrnoException;
  return typeof code === 'string' ? code : '';
}

export function isRedirection(text: string): boolean {
  return /^(?:MOVED|ASK|TRYAGAIN) /.test(text);
}

export function isRedirectionFailure({ text }: StoreFailure): boolean {
  return /^redis: (?:MOVED|ASK|TRYAGAIN) /.test(text);
}

/**
 * Returns true if a script used a key whose hash slot the cluster node does not serve. Servers word the rest of the
 * error differently.
 */
export function isSlotRefusal(text: string): boolean {
  return text.includes('non local key') || text.includes('slot not served');
}

/** Returns true if a command failed after the script had started. */
export function isFromScript(text: string): boolean {
  return text.includes('@user_script');
}

export function toStoreFailure(text: string): StoreFailure {
  return { code: classifyReplyError(text).code, text: `redis: ${text}` };
}

/** The reverse of `toStoreFailure`. A failure that is not an error reply matches no row. */
export function classifyFailure({ text }: StoreFailure): RedisErrorRow {
  return classifyReplyError(text.replace(/^redis: /, ''));
}

/** The failure of a whole call. */
export interface CallFailure extends StoreFailure {
  /** True if the call may still have been applied. */
  readonly isLost?: boolean;
}

/** `isProxied` means that the address is a proxy, so the error may concern only one of the servers behind it. */
export function toCallFailure(text: string, isProxied: boolean): CallFailure {
  const failure = toStoreFailure(text);
  if (!isProxied) return failure;
  return {
    ...failure,
    isSingleServer: isProxied,
    isLost: classifyReplyError(text).isLost === true,
  };
}
