"""`suites.server_lock` with ordinary programs as its servers."""

import asyncio
import socket
import socketserver
import threading
import time
from contextlib import suppress
from functools import partial

import pytest

from happysim import check, program, rpc, suites
from happysim.errors import HappysimError
from happysim.model.note import NoteKind
from happysim.spec.judging.errors import PropertyError
from happysim.suites import Suite
from tests.support.tables import slow_case

LEASE, PORT = 4, 7000
slow = pytest.mark.slow


class Table:
    """A correct lease. The holder's name is its only proof."""

    holder, until, token = "", 0.0, 0

    def acquire(self, name):
        if self.holder not in ("", name) and time.monotonic() < self.until:
            return 0
        self.holder, self.until, self.token = name, time.monotonic() + LEASE, self.token + 1
        return self.token

    def release(self, name):
        if self.holder == name:
            self.holder = ""
        return 0


class FreesAnyLock(Table):
    def release(self, name):
        return Table.release(self, self.holder)


class NeverLapses(Table):
    def acquire(self, name):
        self.until = float("inf")
        return Table.acquire(self, name)


class Calls:
    """Serves a table by `rpc` after `delay` seconds."""

    def __init__(self, kind=Table, delay=0):
        self.table, self.delay = kind(), delay

    async def run(self):
        await asyncio.sleep(self.delay)
        rpc.serve(self.table)
        await asyncio.Event().wait()


async def call_acquire(name):
    return await rpc.call("locks", "acquire", name, timeout=1) and name


async def call_release(name):
    await rpc.call("locks", "release", name, timeout=1)


async def repeat_release(name):
    with suppress(TimeoutError):
        return await call_release(name)
    return await call_release(name)


class Sessions(Calls):
    """Serves a table over TCP, and frees a client's lock when its connection ends."""

    idle_max = None

    async def run(self):
        await asyncio.sleep(self.delay)
        await (await asyncio.start_server(self.serve, port=PORT)).serve_forever()

    async def serve(self, reader, writer):
        name = str(writer.get_extra_info("peername"))
        with suppress(OSError):
            while line := await asyncio.wait_for(reader.readline(), self.idle_max):
                writer.write(b"%d\n" % getattr(self.table, line.decode().strip())(name))
        Table.release(self.table, name)
        writer.close()


class DropsIdleClients(Sessions):
    idle_max = LEASE / 2


class Session:
    """A client library that renews its lease often, in a task that ends silently."""

    renews = True

    async def ask(self, method):
        self.writer.write(f"{method}\n".encode())
        return int(await self.reader.readline())

    async def acquire(self):
        self.reader, self.writer = await asyncio.open_connection("locks", PORT)
        self.token = await self.ask("acquire")
        if not self.token:
            return self.writer.close()
        self.renewing = asyncio.create_task(self.renew())
        return self

    async def renew(self):
        with suppress(OSError, ValueError):
            while self.renews:
                await asyncio.sleep(0.2)
                await self.ask("acquire")

    async def release(self):
        self.renewing.cancel()
        self.writer.write(b"release\n")
        self.writer.close()


class QuietSession(Session):
    renews = False


async def open_session(kind):
    return await kind().acquire()


class Leader(Session):
    """A worker that does not expect its server to be down."""

    leads = False
    timeout = 1

    async def run(self):
        self.reader, self.writer = await asyncio.open_connection("locks", PORT)
        while True:
            async with asyncio.timeout(self.timeout):
                self.leads = bool(await self.ask("acquire"))
            await asyncio.sleep(1)


class Hangs(Leader):
    timeout = None


class Threads(Calls):
    def run(self):
        table, mutex = self.table, threading.Lock()

        class Handler(socketserver.StreamRequestHandler):
            def handle(self):
                with suppress(OSError, ValueError):
                    method, name = self.rfile.readline().decode().split()
                    with mutex:
                        self.wfile.write(b"%d\n" % getattr(table, method)(name))

        time.sleep(self.delay)
        socketserver.ThreadingTCPServer(("", PORT), Handler).serve_forever(poll_interval=60)


def blocking(method, name):
    with socket.create_connection(("locks", PORT)) as connection:
        connection.sendall(f"{method} {name}\n".encode())
        return int(connection.recv(64)) and name


CALLS = {"acquire": call_acquire, "release": call_release}
SESSIONS = {"acquire": partial(open_session, Session), "release": Session.release}
BLOCKING = {"acquire": partial(blocking, "acquire"), "release": partial(blocking, "release")}
WORKERS = {"worker": Leader, "holds": "app.leads"}


