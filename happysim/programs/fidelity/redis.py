"""Which commands of Redis are exact, approximated or rejected. `CLIENT|ID` is a subcommand.

An exact command is so only in the form that `redis_forms.py` lists.
"""

from happysim.programs.fidelity.behavior import Table

TABLE = Table()
_TEST = "tests/programs/differential/test_redis.py::test_exact_commands_reply_as_on_a_plain_server"

TABLE.exact(
    "Connections",
    _TEST,
    "PING ECHO SELECT HELLO RESET QUIT TIME WAIT CLIENT|SETNAME CLIENT|GETNAME CLIENT|SETINFO",
)
TABLE.exact(
    "Keys and TTLs",
    _TEST,
    "DEL UNLINK EXISTS TYPE TOUCH RENAME RENAMENX COPY MOVE FLUSHDB FLUSHALL EXPIRE PEXPIRE "
    "EXPIREAT PEXPIREAT EXPIRETIME PEXPIRETIME PERSIST TTL PTTL",
)
TABLE.exact(
    "Strings, bits and HyperLogLogs",
    _TEST,
    "GET SET SETNX SETEX PSETEX GETSET GETDEL GETEX MGET MSET MSETNX APPEND STRLEN GETRANGE "
    "SETRANGE INCR INCRBY INCRBYFLOAT DECR DECRBY SETBIT GETBIT BITCOUNT BITPOS BITOP BITFIELD "
    "PFADD PFCOUNT PFMERGE",
)
TABLE.exact(
    "Lists",
    _TEST,
    "LPUSH RPUSH LPUSHX RPUSHX LPOP RPOP LLEN LRANGE LINDEX LSET LINSERT LREM LTRIM LPOS LMOVE "
    "RPOPLPUSH LMPOP BLPOP BRPOP BLMOVE BRPOPLPUSH BLMPOP",
)
TABLE.exact(
    "Hashes",
    _TEST,
    "HSET HSETNX HMSET HGET HMGET HDEL HEXISTS HLEN HSTRLEN HINCRBY HINCRBYFLOAT HGETALL HKEYS "
    "HVALS",
)
TABLE.exact(
    "Sets",
    _TEST,
    "SADD SREM SCARD SISMEMBER SMISMEMBER SMOVE SINTERCARD SINTERSTORE SUNIONSTORE SDIFFSTORE",
)
TABLE.exact(
    "Sorted sets",
    _TEST,
    "ZADD ZREM ZCARD ZCOUNT ZLEXCOUNT ZSCORE ZMSCORE ZINCRBY ZRANK ZREVRANK ZRANGE ZREVRANGE "
    "ZRANGEBYSCORE ZREVRANGEBYSCORE ZRANGEBYLEX ZREVRANGEBYLEX ZRANGESTORE ZREMRANGEBYRANK "
    "ZREMRANGEBYSCORE ZREMRANGEBYLEX ZPOPMIN ZPOPMAX ZMPOP BZPOPMIN BZPOPMAX BZMPOP ZUNION ZINTER "
    "ZDIFF ZUNIONSTORE ZINTERSTORE ZDIFFSTORE",
)
TABLE.exact(
    "Streams",
    _TEST,
    "XADD XLEN XRANGE XREVRANGE XDEL XTRIM XREAD XGROUP XREADGROUP XACK XPENDING XCLAIM "
    "XAUTOCLAIM XINFO",
)
TABLE.exact(
    "Transactions and scripts",
    _TEST,
    "MULTI EXEC DISCARD WATCH UNWATCH EVAL EVALSHA EVAL_RO EVALSHA_RO SCRIPT|LOAD SCRIPT|EXISTS "
    "SCRIPT|FLUSH",
)
TABLE.exact(
    "Pub/sub",
    _TEST,
    "PUBLISH SUBSCRIBE UNSUBSCRIBE PSUBSCRIBE PUNSUBSCRIBE PUBSUB|NUMSUB PUBSUB|NUMPAT CONFIG|SET",
)
TABLE.exact(
    "Unordered replies of up to two members, in each order that Redis can give",
    "tests/programs/differential/test_redis.py::test_the_search_finds_the_reply_of_a_plain_server",
    "KEYS SMEMBERS SINTER SUNION SDIFF PUBSUB|CHANNELS SCAN SSCAN HSCAN ZSCAN",
)
TABLE.exact(
    "One random member, each in turn",
    "tests/programs/differential/test_redis.py::test_the_search_finds_the_reply_of_a_plain_server",
    "SPOP SRANDMEMBER HRANDFIELD ZRANDMEMBER",
)

