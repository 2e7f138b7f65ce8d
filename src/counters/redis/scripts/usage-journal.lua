-- Applies one process's report to the usage journal. usage/journal.ts describes the hash, and usage/journal-writer.ts the
-- report.
--
-- KEYS   The journal.
-- ARGV   The report as JSON. Without a report, the script only returns the server's run ID.
-- Reply  The new state as JSON, or nil if the journal is missing and the report does not say how to create it.

-- Far more than 366 billing days with 100 periods each need. Clients can create scopes if a rule accepts any entry key.
local FIELDS_MAX = 50000
local SWEEP_COUNT = 100

local info = redis.pcall('INFO', 'server')
local runId = type(info) == 'string' and string.match(info, 'run_id:(%w+)') or ''
if not ARGV[1] then return runId end

local key, report = KEYS[1], cjson.decode(ARGV[1])
local time = redis.pcall('TIME')
local now = time.err and report.now or time[1] * 1000 + math.floor(time[2] / 1000)

-- cjson would round the numbers to 14 digits.
local function write(field, record)
  redis.call('HSET', key, field, string.format('[%.0f,%.0f,%.0f,%.0f]', unpack(record)))
end

local function read(field)
  local text = redis.call('HGET', key, field)
  return text and cjson.decode(text)
end

local function merge(field, from, to, hits, expiresAt)
  local old = read(field)
  if not old and redis.call('HLEN', key) >= FIELDS_MAX then
    field, hits = 'unverified full', 0
    old = read(field)
  end
  old = old or { from, to, 0, 0 }
  write(field, { math.min(old[1], from), math.max(old[2], to), old[3] + hits, math.max(old[4], expiresAt) })
end

local function mergeAll(state, records)
  for _, entry in ipairs(records) do
    merge(entry[1], unpack(entry[2]))
    state.hits = state.hits + entry[2][3]
  end
end

-- `known` is the state that the process received last. It shows what a restart or a failover has lost.
local state, known = read('state'), report.known
local newEpoch = report.process .. '/' .. report.sequence
-- Processes with different limits can share the journal, so a gap is kept for the longest retention of any of them.
local retentionMs = math.max(report.retentionMs, state and state.retentionMs or 0)
local retainedUntil = now + retentionMs
if not state then
  if not known and not report.inherited then return nil end
  state = { origin = newEpoch, epoch = newEpoch, startedAt = now, since = now, at = now, hits = 0, cursor = '0' }
elseif state.runId ~= runId or known and known.epoch == state.epoch and known.hits > state.hits then
  state.restored = { epoch = state.epoch, at = state.at, hits = state.hits }
  state.epoch, state.startedAt, state.cursor = newEpoch, now, '0'
  merge('redis_restarted ' .. newEpoch, state.at, now, 0, retainedUntil)
end

-- Another process may have created the journal while this one was looking for the usage of an earlier release.
if state.since > 0 and #(report.inherited or {}) > 0 then
  state.since = 0
  mergeAll(state, report.inherited)
end

if known and known.epoch ~= state.epoch then
  local restored, field = state.restored, 'data_loss ' .. state.epoch
  local isIntact = restored and restored.epoch == known.epoch and restored.hits >= known.hits
  local lost = restored and known.origin == state.origin and known.hits - restored.hits
  if not lost or lost > 0 then
    -- Every process reports the same loss, so the largest figure counts.
    local noted = (read(field) or {})[3] or 0
    merge(field, restored and restored.at or known.since, state.startedAt, math.max((lost or 0) - noted, 0), retainedUntil)
  end
  if not restored then state.since = math.min(state.since, known.since) end
  if isIntact or read(field) then redis.call('HDEL', key, 'redis_restarted ' .. state.epoch) end
end

-- A report is repeated if its reply was lost.
local ownField = 'process ' .. report.process
local own = read(ownField) or { known and known.at or now, now, 0 }
write(ownField, { report.isFlushed and now or own[1], now, math.max(own[3], report.sequence), 0 })
if report.sequence > own[3] then mergeAll(state, report.records) end
if report.isLast and report.isFlushed then redis.call('HDEL', key, ownField) end

-- Once a second, one process sweeps a part of the hash.
if math.floor(now / 1000) ~= math.floor(state.at / 1000) then
  local page = redis.call('HSCAN', key, state.cursor, 'COUNT', SWEEP_COUNT)
  state.cursor = page[1]
  for index = 1, #page[2], 2 do
    local field = page[2][index]
    local from, to, count, expiresAt = unpack(cjson.decode(page[2][index + 1]))
    if expiresAt == 0 then
      if now - to > report.silenceMsMax then
        -- Adding the field again subjects it to FIELDS_MAX.
        redis.call('HDEL', key, field)
        merge(field, from, now, count, retainedUntil)
      end
    elseif field ~= 'state' and expiresAt <= now then
      redis.call('HDEL', key, field)
    end
  end
end

state.runId, state.at, state.retentionMs = runId, now, retentionMs
local text = cjson.encode(state)
redis.call('HSET', key, 'state', text)
return text
