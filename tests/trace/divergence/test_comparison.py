"""The whole message that says where a replay differs from its trace."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from happysim import Network, Node, World, action, always, message, on, ordered
from happysim.search.schedule import follow
from happysim.trace.divergence.comparison import compare, cycle_header
from happysim.trace.file.record import record


@message
class Item:
    number: int


class Sender(Node):
    sent: int = 0
    other: int = 0

    @action
    def send(self, host):
        self.count()
        for number in self.numbers():
            host.send("b", Item(number))

    def count(self):
        self.sent += 1

    def numbers(self):
        return 1, 2


class Receiver(Node):
    @on(Item)
    def take(self, host, sender, item): ...


def pair():
    return World.of(Sender("a"), Receiver("b"), network=Network("line", delivery=ordered()))


SEND = "act a send"
FIRST, SECOND = "deliver a -> b Item(number=1)", "deliver a -> b Item(number=2)"
DIVERGED = f"replay diverged after `{SEND}`"


@pytest.fixture
def trace():
    return record(follow(pair(), [SEND, FIRST, SECOND]), prop="fine", scenario="pair")


def compared(trace, holds=lambda world: True):
    """Return the drift and the missing steps of a replay, without their locations."""
    prop, world = always(pair)(holds), pair()
    divergence = compare(trace, prop, world, follow(world, trace.schedule, prop, skip_missing=True))
    texts = divergence.drift, *divergence.missing
    return [re.sub(r"^.*?, line \d+: ", "", text) for text in texts]


def test_unchanged_code_has_no_drift(trace):
    assert compared(trace) == [""]


@pytest.mark.parametrize(
    ("values", "difference"),
    [
        ({"sent": 2}, "a.sent is now 2, but was 1 in the trace"),
        ({}, "a.sent changed to 1 in the trace, but does not change now"),
        ({"sent": 1, "other": 5}, "a.other now changes to 5, but did not change in the trace"),
    ],
)
def test_the_first_field_that_differs_is_named(trace, monkeypatch, values, difference):
    def count(self):
        for name, value in values.items():
            setattr(self, name, value)

    monkeypatch.setattr(Sender, "count", count)
    assert compared(trace) == [f"{DIVERGED}: {difference}"]


def test_a_skipped_step_says_if_its_message_waits_and_only_the_first_lists_others(
    trace, monkeypatch
):
    monkeypatch.setattr(Sender, "numbers", lambda self: (3, 1))
    drift, first, second = compared(trace)
    assert drift == (
        f"{DIVERGED}: the messages in flight or the fault budgets differ; "
        "the step now sends Item(number=3) to b, Item(number=1) to b"
    )
    assert first.splitlines() == [
        f"no longer enabled: {FIRST} (it is in flight, but cannot be delivered yet)",
        "  enabled steps:",
        f"    {SEND}",
        "    deliver a -> b Item(number=3)",
    ]
    assert second == f"no longer enabled: {SECOND}"


def test_a_run_that_ends_early_says_why_and_misses_no_step(trace, monkeypatch):
    ends = f"the run now ends after `{SEND}`: "
    decided = compared(trace, lambda world: world["a"].sent == 0)
    assert decided == [f"{ends}the property is already decided there"]
    monkeypatch.setattr(Sender, "count", lambda self: 1 / 0)
    (raised,) = compared(trace)
    assert raised.startswith(ends)
    assert "ZeroDivisionError" in raised


@pytest.mark.parametrize(
    ("headers", "cycle", "drift"),
    [
        ({"cycle": 2}, 2, ""),
        ({"cycle": 2}, None, ""),
        ({"cycle": 2}, 1, "line 5: replay diverged: the run now ends in a different cycle"),
        (
            {"is_stuck": True},
            0,
            "line 7: replay diverged: the run now gets stuck after other steps",
        ),
    ],
)
def test_the_same_steps_must_also_end_in_the_same_cycle(trace, headers, cycle, drift):
    trace, world = replace(trace, lines={"cycle": 5, "stuck": 7}, **headers), pair()
    run = replace(follow(world, trace.schedule), cycle=cycle)
    divergence = compare(trace, always(pair)(lambda world: True), world, run)
    assert divergence.drift.removeprefix("trace, ") == drift


def test_the_header_of_a_liveness_violation_is_the_one_that_it_was_saved_with(trace):
    trace = replace(trace, lines={"cycle": 5, "hot": 6, "stuck": 7})
    traces = trace, replace(trace, hot=9), replace(trace, hot=9, is_stuck=True)
    assert [*map(cycle_header, traces)] == [f"trace, line {line}" for line in (5, 6, 7)]
