-- Atomically appends events to a stream, in order.
--
-- KEYS  the stream, and the fence: a key that holds the highest Raft term in which a leader has written.
-- ARGV  1        the approximate maximum length of the stream
--       2        the number of entries
--       then     per entry: the leader's term or '', a count V, and V alternating names and values
-- Reply the number of entries dropped because a leader of a later term has written.
-- Cost  one XADD per entry. Entries with a term add one GET, and one SET per new term.
--
-- The fence never expires, because an old leader can return after a long partition. Terms are integers far below 2^53.
-- A non-numeric fence counts as 0.

local maxLength, count = ARGV[1], tonumber(ARGV[2])
local fence
local skipped = 0
local argIndex = 2

for _ = 1, count do
  local term, values = ARGV[argIndex + 1], tonumber(ARGV[argIndex + 2])
  local isFenced = false
  if term ~= '' then
    fence = fence or tonumber(redis.call('GET', KEYS[2]) or 0) or 0
    local number = tonumber(term)
    if number < fence then
      isFenced = true
      skipped = skipped + 1
    elseif number > fence then
      fence = number
      redis.call('SET', KEYS[2], term)
    end
  end
  if not isFenced then
    redis.call('XADD', KEYS[1], 'MAXLEN', '~', maxLength, '*', unpack(ARGV, argIndex + 3, argIndex + 2 + values))
  end
  argIndex = argIndex + 2 + values
end

return skipped
