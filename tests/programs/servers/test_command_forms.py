"""A server's command is exact only in a listed form. `.ci/newest-servers` runs the newer forms."""

from __future__ import annotations

import os
import shlex

import pytest

from happysim import HappysimError, World, check, postgres_server, program, quiescent, run_programs
from happysim import redis_server as server
from happysim.programs.servers.redis.forms import unlisted_form
from tests.support.approximations import searched
from tests.support.postgres import URL, needs_postgres
from tests.support.redis import connect, needs_redis, redis

psycopg = pytest.importorskip("psycopg")

CALL = "return redis.pcall(unpack(ARGV))"


def need_version(found, least):
    if found < least:
        assert not os.environ.get("HAPPYSIM_NEWEST_SERVERS"), found
        pytest.skip(f"it needs version {least} of the server")


def words_of(line):
    return tuple(word.encode() for word in shlex.split(line))


@pytest.mark.parametrize(
    "line",
    [
        "SET a 1 IFDEQ 5",
        "GET a LATER",
        "XREADGROUP GROUP g c BLOCK 9 CLAIM 1 STREAMS x >",
        "XREADGROUP CLAIM 1 GROUP g c BLOCK 0 STREAMS x >",
        "XADD x IDMP producer 1 * f 1",
        "XTRIM x MAXLEN 1 ACKED",
        "XGROUP LATER x g",
        "ZADD z LATER 1 a",
        "ZUNION 1 a AGGREGATE COUNT",
        "LMPOP 1 a b LEFT",
        "BITOP DIFF a b c",
    ],
)
def test_an_unknown_option_is_not_listed(line):
    assert unlisted_form(words_of(line))


@pytest.mark.parametrize(
    "line",
    [
        "SET claim block ex 5 nx",
        "SET a 'two words' PX 1",
        "XREADGROUP GROUP claim block BLOCK 9 STREAMS claim >",
        "XREADGROUP GROUP g c CLAIM 1 STREAMS x >",
        "XADD x MAXLEN ~ 9 * idmp acked",
        "ZADD z inf nx -inf later",
        "ZUNION 2 weights later WEIGHTS 1 0.5",
        "LMPOP 2 left count LEFT",
        "SET a",
    ],
)
def test_data_is_not_taken_for_an_option(line):
    assert unlisted_form(words_of(line)) is None


def sends(*commands):
    store = connect()
    with store.pipeline(transaction=len(commands) > 1) as pipe:
        for words in commands:
            pipe.execute_command(*words)
        return pipe.execute()[-1]


def reply_to(*commands):
    return run_programs(server("db"), program("ann", sends, *commands))["ann"]


def redis_version():
    return tuple(map(int, reply_to(["INFO"])["redis_version"].split(".")))


@needs_redis
def test_a_reader_that_waits_to_claim_is_rejected():
    line = "XREADGROUP GROUP g c BLOCK 1000 CLAIM 100 STREAMS x >"
    with pytest.raises(HappysimError, match=f"`{line}` cannot be checked.*use the form"):
        reply_to(line.split())


@needs_redis
@pytest.mark.parametrize("before", [[], [["PING"]]], ids=["alone", "in a transaction"])
def test_a_form_is_rejected_inside_a_script(before):
    script = "EVAL", CALL, 0, "set", b'"\xff\\\n', 1, "later"
    with pytest.raises(HappysimError, match=r"1 later` in a Lua script cannot be checked"):
        reply_to(*before, script)
    assert reply_to(*before, script[:-1]) == b"OK"


@needs_redis
def test_the_ttl_of_a_field_is_rejected_inside_a_script():
    need_version(redis_version(), (7, 4))
    with pytest.raises(HappysimError, match="HPEXPIRE in a Lua script cannot be checked"):
        reply_to(("EVAL", CALL, 0, "hpexpire", "h", 100, "fields", 1, "a"))


@needs_redis
def test_a_branch_of_a_script_that_is_not_taken_is_not_doubted():
    script = "EVAL", "if ARGV[1] then redis.call('sort', 'l') end return 1", 0
    assert searched(server("db"), program("ann", sends, script)) == ([1], set())


@needs_redis
@pytest.mark.parametrize("name", ["zrandmember", "hrandfield"])
def test_a_draw_by_a_computed_name_makes_a_sample(name):
    _, approximations = searched(server("db"), program("ann", sends, ("EVAL", CALL, 0, name, "k")))
    assert f"some outcomes of {name.upper()}" in approximations


@needs_redis
def test_a_draw_through_another_name_of_math_makes_a_sample():
    script = "EVAL", "local m = math return m.random(10)", 0
    _, approximations = searched(server("db"), program("ann", sends, script))
    assert approximations == {"some outcomes of m.random"}


def selects(index):
    try:
        return redis.Redis(host="db", db=index).ping()
    except redis.ResponseError as error:
        return str(error)


@needs_redis
@pytest.mark.parametrize(("index", "reply"), [(15, True), (16, "DB index is out of range")])
def test_there_are_sixteen_databases(index, reply):
    assert run_programs(server("db"), program("ann", selects, index))["ann"] == reply


def asks(sql):
    with psycopg.connect(URL, autocommit=True) as db:
        return db.execute(sql).fetchone()[0]


def answer_to(sql):
    return run_programs(postgres_server("db"), program("ann", asks, sql))["ann"]


@needs_postgres
@pytest.mark.parametrize("kind", ["int", "int8", "numeric"])
def test_a_range_of_random_makes_a_sample(kind):
    need_version(int(answer_to("show server_version_num")), 170000)

    def toss():
        sql = f"select random(min => 1::{kind}, max => 2)"
        return World.of(postgres_server("db"), program("ann", asks, sql))

    verdict = check(quiescent(toss)(lambda world: world["ann"].result in (1, 2)), workers=1)
    assert verdict.is_sampled
    assert "random()" in str(verdict)


@needs_postgres
def test_a_function_is_rejected_by_the_types_of_its_arguments():
    assert answer_to("select age(date '2020-01-03', date '2020-01-01')").days == 2
    with pytest.raises(HappysimError, match=r"`age\(xid\)` cannot be checked"):
        answer_to("select age('3'::xid)")
