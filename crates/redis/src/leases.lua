-- Runs one method of `Leases`. Returns a word and a value; leases.rs reads them, and describes the fields of the hash.
local key = KEYS[1]
local method, subject, argument, node, known = ARGV[1], ARGV[2], ARGV[3], ARGV[4], tonumber(ARGV[5])

-- A full Redis refuses a write that needs memory only if it is the first write of a script. This one removes nothing.
redis.call('HDEL', key, '')

local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]

-- Lua itself writes only 14 digits of a number.
local function digits(number)
  return string.format('%.0f', number)
end

local function get(field)
  return redis.call('HGET', key, field) or ''
end

local function remove(lease)
  redis.call('HDEL', key, 'lease:' .. lease, 'lease:' .. lease .. ':generation')
end

-- Returns the node of a lease that has not ended. Removes a lease whose time is over, so that a clock that is set back
-- cannot revive it.
local function node_of(lease)
  local deadline, name = string.match(get('lease:' .. lease), '^(%d+) (.*)$')
  if deadline and tonumber(deadline) < now then
    remove(lease)
    return nil
  end
  return name
end

local function extend(lease)
  redis.call('HSET', key, 'lease:' .. lease, digits(now + argument) .. ' ' .. node)
end

-- Looks at about `count` more fields, and removes those of leases that have ended.
local function sweep(count)
  local page = redis.call('HSCAN', key, redis.call('HGET', key, 'cursor') or 0, 'COUNT', count)
  local fields, has_ended = page[2], {}
  for index = 1, #fields, 2 do
    local field, value = fields[index], fields[index + 1]
    local lease = string.find(field, '^topic:') and string.match(value, '^%x+') or string.match(field, '^lease:(%x+)')
    if lease and has_ended[lease] == nil then
      has_ended[lease] = not node_of(lease)
    end
    if lease and has_ended[lease] then
      redis.call('HDEL', key, field)
    end
  end
  redis.call('HSET', key, 'cursor', page[1])
end

if method == 'begin' then
  if get('epoch') == '' then
    redis.call('UNLINK', key)
    redis.call('HSET', key, 'epoch', digits(now), 'generation', digits(now))
  end
  extend(subject)
  return { 'epoch', get('epoch') }
elseif method == 'end' then
  remove(subject)
elseif method == 'release' then
  if string.match(get('topic:' .. subject), ' (%d+)') == argument then
    redis.call('HDEL', key, 'topic:' .. subject)
  end
elseif not node_of(subject) then
  return { 'ended', '' }
elseif (tonumber(get('lease:' .. subject .. ':generation')) or 0) < known then
  -- Redis has lost a claim that it had granted.
  remove(subject)
  return { 'ended', '' }
elseif method == 'renew' then
  extend(subject)
  sweep(200)
elseif method == 'claim' then
  local owner = string.match(get('topic:' .. argument), '^%x+')
  local holder = owner and owner ~= subject and node_of(owner)
  if holder then
    return { 'held', holder }
  end
  local generation = digits(math.max(now, get('generation') + 1))
  redis.call('HSET', key, 'generation', generation, 'topic:' .. argument, subject .. ' ' .. generation,
    'lease:' .. subject .. ':generation', generation)
  -- More than the claim adds, so that the sweep keeps up with any rate of claims.
  sweep(2)
  return { 'granted', generation }
end
return { 'done', '' }
