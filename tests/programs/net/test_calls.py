"""`happysim.rpc`: calls between programs, in searches and in simulations."""

from __future__ import annotations

import asyncio
import threading
from dataclasses import dataclass

import pytest

from happysim import (
    Faults,
    Script,
    World,
    always,
    at,
    bfs,
    call,
    check,
    program,
    rpc,
    run_programs,
    simulate,
)
from happysim.errors import HappysimError, ProtocolError
from happysim.faults import Crash
from tests.support.programs import assert_holds, verdict_on
from tests.support.tables import slow_case


@dataclass
class Entry:
    term: int
    keys: set[str]


class Plain:
    def __init__(self, items):
        self.items = items


class Wire:
    """Has the two methods by which a protobuf message is copied."""

    def __init__(self, data):
        self.data = data

    def SerializeToString(self, deterministic):
        return self.data

    FromString = classmethod(lambda cls, data: cls(data))


class RefusedError(Exception):
    def __init__(self, *, leader):
        super().__init__(f"ask {leader}")
        self.leader = leader


class Store:
    def __init__(self):
        self.items = []

    async def run(self):
        rpc.serve(self)
        await asyncio.Event().wait()

    def add(self, item):
        self.items.append(item)
        return self.items

    def echo(self, value, to=None):
        return value

    def refuse(self):
        raise RefusedError(leader="n2")

    def check(self):
        assert self.items


class ThreadedStore(Store):
    def run(self):
        rpc.serve(self)
        threading.Event().wait()


async def ask(*args, **kwargs):
    return await rpc.call("store", *args, **kwargs)


async def ask_blocking(*args, **kwargs):
    return rpc.call_sync("store", *args, **kwargs)


def results(client, *arguments, store=Store, **faults):
    """Return what `client` returns in all runs of a search."""
    found = set()

    def scenario():
        programs = program("store", store()), program("client", client, *arguments)
        return World.of(*programs, faults=Faults(**faults))

    @always(scenario)
    def collects(world):
        if world["client"].is_done:
            found.add(world["client"].result)
        return True

    assert check(collects, by=bfs()).holds
    return found


STYLES = pytest.mark.parametrize(
    ("store", "asks"), [(Store, ask), (ThreadedStore, ask_blocking)], ids=["tasks", "threads"]
)


async def copies(asks):
    mine = await asks("add", entry := Entry(1, {"a", "b"}))
    assert mine == [entry]
    mine[0].term = entry.term = 2
    assert await asks("add", 0) == [Entry(1, {"a", "b"}), 0]
    shared = [1]
    sent = {"both": (shared, shared), "odd": [Plain([3]), Wire(b"x")]}
    back = await asks("echo", value=sent, to="a keyword of the method")
    return back["both"] == ([1], [1]), tuple(back["odd"][0].items), back["odd"][1].data


@STYLES
def test_arguments_and_results_are_copied(store, asks) -> None:
    assert results(copies, asks, store=store) == {(True, (3,), b"x")}


async def refused(asks):
    try:
        await asks("refuse")
    except RefusedError as error:
        return str(error), error.leader


@STYLES
def test_an_exception_of_the_handler_reaches_the_caller(store, asks) -> None:
    assert results(refused, asks, store=store) == {("ask n2", "n2")}


async def adds(asks):
    try:
        return len(await asks("add", 1, timeout=1))
    except TimeoutError:
        return "timeout"


@pytest.mark.slow
@STYLES
@pytest.mark.parametrize(
    ("faults", "expected"),
    [
        ({}, {1}),
        ({"drops": 1}, {1, "timeout"}),
        ({"duplicates": 1}, {1, 2}),
        ({"partitions": 1}, {1, "timeout"}),
        ({"crashes": 1, "crashable": ("store",)}, {1, "timeout"}),
    ],
    ids=["none", "drop", "duplicate", "partition", "crash"],
)
def test_faults_apply_to_calls(store, asks, faults, expected) -> None:
    assert results(adds, asks, store=store, **faults) == expected


class Slow(Store):
    async def count(self):
        self.items.append(0)
        mine = len(self.items)
        await asyncio.sleep(5)
        return mine


async def counts():
    return await ask("count")


def test_a_reply_to_an_earlier_life_matches_no_call() -> None:
    def scenario():
        return World.of(program("store", Slow()), program("client", counts))

    run = simulate(scenario, until=10, faults=[at(1, Crash("client"), lasting=1)])
    assert run.world["client"].result == 2


class Barrier:
    def run(self):
        self.barrier = threading.Barrier(2)
        rpc.serve(lambda method: self.barrier.wait())
        threading.Event().wait()


