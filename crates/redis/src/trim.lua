-- Drops the entries of the log before the one with the id `first`, if that exists.
local log, index, first = KEYS[1], KEYS[2], ARGV[1]
if #redis.call('XRANGE', index, first, first) == 1 then
  redis.call('XTRIM', log, 'MINID', first)
  redis.call('XTRIM', index, 'MINID', first)
end
