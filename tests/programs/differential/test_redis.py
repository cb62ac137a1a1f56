"""Differential test: Redis commands run on a plain server, and in a program."""

from __future__ import annotations

import hashlib
import re
import shlex
import socket

import pytest

from happysim import program, redis_server, run_programs
from happysim.programs.fidelity.behavior import Status
from happysim.programs.fidelity.redis import TABLE
from happysim.programs.fidelity.redis_forms import FORMS
from happysim.programs.servers.redis import commands, resp
from properties.support.sizes import sized
from tests.support.approximations import searched
from tests.support.plain_servers import plain_redis
from tests.support.redis import needs_redis
from tests.support.tables import slow_case

pytestmark = needs_redis
SHA = hashlib.sha1(b"return 7", usedforsecurity=False).hexdigest()
# `@` selects the second connection, `~` ignores the numbers in the reply, and `<` only reads.
EXACT = f"""
FLUSHALL; PING; ECHO hi; CLIENT SETNAME me; CLIENT GETNAME; CLIENT SETINFO lib-name x; ~TIME
SELECT 1; SET a 1; MOVE a 0; FLUSHDB; SELECT 0; WAIT 0 1; EXISTS a b; TYPE a; TOUCH a; RENAME a b
RENAMENX b c; COPY c a; DEL a; UNLINK c; SET a 1 EX 100; TTL a; ~PTTL a; PERSIST a; TTL a
EXPIRE a 50; PEXPIRE a 9000 GT; EXPIREAT a 4000000000; EXPIRETIME a; PEXPIREAT a 4000000000001
PEXPIRETIME a; SET a 2 KEEPTTL GET; EXPIRE a 0; GET a; SETNX a 1; SET a 2 NX; SETEX b 9 x
PSETEX b 9000 y; GETSET b z; GETEX b EX 70; TTL b; GETDEL b; MSET a 1 b 2; MSETNX b 1 c 1; MGET a c
APPEND a 0; STRLEN a; GETRANGE a 0 0; SETRANGE a 1 5; INCR a; INCRBY a 4; DECR a; DECRBY a 2
INCRBYFLOAT a 0.5; INCR a; SETBIT c 7 1; GETBIT c 7; BITCOUNT c; BITPOS c 1; BITOP NOT d c
BITFIELD d INCRBY u4 0 1; PFADD p x y; PFMERGE q p; PFCOUNT q
LPUSH l b a; RPUSH l c d e f g h i j; LPUSHX l 0; RPUSHX no 0; LPOP l; RPOP l 2; LLEN l; LINDEX l 1
LSET l 0 z; LINSERT l AFTER z y; LREM l 1 y; LTRIM l 0 -1; LPOS l c; LMOVE l m LEFT LEFT
RPOPLPUSH l m; LMPOP 1 m LEFT; BLPOP l 1; BRPOP l 1; BLMOVE l m LEFT LEFT 1; BRPOPLPUSH l m 1
BLMPOP 1 1 m LEFT; LRANGE m 0 -1; BLPOP no 0.001; GET l
HSET h b 1 a 2; HSETNX h a 3; HMSET h c 4; HGET h a; HMGET h a z; HEXISTS h z; HLEN h; HSTRLEN h a
HINCRBY h a 1; HINCRBYFLOAT h b 0.5; HGETALL h; HKEYS h; HVALS h; HSCAN h 0 COUNT 1; HDEL h a
SADD s 10 2 1; SADD t 2 x; SMEMBERS s; SSCAN s 0 COUNT 1; SCARD s; SISMEMBER s 1; SMISMEMBER s 1 5
SMOVE s t 1; SINTERCARD 2 s t; SINTERSTORE u s t; SUNIONSTORE u s t; SDIFFSTORE u s t; SREM t x
ZADD z 3 a 2 b 1 c 4 d 5 e 6 f 7 g 8 h 9 i; ZSCAN z 0 COUNT 2; ZADD y 0 a 0 b 0 c; ZCARD z
ZCOUNT z 1 2; ZLEXCOUNT y - +; ZSCORE z a; ZMSCORE z a x; ZINCRBY z 0.5 a; ZRANK z a; ZREVRANK z a
ZRANGE z 0 1 WITHSCORES; ZREVRANGE z 0 1; ZRANGEBYSCORE z 1 2; ZREVRANGEBYSCORE z 2 1
ZRANGEBYLEX y - +; ZREVRANGEBYLEX y + -; ZRANGESTORE w z 0 1; ZUNION 2 y z; ZINTER 2 y z
ZDIFF 2 z y; ZUNIONSTORE w 2 y z; ZINTERSTORE w 2 y z; ZDIFFSTORE w 2 z y; ZREM z i; ZPOPMIN z
ZPOPMAX z; ZMPOP 1 z MIN; BZPOPMIN z 1; BZPOPMAX z 1; BZMPOP 1 1 z MIN; ZREMRANGEBYRANK w 0 0
ZREMRANGEBYSCORE w 0 5; ZREMRANGEBYLEX y - [a
XADD x 1-1 f 1; XADD x 2-1 f 2; XLEN x; XRANGE x - +; XREVRANGE x + - COUNT 1; XREAD STREAMS x 1-1
XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >; XPENDING x g; XCLAIM x g d 0 1-1
XAUTOCLAIM x g e 0 0; ~XPENDING x g - + 9; XINFO GROUPS x; XACK x g 1-1; XDEL x 1-1; ~XADD x * f 3
XTRIM x MAXLEN 1
MULTI; INCR n; GET l; EXEC; MULTI; INCR n; DISCARD; WATCH n; @INCR n; MULTI; INCR n; EXEC; WATCH n
@INCR n; UNWATCH; MULTI; NOPE; EXEC; EVAL "return redis.call('incr', KEYS[1])" 1 n
EVAL_RO "return redis.call('get', KEYS[1])" 1 n; SCRIPT LOAD "return 7"; EVALSHA {SHA} 0
EVALSHA_RO {SHA} 0; SCRIPT FLUSH; SCRIPT EXISTS {SHA}; EVALSHA {SHA} 0
CONFIG SET notify-keyspace-events E$; @SUBSCRIBE news; @PSUBSCRIBE __key*; PUBSUB NUMSUB news
PUBSUB NUMPAT; PUBLISH news hi; @<; SET a 1; @<; @UNSUBSCRIBE; @PUNSUBSCRIBE
CONFIG SET notify-keyspace-events ""; @RESET; @~HELLO 2; @QUIT
"""
# The options that `EXACT` lacks. An older server answers some of them with an error.
OPTIONS = """
FLUSHALL SYNC; FLUSHDB ASYNC; FLUSHDB SYNC; FLUSHALL ASYNC; SCRIPT FLUSH ASYNC; SCRIPT FLUSH SYNC
CLIENT SETINFO lib-ver 1; SET a 1 PX 90000; SET a 2 XX EXAT 4000000000; SET a 3 PXAT 4000000000001
SET a 4 IFEQ 3; SET a 5 IFNE 4; COPY a b DB 0 REPLACE; GETEX a PX 90000; GETEX a EXAT 4000000000
GETEX a PXAT 4000000000002; PEXPIRETIME a; GETEX a PERSIST; EXPIRE a 90 NX; EXPIRE a 80 XX LT; TTL a
EXPIRE a 70 GT; BITCOUNT a 0 0 BYTE; BITCOUNT a 0 3 BIT; BITPOS a 1 0 0 BYTE; BITPOS a 1 0 7 BIT
BITOP AND c a b; BITOP OR c a b; BITOP XOR c a b; BITFIELD c OVERFLOW WRAP SET u2 0 7 GET u2 0
BITFIELD c OVERFLOW SAT INCRBY u2 0 9 OVERFLOW FAIL INCRBY u2 0 9
SCAN 0 MATCH a COUNT 99 TYPE string
RPUSH l a b a c d e; LINSERT l BEFORE a z; LPOS l a RANK 2 COUNT 1 MAXLEN 9; LMOVE l l RIGHT RIGHT
BLMOVE l l RIGHT RIGHT 1; LMPOP 1 l RIGHT COUNT 2; BLMPOP 1 1 l RIGHT COUNT 1
HSET h f 1; HSCAN h 0 MATCH f NOVALUES; HRANDFIELD h 1 WITHVALUES; SADD s 1 2; SSCAN s 0 MATCH 1
SINTERCARD 1 s LIMIT 1; ZADD z NX CH 1 a; ZRANDMEMBER z 1 WITHSCORES; ZADD z XX GT INCR 1 a
ZADD z LT 3 b 4 c 5 d; ZRANK z a WITHSCORE; ZRANGE z 9 0 BYSCORE REV LIMIT 0 1; ZADD y 0 a 0 b
ZRANGE y - + BYLEX; ZRANGESTORE w z 9 0 BYSCORE REV LIMIT 0 1; ZRANGESTORE w y - + BYLEX
ZREVRANGE z 0 0 WITHSCORES; ZRANGEBYSCORE z 0 9 WITHSCORES LIMIT 1 1; ZRANGEBYLEX y - + LIMIT 1 1
ZUNION 2 y z WEIGHTS 1 2 AGGREGATE SUM WITHSCORES; ZINTER 2 y z AGGREGATE MIN
ZINTER 2 y z AGGREGATE MAX; ZUNIONSTORE w 2 y z WEIGHTS 1 2 AGGREGATE SUM
ZINTERSTORE w 2 y z AGGREGATE MIN; ZINTERSTORE w 2 y z AGGREGATE MAX; ZDIFF 2 z y WITHSCORES
ZMPOP 1 z MAX COUNT 1; BZMPOP 1 1 z MAX COUNT 1
XADD x NOMKSTREAM 1-1 f 1; XGROUP CREATE x g 0 MKSTREAM ENTRIESREAD 0; XADD x MAXLEN = 9 1-1 f 1
XADD x MINID ~ 0 LIMIT 9 2-1 f 2; XTRIM x MINID ~ 0 LIMIT 9; XTRIM x MAXLEN = 9
XREAD COUNT 1 BLOCK 1 STREAMS x 0; XREADGROUP GROUP g c COUNT 1 BLOCK 1 STREAMS x >
~XREADGROUP GROUP g c NOACK CLAIM 90000 STREAMS x >; XPENDING x g IDLE 90000 - + 9 c
XCLAIM x g d 0 1-1 IDLE 1 TIME 1 RETRYCOUNT 2 FORCE JUSTID LASTID 2-1
XAUTOCLAIM x g e 0 0 COUNT 1 JUSTID; XGROUP CREATECONSUMER x g f; XGROUP DELCONSUMER x g f
XGROUP SETID x g 0; ~XINFO CONSUMERS x g; XGROUP DESTROY x g; XINFO STREAM x FULL COUNT 1
@~HELLO 2 AUTH default secret SETNAME me
"""
FILL = "FLUSHALL; SADD s b a; SADD t a b c; HSET h b 1 a 2; ZADD z 1 b 2 a"
LONG = "x" * 65
UNORDERED = [
    *("KEYS [st]", "SMEMBERS s", "SINTER s t", "SUNION s s", "SDIFF s no", "SCAN 0 TYPE set"),
    *("SSCAN s 0", f"HSET h a {LONG}; HSCAN h 0", f"ZREM z a; ZADD z 3 {LONG}; ZSCAN z 0"),
    *("@SUBSCRIBE a; @SUBSCRIBE b; PUBSUB CHANNELS", f"HSET h a {LONG}; HGETALL h"),
    *(f"HSET h a {LONG}; HVALS h", "SPOP s", "SRANDMEMBER s", "HRANDFIELD h", "ZRANDMEMBER z"),
]


