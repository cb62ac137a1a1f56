"""A shrunk run has only the delays, losses and duplicates that its links allow."""

from __future__ import annotations

from dataclasses import replace

import pytest

from happysim import Broken, Choice, Link, always, at, constant, exponential, uniform_latency
from happysim.faults import Degrade
from happysim.sim.replay.windows import LinkLimits
from happysim.spec.scenario import scenario_of
from happysim.spec.verdict import Course
from happysim.trace.timed.link_limits import Links
from tests.sim.models import ticking

MS, SECOND = 10**6, 10**9
PLAIN = Link(constant(0.01))
ROUGH = Link(uniform_latency(0.02, 0.05), loss=0.5, duplicate=0.5, name="rough")
OF_PLAIN = LinkLimits(10 * MS, 10 * MS, queues=False)
OF_ROUGH = LinkLimits(20 * MS, 50 * MS, loses=True, duplicates=True, queues=False)


def limits(link=PLAIN, *, steps=(), degraded="", now=0, has_tails=False, links=(), **course):
    """Return the limits from `source` to `n1`. `steps` are pairs of milliseconds and a text."""

    def scenario():
        return ticking(link)

    (world,) = scenario_of(scenario).loosened().given_worlds.values()
    schedule = tuple(Choice.parse(text, time * MS) for time, text in steps)
    broken = Broken(always(scenario)(lambda world: True), schedule=schedule)
    known = Links(broken, world, Course(9 * SECOND, links=links, **course), has_tails)
    return known.limits("source", "n1", degraded, now)


def tick(number, *fates):
    """Return the steps that send a tick, and its `fates`: pairs of a kind and a delay."""
    sent = 1000 * number
    later = [(sent + delay, f"{kind} source -> n1 Tick(number={number})") for kind, delay in fates]
    return [(sent, "fire source next"), *later]


@pytest.mark.parametrize(
    ("fields", "differences"),
    [
        ({}, {}),
        ({"jitter": uniform_latency(0.001, 0.002)}, {"low": 11 * MS, "high": 12 * MS}),
        ({"reorder": 0.1}, {"high": 20 * MS}),
        ({"reorder": 0.1, "reorder_by": constant(0.03)}, {"high": 40 * MS}),
        ({"loss": 0.1}, {"loses": True}),
        ({"corrupt": 0.1}, {"loses": True}),
        ({"loss": 1}, {"loses": True, "is_dead": True}),
        ({"bandwidth_bytes_per_s": 1000}, {"queues": True}),
    ],
)
def test_the_limits_of_a_declared_link_follow_from_its_fields(fields, differences):
    assert limits(replace(PLAIN, **fields)) == OF_PLAIN._replace(**differences)


def test_the_rarest_thousandth_of_the_delays_is_allowed_only_on_request():
    link = Link(exponential(0.01))
    assert limits(link).high == pytest.approx(69 * MS, rel=0.02)  # ln(1000) times the mean
    assert limits(link, has_tails=True).high == link.latency.max_ns > 71 * MS


@pytest.mark.parametrize("field", ["calm", "healed_at"])
def test_the_link_that_a_strategy_drew_applies_until_the_faults_stop(field):
    course = {"links": ((ROUGH, PLAIN), (PLAIN, ROUGH)), field: SECOND}
    assert limits(now=SECOND - 1, **course) == OF_ROUGH
    assert limits(now=SECOND, **course) == OF_PLAIN


@pytest.mark.parametrize(("calm", "loses"), [(1010 * MS, True), (1011 * MS, False)])
def test_a_link_stays_lossy_only_if_it_lost_a_message_after_the_faults_stopped(calm, loses):
    lossy, steps = replace(PLAIN, loss=0.5), tick(1, ("drop", 10))
    assert limits(lossy, steps=steps, now=2 * SECOND, calm=calm).loses == loses


def test_a_degraded_link_has_the_limits_of_the_fault_of_that_name():
    plans = [at(1, Degrade(link, "source", "n1")) for link in (PLAIN, ROUGH)]
    assert limits(degraded="rough", plans=plans) == OF_ROUGH


def test_an_unknown_link_has_the_limits_that_its_messages_show():
    steps = [*tick(1, ("deliver", 30)), *tick(2, ("deliver", 20))]
    assert limits(steps=steps, links=None) == LinkLimits(20 * MS, 30 * MS)
    steps += [*tick(3, ("drop", 0)), *tick(4, ("duplicate", 0), ("deliver", 25), ("deliver", 25))]
    assert limits(steps=steps, links=None) == LinkLimits(20 * MS, 30 * MS, True, True)


def test_messages_count_for_the_link_that_was_in_place_when_they_were_sent():
    steps = [
        (500, "link n1 -> source rough"),
        *tick(1, ("deliver", 10)),
        (2000, "link source -> n1 rough"),
        (2000, "link source -> n1 is recorded"),
        *tick(2, ("deliver", 40)),
        (2500, "link source -> n1 restored"),
        *tick(3, ("deliver", 12)),
    ]
    assert limits(steps=steps, links=None)[:2] == (10 * MS, 12 * MS)
    assert limits(steps=steps, degraded="rough")[:2] == (40 * MS, 40 * MS)
