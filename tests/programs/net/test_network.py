"""Programs reach each other, and the network between them has faults by budget."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import ssl
import subprocess
import sys

import pytest

from happysim import (
    Faults,
    Node,
    Read,
    Register,
    World,
    Write,
    always,
    check,
    dfs,
    linearizable,
    program,
    quiescent,
    recorded,
    run_programs,
    show,
    simulated,
    uniform,
    unlimited,
)
from happysim.errors import ScenarioError
from happysim.programs.errors import Stuck
from happysim.programs.heap.fingerprint import Opaque
from happysim.programs.states import fingerprinter
from properties.support.sizes import sized
from tests.support.programs import arrival, assert_holds, verdict_on
from tests.support.tables import slow_case


class Store:
    def __init__(self, lag=0, is_secure=False):
        self.value, self.lag, self.is_secure = 0, lag, is_secure

    async def run(self):
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER) if self.is_secure else None
        await (await asyncio.start_server(self.serve, "0.0.0.0", 80, ssl=tls)).serve_forever()

    async def serve(self, reader, writer):
        with contextlib.closing(writer), contextlib.suppress(ConnectionError):
            while line := await reader.readline():
                writer.write(b"%d\n" % self.value)
                if line.strip():
                    await asyncio.sleep(self.lag)
                    self.value = int(line)


async def ask(line, host="store"):
    reader, writer = await asyncio.open_connection(host, 80)
    with contextlib.closing(writer):
        writer.write(f"{line}\n".encode())
        return int(await reader.readline())


async def add(host="store"):
    seen = await ask("", host)
    return seen, await ask(seen + 1, host)


def adding() -> World:
    return World.of(program("store", Store(), overlaps=0), program("ann", add), program("bob", add))


@always(adding)
def both_count(world):
    return not (world["ann"].is_done and world["bob"].is_done) or world["store"].app.value == 2


@pytest.mark.slow
@pytest.mark.parametrize("by", [*sized([], [None]), dfs(), uniform(1), simulated(seed=1)], ids=str)
def test_an_update_is_lost_between_programs(by) -> None:
    verdict = check(both_count, by=by)
    assert verdict.broken
    assert verdict.of.name == "both_count"
    picture = show(verdict, width=120)
    assert picture.splitlines()[2].split() == ["store", "ann", "bob"]
    assert "●◄" in picture


@pytest.mark.slow
def test_a_trace_has_the_same_bytes_under_other_hash_seeds() -> None:
    code = (
        "from tests.programs.net.test_network import *;"
        "from happysim.trace.file.record import trace_of;"
        "print(trace_of(check(both_count, by=dfs())))"
    )
    seeds = [{**os.environ, "PYTHONHASHSEED": seed} for seed in "12"]
    one, other = (subprocess.check_output([sys.executable, "-c", code], env=env) for env in seeds)
    assert one == other
    assert b"store_tasks" in one


async def all_in_one():
    store = Store()
    await asyncio.start_server(store.serve, "", 80)
    return tuple(await asyncio.gather(ask(1, "localhost"), ask(2, "localhost"))), store.value


def results_of(target, **options):
    found = set()

    @quiescent(lambda: World.of(program("main", target, **options)))
    def noted(world):
        found.add(world["main"].result)
        return True

    assert check(noted).holds
    return found


@pytest.mark.slow
def test_fingerprints_histories_and_single_runs_give_the_same_results(monkeypatch) -> None:
    by_content = results_of(all_in_one, overlaps=0)
    assert by_content == {((0, 1), 2), ((2, 0), 1)}
    once = program("main", all_in_one, latency=(0.001, 100))
    assert {run_programs(once, seed=seed)["main"] for seed in range(20)} == by_content

    def no_fingerprint(*parts, known):
        raise Opaque

    monkeypatch.setattr(fingerprinter, "with_walk", no_fingerprint)
    assert results_of(all_in_one, overlaps=0) == by_content


async def adds_twice():
    await asyncio.start_server(Store().serve, "", 80)
    return tuple(await asyncio.gather(add("localhost"), add("localhost")))


@pytest.mark.slow
def test_tasks_that_only_gather_and_a_reader_lead_to_are_part_of_a_state() -> None:
    lost = (0, 0), (0, 1)
    assert results_of(adds_twice, overlaps=0, latency=1) == {lost, lost[::-1]}


async def overlapping():
    inside = most = 0

    async def work():
        nonlocal inside, most
        await arrival()
        inside += 1
        most = max(most, inside)
        await asyncio.sleep(0)
        inside -= 1

    await asyncio.gather(work(), work(), work())
    return most


@pytest.mark.parametrize(("overlaps", "most"), [(0, 1), slow_case(1, 2), slow_case(unlimited, 3)])
def test_overlaps_limits_the_overlapping_arrivals(overlaps, most) -> None:
    assert max(results_of(overlapping, overlaps=overlaps)) == most


async def writes_and_reads():
    async def write():
        await ask(1)

    await recorded(Write(1), write())
    await recorded(Read(), ask(""))


@pytest.mark.parametrize(("lag", "holds"), [slow_case(0, True), (1, False)])
def test_recorded_calls_are_a_history(lag, holds) -> None:
    def scenario():
        return World.of(program("store", Store(lag)), program("ann", writes_and_reads))

    assert check(linearizable(scenario, Register(0))).holds is holds


async def asks_in_time(host="store"):
    async with asyncio.timeout(5):
        await ask("", host)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("faults", "error"),
    [
        (Faults(crashes=1, crashable=("store",)), "program ann raised Connection"),
        (Faults(drops=1), "ConnectionResetError"),
        (Faults(partitions=1), "TimeoutError"),
    ],
)
def test_nothing_is_lost_or_late_without_a_budget(faults, error) -> None:
    programs = program("store", Store()), program("ann", asks_in_time)
    assert_holds(verdict_on(*programs))
    assert error in show(verdict_on(*programs, faults=faults), width=200)


def test_a_property_sees_each_program_and_the_faults_between_them() -> None:
    world = World.of(program("a", Store()), program("b", Store()), faults=Faults(partitions=2))
    cut = world.after("fire programs next", "fire programs next choosing 'partition b | a'")
    assert [each.name for each in cut.nodes()] == ["a", "b"]
    assert (cut.partition, cut.faults_left["partitions"]) == ("b | a", 1)


class Idle(Node):
    pass


@pytest.mark.slow
def test_programs_and_nodes_of_one_world_crash_each_by_its_name() -> None:
    processes = Idle("idle"), program("store", Store()), program("ann", asks_in_time, "127.0.0.1")
    assert_holds(verdict_on(*processes, faults=Faults(crashes=1, crashable=("idle", "ann"))))
    assert verdict_on(*processes, faults=Faults(crashes=1)).broken
    with pytest.raises(ScenarioError, match="'bob' is not a node or program"):
        World.of(*processes, faults=Faults(crashes=1, crashable=("bob",)))


async def polls():
    while True:
        await ask("")
        await asyncio.sleep(1)


@pytest.mark.slow
def test_a_client_that_reconnects_forever_has_few_states() -> None:
    programs = program("store", Store()), program("ann", polls)
    assert "program ann keeps running, but can never terminate" in verdict_on(*programs).reason
    with pytest.raises(TimeoutError, match="the programs are still running"):
        run_programs(*programs, seconds=10)


async def says_nothing():
    reader, writer = await asyncio.open_connection("store", 80)
    with contextlib.closing(writer):
        await reader.readline()


def test_a_deadlocked_client_is_reported_with_what_it_awaits() -> None:
    programs = program("store", Store()), program("ann", says_nothing)
    assert "ann is blocked: says_nothing awaits StreamReader.readline()" in str(
        verdict_on(*programs)
    )
    with pytest.raises(Stuck):
        run_programs(*programs)


async def reads_once(exactly):
    reader, writer = await asyncio.open_connection("store", 80, ssl=ssl.create_default_context())
    with contextlib.closing(writer):
        writer.write(b"\n")
        assert await (reader.readexactly if exactly else reader.read)(2) == b"0\n"


@pytest.mark.slow
def test_a_segment_is_cut_by_budget_also_under_tls() -> None:
    store = program("store", Store(is_secure=True))
    assert_holds(verdict_on(store, program("ann", reads_once, False)))
    assert verdict_on(store, program("ann", reads_once, False, cuts=1)).broken
    assert_holds(verdict_on(store, program("ann", reads_once, True, cuts=1)))


async def floods(reads):
    async def serve(reader, writer):
        with contextlib.closing(writer):
            await (reader.read() if reads else asyncio.Event().wait())

    await asyncio.start_unix_server(serve, "flood.sock", limit=4)
    _, writer = await asyncio.open_unix_connection("flood.sock")
    with contextlib.closing(writer):
        for _ in range(3):
            writer.write(bytes(100))
            await writer.drain()


@pytest.mark.slow
def test_a_writer_to_a_unix_socket_waits_once_the_window_is_full() -> None:
    assert_holds(verdict_on(program("main", floods, False)))
    assert "awaits StreamWriter.drain()" in str(
        verdict_on(program("main", floods, False, window=50))
    )
    assert_holds(verdict_on(program("main", floods, True, window=50, overlaps=0)))


async def on_sockets():
    """Use sockets on a port of its own, so that it also runs under real asyncio."""
    loop = asyncio.get_running_loop()
    with socket.socket() as server, socket.socket() as client:
        server.bind(("127.0.0.1", 0))
        server.listen()
        for each in (server, client):
            each.setblocking(False)
        await loop.sock_connect(client, server.getsockname())
        served, address = await loop.sock_accept(server)
        with served:
            await loop.sock_sendall(client, b"abc")
            client.shutdown(socket.SHUT_WR)
            heard = [await loop.sock_recv(served, 2) for _ in range(3)]
        return address == client.getsockname(), *heard, await loop.sock_recv(client, 1)


def test_sockets_do_what_those_of_stock_asyncio_do() -> None:
    assert results_of(on_sockets) == {asyncio.run(on_sockets())}


async def counts_datagrams():
    heard = []

    class Counter(asyncio.DatagramProtocol):
        def datagram_received(self, data, address):
            heard.append(data)

    loop = asyncio.get_running_loop()
    end, _ = await loop.create_datagram_endpoint(Counter, local_addr=("", 53))
    end.sendto(b"x", ("main", 53))
    await asyncio.sleep(1)
    assert len(heard) == 1, len(heard)


@pytest.mark.slow
def test_datagrams_are_lost_and_doubled_by_budget() -> None:
    counting = program("main", counts_datagrams)
    assert_holds(verdict_on(counting))
    assert "AssertionError: 0" in str(verdict_on(counting, faults=Faults(drops=1)))
    assert "AssertionError: 2" in str(verdict_on(counting, faults=Faults(duplicates=1)))


async def greets_all():
    writers = set()
    await asyncio.start_server(lambda reader, writer: writers.add(writer), "", 80)
    streams = [await asyncio.open_connection("localhost", 80) for _ in range(4)]
    await asyncio.sleep(1)
    for writer in writers:
        writer.write(b"%d" % id(writer))
        writer.close()
        await asyncio.sleep(1)
    heard = [await reader.read() for reader, _ in streams]
    for _, writer in streams:
        writer.close()
    return tuple(heard)


@pytest.mark.slow
def test_ids_and_the_order_of_a_set_of_writers_are_the_same_in_all_runs() -> None:
    assert results_of(greets_all, overlaps=0) == {(b"1", b"2", b"3", b"4")}