@pytest.fixture(scope="module")
def plain():
    with plain_redis() as path:
        yield path


def lines_of(script):
    return [each.strip() for each in re.split("[;\n]", script) if each.strip()]


def ask(sock, line):
    if line != "<":
        sock.sendall(resp.encoded(*shlex.split(line.lstrip("~"))))
    data = b""
    while not (found := resp.parse(data)):
        data += sock.recv(1 << 16)
    assert found[1] == len(data)
    return re.sub(rb"\d+", b"0", data) if line[0] == "~" else data


def replies(address, script, protocol=2):
    family = socket.AF_UNIX if isinstance(address, str) else socket.AF_INET
    with socket.socket(family) as one, socket.socket(family) as two:
        for each in one, two:
            each.connect(address)
            ask(each, f"HELLO {protocol}")
        return [(e, ask(two if e[0] == "@" else one, e.lstrip("@"))) for e in lines_of(script)]


def last_reply(address, script):
    return replies(address, script)[-1][1]


@pytest.mark.parametrize("script", [EXACT, OPTIONS], ids=["commands", "options"])
@pytest.mark.parametrize("protocol", [2, slow_case(3)])
def test_exact_commands_reply_as_on_a_plain_server(plain, protocol, script):
    ann = program("ann", replies, ("db", 6379), script, protocol)
    assert run_programs(redis_server("db"), ann)["ann"] == replies(plain, script, protocol)


