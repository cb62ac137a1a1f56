"""A program gets the replies that a plain Redis server gives, in virtual time, on every start."""

from __future__ import annotations

import asyncio
import os
import subprocess
import time
from collections.abc import Iterator

import pytest

from happysim import ProgramError, World, always, check, program, run_programs
from happysim import redis_server as server
from happysim.programs.servers.machine import stop_servers
from happysim.programs.servers.redis.engine import Redis
from tests.support.redis import connect, needs_redis, redis
from tests.support.tables import slow_case

pytestmark = needs_redis


def run(function, *arguments, setup=None):
    return run_programs(server("db", setup=setup), program("a", function, *arguments))["a"]


@pytest.fixture(scope="module")
def plain(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The socket of an unmodified server."""
    folder = tmp_path_factory.mktemp("r")
    options = "--port", "0", "--unixsocket", "s", "--save", ""
    with subprocess.Popen([Redis.find(), *options], cwd=folder, stdout=subprocess.DEVNULL) as child:
        while not (folder / "s").exists():
            assert child.poll() is None
            time.sleep(0.01)
        yield str(folder / "s")
        child.kill()


def attempt(function, *arguments):
    try:
        return function(*arguments)
    except redis.RedisError as error:
        return type(error).__name__


def tour(options):
    one, two, found = redis.Redis(**options), redis.Redis(**options), []
    one.flushall()
    big = os.fsencode("é" * 150_000)
    found += one.set("big", big), two.get("big") == big, attempt(one.incr, "big"), one.delete("big")
    found += one.hset("h", mapping={"b": 1, "a": 2}), [*one.hgetall("h")], one.zadd("z", {"m": 1.5})
    found += one.sadd("s", "x"), one.smembers("s"), one.srandmember("s", -2), one.spop("s", 5)
    found += one.spop("s"), attempt(one.spop, "h"), one.zrandmember("z", 1, withscores=True)
    found += one.hset("g", "f", 1), one.hrandfield("g", 2, withvalues=True), one.hrandfield("g")
    found += sorted(one.scan_iter(count=1)), [*one.zscan_iter("z")], sorted(one.keys())
    found += one.pipeline().incr("n").sadd("s", "y").spop("s").smembers("s").execute()
    found += one.pipeline(transaction=False).incr("n").get("n").execute()
    for is_disturbed in False, True:
        with one.pipeline() as pipe:
            pipe.watch("n")
            found.append(is_disturbed and two.incr("n"))
            pipe.multi()
            found.append(attempt(pipe.set("n", 7).execute))
    script = one.register_script("return {redis.call(ARGV[1], KEYS[1]), redis.sha1hex('')}")
    found += script(["n"], ["get"]), script(["s"], ["smembers"]), attempt(script, ["h"], ["get"])
    found += one.script_exists(script.sha), attempt(one.eval, "not lua", 0)
    found += one.rpush("l", 1), two.blpop("l", 1), two.blpop("l", 0.01), one.wait(0, 10)
    found += one.xadd("x", {"f": 1}, id="1-1"), one.xgroup_create("x", "g", id=0)
    found += two.xreadgroup("g", "c", {"x": ">"}, block=10), one.xpending("x", "g")
    found += one.xack("x", "g", "1-1"), two.xread({"x": "$"}, block=10)
    with two.pubsub() as listener:
        listener.subscribe("a", "b")
        found += [listener.get_message(timeout=5) for _ in "ab"]
        found += one.publish("a", "hi"), listener.get_message(timeout=5), one.pubsub_numsub("a")
        listener.unsubscribe()
        found.append(sorted(listener.get_message(timeout=5)["channel"] for _ in "ab"))
    found += redis.Redis(**options | {"db": 3}).get("n"), one.info()["redis_version"]
    return found


@pytest.mark.parametrize("protocol", [slow_case(2), 3])
def test_the_replies_are_those_of_a_plain_server(plain: str, protocol: int) -> None:
    expected = tour({"unix_socket_path": plain, "protocol": protocol})
    assert run(tour, {"host": "db", "protocol": protocol}) == expected


def ages():
    store = connect(socket_timeout=None)
    store.set("key", 1, ex=3600)
    time.sleep(1800)
    found = [store.ttl("key"), store.time()[0] - int(time.time()), store.xadd("log", {"a": 1})]
    return [
        *found,
        store.blpop("none", 1799),
        store.get("key"),
        store.blpop("none", 2),
        store.keys(),
    ]


def test_ttls_timeouts_and_stream_ids_follow_virtual_time() -> None:
    stream_id = b"%d-0" % ((1_704_067_200 + 1800) * 1000)
    assert run(ages) == [1800, 0, stream_id, None, b"1", None, [b"log"]]


async def relays():
    async with redis.asyncio.Redis.from_url("rediss://user:secret@cache.invalid:6380/2") as store:
        listener = store.pubsub()
        await listener.subscribe("news")
        await listener.get_message(timeout=1)
        taking = asyncio.create_task(store.blpop("jobs"))
        await asyncio.sleep(2)
        async with store.lock("lock", timeout=5):
            await store.pipeline().rpush("jobs", "a").publish("news", "b").execute()
        message = await listener.get_message(timeout=1)
        await listener.aclose()
        return await taking, message["data"]


def test_the_asyncio_client_blocks_subscribes_and_locks() -> None:
    assert run(relays) == ((b"jobs", b"a"), b"b")


def expiries():
    store = connect()
    store.config_set("notify-keyspace-events", "Ex")
    listener = store.pubsub(ignore_subscribe_messages=True)
    listener.subscribe("__keyevent@0__:expired")
    began = time.monotonic()
    store.set("key", 1, ex=2)
    return next(listener.listen())["data"], round(time.monotonic() - began)


def test_a_subscriber_hears_of_an_expiry_when_it_is_due() -> None:
    assert run(expiries) == (b"key", 2)


def unordered():
    store, words = connect(), [f"word {n}" for n in range(600)]
    store.sadd("set", *words)
    store.mset(dict.fromkeys(words[:20], 1))
    store.hset("hash", mapping=dict.fromkeys(words, 1))
    script = "return {redis.call('spop', 'set'), redis.call('keys', '*'), math.random(1000000)}"
    found = [store.keys(), store.scan(), store.sscan("set"), store.hkeys("hash"), store.info()]
    return [
        *found,
        store.spop("set", 3),
        store.randomkey(),
        store.eval(script, 0),
        store.client_id(),
    ]


@pytest.mark.slow
def test_hash_order_and_randomness_are_the_same_on_every_start() -> None:
    first = run(unordered)
    stop_servers()
    assert run(unordered) == first


def three_members():
    connect().sadd("set", "a", "b", "c")


def pops(count):
    return connect().spop("set", count)


def popping(count=None) -> World:
    return World.of(server("db", setup=three_members), program("a", pops, count))


@pytest.mark.slow
def test_spop_is_a_choice_of_each_member() -> None:
    seen = set()
    verdict = check(always(popping)(lambda world: seen.add(world["a"].result) or True))
    assert verdict.holds
    assert seen == {None, b"a", b"b", b"c"}


@pytest.mark.slow
def test_a_draw_that_is_not_enumerated_is_named_in_the_verdict() -> None:
    verdict = check(always(popping)(lambda world: True).over(popping, count=2))
    assert "not all outcomes of Redis's SPOP were tried" in str(verdict)


def sends(*words):
    connect().execute_command(*words)


@pytest.mark.slow
@pytest.mark.parametrize("command", ["SHUTDOWN", "CONFIG SET maxmemory 1", "CLIENT PAUSE 9"])
def test_a_command_that_cannot_be_checked_is_rejected_with_its_line(command: str) -> None:
    def scenario() -> World:
        return World.of(server("db"), program("a", sends, *command.split()))

    with pytest.raises(ProgramError, match=rf"in sends.*{command[:6]}.* cannot be checked"):
        check(always(scenario)(lambda world: True))
