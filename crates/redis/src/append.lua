-- Appends an entry to the log once, and drops the oldest entries beyond the limits of age and size. The entry is
-- written first: if Redis is out of memory, that fails, and nothing has changed.
--
-- Nodes of different releases run their own version of this script on the same keys, so the data in them must keep its
-- form. `log` has one entry per id `OFFSET-0`, without gaps; log.rs reads it and the field `offset` of `state`. While
-- `id` exists, the same entry is not appended again.
--
-- Returns the time, in milliseconds. After `deadline`, it does nothing else.
local id, state, log, index = KEYS[1], KEYS[2], KEYS[3], KEYS[4]
local entry, max_age, max_bytes, window = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3]), ARGV[4]
local deadline = tonumber(ARGV[5])

local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
if now > deadline or redis.call('EXISTS', id) == 1 then
  return now
end
if redis.call('EXISTS', state) == 0 then
  -- Redis has lost the state, for example by eviction. Start a new log.
  redis.call('DEL', log, index)
end

local newest = redis.call('HMGET', state, 'offset', 'bytes')
local offset, bytes = (tonumber(newest[1]) or 0) + 1, tonumber(newest[2]) or 0

redis.call('XADD', log, offset .. '-0', 'entry', entry)
-- The index has the time of each entry, and the number of bytes before it. It shows what to drop without reading
-- entries.
redis.call('XADD', index, offset .. '-0', 'time', now, 'bytes', bytes)
bytes = bytes + #entry
redis.call('HSET', state, 'offset', offset, 'bytes', bytes)
redis.call('SET', id, 1, 'PX', window)

local oldest
for _, item in ipairs(redis.call('XRANGE', index, '-', '+', 'COUNT', 32)) do
  oldest = item[1]
  if now - item[2][2] <= max_age and bytes - item[2][4] <= max_bytes then
    break
  end
end
redis.call('XTRIM', log, 'MINID', oldest)
redis.call('XTRIM', index, 'MINID', oldest)
return now
