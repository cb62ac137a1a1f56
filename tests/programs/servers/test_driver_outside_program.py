"""A driver in a property or a scenario would reach the server in its URL, so it is rejected."""

import asyncio
import select
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import product

import pytest

from happysim import HappysimError, World, check, postgres_server, program, quiescent, redis_server
from happysim.programs.server import ENGINES
from happysim.spec.determinism import scenario_sandbox
from properties.support.sizes import sized
from tests.support.postgres import needs_postgres
from tests.support.redis import needs_redis, redis

asyncpg = pytest.importorskip("asyncpg")
psycopg = pytest.importorskip("psycopg")
psycopg2 = pytest.importorskip("psycopg2")

pytestmark = [needs_postgres, needs_redis]
DRIVERS = {
    "redis": lambda port: redis.Connection("127.0.0.1", port, socket_timeout=0.1).connect(),
    "psycopg": lambda port: psycopg.connect(f"host=127.0.0.1 port={port} connect_timeout=2"),
    "psycopg2": lambda port: psycopg2.connect(f"host=127.0.0.1 port={port} connect_timeout=2"),
    "asyncpg": lambda port: asyncio.run(asyncpg.connect(host="127.0.0.1", port=port, timeout=1)),
}

# These bypass the entry points that the drivers have in Python.
IN_C = {
    "libpq": lambda port: psycopg.pq.PGconn.connect(
        b"host=127.0.0.1 port=%d connect_timeout=2" % port
    ),
    "extension": lambda port: psycopg2.extensions.connection(
        f"host=127.0.0.1 port={port} connect_timeout=2"
    ),
}


@pytest.fixture
def decoy():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield listener


def was_reached(decoy):
    return bool(select.select([decoy], [], [], 0)[0])


def served():
    return World.of(redis_server("cache"), postgres_server("db"), program("idle", lambda: None))


@pytest.mark.parametrize("driver", sized(["redis"], DRIVERS))
def test_in_a_property(decoy, driver):
    prop = quiescent(served)(lambda world: bool(DRIVERS[driver](decoy.getsockname()[1])))
    with pytest.raises(HappysimError, match=r"in a property.*world\[\"(cache|db)\"\]\.run"):
        check(prop)
    assert not was_reached(decoy)


@pytest.mark.slow
@pytest.mark.parametrize("driver", [*DRIVERS][sized(1, 0) :: sized(2, 1)])
def test_in_a_scenario_before_and_after_its_servers(decoy, driver):
    def before():
        DRIVERS[driver](decoy.getsockname()[1])
        return World.of(redis_server("cache"), postgres_server("db"))

    def before_a_helper():
        DRIVERS[driver](decoy.getsockname()[1])
        return served()

    def after(make=served):
        world = make()
        DRIVERS[driver](decoy.getsockname()[1])
        return world

    for scenario in before, before_a_helper, after:
        with pytest.raises(HappysimError, match=r"in a scenario.*setup="):
            check(quiescent(scenario)(lambda world: True))
    assert not was_reached(decoy)


def test_with_a_server_that_is_declared_outside_the_scenario(decoy):
    servers, port = (redis_server("cache"), postgres_server("db")), decoy.getsockname()[1]

    def in_a_thread(connect):
        with ThreadPoolExecutor() as pool:
            pool.submit(connect, port)

    def caught(connect):
        with suppress(Exception):
            connect(port)

    def scenario(way, driver):
        (in_a_thread if way else caught)({**DRIVERS, **IN_C}[driver])
        return World.of(*servers)

    for way, driver in product((True, False), [*DRIVERS, *IN_C]):
        with pytest.raises(HappysimError, match=r"in a scenario.*setup="):
            check(quiescent(scenario, way=way, driver=driver)(lambda world: True))
    assert not was_reached(decoy)


def test_with_a_connection_that_was_opened_earlier(decoy):
    servers = redis_server("cache"), postgres_server("db")
    options = f"host=127.0.0.1 port={decoy.getsockname()[1]} sslmode=disable gssencmode=disable"
    started = psycopg.pq.PGconn.connect_start(options.encode())

    def scenario():
        while started.connect_poll() == psycopg.pq.PollingStatus.WRITING:
            pass
        return World.of(*servers)

    with decoy.accept()[0] as peer:
        with pytest.raises(HappysimError, match="in a scenario"):
            check(quiescent(scenario)(lambda world: True))
        started.finish()
        assert peer.recv(1) == b""


FIRST_USE = """
import sys, happysim

def scenario(driver):
    __import__(driver).connect(f"host=127.0.0.1 port={sys.argv[1]} connect_timeout=2")
    from stack import servers
    return happysim.World.of(*servers())

for driver in "psycopg2", "psycopg":
    try:
        happysim.check(happysim.no_deadlock(scenario, driver=driver))
    except happysim.HappysimError as error:
        print(error)
"""
STACK = "import happysim\nservers = lambda: [happysim.postgres_server('db')]"


@pytest.mark.slow
def test_before_the_driver_and_the_declaration_are_imported(decoy, tmp_path):
    (tmp_path / "stack.py").write_text(STACK)
    (script := tmp_path / "first.py").write_text(FIRST_USE)
    command = [sys.executable, script, str(decoy.getsockname()[1])]
    ended = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)
    assert ended.stdout.count("connects to PostgreSQL in a scenario (first.py, line 5") == 2, ended
    assert not was_reached(decoy)


WITHOUT_SERVER = """
import sys, happysim, redis

def scenario():
    redis.Connection("127.0.0.1", int(sys.argv[1]), socket_timeout=0.01).connect()

happysim.check(happysim.no_deadlock(scenario))
"""


@pytest.mark.slow
def test_a_project_without_such_a_server_keeps_its_own(decoy):
    command = [sys.executable, "-c", WITHOUT_SERVER, str(decoy.getsockname()[1])]
    subprocess.run(command, capture_output=True, check=False, timeout=60)
    assert was_reached(decoy)


def test_the_sandbox_knows_every_driver():
    assert {name for kind in ENGINES.values() for name in kind.drivers} == scenario_sandbox.DRIVERS


@pytest.mark.slow
def test_other_code_keeps_its_servers(decoy):
    world = served()
    assert check(quiescent(lambda: world)(lambda world: True)).holds
    with suppress(redis.RedisError):
        DRIVERS["redis"](decoy.getsockname()[1])
    assert was_reached(decoy)