def suite(server, clients, **options):
    return suites.server_lock(program("locks", server), **{"expiry": LEASE, **clients, **options})


def members_in(scenario, whole):
    return Suite(whole.name, (each for each in whole if each.name.endswith(f"[{scenario}]")))


@pytest.mark.slow
@pytest.mark.parametrize("delay", [0, 3])
@pytest.mark.parametrize(
    ("server", "clients"), [(Calls, CALLS), (Threads, BLOCKING)], ids=["Calls", "Threads"]
)
def test_a_late_release_is_found_whenever_the_server_starts(server, clients, delay):
    lock = suite(server(FreesAnyLock, delay), clients)
    assert check(lock["mutual_exclusion[late_release]"]).broken


@pytest.mark.slow
@pytest.mark.parametrize("delay", [0, 3])
def test_an_idle_timeout_that_frees_a_held_lock_is_found(delay):
    clients = SESSIONS | {"acquire": partial(open_session, QuietSession)}
    assert check(
        suite(DropsIdleClients(delay=delay), clients)["mutual_exclusion[long_hold]"]
    ).broken


@slow
def test_a_lock_without_expiry_is_held_long_too():
    lock = suite(Calls(), CALLS, expiry=None)
    assert check(lock["mutual_exclusion[long_hold]"]).broken


@slow
def test_a_dead_holder_that_blocks_the_others_is_found():
    assert check(suite(Calls(NeverLapses), CALLS)["never_stuck[dead_holder]"]).broken


@slow
def test_a_release_that_is_repeated_after_a_lost_reply_is_found():
    lock = suite(Calls(FreesAnyLock), CALLS, release=repeat_release, effort="thorough")
    assert check(lock["mutual_exclusion[lost_replies]"]).broken


@slow
@pytest.mark.parametrize(
    ("server", "delay", "clients"),
    [(Calls, 3, CALLS), (Sessions, 0, SESSIONS), (Sessions, 3, WORKERS), (Threads, 3, BLOCKING)],
    ids=["calls", "sessions", "workers", "threads"],
)
def test_a_correct_server_passes(server, delay, clients):
    verdict = check(suite(server(delay=delay), clients), max_worlds=400)
    assert not verdict.broken
    assert not [note for note in verdict.notes if note.kind is NoteKind.VACUOUS]


@slow
@pytest.mark.parametrize("clients", [SESSIONS, WORKERS], ids=["sessions", "workers"])
def test_a_lock_may_end_with_its_connection(clients):
    assert check(members_in("lost_replies", suite(Sessions(), clients))).unknown


@slow
def test_tokens_survive_pauses_of_the_server_and_of_its_clients():
    clients = SESSIONS | {"acquire": partial(open_session, QuietSession)}
    assert check(members_in("pauses", suite(Sessions(), clients, token="token"))).unknown


@slow
def test_the_default_latency_of_a_program_does_not_use_up_a_short_lease():
    class Brief(Table):
        def acquire(self, name):
            if token := Table.acquire(self, name):
                self.until = time.monotonic() + 0.05
            return token

    lock = suite(Calls(Brief), CALLS, expiry=0.05)
    assert check(lock["mutual_exclusion[contention]"], max_worlds=200).unknown


@pytest.mark.slow
def test_an_exception_that_outlasts_the_start_is_a_violation():
    async def acquire():
        await asyncio.open_connection("locks", PORT + 1)

    verdict = check(suite(Sessions(), SESSIONS, acquire=acquire)["never_stuck[contention]"])
    assert verdict.broken
    assert "ConnectionRefusedError" in verdict.reason


@slow
def test_a_client_may_leave_a_thread_running():
    def acquire(name):
        threading.Thread(target=threading.Event().wait, daemon=False).start()
        return blocking("acquire", name)

    lock = suite(Threads(), BLOCKING, acquire=acquire)
    assert check(lock["never_stuck[contention]"], max_worlds=300).unknown


@slow
def test_a_majority_of_several_servers_grants_the_lock():
    names = "a", "b", "c"

    async def release(name):
        for server in names:
            await rpc.call(server, "release", name, timeout=1)

    def lock(quorum):
        async def acquire(name):
            order = names if name == "c1" else names[::-1]
            granted = [await rpc.call(each, "acquire", name, timeout=1) for each in order]
            return name if sum(map(bool, granted)) >= quorum else await release(name)

        servers = [program(each, Calls()) for each in names]
        whole = suites.server_lock(servers, acquire=acquire, release=release, expiry=LEASE)
        return whole["mutual_exclusion[contention]"]

    assert check(lock(1)).broken
    assert check(lock(2)).unknown


