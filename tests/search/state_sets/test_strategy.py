"""`state_sets()` alone: what it proves, why it declines, and that it obeys its limits."""

from __future__ import annotations

import sys
import time
from types import SimpleNamespace

import pytest

from happysim import (
    Faults,
    Host,
    Node,
    World,
    action,
    always,
    bfs,
    check,
    eventually,
    explore,
    message,
    no_deadlock,
    on,
    reachable,
    shrink,
    step_always,
)
from happysim.invariants import single_leader_per_term
from happysim.networks import causal
from happysim.notes import NoteKind
from happysim.proofs import state_sets
from happysim.search.state_sets import modes
from happysim.spec.property import PropertyError, no_handler_raises
from tests.models.resending import (
    OverwritingDisk,
    Store,
    confirmed_is_stored,
    writer_and_disk,
)
from tests.support.provers import without_proof_for_all_values

BY = state_sets()


def stored(**options):
    return always(lambda: writer_and_disk(**options))(confirmed_is_stored)


def partitioned() -> World:
    return writer_and_disk(faults=Faults(partitions=1, heals=0)).follow("partition")


def test_a_resend_does_not_prevent_a_proof_and_the_proof_says_what_it_covers() -> None:
    verdict = check(stored(most=2, faults=Faults(crashes=1, drops=1, partitions=1)), by=BY)
    assert verdict.exhaustive
    (covered,) = verdict.notes
    assert "6 distinct messages" in covered
    assert "faults covered: crashes, drops, heals, partitions, restarts" in covered


def test_a_counterexample_replays_and_shrinks_to_a_shortest_one() -> None:
    prop = stored(most=2, disk=OverwritingDisk)
    found = check(prop, by=BY)
    assert not found.shortest
    assert not confirmed_is_stored(prop.scenario.worlds[""].after(*found.schedule))
    assert len(shrink(found).schedule) == len(check(prop, by=bfs()).schedule)


def test_several_properties_share_a_search_and_each_has_its_own_verdict() -> None:
    def scenario() -> World:
        return writer_and_disk(most=2, disk=OverwritingDisk)

    holds = always(scenario)(lambda world: world["disk"].value <= world["writer"].written)
    rises = step_always(scenario)(lambda old, new: old["disk"].value <= new["disk"].value)
    goal = reachable(scenario)(lambda world: world["writer"].confirmed == 2)
    no_goal = reachable(scenario)(lambda world: world["writer"].confirmed == 3)
    of_messages = always(scenario)(lambda world: len(world.in_flight) < 9)
    report = explore(scenario, holds, rises, goal, no_goal, of_messages, by=BY)
    assert report[holds].exhaustive
    assert report[rises].broken
    assert report[goal].schedule
    assert report[no_goal].broken
    assert "reads messages in flight" in report[of_messages].reason
    assert not report.complete


@pytest.mark.parametrize(
    ("prop", "options", "why"),
    [
        (stored(network=causal()), {}, "the network is causal"),
        (stored(), {"max_depth": 5}, "max_depth"),
        (stored(), {"coverage": True}, "coverage"),
        (stored(), {"within": lambda world: len(world.in_flight) < 3}, "reads messages"),
        (
            stored(most=None),
            {"within": lambda world: world["writer"].written + world["disk"].value <= 3},
            "not a condition on each node alone",
        ),
        (
            stored(most=3),
            {"within": lambda world: world["writer"].written <= world["disk"].value + 1},
            "not a condition on each node alone",
        ),
        (no_deadlock(writer_and_disk), {}, "quiescence"),
        (always(partitioned)(confirmed_is_stored), {}, "has a partition"),
    ],
)
def test_it_declines_with_a_reason(prop, options, why) -> None:
    verdict = explore(prop.scenario, prop, by=BY, **options)[prop]
    assert verdict.unknown
    assert why in verdict.reason


def test_liveness_is_searched_in_the_graph_of_states() -> None:
    class Once(Node):
        done: bool = False

        @action(when=lambda self: not self.done)
        def finish(self, host: Host) -> None:
            self.done = True

    assert check(eventually(lambda: World.of(Once("a")))(lambda w: w["a"].done), by=BY).holds