ORDER = TABLE.sampled(
    "Longer unordered replies, also of a hash with over 512 fields or a value over 64 bytes",
    "two orders of {}",
    "the members in a reply to Redis's {} came in only two of their possible orders",
)
PAGES = TABLE.sampled(
    "A scan of a hash table with at least `COUNT` members",
    "{} in two pages",
    "Redis's {} took at most two pages, and returned no member twice",
)
SMALL_LISTING = TABLE.sampled(
    "`HKEYS` and `HVALS` of a small hash, and a small scan",
    "one order of {}",
    "a small reply to Redis's {} came in one order and one page, which Redis does not promise",
)
ORDER_IN_SCRIPT = TABLE.sampled(
    "Unordered replies in a script",
    "sorted {} in Lua",
    "inside a script, Redis's {} replied in one order, and in one page",
)
DRAWS = TABLE.sampled(
    "Random members with a count, in a transaction or in a script",
    "some outcomes of {}",
    "not all outcomes of Redis's {} were tried",
)
EXPIRY = TABLE.approximated(
    "Lazy expiry, which `expired` events show too",
    "lazy-expiry",
    "no lazy expiry",
    "Redis removed each key as soon as it expired; a real server removes it later, and until then "
    "counts it and sends no event",
    "DBSIZE RANDOMKEY",
)
CLIENTS = TABLE.approximated(
    "Lists of clients",
    "redis-clients",
    "made-up client IDs",
    "Redis's client IDs and addresses were unique but made up, and the ages and buffer sizes of "
    "clients were 0",
    "CLIENT|ID CLIENT|INFO CLIENT|LIST",
)
STATISTICS = TABLE.ignored(
    "Statistics; clients ask for them to learn the version",
    "no statistics in INFO",
    "Redis's INFO had the version, the role and the numbers of keys and clients; the rest was 0",
    "INFO",
)
UNKNOWN = TABLE.approximated(
    "Any other command",
    "redis:{}",
    "Redis's {}",
    "Redis's {} ran on the private server, but is not known to behave as on a plain one",
)

TABLE.rejected(
    "Administration",
    "it would stop the server, or reach outside it",
    "SHUTDOWN REPLICAOF SLAVEOF MIGRATE FAILOVER SYNC PSYNC MODULE SAVE BGSAVE BGREWRITEAOF "
    "CONFIG|REWRITE",
)
TABLE.rejected(
    "Diagnostics",
    "its result depends on the real process",
    "DEBUG MONITOR LASTSAVE SLOWLOG LATENCY MEMORY OBJECT|IDLETIME OBJECT|FREQ ACL|GENPASS",
)
TABLE.rejected(
    "Control of clients, users, and TTLs of fields",
    "it changes state that happysim cannot restore",
    "CLIENT|PAUSE CLIENT|KILL CLIENT|UNBLOCK CLIENT|REPLY CLIENT|TRACKING ACL|SETUSER ACL|DELUSER "
    "ACL|LOAD FUNCTION|RESTORE SCRIPT|DEBUG HEXPIRE HPEXPIRE HEXPIREAT HPEXPIREAT HSETEX HGETEX",
)
OTHER_FORMS = TABLE.rejected(
    "Other forms of exact commands", "these arguments are not known to behave as on a plain server"
)
SETTINGS = TABLE.rejected("Other settings", "only notify-keyspace-events can be set")
RANDOM_FUNCTION = TABLE.rejected(
    "Some functions",
    "the function uses random or unordered commands, which only EVAL makes repeatable",
)