@pytest.mark.parametrize("delay", [0, slow_case(3)])
def test_a_leader_that_waits_for_ever_when_it_is_cut_off_is_found(delay):
    election = suite(Sessions(delay=delay), WORKERS, worker=Hangs)
    verdict = check(election["mutual_exclusion[cut_off_holder]"])
    assert verdict.broken
    assert "is cut off" in verdict.reason


@slow
@pytest.mark.parametrize("clients", [SESSIONS, WORKERS], ids=["sessions", "workers"])
def test_a_lease_that_ends_only_with_its_connection_is_found(clients):
    lock = suite(Sessions(NeverLapses), clients)
    assert check(lock["never_stuck[cut_off_holder]"]).broken
    assert check(lock["never_stuck[killed_holder]"]).unknown


@slow
@pytest.mark.parametrize("scenario", ["cut_off_holder", "killed_holder"])
@pytest.mark.parametrize("clients", [SESSIONS, WORKERS], ids=["sessions", "workers"])
def test_random_runs_after_the_planned_ones_accuse_no_correct_lock(clients, scenario):
    lock = suite(Sessions(), clients, effort="thorough")
    assert check(members_in(scenario, lock), max_worlds=1000).unknown


@slow
def test_a_lease_ends_between_two_requests_of_a_release():
    class Store(FreesAnyLock):
        def owner(self):
            return self.holder

    async def release(name):
        if await rpc.call("locks", "owner", timeout=1) == name:
            await call_release(name)

    lock = suite(Calls(Store, delay=3), CALLS, release=release)
    assert check(lock["mutual_exclusion[release_at_expiry]"], max_worlds=200).broken


@slow
@pytest.mark.parametrize(("timeout", "is_broken"), [(1, False), (2 * LEASE, True)])
def test_a_leader_is_cut_off_from_all_of_several_servers(timeout, is_broken):
    names = "a", "b", "c"

    class Majority:
        leads = False

        async def run(self, name):
            await asyncio.sleep(int(name[1]) / 10)
            while True:
                calls = [rpc.call(server, "acquire", name, timeout=timeout) for server in names]
                self.leads = sum(map(bool, await asyncio.gather(*calls))) >= 2
                await asyncio.sleep(2)

    servers = [program(name, Calls()) for name in names]
    election = suites.server_lock(servers, worker=Majority, holds="app.leads", expiry=LEASE)
    assert check(members_in("cut_off_holder", election)).broken == is_broken


def test_a_misspelled_accessor_ends_the_first_run_early_and_later_scenarios_at_once():
    election = suite(Sessions(), WORKERS, holds="app.laeds")
    for scenario, states in ("simultaneous_start", 100), ("restarts", 2):
        with pytest.raises(HappysimError, match="did you mean 'leads'") as raised:
            check(election[f"mutual_exclusion[{scenario}]"], max_worlds=states)
    # In a later scenario, that would be drawn as a violation in the initial state.
    assert not isinstance(raised.value, PropertyError)


@slow
def test_a_worker_may_set_its_attribute_only_after_some_leases():
    class Late:
        async def run(self, name):
            await asyncio.sleep(2 * LEASE)
            self.leads = name == "c1"
            await asyncio.Event().wait()

    verdict = check(suite(Calls(), WORKERS, worker=Late)["mutual_exclusion[simultaneous_start]"])
    assert verdict.unknown
    assert not any("vacuous" in note for note in verdict.notes)


class ForgetsToken(Table):
    def acquire(self, name):
        if time.monotonic() > self.until + 10 * LEASE:
            self.token = 0
        return super().acquire(name)


class Ticks(Calls):
    async def run(self):
        rpc.serve(self.table)
        while True:
            await asyncio.sleep(1)


@slow
@pytest.mark.parametrize("server", [Calls, Ticks])
@pytest.mark.parametrize("kind", [Table, ForgetsToken])
def test_a_lock_is_left_alone_even_if_its_server_has_a_timer(server, kind):
    async def acquire(name):
        token = await rpc.call("locks", "acquire", name, timeout=1)
        return token and (name, token)

    async def release(grant):
        await call_release(grant[0])

    clients = {"acquire": acquire, "release": release, "token": lambda grant: grant[1]}
    verdict = check(suite(server(kind), clients)["fencing_monotonic[idle_lock]"])
    assert verdict.broken == (kind is ForgetsToken)
    assert not [note for note in verdict.notes if note.kind is NoteKind.VACUOUS]
