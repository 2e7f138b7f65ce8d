-- The fast path for the most common call, which only adds hits to epoch-aligned fixed windows. The script takes the
-- keys and arguments of charge.lua and has the same effect, at half the cost per call, because it creates no closures
-- and matches no patterns. The call must have a deadline and a call number, and use the exact key format. It may
-- contain runs (the merged charges of one counter), but no vectors (charges that must be evaluated together).
--
-- Reply  Two MessagePack values in one string: the previous text of the sequence key, and an array of the Redis time,
--        the status and the count before each run. If a counter failed, the reply is an array of that string and the
--        error texts.

local ARGV, keys, pcall, type, sub = ARGV, KEYS, redis.pcall, type, string.sub
-- In the first LEFTOVER_MS of a window, the script deletes counters left over from the previous window. It also checks
-- the TTL of one sampled counter and of those above a limit. charge.lua explains these constants.
local COUNT_MAX, LEFTOVER_MS, REPAIR_SAMPLE_MIN, SEQUENCE_SECONDS = 9007199254740991, 3, 16, '600'
-- The length of one call number, and of the 7 earlier numbers in the sequence key with spaces between them.
local NUMBER_LENGTH, OLDER_LENGTH = 15, 111

local time = pcall('TIME')
local now, micros
if time.err then
  now = ARGV[#keys == 1 and #ARGV - 1 - ARGV[#ARGV] or #ARGV] + 0
  micros = now
else
  micros = time[2] + 0
  now = time[1] * 1000 + (micros - micros % 1000) / 1000
end
local sequenceKey, sequence = keys[1], ARGV[2]
local history = redis.call('GET', sequenceKey) or ''
if now > ARGV[1] + 0 then return cmsgpack.pack(history, { now, 1 }) end
local older = ''
if history ~= '' then
  if sequence + 0 <= sub(history, 1, NUMBER_LENGTH) + 0 then return cmsgpack.pack(history, { now, 2 }) end
  older = ' ' .. sub(history, 1, OLDER_LENGTH)
end
local stored = pcall('SET', sequenceKey, sequence .. older, 'EX', SEQUENCE_SECONDS)
local sequenceError = stored.err and stored

local keyIndex, runs = 1, #keys - 1
-- A call for a whole Redis Cluster node declares only the sequence key. Its counter keys are at the end of ARGV.
local isNodeCall = runs == 0
if isNodeCall then
  runs = ARGV[#ARGV] + 0
  keys, keyIndex = ARGV, #ARGV - 1 - runs
end
local repairIndex = keyIndex + 1 + micros % (runs < REPAIR_SAMPLE_MIN and REPAIR_SAMPLE_MIN or runs)
local reply, replyIndex, errors = { now, sequenceError and 3 or 0, 0 }, 2, nil
local argIndex = 4 + 3 * ARGV[4]
for section = 5, argIndex, 3 do
  local length, capacity, expiry = ARGV[section] * 1000, ARGV[section + 2] + 0, nil
  local elapsed = now % length
  for _ = 1, ARGV[section + 1] + 0 do
    keyIndex, argIndex, replyIndex = keyIndex + 1, argIndex + 1, replyIndex + 1
    local key, text = keys[keyIndex], ARGV[argIndex]
    local hits = text == '1' and 1 or text + 0
    -- If a command fails, `result` holds its error (a table), and the counter's remaining steps are skipped.
    local result, before = sequenceError, nil
    if not result and elapsed < LEFTOVER_MS then
      result = pcall('PTTL', key)
      result = result == 0 and pcall('DEL', key) or result
      if type(result) ~= 'table' then result = nil end
    end
    result = result or pcall('INCRBY', key, text)
    if type(result) == 'number' then
      before = result - hits
      local needsExpiry = before == 0
      if before < 0 or result > COUNT_MAX then
        before = math.max(0, math.min(redis.call('DECRBY', key, text), COUNT_MAX))
        redis.call('SET', key, string.format('%.0f', math.min(before + hits, COUNT_MAX)))
        needsExpiry = true
      elseif not needsExpiry and (result > capacity or keyIndex == repairIndex) then
        local ttl = pcall('PTTL', key)
        needsExpiry = ttl == -1 or type(ttl) == 'number' and ttl > length
        if needsExpiry and ttl > 2 * length and not pcall('SET', key, text).err then before = 0 end
      end
      if needsExpiry then
        expiry = expiry or string.format('%.0f', (time.err and 0 or now) - elapsed + length)
        result = pcall(time.err and 'PEXPIRE' or 'PEXPIREAT', key, expiry)
        -- A counter without an expiry would stay over its limit forever, so the addition is undone.
        if type(result) == 'table' then
          if before > 0 or type(pcall('DEL', key)) == 'table' then pcall('DECRBY', key, text) end
          before = nil
        end
      end
    end
    if not before then
      errors = errors or {}
      local number, message = 1, result.err or 'ERR unknown'
      while errors[number] and errors[number] ~= message do number = number + 1 end
      errors[number], before = message, -number
    end
    reply[replyIndex] = before
  end
end

if errors then
  table.insert(errors, 1, cmsgpack.pack(history, reply))
  return errors
end
if isNodeCall then pcall('SET', sequenceKey, sub(sequence, 1, -2) .. '0' .. older, 'KEEPTTL') end
return cmsgpack.pack(history, reply)
