-- Appends entries to the log, each once, and drops the oldest entries beyond the limits of age and size. Redis checks
-- `maxmemory` only for the first write of a script, so that write is an entry.
--
-- Nodes of different releases run their own version of this script on the same keys, so the data in them must keep its
-- form. `log` has one entry per id `OFFSET-0`, without gaps; log.rs reads it and the field `offset` of `state`.
--
-- The entries follow the arguments below, and each has a key after the keys below. While that key exists, the same entry
-- is not appended again. Any further keys are of earlier entries that nobody repeats.
--
-- Returns the time in milliseconds, and for each entry that it has handled 1, or 0 for a duplicate. After `deadline`,
-- it changes nothing.
local state, log, index = KEYS[1], KEYS[2], KEYS[3]
local deadline, max_age, max_bytes, window = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3]), ARGV[4]
-- This many entries at the start may exceed `maxmemory`, because nodes need them to start or to trim the log.
local freeing = tonumber(ARGV[5])
local KEYS_BEFORE, ARGUMENTS_BEFORE = 3, 5
local count = #ARGV - ARGUMENTS_BEFORE

local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
if now > deadline then
  return { now, {} }
end
if redis.call('EXISTS', state) == 0 then
  -- Redis has lost the state, for example by eviction. Start a new log.
  redis.call('DEL', log, index)
end

local newest = redis.call('HMGET', state, 'offset', 'bytes')
local offset, bytes = tonumber(newest[1]) or 0, tonumber(newest[2]) or 0
local bytes_before = bytes

-- Looks at the `most` oldest entries, and returns whether the log is within its limits. The newest entry always
-- stays: nodes recognise the log by it.
local function trim(most)
  local oldest, fits = '0-0', false
  for _, item in ipairs(redis.call('XRANGE', index, '-', '+', 'COUNT', most)) do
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

local results, refusal = {}, nil
for number = 1, count do
  local key, entry, id = KEYS[KEYS_BEFORE + number], ARGV[ARGUMENTS_BEFORE + number], (offset + 1) .. '-0'
  if refusal and number > freeing then
    break
  elseif redis.call('EXISTS', key) == 1 then
    results[number] = 0
  else
    local added = redis.pcall('XADD', log, id, 'entry', entry)
    if type(added) == 'table' then
      refusal = added
      -- This makes space for the node's next attempt. It is also a write, after which Redis accepts the entry.
      trim(1000)
      if number > freeing then
        break
      end
      redis.call('XADD', log, id, 'entry', entry)
    end
    -- The index has the time of each entry, and the number of bytes before it. It shows what to drop without reading
    -- entries.
    redis.call('XADD', index, id, 'time', now, 'bytes', bytes)
    offset = offset + 1
    bytes = bytes + #entry
    redis.call('HSET', state, 'offset', offset, 'bytes', bytes)
    redis.call('SET', key, 1, 'PX', window)
    results[number] = 1
  end
end
for number = KEYS_BEFORE + count + 1, #KEYS do
  redis.call('DEL', KEYS[number])
end
-- A large entry may have to replace thousands of small ones.
if not trim(32) then
  trim(count + math.floor((bytes - bytes_before) / 64))
end
return #results == 0 and refusal or { now, results }
