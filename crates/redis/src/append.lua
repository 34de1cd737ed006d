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
local deadline, max_age, max_bytes, window = tonumber(ARGV[1]), ARGV[2], tonumber(ARGV[3]), ARGV[4]
-- This many entries at the start may exceed `maxmemory`, because nodes need them to start or to trim the log.
local freeing = tonumber(ARGV[5])
-- Trimming costs more than appending. So the script trims only if the node asks for it, or the log has grown by a step.
local must_trim = ARGV[6] == '1'
local step_bytes = math.min(16384, 1 + max_bytes / 256)
-- The size limit spares the entries from this offset on.
local keep_from = tonumber(ARGV[7])
local KEYS_BEFORE, ARGUMENTS_BEFORE = 3, 7
local count = #ARGV - ARGUMENTS_BEFORE

-- Redis formats a Lua number slowly, so commands get strings where that is possible.
local time = redis.call('TIME')
local now_text = time[1] .. string.sub('00000' .. time[2], -6, -4)
local now = tonumber(now_text)
if now > deadline then
  return { now, {} }
end
local newest = redis.call('HMGET', state, 'offset', 'bytes')
if not newest[1] then
  -- Redis has lost the state, for example by eviction. Start a new log.
  redis.call('DEL', log, index)
end
local offset, bytes = newest[1] or '0', newest[2] or '0'
local added_bytes = 0

-- Drops the entries beyond the limits, but not many more than `most`. The newest entry always stays: nodes recognise
-- the log by it.
local function trim(most)
  local min_time, min_bytes = now - max_age, bytes - max_bytes
  local oldest, fits, seen = '0-0', false, 0
  repeat
    local items = redis.call('XRANGE', index, '(' .. oldest, '+', 'COUNT', math.min(seen + 2, 16))
    for _, item in ipairs(items) do
      oldest = item[1]
      local has_space = tonumber(item[2][4]) >= min_bytes or tonumber(string.sub(oldest, 1, -3)) >= keep_from
      fits = has_space and tonumber(item[2][2]) >= min_time
      if fits then
        break
      end
    end
    seen = seen + #items
  until fits or #items == 0 or seen >= most
  redis.call('XTRIM', log, 'MINID', oldest)
  redis.call('XTRIM', index, 'MINID', oldest)
end

local results, refusal = {}, nil
for number = 1, count do
  local key, entry = KEYS[KEYS_BEFORE + number], ARGV[ARGUMENTS_BEFORE + number]
  if refusal and number > freeing then
    break
  elseif redis.call('EXISTS', key) == 1 then
    results[number] = 0
  else
    local next_offset = tostring(offset + 1)
    local id = next_offset .. '-0'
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
    redis.call('XADD', index, id, 'time', now_text, 'bytes', bytes)
    offset = next_offset
    bytes = bytes + #entry
    added_bytes = added_bytes + #entry
    redis.call('HSET', state, 'offset', offset, 'bytes', bytes)
    redis.call('SET', key, '1', 'PX', window)
    results[number] = 1
  end
end
for number = KEYS_BEFORE + count + 1, #KEYS do
  redis.call('DEL', KEYS[number])
end
if must_trim or bytes % step_bytes < added_bytes then
  -- A large entry may have to replace thousands of small ones.
  trim(1000 + added_bytes / 64)
end
return #results == 0 and refusal or { now, results }