async def asks_twice():
    return tuple(sorted(await asyncio.gather(ask("count"), ask("count"))))


@pytest.mark.parametrize(("store", "expected"), [(Slow, (1, 2)), (Barrier, (0, 1))])
def test_requests_are_handled_concurrently(store, expected) -> None:
    def scenario():
        return World.of(program("store", store()), program("client", asks_twice))

    assert simulate(scenario, until=6).world["client"].result == expected


class Locked:
    def run(self):
        self.lock, self.count = threading.Lock(), 0
        rpc.serve(self.count_up)
        threading.Event().wait()

    def count_up(self, method):
        with self.lock:
            seen = self.count
        with self.lock:
            self.count = seen + 1
        return seen


@pytest.mark.slow
def test_a_search_interleaves_and_merges_the_threads_of_requests() -> None:
    assert results(asks_twice, store=Locked) == {(0, 0), (0, 1)}
    assert_holds(verdict_on(program("store", Locked()), program("client", asks_twice)))


class Late(Store):
    async def run(self):
        await asyncio.sleep(1)
        await super().run()


async def sends():
    rpc.send("store", "add", "sent")
    await asyncio.sleep(0.5)
    return tuple(await ask("add", "called"))


def test_a_one_way_send_waits_for_the_server_to_start() -> None:
    assert results(sends, store=Late) == {("sent", "called")}


def script():
    assert (yield call("store", rpc.Request("echo", (7,)))) == 7
    assert (yield call("store", rpc.Request("refuse"))) == rpc.Failed("RefusedError", "ask n2")


@pytest.mark.parametrize("store", [slow_case(Store), ThreadedStore])
def test_a_script_calls_a_server(store) -> None:
    def parts():
        return program("store", store()), Script("ann", script)

    assert verdict_on(*parts()).holds
    assert len(simulate(lambda: World.of(*parts()), until=2).world.history.completed) == 2


async def swallows(to, method, make=int):
    try:
        await rpc.call(to, method, *[make()] * (method == "echo"), timeout=1)
    except Exception:
        return


def test_a_failed_assertion_in_a_handler_is_not_passed_to_the_caller() -> None:
    verdict = verdict_on(program("store", Store()), program("client", swallows, "store", "check"))
    assert not verdict.holds
    assert "AssertionError" in str(verdict)


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        (("stor", "echo"), "calls 'stor'.*the programs in its world are: store, client"),
        (("store", "ecko"), "the object that it serves has no such method"),
        (("store", "echo", lambda: (each for each in ())), "echo.. that cannot be copied"),
    ],
)
def test_a_wrong_call_is_rejected_even_if_the_caller_catches_everything(arguments, error) -> None:
    with pytest.raises(HappysimError, match=error):
        verdict_on(program("store", Store()), program("client", swallows, *arguments))


def test_a_call_outside_a_program_is_rejected() -> None:
    with pytest.raises(ProtocolError, match="only works inside a program"):
        rpc.send("store", "add", 1)


def test_a_single_run_makes_calls_too() -> None:
    async def server():
        rpc.serve(lambda method, number: 2 * number)
        await asyncio.Event().wait()

    async def client():
        await asyncio.sleep(1)
        return await rpc.call("server", "double", 21)

    results = run_programs(program("server", server, daemon=True), program("client", client))
    assert results["client"] == 42


class SlottedError(Exception):
    __slots__ = ("term",)


class LockingError(Exception):
    def __init__(self, term):
        self.term, self.lock = term, threading.Lock()

    def __reduce__(self):
        return LockingError, (self.term,)


def errors():
    slotted = SlottedError()
    slotted.term = 3
    return [
        (OSError(18, "Cross-device link", "a", None, "b"), ("errno", "filename", "filename2")),
        (ImportError("missing", name="m", path="p"), ("msg", "name", "path")),
        (UnicodeDecodeError("utf-8", b"\xff", 0, 1, "invalid"), ("object", "start", "reason")),
        (ExceptionGroup("both", [KeyError(1)]), ("message",)),
        (slotted, ("term",)),
        (LockingError(4), ("term",)),
    ]


class Failing(Store):
    def fail(self, number):
        raise errors()[number][0]


@pytest.mark.slow
def test_an_exception_keeps_the_attributes_outside_its_dict() -> None:
    async def client():
        for number, (error, names) in enumerate(errors()):
            with pytest.raises(type(error)) as caught:
                await ask("fail", number)
            assert str(caught.value) == str(error)
            assert all(getattr(caught.value, name) == getattr(error, name) for name in names)

    run_programs(program("store", Failing(), daemon=True), program("client", client))
