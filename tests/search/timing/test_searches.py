"""A pass without times is a proof under a timing only if time cannot add a violation."""

from __future__ import annotations

from dataclasses import replace
from fractions import Fraction

import pytest

from happysim import (
    Broken,
    DeterminismError,
    Faults,
    Holds,
    Node,
    PropertyError,
    ProtocolError,
    Timing,
    Unknown,
    World,
    always,
    bfs,
    eventually,
    leads_to,
    on,
    ordered,
    quiescent,
    reachable,
    unlimited,
)
from happysim.search.checked_search import CheckedSearch
from happysim.search.timing.searches import Guided, Live, Zones
from happysim.search.timing.untimed import Untimed
from happysim.spec.budget import Outlook
from happysim.spec.scenario import Bounds

BOUNDED = Timing(latency=(0, 1))
LOST = "a crash or a partition can outlast a message, and lose it"


class Ticker(Node):
    """Ticks three times, so it has four states."""

    ticks: int = 0

    def on_start(self, host):
        host.set_timer("tick", seconds=1)

    @on.timer("tick")
    def tick(self, host):
        self.ticks += 1
        if self.ticks < 3:
            host.set_timer("tick", seconds=1)


def ticker(timing=BOUNDED, **options):
    return lambda: World.of(Ticker("n"), timing=timing, **options)


def is_true(world):
    return True


def has_ticks(count):
    return lambda world: world["n"].ticks == count


def search_of(prop, **bounds):
    return CheckedSearch(prop.scenario, [prop], Bounds(**bounds))


def untimed(prop, is_alone=False, **bounds):
    return Untimed(search_of(prop, **bounds), bfs(), is_alone)


@pytest.mark.parametrize(
    ("declare", "options", "reason"),
    [
        (always, {"faults": Faults(crashes=1, pauses=1)}, ""),
        (quiescent, {}, ""),
        (quiescent, {"faults": Faults(pauses=1)}, ""),
        (quiescent, {"faults": Faults(crashes=1)}, LOST),
        (quiescent, {"faults": Faults(crashes=1, restarts=0)}, LOST),
        (quiescent, {"faults": Faults(crashes=1), "timing": Timing()}, LOST),
        (quiescent, {"faults": Faults(crashes=1), "timing": Timing(loses=False)}, ""),
        (quiescent, {"faults": Faults(crashes=1), "network": ordered()}, ""),
        (quiescent, {"faults": Faults(crashes=1, drops=1)}, LOST),
        (quiescent, {"faults": Faults(crashes=1, drops=unlimited)}, ""),
        (eventually, {}, ""),
        (eventually, {"faults": Faults(crashes=1)}, LOST),
        (eventually, {"faults": Faults(pauses=1)}, "the goal must be reached again after a pause"),
    ],
)
def test_an_untimed_pass_is_declined_if_time_can_add_a_violation(declare, options, reason):
    prop = declare(ticker(**options))(is_true)
    search = untimed(prop)
    search._note(prop, Holds(prop))
    assert search.why_not(prop) == reason
    assert (prop in search.proved) == search.can_check([prop]) == (not reason)


def test_a_pause_does_not_restart_a_goal_that_has_a_trigger():
    prop = leads_to(ticker(faults=Faults(pauses=1)), when=is_true)(is_true)
    assert untimed(prop)._why_no_proof(prop, Holds(prop)) == ""


def test_an_untimed_search_that_cannot_prove_goes_on_while_it_may_find_a_violation():
    prop = quiescent(ticker(faults=Faults(crashes=1)))(is_true)
    search = untimed(prop)
    assert search._why_no_proof(prop, Unknown(prop)) == ""
    search.is_over = True
    assert search._why_no_proof(prop, Unknown(prop)) == LOST
    assert search._why_no_proof(prop, Broken(prop)) == ""


def test_a_complete_untimed_search_is_a_proof():
    prop = always(ticker())(is_true)
    search = untimed(prop)
    search.advance([prop])
    assert (search.is_over, search.is_complete, search.explored.worlds) == (True, True, 4)
    assert search.depth_in_full == 2
    assert search.proved[prop].notes[-1] == "this does not depend on the timing"
    assert not search.can_check([prop])


def test_an_untimed_violation_is_only_a_candidate():
    prop = always(ticker())(has_ticks(0))
    search = untimed(prop)
    search.advance([prop])
    ((found, start, schedule),) = search.new_hits()
    assert (found, start, [*map(str, schedule)]) == (prop, "", ["fire n tick"])
    assert not [*search.new_hits()]
    assert prop not in search.proved
    assert search.impossible[prop].schedule == schedule


