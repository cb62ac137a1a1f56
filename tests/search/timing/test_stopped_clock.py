"""A property that reads the time loses none of the searches that it would have without that."""

from __future__ import annotations

import pytest

from happysim import Node, Timing, World, always, bfs, check, explore, guided, on, quiescent
from happysim.errors import NoClock
from happysim.search.validation import flaw_of
from tests.search.timing.relays import Put, chain, writes

# One order of the 5,040 in which seven messages can arrive, which random runs would hardly hit.
RARE_ORDER = 3, 6, 0, 5, 2, 4, 1


class Burst(Node):
    def on_start(self, host):
        for value in range(len(RARE_ORDER)):
            host.send("store", Put(value))


class Picky(Node):
    """Counts the messages that have come in the rare order, until one has not."""

    matched: int = 0

    @on(Put)
    def put(self, host, sender, put):
        is_next = self.matched >= 0 and RARE_ORDER[self.matched] == put.value
        self.matched = self.matched + 1 if is_next else -1


def burst():
    return World.of(Burst("writer"), Picky("store"), timing=Timing(latency=(1, 2)))


def is_safe(world):
    return world["store"].matched < len(RARE_ORDER)


READS = {
    "none": is_safe,
    "at first": lambda world: world.now_seconds > 60 or is_safe(world),
    "later": lambda world: world.now_seconds < 60 or is_safe(world),
    "only if unsafe": lambda world: is_safe(world) or world.now < 0,
    "the names": lambda world: "store" in world.names and is_safe(world),
}


@pytest.mark.parametrize("by", [None, bfs()], ids=["default", "bfs"])
@pytest.mark.parametrize("read", READS)
def test_a_read_of_the_time_hides_no_rare_order(read, by):
    verdict = check(always(burst)(READS[read]), by=by, max_worlds=1000)
    assert verdict.broken
    assert flaw_of(verdict) is None


def test_a_constraint_that_reads_the_time_hides_no_rare_order():
    prop = always(burst)(is_safe)
    assert check(prop, within=lambda world: world.now_seconds < 60, max_worlds=1000).broken
    assert not check(prop, within=lambda world: world.now_seconds < 1, max_worlds=100).broken


def slow_writes():
    return writes(timing=Timing(latency=(0, 2)))


@pytest.mark.slow
@pytest.mark.parametrize("by", [None, guided()], ids=["default", "guided"])
def test_a_property_of_quiescent_states_may_read_the_time(by):
    @quiescent(slow_writes)
    def ends_in_order(world):
        return world.now_seconds > 60 or world["store"].taken == (1, 2)

    assert check(ends_in_order, by=by, max_worlds=5000).broken


@pytest.mark.parametrize(
    "condition",
    [
        lambda world: world.now_seconds >= 1 or not world["store"].matched,
        lambda world: world.now_seconds <= 2 or not world["store"].matched or world.now > 0,
        lambda world: not world["store"].matched or 1 / world.now > 0,
    ],
    ids=["false at time 0", "true at any time", "raises at time 0"],
)
def test_a_stopped_clock_neither_accuses_nor_proves(condition):
    prop = always(burst)(condition)
    report = explore(burst, prop, max_worlds=150)
    assert report.verdicts[prop].unknown
    assert not report.warnings


def test_the_clock_is_stopped_only_during_those_searches():
    assert check(always(burst)(READS["at first"]), max_worlds=1000).broken
    with pytest.raises(NoClock):
        _ = burst().now


def test_the_handlers_of_live_runs_count_as_run(monkeypatch):
    monkeypatch.setattr("happysim.search.timing.searches.Guided.can_check", lambda *_: False)

    def relayed():
        return chain(2, timing=Timing(latency=(1, 2)))

    for scenario, handlers in (
        (relayed, ["Relay.put"]),
        (slow_writes, ["Writer.retry", "Store.put"]),
    ):
        prop = always(scenario)(lambda world: world.now >= 0)
        report = explore(scenario, prop, by=guided(), max_worlds=100)
        assert report.handlers == dict.fromkeys(handlers, True)
