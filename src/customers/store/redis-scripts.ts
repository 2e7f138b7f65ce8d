/**
 * The Lua scripts that read the latest state of the customer records and change them (see redis-layout.ts). Each does a
 * bounded amount of work. A large change fills two temporary hashes, the `next` ones, which then replace the current
 * hashes.
 *
 * KEYS: records, details, stream, history, lock, next records, next details, and the two intent streams.
 * ARGV of the writing scripts starts with: the caller's ID, the caller's time, and the expected ID and stamp of the
 * last stream entry.
 */

import type { DurationMs } from '../../core/time.ts';
import { INTENTS_MAX } from './intent-log.ts';

/**
 * How long the change stream keeps its entries. A replica that falls further behind reloads all records. The time must
 * exceed that of a reload, because the replica then needs the entries that were added in the meantime.
 */
export const STREAM_RETENTION_MS: DurationMs = 120_000;
/** Caps the stream even if its entries do not age, as after the Redis clock was set back. */
const STREAM_ENTRIES_MAX = 100_000;
/** XADD can trim by age or by length, but not both. One in this many entries trims by length. */
const ENTRIES_PER_LENGTH_TRIM = 100;
export const HISTORY_ENTRIES_MAX = 10_000;
/** A lock that is not renewed for this long can be taken over. */
export const LOCK_MS: DurationMs = 10_000;

/** DEL blocks Redis while it frees a large hash, so it is used only if an ACL denies UNLINK. */
export const DROP_LUA = `local function drop(...)
  if type(redis.pcall('UNLINK', ...)) ~= 'number' then redis.call('DEL', ...) end
end`;

const LAST_LUA = `local last = redis.call('XREVRANGE', KEYS[3], '+', '-', 'COUNT', 1)[1] or { '', {} }`;

/** Some managed services reject TIME in scripts. The caller's time then stands in. */
const TIME_LUA = `local time = redis.pcall('TIME')
if not time[1] then time = { math.floor(ARGV[2] / 1000), ARGV[2] % 1000 * 1000 } end`;

const LOCK_LUA = `${DROP_LUA}
local owner, expiry = string.match(redis.call('GET', KEYS[5]) or '', '(%S+) (%d+)')
local isLocked = owner and owner ~= ARGV[1] and tonumber(expiry) > tonumber(ARGV[2])
local function renew()
  redis.call('SET', KEYS[5], ARGV[1] .. string.format(' %.0f', ARGV[2] + ${LOCK_MS}))
end`;

const GUARD_LUA = `${LOCK_LUA}
${LAST_LUA}
if isLocked then return 'locked' end
if last[1] ~= ARGV[3] or (last[2][10] or '') ~= ARGV[4] then return 'moved' end`;

/**
 * ARGV[5] to ARGV[10]: the epoch, entry number, changes (`news`), details, stamp, and the history notes and
 * intents. The newest expired entry is kept too, because it is the position of a replica that has read nothing since.
 */
const APPEND_LUA = `local function append(detailCount)
  local expiredMs = math.max(0, tonumber(string.match(last[1], '%d+') or 0) - ${STREAM_RETENTION_MS})
  local oldest = redis.call('XREVRANGE', KEYS[3], string.format('%.0f', expiredMs), '-', 'COUNT', 1)[1]
  local trimBy, threshold = 'MAXLEN', ${STREAM_ENTRIES_MAX}
  if oldest and ARGV[6] % ${ENTRIES_PER_LENGTH_TRIM} ~= 0 then trimBy, threshold = 'MINID', oldest[1] end
  local id = redis.call('XADD', KEYS[3], trimBy, '~', threshold, '*', 'life', ARGV[5], 'number', ARGV[6],
    'news', ARGV[7], 'details', ARGV[8], 'stamp', ARGV[9], 'detailCount', detailCount)
  local notes, intents = unpack(cjson.decode(ARGV[10]))
  for _, intent in ipairs(intents) do
    redis.call('XADD', KEYS[8 + intent[1]], 'MAXLEN', '~', ${INTENTS_MAX}, '*', 'intent', intent[2])
  end
  for _, note in ipairs(notes) do
    redis.call('XADD', KEYS[4], 'MAXLEN', '~', ${HISTORY_ENTRIES_MAX}, '*', 'domain', note[1], 'descriptor', note[2], 'text', note[3])
  end
  return { id, detailCount }
end`;

