-- The concurrency limit, which mirrors requests-in-flight.ts. Hits are counted per time slice, and a slot is the number
-- of a slice. The interface differs from meters.lua in three ways. `requests` is the slot that a refund releases, or 0
-- for the oldest. The detail value is the slot of the added hits, or 0 if none were added. `times` is 0 or 1.

local SLICES = 20
-- Redis starts a TTL slightly before the script's `now`, so a key could expire early.
local TTL_MARGIN_MS = 1000
local floor, max, min = math.floor, math.max, math.min

-- The value is a MessagePack array: the number of the latest slice, then the hits of each slice from the newest to the
-- oldest nonempty one. Returns nil for any other value.
local function unpackList(value)
  if not value then return {} end
  local isValid, list = pcall(cmsgpack.unpack, value)
  if not isValid or type(list) ~= 'table' or #list == 0 then return nil end
  for index = 1, #list do
    if type(list[index]) ~= 'number' then return nil end
  end
  return list
end

-- Returns the list shifted to `slice`, and its total hits.
local function advance(stored, slice)
  local elapsed = slice - (stored[1] or slice)
  if elapsed < 0 and elapsed >= -SLICES then slice, elapsed = stored[1], 0 end
  elapsed = max(0, elapsed)
  local current, count = { slice }, 0
  for age = 0, SLICES do
    local sliceHits = age >= elapsed and stored[2 + age - elapsed] or 0
    current[2 + age], count = sliceHits, count + sliceHits
  end
  return current, count
end

local function releaseSlice(current, age, hits)
  local sliceHits = age >= 0 and current[2 + age] or 0
  local taken = min(hits, sliceHits)
  if taken > 0 then current[2 + age] = sliceHits - taken end
  return taken
end

local function release(current, slot, hits)
  if slot > 0 then return releaseSlice(current, current[1] - slot, hits) end
  local taken = 0
  for age = SLICES, 0, -1 do taken = taken + releaseSlice(current, age, hits - taken) end
  return taken
end

return function(value, meter, hits, times, now)
  local stored = unpackList(value)
  if not stored then return nil end
  local sliceMs = meter.length / SLICES
  local current, before = advance(stored, floor(now / sliceMs))
  local after, slot, isOver = before, 0, false
  if times > 0 and hits > 0 then
    after = before + hits
    isOver = after > meter.capacity
    if not isOver then current[2], slot = current[2] + hits, current[1] end
  elseif times > 0 and hits < 0 then
    after = before - release(current, meter.requests, -hits)
  end
  -- After the clock is set far back, even an unchanged count is written. Otherwise slots would stay taken too long.
  if (isOver or after == before) and (stored[1] or 0) <= current[1] then return before, after, 0 end
  while current[#current] == 0 do current[#current] = nil end
  return before, after, slot, #current > 1 and cmsgpack.pack(current) or '', nil, meter.length + sliceMs + TTL_MARGIN_MS
end
