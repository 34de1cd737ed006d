-- Returns how many entries from the id `start` on fit into `max_bytes`, but at least 1. Each entry counts `overhead` more
-- than its size. XREAD has no limit in bytes, but the index has the size of the log before each entry.
local state, index = KEYS[1], KEYS[2]
local start, max_bytes, overhead = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])
local first = redis.call('XRANGE', index, start, '+', 'COUNT', 1)[1]
local newest = redis.call('HMGET', state, 'offset', 'bytes')
if not first or not newest[1] then
  return 1
end
local offset, bytes_before = tonumber(string.sub(first[1], 1, -3)), tonumber(first[2][4])

local function fits(count)
  local id = (offset + count) .. '-0'
  local following = redis.call('XRANGE', index, id, id)[1]
  return tonumber(following and following[2][4] or newest[2]) - bytes_before + count * overhead <= max_bytes
end

local least, most = 1, math.min(newest[1] - offset + 1, math.floor(max_bytes / overhead))
while least < most do
  local middle = math.ceil((least + most) / 2)
  if fits(middle) then
    least = middle
  else
    most = middle - 1
  end
end
return least