/**
 * Returns the last entry without its changes, the sizes of both hashes, the lock, the time, and the intents that follow
 * the stream IDs in ARGV[3] and ARGV[4]. If a stream no longer has that ID, all its intents are returned.
 */
export const READ_HEAD_SCRIPT = `${LAST_LUA}
${TIME_LUA}
if last[2][6] then last[2][6] = '[]' end
if last[2][8] then last[2][8] = '[]' end
local function readIntents(key, id)
  local isKnown = id ~= '' and redis.call('XRANGE', key, id, id)[1]
  return redis.call('XRANGE', key, isKnown and '(' .. id or '-', '+')
end
return { last, redis.call('HLEN', KEYS[1]), redis.call('HLEN', KEYS[2]), redis.call('GET', KEYS[5]) or '',
  time, { readIntents(KEYS[8], ARGV[3]), readIntents(KEYS[9], ARGV[4]) } }`;

/** Trims the stream as a write would, because no write may come. An ACL may deny XTRIM. */
export const TRIM_SCRIPT = `${TIME_LUA}
local expiredMs = time[1] * 1000 - ${STREAM_RETENTION_MS}
local oldest = redis.call('XREVRANGE', KEYS[3], string.format('%.0f', expiredMs), '-', 'COUNT', 1)[1]
if oldest then redis.pcall('XTRIM', KEYS[3], 'MINID', '~', oldest[1]) end
return {}`;

export const LOCK_SCRIPT = `${LOCK_LUA}
if isLocked then return 'locked' end
drop(KEYS[6], KEYS[7])
renew()
return {}`;

/** Releases the caller's lock or an expired one. */
export const UNLOCK_SCRIPT = `${LOCK_LUA}
if not isLocked then drop(KEYS[5], KEYS[6], KEYS[7]) end
return {}`;

/**
 * Changes records in place. ARGV[11] and ARGV[12]: the expected sizes of both hashes. The rest are triples: name,
 * records value, details value. The stream entry is appended first, so that nothing changes if Redis is full or an ACL
 * denies XADD.
 */
export const PATCH_SCRIPT = `${GUARD_LUA}
${APPEND_LUA}
local detailCount = redis.call('HLEN', KEYS[2])
if redis.call('HLEN', KEYS[1]) ~= tonumber(ARGV[11]) or detailCount ~= tonumber(ARGV[12]) then return 'moved' end
for at = 13, #ARGV, 3 do
  if redis.call('HGET', KEYS[2], ARGV[at]) then detailCount = detailCount - 1 end
  if ARGV[at + 2] ~= '' then detailCount = detailCount + 1 end
end
local reply = append(detailCount)
for at = 13, #ARGV, 3 do
  for hash = 1, 2 do
    local value = ARGV[at + hash]
    if value == '' then redis.call('HDEL', KEYS[hash], ARGV[at]) else redis.call('HSET', KEYS[hash], ARGV[at], value) end
  end
end
return reply`;

/** Adds records to the temporary hashes. The rest of ARGV are triples, as in PATCH_SCRIPT. */
export const STAGE_SCRIPT = `${GUARD_LUA}
if owner ~= ARGV[1] then return 'moved' end
renew()
for at = 5, #ARGV, 3 do
  redis.call('HSET', KEYS[6], ARGV[at], ARGV[at + 1])
  if ARGV[at + 2] ~= '' then redis.call('HSET', KEYS[7], ARGV[at], ARGV[at + 2]) end
end
return {}`;

/** Replaces both hashes with the temporary ones, if those have the sizes in ARGV[11] and ARGV[12]. */
export const SWAP_SCRIPT = `${GUARD_LUA}
${APPEND_LUA}
if owner ~= ARGV[1] then return 'moved' end
local sizes = { redis.call('HLEN', KEYS[6]), redis.call('HLEN', KEYS[7]) }
if sizes[1] ~= tonumber(ARGV[11]) or sizes[2] ~= tonumber(ARGV[12]) then return 'incomplete' end
-- This changes nothing, but fails if an ACL denies RENAME.
redis.call('RENAME', KEYS[5], KEYS[5])
local reply = append(sizes[2])
drop(KEYS[1], KEYS[2])
for hash = 1, 2 do
  if sizes[hash] > 0 then redis.call('RENAME', KEYS[5 + hash], KEYS[hash]) end
end
return reply`;
