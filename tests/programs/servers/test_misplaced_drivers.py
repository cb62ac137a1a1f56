"""A driver in a property or a scenario would reach the server in its URL, so it is rejected."""

import asyncio
import select
import socket
import subprocess
import sys
from contextlib import suppress

import pytest

from happysim import HappysimError, World, check, postgres_server, program, quiescent, redis_server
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


@pytest.fixture
def decoy():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield listener


def was_reached(decoy):
    return bool(select.select([decoy], [], [], 0)[0])


def served():
    return World.of(redis_server("cache"), postgres_server("db"), program("idle", lambda: None))


@pytest.mark.parametrize("driver", DRIVERS)
def test_in_a_property(decoy, driver):
    prop = quiescent(served)(lambda world: bool(DRIVERS[driver](decoy.getsockname()[1])))
    with pytest.raises(HappysimError, match=r"in a property.*world\[\"(cache|db)\"\]\.run"):
        check(prop)
    assert not was_reached(decoy)


@pytest.mark.parametrize("driver", DRIVERS)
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


FIRST_USE = """
import sys, happysim, psycopg

def scenario():
    psycopg.connect(f"host=127.0.0.1 port={sys.argv[1]} connect_timeout=2")
    return happysim.World.of(happysim.postgres_server("db"))

happysim.check(happysim.no_deadlock(scenario))
"""


def test_in_the_first_scenario_of_a_process(decoy):
    command = [sys.executable, "-c", FIRST_USE, str(decoy.getsockname()[1])]
    ended = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)
    assert "connects to PostgreSQL in a scenario" in ended.stderr
    assert not was_reached(decoy)


def test_other_code_keeps_its_servers(decoy):
    world = served()
    assert check(quiescent(lambda: world)(lambda world: True)).holds
    with suppress(redis.RedisError):
        DRIVERS["redis"](decoy.getsockname()[1])
    assert was_reached(decoy)
