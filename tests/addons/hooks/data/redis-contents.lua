-- Returns every key of the selected database with its type, expiry time and value, in an order that no server changes.
local function sorted(list)
    table.sort(list)
    return list
end

local read = {
    string = function(key) return redis.sha1hex(redis.call('GET', key)) end,
    list = function(key) return redis.call('LRANGE', key, 0, -1) end,
    set = function(key) return sorted(redis.call('SMEMBERS', key)) end,
    zset = function(key)
        local members = redis.call('ZRANGE', key, 0, -1, 'WITHSCORES')
        for at = 2, #members, 2 do members[at] = string.format('%.17g', tonumber(members[at])) end
        return members
    end,
    hash = function(key)
        local fields = {}
        for _, field in ipairs(sorted(redis.call('HKEYS', key))) do
            -- Older servers have no expiry times for fields.
            local expiry = redis.pcall('HPEXPIRETIME', key, 'FIELDS', 1, field)[1] or -1
            table.insert(fields, {field, redis.call('HGET', key, field), expiry})
        end
        return fields
    end,
    stream = function(key) return redis.call('XINFO', 'STREAM', key, 'FULL', 'COUNT', 0) end,
}

local contents = {}
for _, key in ipairs(sorted(redis.call('KEYS', '*'))) do
    local kind = redis.call('TYPE', key).ok
    table.insert(contents, {key, kind, redis.call('PEXPIRETIME', key), read[kind](key)})
end
return contents