def test_an_exception_that_time_rules_out_ends_the_untimed_search():
    prop = always(ticker())(is_true)
    search = untimed(prop)
    search.reject(prop)
    assert (search.why_not(prop), search.is_over) == ("it fails if time is ignored", False)
    search.reject(search.search.properties[-1])
    assert search.is_over


@pytest.mark.parametrize(
    ("error", "is_alone", "is_declined"),
    [
        (ProtocolError("misused"), False, True),
        (ProtocolError("misused"), True, False),
        (DeterminismError("differs"), False, False),
    ],
)
def test_an_untimed_error_is_hidden_only_if_time_may_rule_it_out(error, is_alone, is_declined):
    search = untimed(always(ticker())(is_true), is_alone=is_alone)
    assert search.declines(error, is_about_time=False) == is_declined
    assert (search.is_over, search.declined) == (is_declined, {})


def error_of(prop):
    error = PropertyError("no clock")
    error.of = prop
    return error


def test_a_read_of_the_time_declines_its_own_property_or_else_all():
    prop = always(ticker())(is_true)
    for error, reasons in [
        (error_of(prop), ["it reads the time"]),
        (error_of(None), ["a property reads the time"] * 2),
        (ProtocolError("no clock"), ["a handler reads its clock"] * 2),
    ]:
        search = untimed(prop)
        assert search.declines(error, is_about_time=True)
        assert ([*search.declined.values()], search.is_over) == (reasons, False)


def test_live_runs_decline_only_a_property_that_they_cannot_evaluate():
    prop = always(ticker())(is_true)
    live, error = Live(search_of(prop), seed=1), error_of(prop)
    assert not live.declines(ProtocolError("misused"), is_about_time=False)
    assert not live.declines(error_of(None), is_about_time=False)
    assert live.can_check([prop])
    assert live.declines(error, is_about_time=False)
    assert (live.can_check([prop]), live.errors) == (False, {prop: error})
    assert (live.depth_in_full, live.outlook()) == (0, Outlook.ENDLESS)


def zones_after_turn(prop, **bounds):
    zones = Zones(search_of(prop, **bounds), is_alone=True)
    assert zones.why_not(prop) == ""
    zones.advance([prop])
    return zones


def below(count):
    return lambda world: world["n"].ticks < count


@pytest.mark.parametrize(
    ("bounds", "text"),
    [
        ({}, ""),
        ({"max_depth": 9}, ""),
        ({"max_depth": 2}, "depth 2"),
        ({"within": below(2)}, "the state constraint"),
        ({"max_depth": 9, "within": below(2)}, "depth 9 and the state constraint"),
    ],
)
def test_a_verdict_of_the_zones_names_the_bounds_that_cut_the_search(bounds, text):
    invariant, goal = always(ticker())(is_true), reachable(ticker())(has_ticks(4))
    holds = zones_after_turn(invariant, **bounds).proved[invariant]
    assert (type(holds), holds.bounds, holds.notes) == (Holds, text, ())
    assert holds.assumed == "under Timing(latency=(0, 1))"
    missed = zones_after_turn(goal, **bounds).proved[goal]
    if text:
        assert (type(missed), missed.reason) == (Unknown, f"not reached within {text}")
    else:
        assert (type(missed), missed.reason) == (Broken, f"no state satisfies it {holds.assumed}")


def test_zones_prove_nothing_without_a_state_or_with_a_violation():
    prop = always(ticker())(below(2))
    assert zones_after_turn(prop, within=below(0)).proved[prop].unknown
    zones = zones_after_turn(prop)
    assert not zones.proved
    assert [found for found, _, _ in zones.new_hits()] == [prop]


def test_zones_claim_no_depth_in_full_while_clocks_may_drift():
    exact = zones_after_turn(always(ticker())(is_true))
    assert (exact.depth_in_full, exact.is_over, exact.explored.stopped) == (2, True, None)
    drifting = ticker(replace(BOUNDED, drift=Fraction(1, 10)))
    assert zones_after_turn(always(drifting)(is_true)).depth_in_full == 0


@pytest.mark.parametrize(("live_steps", "share"), [(0, 4.0), (439, 1.0), (10**6, 0.32)])
def test_guided_runs_get_less_work_if_live_runs_are_long(live_steps, share):
    prop = always(ticker())(is_true)
    search = search_of(prop)
    live = Live(search, seed=1)
    live.explored = replace(live.explored, steps=live_steps)
    guided = Guided(search, 1, live)
    guided.advance([prop])
    assert (guided.share, guided.runs) == (share, 1)
