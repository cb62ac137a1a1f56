"""Threaded servers, and loops that catch everything, can be searched and simulated."""

from __future__ import annotations

import asyncio
import socket
import sys
import threading
import time
import xmlrpc.client
import xmlrpc.server
from socketserver import ThreadingMixIn

import pytest
import requests

from happysim import Simulation, World, program, simulate
from happysim.programs.errors import ProgramError
from properties.support.sizes import sized
from tests.support.programs import verdict_on
from tests.support.tables import slow_case

errors = []


def bare():
    while True:
        try:  # noqa: SIM105
            time.sleep(1)
        except:  # noqa: E722
            pass


def nested():
    while True:
        try:
            while True:
                try:  # noqa: SIM105
                    threading.Event().wait(1)
                except BaseException:
                    pass
        except BaseException:
            continue


def collects():
    while True:
        try:
            time.sleep(1)
        except BaseException as error:
            errors.append(error)


def measures():
    while True:
        began = time.monotonic()
        try:
            time.sleep(0.35)
        finally:
            errors.append(time.monotonic() - began)


def spins_at_the_end():
    try:
        time.sleep(100)
    finally:
        deadline = time.monotonic() + 1
        while time.monotonic() < deadline:
            pass


def beside(loop):
    time.time()
    time.sleep(0.3)
    threading.Thread(target=loop, daemon=True).start()
    time.sleep(1.5)


def _threads_end(count: int) -> bool:
    for _ in range(500):
        if len(sys._current_frames()) <= count:
            return True
        time.sleep(0.01)
    return False


@pytest.mark.slow
@pytest.mark.parametrize("loop", [bare, *sized([], [measures, nested, collects, spins_at_the_end])])
def test_a_thread_ends_with_its_run_whatever_it_catches(loop) -> None:
    verdict_on(program("main", beside, time.time))  # closes the runs of earlier tests
    before = len(sys._current_frames())
    assert verdict_on(program("main", beside, loop, latency=(0, 0))).holds
    assert simulate(World.of(program("main", beside, loop))).world["main"].is_done
    verdict_on(program("main", beside, time.time))
    assert _threads_end(before + 1)


async def catches_in_a_task(blocks):
    async def beats():
        while True:
            try:
                time.sleep(1) if blocks else await asyncio.sleep(1)
                if blocks:
                    return
            except:  # noqa: E722
                pass

    task = asyncio.create_task(beats())
    await asyncio.sleep(1.5)
    return task.done()


@pytest.mark.slow
@pytest.mark.parametrize("blocks", [False, True])
def test_a_task_ends_with_its_run_whatever_it_catches(blocks) -> None:
    trace = sys.gettrace()
    assert verdict_on(program("main", catches_in_a_task, blocks)).holds
    assert simulate(World.of(program("main", catches_in_a_task, blocks))).world["main"].is_done
    assert sys.gettrace() is trace


def probes():
    found = []
    for stream, data in (sys.stdout, b""), (sys.stderr, b""):
        try:
            stream.write(data)
        except TypeError:
            found.append("text")
    return found


def test_a_program_may_probe_whether_stdout_takes_bytes() -> None:
    assert simulate(World.of(program("main", probes))).world["main"].result == ["text"] * 2


def learns_its_address(sends):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        probe.connect(("198.51.100.1", 9))
        if sends:
            probe.send(b"?")
        return probe.getsockname()[0]


def test_a_program_may_learn_its_address_from_a_datagram_socket() -> None:
    run = simulate(World.of(program("main", learns_its_address, False)))
    assert run.world["main"].result == "127.0.0.1"
    with pytest.raises(ProgramError, match="it can reach only main"):
        simulate(World.of(program("main", learns_its_address, True)))


async def sleeps_and_sets_timers():
    for _ in range(3):
        await asyncio.wait_for(asyncio.sleep(1), 5)


@pytest.mark.slow
def test_reading_the_clock_from_outside_leaves_a_run_unchanged() -> None:
    world = World.of(program("main", sleeps_and_sets_timers))
    run = Simulation(world)
    for _ in range(2):
        run.run(1.1)
        run.world["main"].read(time.monotonic)
    for _ in range(4):  # The first run loses its instance, and has to be replayed.
        simulate(world)
    run.run(2)
    assert run.world["main"].is_done


class _Threaded(ThreadingMixIn, xmlrpc.server.SimpleXMLRPCServer):
    pass


def serves_xmlrpc(kind):
    with kind(("127.0.0.1", 8000)) as server:
        server.register_function(lambda number: 2 * number, "double")
        server.serve_forever()


def asks_xmlrpc():
    return xmlrpc.client.ServerProxy("http://127.0.0.1:8000").double(21)


def serves_flask(flask):
    app = flask.Flask("doubler")
    app.post("/double")(lambda: flask.jsonify(2 * flask.request.json))
    app.run(host="0.0.0.0", port=8000)


def asks_flask():
    return requests.post("http://127.0.0.1:8000/double", json=21, timeout=5).json()


def retries(ask):
    while True:
        try:
            time.sleep(0.2)
            answer = ask()
            break
        except:  # noqa: E722
            pass
    assert answer == 42


@pytest.mark.parametrize("kind", [slow_case("plain"), "threaded", slow_case("flask")])
@pytest.mark.parametrize("how", ["simulation", slow_case("search")])
def test_a_threaded_server_answers(kind, how) -> None:
    if kind == "flask":
        serve, argument, ask = serves_flask, pytest.importorskip("flask"), asks_flask
    else:
        serve, ask = serves_xmlrpc, asks_xmlrpc
        argument = _Threaded if kind == "threaded" else xmlrpc.server.SimpleXMLRPCServer
    server = program("server", serve, argument, daemon=True, latency=(0, 0.001))
    client = program("client", retries, ask, latency=(0, 0.001))
    if how == "search":
        assert verdict_on(server, client).holds
    else:
        assert simulate(World.of(server, client), until=2).world["client"].is_done
