"""The races of handlers that wait are explained in the words of their calls."""

from __future__ import annotations

import contextlib
from dataclasses import replace

import pytest

from happysim import (
    Faults,
    Node,
    Timing,
    World,
    always,
    bfs,
    check,
    message,
    on,
    quiescent,
    remote,
    replay,
    shrink,
)
from tests.trace.explanation.test_needs import NEEDS, lines_of


class Store(Node):
    count: int = 0
    writes: int = 0

    @remote
    def get(self, host):
        return self.count

    @remote
    def put(self, host, count):
        self.count = count
        self.writes += 1

    @remote
    def add(self, host, amount):
        self.count += amount


class Adder(Node):
    async def on_start(self, host):
        count = await host.call("store", Store.get())
        await host.call("store", Store.put(count + 1))


class Buyer(Node):
    async def on_start(self, host):
        if await host.call("store", Store.get()) > 0:
            await host.call("store", Store.add(-1))


class Doctor(Node):
    own: str

    async def on_start(self, host):
        on_call = await host.call_all(("x", "y"), Store.get())
        if sum(on_call.values()) > 1:
            await host.call(self.own, Store.put(0))


def lost_update(timing=None):
    return World.of(Store("store"), Adder("a"), Adder("b"), timing=timing)


def nothing_is_lost(world):
    return world["store"].count == world["store"].writes


def check_then_act():
    return World.of(Store("store", count=1), Buyer("a"), Buyer("b"))


def write_skew():
    return World.of(Store("x", count=1), Store("y", count=1), Doctor("a", "x"), Doctor("b", "y"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("scenario", "invariant", "lines"),
    [
        (
            lost_update,
            nothing_is_lost,
            [
                "get from b (2) to reach store before put from a (4)",
                "get from a (1) to reach store before put from b (6)",
            ],
        ),
        (
            check_then_act,
            lambda world: world["store"].count >= 0,
            [
                "get from b (2) to reach store before add from a (4)",
                "get from a (1) to reach store before add from b (6)",
            ],
        ),
        (
            write_skew,
            lambda world: world["x"].count + world["y"].count > 0,
            [
                "get from a (3) to reach y before put from b (10)",
                "get from b (2) to reach x before put from a (7)",
            ],
        ),
    ],
)
def test_a_call_that_reads_too_early_is_a_cause(scenario, invariant, lines):
    assert lines_of(check(always(scenario)(invariant), by=bfs())) == [NEEDS, *lines]


def test_a_lost_update_is_explained_under_a_timing():
    prop = always(lambda: lost_update(Timing(latency=(0.1, 1))))(nothing_is_lost)
    heading, *lines = lines_of(shrink(check(prop)))
    assert heading == NEEDS
    assert len(lines) <= 2
    assert all("get from" in line and "put from" in line for line in lines)


class Retrier(Node):
    is_done: bool = False

    async def on_start(self, host):
        for _ in range(2):
            with contextlib.suppress(TimeoutError):
                await host.call("store", Store.add(1), timeout=1)
                break
        await host.call("store", Store.get())
        self.is_done = True


def retries(**options):
    return World.of(Store("store"), Retrier("a"), **options)


def test_a_timeout_and_an_answer_are_named_for_their_call():
    steps = [
        "deliver a -> store add(amount=1) as call 1",
        "fire a timeout-of-call 1",
        "deliver a -> store add(amount=1) as call 2",
    ]
    verdict = check(always(retries)(lambda world: world["store"].count < 2), by=replay(steps))
    need = "the answer to add (sent by store at 1) not to reach a before the timeout of add (2)"
    assert lines_of(verdict) == [NEEDS, need]


def test_only_the_loss_of_a_call_that_is_not_retried_is_needed():
    steps = [
        "drop a -> store add(amount=1) as call 1",
        "fire a timeout-of-call 1",
        "deliver a -> store add(amount=1) as call 2",
        "deliver store -> a add.returns(None) to call 2",
        "drop a -> store get() as call 2",
    ]
    prop = quiescent(lambda: retries(faults=Faults(drops=2)))(lambda world: world["a"].is_done)
    assert lines_of(check(prop, by=replay(steps))) == [
        NEEDS,
        "the loss of get from a to store (5)",
        "its other faults:",
        "the loss of add from a to store (1)",
    ]


@message
class Total:
    count: int


class Publisher(Store):
    @remote
    def bump(self, host):
        self.count += 1
        host.send("display", Total(self.count))


class Display(Node):
    shown: tuple = ()

    @on(Total)
    def show(self, host, sender, total):
        self.shown += (total.count,)


class Bumper(Node):
    async def on_start(self, host):
        await host.gather(*(host.call("store", Publisher.bump()) for _ in range(2)))


def test_the_order_of_equal_requests_is_not_needed():
    def bumps():
        return World.of(Publisher("store"), Display("display"), Bumper("a"))

    verdict = check(always(bumps)(lambda world: world["display"].shown != (1, 2)), by=bfs())
    first, second = (step for step in verdict.schedule if step.node == "store")
    one, two = (step for step in verdict.schedule if step.node == "display")
    for schedule in ((first, one, second, two), (second, one, first, two)):
        lines = lines_of(replace(verdict, schedule=schedule))
        assert [line for line in lines if line.count("bump") > 1] == []


class Glancer(Node):
    seen: int | None = None

    async def on_start(self, host):
        answers = await host.call_all(("new", "old"), Store.get(), quorum=1)
        self.seen = max(answers.values())


def test_a_request_that_matters_only_by_its_answer_is_named_with_that():
    def stores():
        return World.of(Store("new", count=1), Store("old"), Glancer("a"))

    verdict = check(always(stores)(lambda world: world["a"].seen != 0), by=bfs())
    assert lines_of(verdict) == [
        NEEDS,
        "the answer to get from old (2) to come before a has a reply from new to get "
        "(sent by a at 0)",
    ]
