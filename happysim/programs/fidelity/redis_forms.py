"""The forms in which the exact commands of Redis are exact. A new option may change what one does.

The syntax is that of Redis's manual. A word in lower case is any argument, but a `number` or an
`id` is not a keyword. `numkeys` is a count together with that many keys.
"""

_EXPIRY = "EX seconds|PX milliseconds|EXAT time|PXAT time"
_SIDE = "(LEFT|RIGHT)"
_SCAN = "MATCH pattern|COUNT count"
_LIMIT = "LIMIT offset count"
_RANGE = f"BYSCORE|BYLEX|REV|{_LIMIT}"
_COMBINE = "WEIGHTS number...|AGGREGATE (SUM|MIN|MAX)"
_TRIM = "(MAXLEN|MINID) [=|~] number|LIMIT count"
_READ = "COUNT count|BLOCK milliseconds"

_NAMES_BY_FORM = {
    # Commands without options.
    "": "RESET QUIT TIME MULTI EXEC DISCARD UNWATCH CLIENT|GETNAME PUBSUB|NUMPAT",
    "[message]": "PING",
    "message": "ECHO",
    "index": "SELECT",
    "name": "CLIENT|SETNAME",
    "replicas timeout": "WAIT",
    "key": "TYPE EXPIRETIME PEXPIRETIME PERSIST TTL PTTL GET GETDEL STRLEN INCR DECR LLEN HLEN "
    "HGETALL HKEYS HVALS SCARD SMEMBERS ZCARD XLEN",
    "key...": "DEL UNLINK EXISTS TOUCH MGET PFCOUNT PFMERGE SINTER SUNION SDIFF SINTERSTORE "
    "SUNIONSTORE SDIFFSTORE WATCH",
    "key [count]": "LPOP RPOP SPOP SRANDMEMBER ZPOPMIN ZPOPMAX",
    "key value": "RENAME RENAMENX MOVE SETNX GETSET APPEND INCRBY INCRBYFLOAT DECRBY GETBIT LINDEX "
    "RPOPLPUSH HGET HEXISTS HSTRLEN SISMEMBER ZSCORE PUBLISH",
    "key value value": "SETEX PSETEX GETRANGE SETRANGE SETBIT LRANGE LSET LREM LTRIM BRPOPLPUSH "
    "HSETNX HINCRBY HINCRBYFLOAT SMOVE ZCOUNT ZLEXCOUNT ZINCRBY ZREMRANGEBYRANK ZREMRANGEBYSCORE "
    "ZREMRANGEBYLEX",
    "key value...": "MSET MSETNX PFADD LPUSH RPUSH LPUSHX RPUSHX BLPOP BRPOP HSET HMSET HMGET HDEL "
    "SADD SREM SMISMEMBER ZREM ZMSCORE BZPOPMIN BZPOPMAX CONFIG|SET",
    "key id...": "XDEL",
    "key group id...": "XACK",
    "script argument...": "EVAL EVALSHA EVAL_RO EVALSHA_RO",
    "script": "SCRIPT|LOAD",
    "sha...": "SCRIPT|EXISTS",
    "channel...": "SUBSCRIBE UNSUBSCRIBE PSUBSCRIBE PUNSUBSCRIBE PUBSUB|NUMSUB",
    "pattern": "KEYS PUBSUB|CHANNELS",
    # Connections and keys.
    "version [AUTH user password|SETNAME name]...": "HELLO",
    "(LIB-NAME|LIB-VER) value": "CLIENT|SETINFO",
    "[ASYNC|SYNC]": "FLUSHDB FLUSHALL SCRIPT|FLUSH",
    "source target [DB index|REPLACE]...": "COPY",
    "key time [NX|XX|GT|LT]...": "EXPIRE PEXPIRE EXPIREAT PEXPIREAT",
    f"cursor [{_SCAN}|TYPE type]...": "SCAN",
    # Strings and bits.
    f"key value [NX|XX|IFEQ value|IFNE value|GET|KEEPTTL|{_EXPIRY}]...": "SET",
    f"key [PERSIST|{_EXPIRY}]...": "GETEX",
    "key start end [BYTE|BIT]": "BITCOUNT",
    "key bit start end [BYTE|BIT]": "BITPOS",
    "(AND|OR|XOR|NOT) key...": "BITOP",
    "key [GET type offset|(SET|INCRBY) type offset value|OVERFLOW (WRAP|SAT|FAIL)]...": "BITFIELD",
    # Lists.
    "key (BEFORE|AFTER) pivot value": "LINSERT",
    "key value [RANK rank|COUNT count|MAXLEN length]...": "LPOS",
    f"source target {_SIDE} {_SIDE}": "LMOVE",
    f"source target {_SIDE} {_SIDE} timeout": "BLMOVE",
    f"numkeys {_SIDE} [COUNT count]": "LMPOP",
    f"timeout numkeys {_SIDE} [COUNT count]": "BLMPOP",
    # Hashes and sets.
    f"key cursor [{_SCAN}|NOVALUES]...": "HSCAN",
    f"key cursor [{_SCAN}]...": "SSCAN ZSCAN",
    "key count [WITHVALUES]": "HRANDFIELD",
    "numkeys [LIMIT count]": "SINTERCARD",
    # Sorted sets.
    "key [NX|XX|GT|LT|CH|INCR]... (number member)...": "ZADD",
    "key member [WITHSCORE]": "ZRANK ZREVRANK",
    "key count [WITHSCORES]": "ZRANDMEMBER",
    f"key start end [{_RANGE}|WITHSCORES]...": "ZRANGE",
    f"target source start end [{_RANGE}]...": "ZRANGESTORE",
    "key start end [WITHSCORES]": "ZREVRANGE",
    f"key start end [{_LIMIT}|WITHSCORES]...": "ZRANGEBYSCORE ZREVRANGEBYSCORE",
    f"key start end [{_LIMIT}]": "ZRANGEBYLEX ZREVRANGEBYLEX",
    "numkeys (MIN|MAX) [COUNT count]": "ZMPOP",
    "timeout numkeys (MIN|MAX) [COUNT count]": "BZMPOP",
    f"numkeys [{_COMBINE}|WITHSCORES]...": "ZUNION ZINTER",
    f"target numkeys [{_COMBINE}]...": "ZUNIONSTORE ZINTERSTORE",
    "numkeys [WITHSCORES]": "ZDIFF",
    "target numkeys": "ZDIFFSTORE",
    # Streams.
    f"key [NOMKSTREAM|{_TRIM}]... id (field value)...": "XADD",
    f"key [{_TRIM}]...": "XTRIM",
    "key start end [COUNT count]": "XRANGE XREVRANGE",
    f"[{_READ}]... STREAMS key...": "XREAD",
    # CLAIM is missing beside BLOCK, because a reader that waits would not be woken in virtual time.
    f"GROUP group consumer ([{_READ}|NOACK]...|[COUNT count|NOACK|CLAIM idle]...) "
    "STREAMS key...": "XREADGROUP",
    "((CREATE|SETID) key group id [MKSTREAM|ENTRIESREAD count]...|DESTROY key group"
    "|(CREATECONSUMER|DELCONSUMER) key group consumer)": "XGROUP",
    "key group [IDLE idle] id id count [consumer]": "XPENDING",
    "key group consumer idle id... "
    "[IDLE idle|TIME time|RETRYCOUNT count|FORCE|JUSTID|LASTID id]...": "XCLAIM",
    "key group consumer idle id [COUNT count|JUSTID]...": "XAUTOCLAIM",
    "(STREAM key [FULL [COUNT count]]|GROUPS key|CONSUMERS key group)": "XINFO",
}
FORMS = {name: form for form, names in _NAMES_BY_FORM.items() for name in names.split()}
