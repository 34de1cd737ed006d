-- Appends an entry to the log once, and drops the oldest entries beyond the limits of age and size. The entry is
-- written first: if Redis is out of memory, that fails, and the script only drops entries.
--
-- Nodes of different releases run their own version of this script on the same keys, so the data in them must keep its
-- form. `log` has one entry per id `OFFSET-0`, without gaps; log.rs reads it and the field `offset` of `state`. While
-- `id` exists, the same entry is not appended again.
--
-- Returns the time, in milliseconds, and 1 if it has appended the entry. After `deadline`, it changes nothing.
local id, state, log, index = KEYS[1], KEYS[2], KEYS[3], KEYS[4]
local entry, max_age, max_bytes, window = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3]), ARGV[4]
local deadline = tonumber(ARGV[5])

local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
if now > deadline or redis.call('EXISTS', id) == 1 then
  return { now, 0 }
end
if redis.call('EXISTS', state) == 0 then
  -- Redis has lost the state, for example by eviction. Start a new log.
  redis.call('DEL', log, index)
end

local newest = redis.call('HMGET', state, 'offset', 'bytes')
local offset, bytes = (tonumber(newest[1]) or 0) + 1, tonumber(newest[2]) or 0

-- Looks at the `count` oldest entries, and returns whether the log is within its limits. The newest entry always
-- stays: nodes recognise the log by it.
local function trim(count)
  local oldest, fits = '0-0', false
  for _, item in ipairs(redis.call('XRANGE', index, '-', '+', 'COUNT', count)) do
    oldest = item[1]
    fits = now - item[2][2] <= max_age and bytes - item[2][4] <= max_bytes
    if fits then
      break
    end
  end
  redis.call('XTRIM', log, 'MINID', oldest)
  redis.call('XTRIM', index, 'MINID', oldest)
  return fits
end

local added = redis.pcall('XADD', log, offset .. '-0', 'entry', entry)
if type(added) == 'table' then
  -- Make space for the node's next attempt. To trim first would defeat `maxmemory`, which Redis checks only for the
  -- first write of a script.
  trim(1000)
  return added
end
-- The index has the time of each entry, and the number of bytes before it. It shows what to drop without reading
-- entries.
redis.call('XADD', index, offset .. '-0', 'time', now, 'bytes', bytes)
bytes = bytes + #entry
redis.call('HSET', state, 'offset', offset, 'bytes', bytes)
redis.call('SET', id, 1, 'PX', window)
-- A large entry may have to replace thousands of small ones.
if not trim(32) and #entry > 2048 then
  trim(math.floor(#entry / 64))
end
return { now, 1 }
