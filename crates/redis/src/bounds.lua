-- Returns the offset of the log's newest entry, and the id of its oldest. A full Redis would refuse these reads in MULTI.
local state, log = KEYS[1], KEYS[2]
local oldest = redis.call('XRANGE', log, '-', '+', 'COUNT', 1)[1]
return { redis.call('HGET', state, 'offset'), oldest and oldest[1] or false }
