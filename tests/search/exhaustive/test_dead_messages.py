"""Removing dead messages does not change a search's results. Unsupported uses are rejected."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple
from unittest import mock

import pytest
from hypothesis import HealthCheck, Phase, event, example, given, settings

from benchmarks.models import two_phase
from benchmarks.models.two_phase import managers_agree
from happysim import (
    Faults,
    Host,
    Node,
    Property,
    PropertyError,
    ScenarioError,
    World,
    action,
    always,
    bfs,
    dfs,
    message,
    on,
    ordered,
    quiescent,
    replay,
    step_always,
    unordered,
)
from happysim.spec.property import no_handler_raises
from properties.support.sizes import sized
from tests.oracles.models.tabled import Rule, Tabled
from tests.oracles.test_naive_agrees import Case, cases, choices_found, properties
from tests.support.kernels import one_kernel
from tests.support.without_doubts import check, explore

# A larger space is compared up to the last depth that fits.
WORLDS_MAX = 120


class Sights(NamedTuple):
    """The states, steps and terminal states that local states and the history distinguish."""

    worlds: set[str]
    steps: set[tuple[str, str]]
    ends: set[str]


def observing_properties(case: Case, seen: Sights) -> list[Property]:
    """Return properties that read everything they are allowed to, and record it in `seen`.

    A search with `reduce` may take several passes. The early passes visit only reachable states,
    but their terminal states may be spurious.
    """

    @always(case.scenario)
    def worlds(world: World) -> bool:
        seen.worlds.add(told(case, world))
        return True

    @step_always(case.scenario)
    def steps(before: World, after: World) -> bool:
        seen.steps.add((told(case, before), told(case, after)))
        return True

    @quiescent(case.scenario)
    def ends(world: World) -> bool:
        seen.ends.add(told(case, world))
        return True

    return [worlds, ends] if may_lose(case) else [worlds, ends, steps]


def of_ends(case: Case, wanted: set[str]) -> list[Property]:
    """Return a property that all terminal states are in `wanted`, and some that deny one each."""

    @quiescent(case.scenario)
    def known_ends(world: World) -> bool:
        return told(case, world) in wanted

    def no_end(told_of_it: str) -> Property:
        @quiescent(case.scenario)
        def none(world: World) -> bool:
            return told(case, world) != told_of_it

        return none

    return [known_ends, *map(no_end, sorted(wanted)[:3])]


def told(case: Case, world: World) -> str:
    nodes = [[node.is_up, node.timers, *_fields(node)] for node in world.nodes()]
    return str((nodes, world.history if case.history else ""))


def may_lose(case: Case) -> bool:
    return bool(case.faults.drops or case.faults.duplicates)


def _fields(node: Any) -> list[Any]:
    fields = ("state", "sends_left", "kept", "kept_too", "noted", "asker", "calling")
    return [getattr(node, field) for field in fields]


def bound(case: Case) -> Callable[[Any], bool] | None:
    """Return a bound on local states, if `case` has a bound and its initial state is inside."""

    def within(world: Any) -> bool:
        return bool(world["n1"].state != 1)

    return within if case.bound and within(case.scenario()) else None


# This vacuity check calls each property on the initial state, which the properties would record.
@mock.patch("happysim.search.vacuity.notes._reads_nothing", mock.Mock(return_value=False))
def agrees(case: Case) -> None:
    """Assert that properties observe the same with and without dead messages."""
    if case.network == ordered():
        with pytest.raises(ScenarioError, match="ordered"):
            explore(case.scenario, by=bfs(reduce=True))
        return
    if case.faults.may_stay_cut:  # `quiescent` then reads whether a message is held back.
        return
    options: dict[str, Any] = {"history": case.history, "within": bound(case)}
    options["beyond_bound"] = False
    counted = explore(case.scenario, max_worlds=WORLDS_MAX, **options)
    depth = options["max_depth"] = None if counted.complete else counted.depth - 1
    if depth == 0:
        return
    judged = [
        each
        for each in properties(case)
        if each.name != "messages_in_flight" and not (each.name == "steps" and may_lose(case))
    ]
    # Unless it is asked for, a search stops without it once the other properties are decided, and
    # whether a handler has raised by then depends on the order of the search.
    judged.append(no_handler_raises(judged[0].scenario))
    wanted = Sights(set(), set(), set())
    full = explore(case.scenario, *observing_properties(case, wanted), by=bfs(), **options)
    ends = of_ends(case, wanted.ends)
    broken = choices_found(explore(case.scenario, *judged, by=bfs(), **options))
    for by in (bfs(reduce=True), dfs(reduce=True), dfs(reduce=True, deepening=True)):
        seen = Sights(set(), set(), set())
        report = explore(case.scenario, *observing_properties(case, seen), by=by, **options)
        assert (seen.worlds, seen.steps) == (wanted.worlds, wanted.steps)
        assert report.worlds <= full.worlds
        # Only the full search counts dropping a dead message as a step beyond the depth limit.
        assert report.complete or not full.complete
        said = explore(case.scenario, *ends, by=by, **options)
        assert not said[ends[0]].broken
        assert all(said[each].broken for each in ends[1:])
        found = explore(case.scenario, *judged, by=by, **options)
        choices = choices_found(found)
        assert set(choices) == set(broken)
        assert by == dfs(reduce=True) or choices == broken
        for prop, verdict in found.verdicts.items():
            if prop.name in choices and prop.name != "no_handler_raises":
                again = replay(verdict.schedule, verdict.start)  # type: ignore[attr-defined]
                assert verdict.holds or check(prop, by=again).broken
    event(f"{case.network.kind} {'all' if depth is None else 'cut'} {report.worlds < full.worlds}")


# n1 raises in the second step. Depth first, every other property is decided without that step.
RAISES_LATE = Case(
    (
        Tabled("n1", (Rule("act", 0, (("go", 2),)), Rule("act", 2, (("raise",),)))),
        Tabled("n2", (Rule("act", 0, (("go", 1), ("set", "tick"))),)),
    ),
    Faults(crashes=1, restarts=0, crashable=("n1",)),
    unordered(),
    (0, 1, 0, 1),
    False,
)


@pytest.mark.slow
@one_kernel
@settings(
    max_examples=sized(4, 20),
    suppress_health_check=list(HealthCheck),
    phases=[Phase.explicit, Phase.reuse, Phase.generate, Phase.shrink],
)
@given(cases())
@example(RAISES_LATE)
def test_properties_observe_the_same_without_dead_messages(case: Case) -> None:
    agrees(case)


@pytest.mark.slow
@settings(max_examples=25, deadline=None, suppress_health_check=list(HealthCheck))
@given(cases())
def test_nothing_differs_on_many_protocols(case: Case) -> None:
    agrees(case)


# -- one message that comes too early --------------------------------------------------------------


@message
class Late:
    pass


class Sleeper(Node):
    """Ignores messages while it sleeps."""

    awake: bool = False
    heard: int = 0

    def on_start(self, host: Host) -> None:
        host.set_timer("alarm")

    @on.timer("alarm")
    def wake(self, host: Host) -> None:
        self.awake = True

    @on(Late)
    def hear(self, host: Host, sender: str, said: Late) -> None:
        if self.awake:
            self.heard += 1


class Caller(Node):
    def on_start(self, host: Host) -> None:
        host.broadcast(Late(), to=["sleeper"])


class LateCaller(Node):
    """Sends its message at any time."""

    called: bool = False

    @action(when=lambda self: not self.called)
    def call(self, host: Host) -> None:
        self.called = True
        host.broadcast(Late(), to=["sleeper"])


class Noise(Node):
    """Adds states with a timer that fires once."""

    def on_start(self, host: Host) -> None:
        host.set_timer("noise")

    @on.timer("noise")
    def make(self, host: Host) -> None:
        pass


def noisy() -> World:
    noise = [Noise(f"noise{number}") for number in range(12)]
    return World.of(Sleeper("sleeper"), Caller("caller"), *noise)


@quiescent(noisy)
def in_the_end_it_is_heard(world: World) -> bool:
    return world["sleeper"].heard == 1


def sleeper(faults: Faults | None = None, network: Any = None) -> World:
    return World.of(Sleeper("sleeper"), Caller("caller"), faults=faults, network=network)


@always(sleeper)
def nothing_is_heard(world: World) -> bool:
    return world["sleeper"].heard == 0


@always(sleeper)
def little_is_in_flight(world: World) -> bool:
    return len(world.in_flight) < 9


@step_always(sleeper)
def nobody_falls_asleep(before: World, after: World) -> bool:
    return before["sleeper"].awake <= after["sleeper"].awake


def test_a_message_that_does_nothing_yet_is_not_dead() -> None:
    verdict = check(nothing_is_heard, by=bfs(reduce=True))
    assert str(verdict) == "Broken (in 2 steps, shortest)"
    report = explore(sleeper, by=bfs(reduce=True))
    assert report.reduction == "without dead messages: 3 states (5 in 2 searches)"


@pytest.mark.parametrize("by", [bfs(reduce=True), dfs(reduce=True)], ids=["bfs", "dfs"])
@pytest.mark.parametrize("caller", [Caller, LateCaller], ids=["at first", "on the way"])
def test_a_search_that_stops_before_refinement_still_gives_a_valid_schedule(
    by: Any, caller: type[Node]
) -> None:
    @always(lambda: World.of(Sleeper("sleeper"), caller("caller")))
    def it_sleeps_on(world: World) -> bool:
        called = caller is Caller or world["caller"].called
        return not (called and world["sleeper"].awake)

    found = check(it_sleeps_on, by=by)
    assert found.broken
    assert check(it_sleeps_on, by=replay(found.schedule)).broken


def test_a_possibly_spurious_terminal_state_is_not_trusted_if_the_search_stops_early() -> None:
    # The first pass removes the message, and reaches a spurious terminal state: on replay the
    # message is still in flight. The second pass delivers it, and it is ignored and consumed.
    props = in_the_end_it_is_heard, nothing_is_heard.over(noisy, name="nothing_is_heard")
    whole = explore(noisy, *props, by=dfs(reduce=True))
    assert [str(each)[:6] for each in map(whole.__getitem__, props)] == ["Broken", "Broken"]
    assert check(props[0], by=replay(whole[props[0]].schedule)).broken
    broken_off = explore(noisy, *props, by=dfs(reduce=True), memory_mib=1)
    assert broken_off[props[0]].unknown


def test_a_verdict_says_what_was_left_out() -> None:
    agree = managers_agree.over(two_phase.messages, managers=3)
    assert str(check(agree, by=bfs(reduce=True))) == (
        "Holds (exhaustive, without dead messages: 197 states)"
    )


@pytest.mark.parametrize("managers", [3, 5])
def test_two_phase_commit_without_dead_messages_has_the_calculated_state_count(
    managers: int,
) -> None:
    # Undecided, a manager is working, aborted, or prepared with its message noted or not: 4^N.
    # Committed, each is prepared or committed: 2^N. Aborted, each is noted and prepared or aborted,
    # or not noted and working, prepared or aborted: its own message is dead now, sent or not.
    found = explore(lambda: two_phase.messages(managers), by=dfs(reduce=True))
    assert found.worlds == 4**managers + 2**managers + 5**managers


# -- unsupported uses --------------------------------------------------------------------------


def test_a_property_of_messages_in_flight_is_rejected() -> None:
    with pytest.raises(PropertyError, match="little_is_in_flight reads messages in flight"):
        check(little_is_in_flight, by=bfs(reduce=True))


def test_a_bound_on_messages_in_flight_is_rejected() -> None:
    with pytest.raises(
        PropertyError, match="the state constraint `within` reads messages in flight"
    ):
        check(nothing_is_heard, by=dfs(reduce=True), within=lambda world: not world.in_flight)


@pytest.mark.parametrize(
    "faults", [Faults(drops=1), Faults(duplicates=1)], ids=["drops", "duplicates"]
)
def test_a_property_of_steps_is_rejected_where_messages_may_be_lost_or_copied(
    faults: Faults,
) -> None:
    lossy = nobody_falls_asleep.over(sleeper, faults=faults)
    with pytest.raises(PropertyError, match="declare neither drops nor duplicates"):
        check(lossy, by=bfs(reduce=True))
    assert check(nobody_falls_asleep, by=bfs(reduce=True)).holds


def test_an_ordered_network_is_rejected() -> None:
    in_order = nothing_is_heard.over(sleeper, network=ordered())
    with pytest.raises(ScenarioError, match="on an ordered network such a message blocks later"):
        check(in_order, by=bfs(reduce=True))


def test_reduce_is_true_or_false() -> None:
    with pytest.raises(ScenarioError, match="write True or False"):
        bfs(reduce="dead messages")  # type: ignore[arg-type]


def test_a_search_with_several_passes_has_no_checkpoint() -> None:
    with pytest.raises(ScenarioError, match="a checkpoint cannot record"):
        bfs(reduce=True, checkpoint="search.saved")
