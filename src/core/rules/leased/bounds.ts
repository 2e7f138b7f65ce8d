/**
 * Size limits of the quota ledger. A session is one run of a replica, and a resource is a leased counter. The limits
 * are not configurable, because every voter must reject the same commands. At these limits, the ledger encodes to less
 * than 16 MiB, and a usage report to less than 64 KiB.
 */

/** Twice the largest supported number of replicas, because a restarted replica briefly has two sessions. */
export const SESSIONS_MAX = 1024;
/** Maximum number of leased counter keys. */
export const RESOURCES_MAX = 4096;
/** Enough for 128 replicas with 1,024 shares each. */
export const SHARES_MAX = 131_072;
/** Limits the size of a lease response, which lists all of the session's shares. */
export const SHARES_PER_SESSION_MAX = 1024;
/** With more sessions, the leader assigns no places, because it cannot give each session a share of every counter. */
export const ROSTER_SESSIONS_MAX = SHARES_MAX / SHARES_PER_SESSION_MAX;
/** The counters that a group with Redis leases. The rest of a session's shares are for counters that a reload names. */
export const PLACES_MAX = 1000;
/** Maximum number of counters in one usage report. Further counters wait for the next report. */
export const REPORT_ITEMS_MAX = 100;
/** Maximum UTF-8 length of a counter key or instance name. Longer keys are not leased. */
export const NAME_BYTES_MAX = 512;

const utf8 = new TextEncoder();

/** Whether the text is non-empty, fits in NAME_BYTES_MAX, and has no lone surrogates, which UTF-8 cannot encode. */
export function isValidName(text: string): boolean {
  if (text === '' || text.length > NAME_BYTES_MAX || !text.isWellFormed()) return false;
  return utf8.encode(text).length <= NAME_BYTES_MAX;
}
