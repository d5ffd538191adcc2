-- Makes all changes or none. A value is a revision of 8 bytes, and the item.
--
-- KEYS: the group's index and set, and the items. A claim adds one, which a refusal returns too, and maybe three for increment.
-- ARGV: for each item the revision that it must have ('' for none, '*' for any), its value ('' deletes it), and when it expires
-- in ms ('' for never). Then for each entry its text, and when it expires ('-' removes it). Then three for increment, if it has
-- keys. Last come the number of replicas that will be waited for, and that of the items.
--
-- Returns the time, and the result of increment. If an item has changed, it returns the time, that item's number, and values.
local count = tonumber(ARGV[#ARGV])
local counts = #KEYS == count + 6
local entriesEnd = #ARGV - (counts and 5 or 2)
local now = redis.call('TIME')

-- Whether a value has a revision, or has had it. In layout 2, its item begins with a count and the earlier revisions.
local function hasHad(value, wanted)
  for k = 1, string.byte(value, 9) == 2 and string.byte(value, 10) or 0 do
    if string.sub(value, 8 * k + 3, 8 * k + 10) == wanted then return true end
  end
  return string.sub(value, 1, 8) == wanted
end

-- The claim of a new record takes one command. Its entry has the time of the claim, so the set can't know it yet.
local claimed = count == 1 and KEYS[4] and ARGV[1] == '' and ARGV[3] == '' and redis.call('SET', KEYS[3], ARGV[2], 'NX')
local left = claimed and 0 or count

for i = 1, left do
  local seen = ARGV[3 * i - 2]
  if seen ~= '*' and redis.call('GETRANGE', KEYS[i + 2], '0', '7') ~= seen then
    for j = 1, count do
      local value = ARGV[3 * j - 1]
      local current = ARGV[3 * j - 2] ~= '*' and value ~= '' and redis.call('GET', KEYS[j + 2])
      if current and hasHad(current, string.sub(value, 1, 8)) then
        -- The client has sent it twice. WAIT only covers what its own connection has written, so write it again.
        redis.call('SET', KEYS[j + 2], current, 'KEEPTTL')
        return now
      end
    end
    local found, along = redis.call('GET', KEYS[i + 2]), KEYS[count + 3]
    -- For the same reason: a duplicate must not be answered by what a failover can undo.
    if found and along and ARGV[#ARGV - 1] ~= '0' then redis.call('SET', KEYS[i + 2], found, 'KEEPTTL') end
    return {now[1], now[2], tostring(i), found or '', along and redis.call('GET', along) or ''}
  end
end

for i = 1, left do
  local key, value, expires = KEYS[i + 2], ARGV[3 * i - 1], ARGV[3 * i]
  if value == '' then
    redis.call('DEL', key)
  elseif expires == '' then
    redis.call('SET', key, value)
  else
    redis.call('SET', key, value, 'PXAT', expires)
  end
end

local expiring = 0
for i = 3 * count + 1, entriesEnd, 2 do
  local entry, expires = ARGV[i], ARGV[i + 1]
  if expires == '-' then redis.call('ZREM', KEYS[1], entry) else redis.call('ZADD', KEYS[1], '0', entry) end
  if expires == '' then
    if not claimed then redis.call('ZREM', KEYS[2], entry) end
  elseif expires ~= '-' then
    expiring = expiring + redis.call('ZADD', KEYS[2], expires, entry)
  end
end

-- Each entry that will expire takes about two with it that have, so the index needs no sweeper. One write in eight does that.
if expiring > 0 and now[2] % 8 == 0 then trim(KEYS[1], KEYS[2], now, 16 * expiring) end
if counts then now[3] = string.format('%d', increment(count + 4, entriesEnd + 1, now)) end
return now
