"""A simulated partition between programs loses what no connection would send again."""

from __future__ import annotations

import asyncio
import socket
from contextlib import suppress
from pathlib import Path

import pytest

from happysim import (
    Faults,
    Partition,
    Pause,
    Timing,
    World,
    always,
    at,
    check,
    program,
    replay_in_time,
    show,
    shrink,
    simulate,
    simulated,
)
from happysim.sim.runtime.host import LiveHost
from happysim.sim.runtime.route import Route
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay
from happysim.trace.timed.guided import guide_of, guided_replay

ROOT = Path(__file__).parents[3]
FROM_2_TO_8 = [at(2, Partition(["listener"], ["talker"]), lasting=6)]


class Stream(asyncio.Protocol):
    def __init__(self, ended):
        self.ended = ended
        self.data = b""

    def data_received(self, data):
        self.data += data

    def eof_received(self):
        self.ended.append(self.data)


class Listener(asyncio.DatagramProtocol):
    def __init__(self):
        self.datagrams = []
        self.streams = []

    async def run(self):
        loop = asyncio.get_running_loop()
        await loop.create_datagram_endpoint(lambda: self, local_addr=("listener", 7000))
        server = await loop.create_server(lambda: Stream(self.streams), "listener", 7001)
        await server.serve_forever()

    def datagram_received(self, data, addr):
        self.datagrams.append(data)


async def connect():
    loop = asyncio.get_running_loop()
    transport, _ = await loop.create_connection(asyncio.Protocol, "listener", 7001)
    return transport


async def talk():
    with socket.socket(type=socket.SOCK_DGRAM) as datagrams:
        await asyncio.sleep(1)
        datagrams.sendto(b"before", ("listener", 7000))
        writer = await connect()
        await asyncio.sleep(2)

        writer.write(b"established")
        writer.close()
        datagrams.sendto(b"during", ("listener", 7000))
        with suppress(TimeoutError):
            await asyncio.wait_for(connect(), 1)
        writer = await connect()
        writer.write(b"patient")
        writer.close()

        await asyncio.sleep(1)
        datagrams.sendto(b"after", ("listener", 7000))


def pair(is_timed=True, loses=True):
    return World.of(
        program("listener", Listener()),
        program("talker", talk),
        faults=Faults(partitions=1),
        timing=Timing(latency=(0, 0.01), loses=loses) if is_timed else None,
    )


@always(pair)
def _misses_no_datagram(world):
    return world["listener"].app.datagrams != [b"before", b"after"]


@always(pair)
def _gets_nothing_late(world):
    app = world["listener"].app
    return not (b"" in app.streams and app.datagrams == [b"before", b"during", b"after"])


@pytest.mark.parametrize("is_timed", [True, False])
def test_datagrams_and_abandoned_connections_are_lost_but_no_bytes(is_timed):
    run = simulate(pair(is_timed), until=15, faults=FROM_2_TO_8)
    listener = run.world["listener"]
    assert listener.app.datagrams == [b"before", b"after"]
    assert sorted(listener.app.streams) == [b"established", b"patient"]
    assert listener.channels["talker"].taken == run.world["talker"].channels["listener"].sent


def test_a_datagram_waits_under_a_timing_that_loses_nothing():
    run = simulate(pair(loses=False), until=15, faults=FROM_2_TO_8)
    assert run.world["listener"].app.datagrams == [b"before", b"during", b"after"]


def assert_replays(verdict):
    replayed = replay(trace_of(verdict), ROOT)
    assert (replayed.broken, replayed.exact) == (True, True)
    world = verdict.of.scenario.worlds[""]
    assert replay_in_time(world, verdict.schedule).schedule == verdict.schedule
    guide = guide_of(trace_of(verdict), world)
    assert guided_replay(world, verdict.of, guide, verdict.course).schedule == verdict.schedule


@pytest.mark.slow
@pytest.mark.parametrize("is_timed", [True, False])
def test_a_run_with_such_losses_replays(is_timed):
    prop = _misses_no_datagram.over(pair, is_timed=is_timed)
    verdict = check(prop, by=simulated(until=15, faults=FROM_2_TO_8, workers=1))
    assert_replays(verdict)


@pytest.mark.slow
def test_a_run_with_such_losses_is_shrunk_and_drawn():
    faults = [*FROM_2_TO_8, at(5, Pause("listener"), lasting=1)]
    shrunk = shrink(check(_misses_no_datagram, by=simulated(until=15, faults=faults, workers=1)))
    assert "pause listener" not in map(str, shrunk.schedule)
    assert replay(trace_of(shrunk), ROOT).broken
    assert "after" in show(shrunk, width=160)


@pytest.mark.slow
def test_a_trace_of_a_release_whose_partitions_lost_nothing_replays(monkeypatch):
    with monkeypatch.context() as earlier:
        earlier.setattr(Route, "loses_datagram", lambda *_: False)
        earlier.setattr(LiveHost, "_is_cut_off", lambda *_: False)
        verdict = check(_gets_nothing_late, by=simulated(until=15, faults=FROM_2_TO_8, workers=1))
    assert_replays(verdict)
