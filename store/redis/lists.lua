-- Comes before each script. A group has an index of its entries, and a set that says when they expire. That may name
-- entries that have left the index.

-- trim removes entries that have expired.
local function trim(index, expiring, now, most)
  local over = redis.call('ZRANGE', expiring, '-inf', now[1] .. '000', 'BYSCORE', 'LIMIT', 0, most)
  if #over > 0 then
    redis.call('ZREM', index, unpack(over))
    redis.call('ZREM', expiring, unpack(over))
  end
  return #over
end

-- increment adds one to the revision of an item that expires and has one entry. Its index, its set and its own key are
-- KEYS[at] and the next two. ARGV has its value with revision 1, when it expires and its entry, from ARGV[first] on.
local function increment(at, first, now)
  local key, expires, entry = KEYS[at + 2], ARGV[first + 1], ARGV[first + 2]
  if tonumber(expires) <= now[1] * 1000 + 1000 then return 0 end
  if redis.call('SET', key, ARGV[first], 'NX', 'PXAT', expires) then
    redis.call('ZADD', KEYS[at], '0', entry)
    redis.call('ZADD', KEYS[at + 1], expires, entry)
    if now[2] % 8 == 0 then trim(KEYS[at], KEYS[at + 1], now, 16) end
    return 1
  end
  return redis.call('BITFIELD', key, 'INCRBY', 'i64', '0', '1')[1]
end
