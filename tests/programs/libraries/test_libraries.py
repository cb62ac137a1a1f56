"""Libraries from PyPI run unmodified in programs."""

from __future__ import annotations

import asyncio
import contextlib

import pytest

from happysim import Faults, World, always, check, program, quiescent
from tests.support.programs import assert_holds, verdict_on

aiohttp, aiosqlite, fastapi, httpx = map(
    pytest.importorskip, ("aiohttp", "aiosqlite", "fastapi", "httpx")
)
web, redis = map(pytest.importorskip, ("aiohttp.web", "redis.asyncio"))
# These tests only check that the libraries run; `test_network.py` covers the orders.
QUICK = {"latency": 0.01, "overlaps": 0}


@contextlib.asynccontextmanager
async def lifespan(app):
    await asyncio.sleep(0.001)
    app.state.sold = []
    yield


app = fastapi.FastAPI(lifespan=lifespan)


@app.post("/buy/{item}")
async def sell(item: str):
    if item in app.state.sold:
        raise fastapi.HTTPException(409)
    await asyncio.sleep(0.01)
    app.state.sold.append(item)


@app.post("/take/{item}")
def hand_over(item: str):
    if item in app.state.sold:
        raise fastapi.HTTPException(409)
    app.state.sold.append(item)


async def buy(url):
    async with httpx.AsyncClient() as client:
        return (await client.post(url)).status_code


def shop(url="http://shop/buy/pear") -> World:
    clients = [program(name, buy, url, **QUICK) for name in ("ann", "bob")]
    return World.of(program("shop", app, **QUICK), *clients)


@always(shop)
def nothing_is_sold_twice(world):
    return len(world["shop"].app.state.sold) <= 1


def test_fastapi_sells_twice_to_two_clients_of_httpx() -> None:
    verdict = check(nothing_is_sold_twice)
    assert verdict.broken
    assert verdict.of is nothing_is_sold_twice, verdict
    assert not hasattr(app.state, "sold")


@pytest.mark.slow
def test_a_plain_route_without_a_switch_point_is_atomic_also_by_https() -> None:
    @quiescent(lambda: shop("https://shop/take/pear"))
    def one_gets_it(world):
        return {world["ann"].result, world["bob"].result} == {200, 409}

    verdict = check(one_gets_it)
    assert_holds(verdict)
    assert any("threads of program shop switched at" in each for each in verdict.notes)


@pytest.mark.slow
def test_a_middleware_of_starlette_runs_the_same_each_time(monkeypatch) -> None:
    monkeypatch.setattr("happysim.programs.states.transition_cache._CHECKED_EVERY", 1)

    async def opened():
        await asyncio.sleep(1)
        yield

    wrapped = fastapi.FastAPI(lifespan=lifespan, dependencies=[fastapi.Depends(opened)])

    @wrapped.middleware("http")
    async def passes_on(request, call_next):
        return await call_next(request)

    @wrapped.post("/")
    async def waits():
        await asyncio.sleep(1)

    client = program("ann", buy, "http://shop/", **QUICK)
    assert_holds(verdict_on(program("shop", wrapped, **QUICK), client))


async def aiohttp_server():
    async def double(request):
        return web.json_response(2 * await request.json())

    served = web.Application()
    served.router.add_post("/", double)
    runner = web.AppRunner(served)
    await runner.setup()
    await web.TCPSite(runner, "0.0.0.0", 8080).start()
    await asyncio.Event().wait()


async def aiohttp_client(expected):
    async with aiohttp.ClientSession() as session:
        for _ in range(2):
            async with session.post("http://doubler:8080/", json=21) as answer:
                assert await answer.json() == expected


def test_aiohttp_serves_and_asks() -> None:
    server = program("doubler", aiohttp_server, **QUICK)
    assert_holds(verdict_on(server, program("ann", aiohttp_client, 42, **QUICK)))
    assert "was 42 == 43" in str(verdict_on(server, program("ann", aiohttp_client, 43, **QUICK)))


async def asks_twice_at_once():
    async def ask(number):
        async with session.post("http://doubler:8080/", json=number) as answer:
            return await answer.json()

    async with aiohttp.ClientSession() as session:
        assert await asyncio.gather(ask(1), ask(2)) == [2, 4]


@pytest.mark.slow
def test_a_session_of_aiohttp_has_two_connections() -> None:
    server = program("doubler", aiohttp_server, **QUICK)
    assert_holds(verdict_on(server, program("ann", asks_twice_at_once, **QUICK)))