@pytest.mark.parametrize(
    "script", sized(["SSCAN s 0"], UNORDERED), ids=lambda script: lines_of(script)[-1]
)
def test_the_search_finds_the_reply_of_a_plain_server(plain, script):
    ann = program("ann", last_reply, ("db", 6379), f"{FILL}; {script}")
    found, approximations = searched(redis_server("db"), ann)
    assert last_reply(plain, f"{FILL}; {script}") in found
    name = lines_of(script)[-1].split()[0]
    # Redis does not promise that a small scan takes one page.
    expected = {f"one order of {name}"} if name.endswith("SCAN") else set()
    assert (len(found), approximations) == (2, expected)


def test_each_exact_command_is_compared():
    scripts = {
        test_exact_commands_reply_as_on_a_plain_server.__name__: EXACT,
        test_the_search_finds_the_reply_of_a_plain_server.__name__: ";".join(UNORDERED),
    }
    for row in (each for each in TABLE if each.status is Status.EXACT):
        lines = lines_of(scripts[row.test.partition("::")[2]])
        sent = {commands.name_of(tuple(each.lstrip("@~").encode().split())) for each in lines}
        assert set(row.names) <= {each.decode() for each in sent}


def test_each_exact_command_has_a_form_whose_options_are_compared():
    assert FORMS.keys() == TABLE.by_name(Status.EXACT).keys()
    compared = {form: set() for form in FORMS.values()}
    for line in lines_of(f"{EXACT};{OPTIONS}"):
        words = line.lstrip("@~").upper().split()
        name = commands.name_of(tuple(map(str.encode, words))).decode()
        if name in FORMS:
            compared[FORMS[name]].update(words)
    for form, words in compared.items():
        assert set(re.findall(r"[A-Z][A-Z-]*", form)) <= words, form