def test_a_violation_just_outside_the_bound_is_a_counterexample() -> None:
    prop = always(writer_and_disk, most=None)(lambda world: world["writer"].written < 2)
    report = explore(prop.scenario, prop, by=BY, within=lambda w: w["writer"].written < 2)
    assert prop.scenario.worlds[""].after(*report[prop].schedule)["writer"].written == 2


def test_a_violation_that_an_assumption_rules_out_is_no_warning() -> None:
    prop = always(writer_and_disk, most=None)(lambda world: world["writer"].written < 2)
    report = explore(prop.scenario, prop, by=BY, assuming=lambda w: w["writer"].written < 2)
    assert report[prop].holds
    assert not report.warnings


class Bystander(Node):
    term: int = 0
    leads: bool = False

    @action(when=lambda self: not self.term)
    def campaign(self, host: Host) -> None:
        self.term = 1


def test_a_proof_has_the_same_warnings_of_vacuity_as_a_breadth_first_search() -> None:
    def scenario() -> World:
        return World.of(Bystander("a"), Bystander("b"), faults=Faults(drops=1, crashes=1))

    def warnings(by) -> set[str]:
        prop = single_leader_per_term(scenario, term="term", leads="leads")
        notes = explore(scenario, prop, by=by).warnings
        return {str(each) for each in notes if each.kind is NoteKind.VACUOUS}

    assert len(warnings(bfs())) == 2
    assert warnings(BY) == warnings(bfs())


@pytest.mark.parametrize(
    "options", [{"max_depth": 5}, {"within": lambda world: not world.in_flight}]
)
def test_a_property_that_it_declines_is_not_called_vacuous(options) -> None:
    prop = single_leader_per_term(lambda: World.of(Bystander("a")), term="term", leads="term")
    report = explore(prop.scenario, prop, by=BY, **options)
    assert report[prop].unknown
    assert not report.warnings


def test_a_proof_says_that_it_has_not_used_symmetry() -> None:
    prop = always(lambda: World.of(Bystander("a"), Bystander("b"), symmetric=("a", "b")))(
        lambda world: not any(each.leads for each in world.nodes())
    )
    assert [e.detail for e in check(prop, by=BY).notes if e.kind is NoteKind.IGNORED] == [
        "symmetric"
    ]


@message
class Tick:
    pass


class Ticker(Node):
    copies: int = 1

    def on_start(self, host: Host) -> None:
        for _ in range(self.copies):
            host.send("b", Tick())


class Fragile(Node):
    """Cannot take a second message."""

    error: str = "raises"
    ticks: int = 0

    @on(Tick)
    def tick(self, host: Host, sender: str, tick: Tick) -> None:
        self.ticks += 1
        if self.ticks > 1 and self.error == "raises":
            raise ValueError("twice")
        if self.ticks > 1:
            host.send("nobody", tick)


def ticks(copies: int, error: str) -> World:
    return World.of(Ticker("a", copies=copies), Fragile("b", error=error))


@pytest.mark.parametrize("error", ["raises", "misuses"])
def test_an_error_that_needs_a_message_twice_is_none_if_it_is_sent_once(error: str) -> None:
    assert check(always(ticks, copies=1, error=error)(lambda w: w["b"].ticks < 2), by=BY).holds


def test_a_handler_that_raises_is_reported_and_nothing_else_holds() -> None:
    prop = always(ticks, copies=2, error="raises")(lambda world: world["b"].ticks < 9)
    asked = no_handler_raises(prop.scenario)
    report = explore(prop.scenario, prop, asked, by=BY)
    assert "twice" in report[asked].reason
    assert "a handler raised" in report[prop].reason


def test_an_unknown_receiver_is_a_violation_as_in_any_search() -> None:
    verdict = check(always(ticks, copies=2, error="misuses")(lambda w: w["b"].ticks < 9), by=BY)
    assert verdict.broken
    assert "nobody" in verdict.reason


