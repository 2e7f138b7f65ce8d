-- Tests whether a cluster node lets a script read keys that are not in KEYS (node-calls.ts). It writes nothing.
--
-- KEYS   A key in one of the node's slots.
-- ARGV   A key in another slot of the node, and a key of another node.
-- Reply  The server section of INFO, or '' if INFO is not permitted. Then one item per argument: the error from
--        reading that key, or '' on success.

local function read(key)
  local value = redis.pcall('GET', key)
  return type(value) == 'table' and value.err or ''
end

local info = redis.pcall('INFO', 'server')
redis.call('GET', KEYS[1])
return { type(info) == 'string' and info or '', read(ARGV[1]), read(ARGV[2]) }