async def adds_in_sqlite(begin):
    async def add():
        async with aiosqlite.connect("counts.db", isolation_level=None) as db:
            if begin:
                await db.execute(begin)
            ((count,),) = await db.execute_fetchall("select n from t")
            await db.execute("update t set n = ?", (count + 1,))
            await db.commit()
            return count

    async with aiosqlite.connect("counts.db") as db:
        await db.executescript("create table t (n); insert into t values (0)")
    assert sorted(await asyncio.gather(add(), add())) == [0, 1], "lost"


@pytest.mark.slow
def test_aiosqlite_loses_an_update_outside_of_a_transaction() -> None:
    def adding(begin):
        return program("main", adds_in_sqlite, begin, folder="counts.db", **QUICK)

    assert "AssertionError: lost" in str(verdict_on(adding("")))
    assert_holds(verdict_on(adding("begin immediate")))


async def moves_money(commits_early, mode):
    async with aiosqlite.connect("bank.db") as db:
        await db.executescript(f"pragma journal_mode = {mode}; create table if not exists t (n)")
        async with db.execute("select total(n) from t") as rows:
            assert await rows.fetchone() == (0,), "half"
        await db.execute("insert into t values (1)")
        if commits_early:
            await db.commit()
        await db.execute("insert into t values (-1)")
        await db.commit()


@pytest.mark.slow
@pytest.mark.parametrize("mode", ["delete", "wal"])
def test_a_crash_leaves_what_sqlite_has_committed(mode) -> None:
    def crashing(early):
        bank = program("bank", moves_money, early, mode, folder="bank.db", **QUICK)
        return verdict_on(bank, faults=Faults(crashes=1))

    assert "AssertionError: half" in str(crashing(True))
    assert_holds(crashing(False))


async def small_redis():
    count = 0

    async def serve(reader, writer):
        nonlocal count
        while line := await reader.readline():
            words = [(await reader.readline()).strip() for _ in range(2 * int(line[1:]))][1::2]
            if words[0] in (b"SET", b"INCRBY"):
                count = int(words[2]) + count * (words[0] == b"INCRBY")
                assert count != 1 or not was_one, "lost"
                was_one.append(count)
            writer.write(b":%d\r\n" % count if words[0] in (b"GET", b"INCRBY") else b"+OK\r\n")
        writer.close()

    was_one = []
    await (await asyncio.start_server(serve, "", 6379)).serve_forever()


async def adds_in_redis(is_atomic):
    async with redis.Redis(host="redis", protocol=2) as client:
        await (client.incr("n") if is_atomic else client.set("n", await client.get("n") + 1))


@pytest.mark.slow
def test_redis_py_loses_an_update_between_get_and_set() -> None:
    def adding(is_atomic):
        clients = [program(name, adds_in_redis, is_atomic, **QUICK) for name in ("ann", "bob")]
        return verdict_on(program("redis", small_redis, **QUICK), *clients)

    assert "AssertionError: lost" in str(adding(False))
    assert_holds(adding(True))


async def asks(request):
    reader, writer = await asyncio.open_connection("locks", 6388)
    writer.write(request)
    answer = await reader.read(100)
    await asyncio.sleep(0.05)
    writer.close()
    return answer


def assert_one_is_granted(server, request, granted) -> None:
    def locking():
        clients = [program(name, asks, request(name), **QUICK) for name in ("ann", "bob")]
        return World.of(server, *clients, allows=["chance"])  # dflockd draws its tokens.

    @quiescent(locking)
    def one_has_it(world):
        return sum(world[name].result.startswith(granted) for name in ("ann", "bob")) == 1

    assert_holds(check(one_has_it))


@pytest.mark.slow
def test_the_server_of_distlockd_grants_a_lock_once() -> None:
    served = pytest.importorskip("distlockd.server")
    assert_one_is_granted(
        program("locks", "distlockd.server:main", "0.0.0.0", 6388, daemon=True, **QUICK),
        lambda name: served.BinaryProtocol.pack_command(served.CMD_ACQUIRE, "door", name),
        bytes([served.RESP_OK]),
    )
    assert not served.locks


def test_the_server_of_dflockd_grants_a_lock_once() -> None:
    pytest.importorskip("dflockd.server", reason="dflockd needs Python 3.13")
    server = program("locks", "dflockd.server:main", daemon=True, **QUICK)
    assert_one_is_granted(server, lambda name: b"l\ndoor\n0\n", b"ok")
