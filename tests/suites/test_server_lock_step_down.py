"""`suites.server_lock` accepts each correct way in which a leader that is cut off steps down."""

import asyncio
import os
import socket
import sys
import time

import pytest

from happysim import check, postgres_server, suites
from tests.suites.test_server_lock_on_programs import (
    WORKERS,
    Hangs,
    Leader,
    NeverLapses,
    Sessions,
    members_in,
    suite,
)
from tests.support.postgres import needs_postgres


class Exits(Leader):
    async def run(self):
        await asyncio.create_task(self.lead())

    async def lead(self):
        try:
            await super().run()
        except TimeoutError:
            self.step_down()
            raise

    def step_down(self):
        os._exit(1)


class CallsSysExit(Exits):
    def step_down(self):
        sys.exit("the lease is lost")


class ExitsInFinally(Leader):
    """The end of each run unwinds the other workers, which then exit too."""

    async def run(self):
        await asyncio.sleep(0.5)
        try:
            await super().run()
        finally:
            os.abort()


class Raises(Exits):
    def step_down(self):
        self.leads = False


@pytest.mark.slow
@pytest.mark.parametrize("worker", [Exits, CallsSysExit, ExitsInFinally, Raises])
def test_a_leader_may_step_down_by_ending(worker):
    verdict = check(members_in("cut_off_holder", suite(Sessions(), WORKERS, worker=worker)))
    assert verdict.unknown
    assert not [note for note in verdict.notes if note.is_caveat]
    assert [note for note in verdict.notes if "ended a worker" in note]


def set_timers(writer, options):
    for name, value in options.items():
        level = socket.SOL_SOCKET if name == "SO_KEEPALIVE" else socket.IPPROTO_TCP
        writer.get_extra_info("socket").setsockopt(level, getattr(socket, name), value)


def says_unchecked(verdict):
    return any(note.is_doubt and note.waiver == "tcp-deadlines" for note in verdict.notes)


SHORT = {"TCP_KEEPIDLE": 1, "TCP_KEEPINTVL": 1, "TCP_KEEPCNT": 1}
on_linux = pytest.mark.skipif(sys.platform != "linux", reason="the options are those of Linux")


@on_linux
@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "is_broken"),
    [
        ({"TCP_USER_TIMEOUT": 1000}, False),
        (SHORT | {"SO_KEEPALIVE": 1}, False),
        ({"TCP_USER_TIMEOUT": 30_000}, True),
        ({"SO_KEEPALIVE": 1, "TCP_USER_TIMEOUT": 0}, True),
        ({"SO_KEEPALIVE": 1, "TCP_KEEPIDLE": 1}, True),
        (SHORT, True),
    ],
)
def test_only_tcp_timers_within_the_lease_excuse_a_leader(options, is_broken):
    class Worker(Hangs):
        async def ask(self, method):
            set_timers(self.writer, options)
            self.token = await super().ask(method)
            return self.token

    election = suite(Sessions(), WORKERS, worker=Worker, token="app.token")
    verdict = check(members_in("cut_off_holder", election))
    assert verdict.broken == is_broken
    assert says_unchecked(verdict) != is_broken


@on_linux
@pytest.mark.slow
def test_a_server_may_leave_it_to_keepalive_to_end_a_session():
    class Server(Sessions):
        async def serve(self, reader, writer):
            set_timers(writer, SHORT | {"SO_KEEPALIVE": 1, "TCP_KEEPIDLE": 3})
            await super().serve(reader, writer)

    verdict = check(members_in("cut_off_holder", suite(Server(NeverLapses), WORKERS)))
    assert verdict.unknown
    assert says_unchecked(verdict)


@needs_postgres
@pytest.mark.slow
@pytest.mark.parametrize(
    ("driver", "options", "is_broken"),
    [
        ("psycopg", "tcp_user_timeout=1000", False),
        ("psycopg2", "keepalives_idle=1 keepalives_interval=1 keepalives_count=1", False),
        ("psycopg", "keepalives=1", True),
    ],
)
def test_the_tcp_timers_of_libpq_count_too(driver, options, is_broken):
    module = pytest.importorskip(driver)
    setup = "create table lease as select '' as owner, '-infinity'::timestamptz as until"
    take = "update lease set owner = %s, until = now() + '5 s' where until < now() or owner = %s"

    class Worker:
        leads = False

        def run(self, name):
            connection = module.connect(f"host=db.example {options}")
            connection.autocommit = True
            cursor = connection.cursor()
            while True:
                cursor.execute(take, [name, name])
                self.leads = bool(cursor.rowcount)
                time.sleep(1.5)

    server = postgres_server("db", setup=setup)
    election = suites.server_lock(server, worker=Worker, holds="app.leads", expiry=5)
    verdict = check(election["mutual_exclusion[cut_off_holder]"])
    assert verdict.broken == is_broken
    assert says_unchecked(verdict) != is_broken