def test_a_property_raises_only_in_a_reachable_state() -> None:
    def scenario(copies: int) -> World:
        return World.of(Ticker("a", copies=copies), Counting("b"))

    def divides(world: World) -> bool:
        return 2 / (2 - world["b"].ticks) > 0

    assert check(always(scenario, copies=1)(divides), by=BY).holds
    with pytest.raises(PropertyError, match="ZeroDivisionError"):
        check(always(scenario, copies=2)(divides), by=BY)


class Counting(Node):
    ticks: int = 0

    @on(Tick)
    def tick(self, host: Host, sender: str, tick: Tick) -> None:
        self.ticks += 1


@pytest.mark.slow
def test_a_handler_that_hangs_only_in_an_unreachable_state_is_abandoned(monkeypatch) -> None:
    class Spinner(Node):
        ticks: int = 0

        @on(Tick)
        def tick(self, host: Host, sender: str, tick: Tick) -> None:
            self.ticks += 1
            while self.ticks == 2:
                pass

    monkeypatch.setattr(modes, "CALL_SECONDS_MAX", 0.1)
    prop = always(lambda: World.of(Ticker("a"), Spinner("b")))(lambda world: world["b"].ticks < 2)
    assert check(prop, by=BY, seconds=120).holds


def test_there_is_no_limit_on_distinct_messages() -> None:
    class Sender(Node):
        def on_start(self, host: Host) -> None:
            for value in range(1500):
                host.send("b", Store(value))

    class Last(Node):
        is_last: bool = False

        @on(Store)
        def store(self, host: Host, sender: str, request: Store) -> None:
            self.is_last |= request.value == 1499

    goal = reachable(lambda: World.of(Sender("a"), Last("b")))(lambda world: world["b"].is_last)
    assert len(check(goal, by=BY).schedule) == 1


@pytest.mark.parametrize("within", [None, lambda world: world["disk"].is_up])
@pytest.mark.parametrize(
    ("limit", "value", "stopped"), [("max_worlds", 100, "worlds"), ("seconds", 0.2, "seconds")]
)
def test_it_stops_at_a_limit(within, limit: str, value: float, stopped: str) -> None:
    prop = stored(most=None)
    report = explore(prop.scenario, prop, by=BY, within=within, **{limit: value})
    assert (report.stopped, report[prop].unknown) == (stopped, True)
    assert limit != "max_worlds" or report.worlds <= value


def test_it_stops_at_a_limit_although_one_set_is_infinite() -> None:
    class Talker(Node):
        text: str = ""

        @action
        def talk(self, host: Host) -> None:
            self.text += "a"

    prop = always(lambda: World.of(Talker("a")))(lambda world: "b" not in world["a"].text)
    assert explore(prop.scenario, prop, by=BY, max_worlds=100).stopped == "worlds"


@pytest.mark.slow
def test_ctrl_c_ends_it_with_what_it_has_proved(monkeypatch) -> None:
    without_proof_for_all_values(monkeypatch)

    def progress(counts) -> None:
        raise KeyboardInterrupt

    prop = stored(most=None)
    report = explore(prop.scenario, prop, by=BY, progress=progress)
    assert report.stopped == "interrupt"
    assert any("proved while" in each for each in report[prop].notes)


def test_a_search_that_never_began_has_not_used_up_its_states():
    prop = always(lambda: World.of(Node("a")))(lambda world: True)
    report = explore(prop.scenario, prop, by=state_sets(), within=lambda world: False, max_worlds=1)
    assert report[prop].unknown
    assert report.stopped == "done"


def test_a_search_without_an_end_stops_at_its_time_limit(monkeypatch):
    # Only the strategy's own clock is late, so the watchdog does not end the search.
    late = SimpleNamespace(perf_counter=lambda: time.perf_counter() + 7200)
    monkeypatch.setattr(sys.modules[type(BY).__module__], "time", late)
    prop = stored(most=None)
    assert explore(prop.scenario, prop, by=BY, seconds=3600, max_worlds=3000).stopped == "seconds"
