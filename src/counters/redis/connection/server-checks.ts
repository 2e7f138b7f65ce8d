/**
 * Checks that a newly connected server can run scripts and has the right role. A server that fails a check is never
 * marked ready, so Weir reports it as unavailable instead of sending it calls that would all fail.
 */
import type { Redis } from 'ioredis';
import { classifyReplyError, isReplyError } from '../redis-errors.ts';

/** No primary was found, or the server is not one. Each `code` has a row in redis-error-rows.ts. */
export class WrongServerError extends Error {
  readonly code: 'NO_PRIMARY' | 'IS_SENTINEL';

  constructor(code: WrongServerError['code'], message: string) {
    super(message);
    this.code = code;
  }
}

/** The error classes (redis-error-rows.ts) that would fail every charge. Other errors may affect only some keys. */
const FATAL_ERROR_CLASSES: readonly string[] = ['noauth', 'unknown_command'];

/** Returns the reason why the server cannot run scripts, or null if it can. Never rejects. */
export async function checkScripting(redis: Redis): Promise<Error | null> {
  try {
    await redis.call('eval', ['return 1', 0]);
    return null;
  } catch (error) {
    if (!isReplyError(error)) return error as Error;
    const { name, code, isLost } = classifyReplyError(error.message);
    const isOutage = code === 'unavailable' && isLost !== true;
    if (!isOutage && !FATAL_ERROR_CLASSES.includes(name)) return null;
    return (name === 'unknown_command' ? await detectSentinel(redis) : null) ?? error;
  }
}

/** Returns null unless the server is a Sentinel. */
async function detectSentinel(redis: Redis): Promise<Error | null> {
  const reply = await fetchRole(redis).catch(() => null);
  if (reply?.role !== 'sentinel') return null;
  const [primaries] = reply.details;
  const names = Array.isArray(primaries) ? primaries.slice(0, LISTED_PRIMARIES_MAX).join(', ') : '';
  return new WrongServerError(
    'IS_SENTINEL',
    `the server is a Sentinel that monitors ${names || 'no primary'}`,
  );
}

const LISTED_PRIMARIES_MAX = 8;

/** Returns an error if the server is not a primary, otherwise null. Never rejects. */
export async function checkRole(redis: Redis): Promise<Error | null> {
  try {
    const { role } = await fetchRole(redis);
    if (role === 'master' || role === null) return null;
    return new WrongServerError('NO_PRIMARY', `the server is not a primary: its role is ${role}`);
  } catch (error) {
    return error as Error;
  }
}

export interface RoleReply {
  /** `master`, `slave` or `sentinel`, or null if the server has no ROLE command. */
  readonly role: string | null;
  readonly details: readonly unknown[];
}

export async function fetchRole(redis: Redis): Promise<RoleReply> {
  try {
    const reply = await redis.call('role', []);
    const [role, ...details]: unknown[] = Array.isArray(reply) ? reply : [];
    return { role: typeof role === 'string' ? role : 'unknown', details };
  } catch (error) {
    const isUnknown =
      isReplyError(error) && classifyReplyError(error.message).name === 'unknown_command';
    if (isUnknown) return { role: null, details: [] };
    throw error;
  }
}
