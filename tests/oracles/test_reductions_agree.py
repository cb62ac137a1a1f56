"""Each search, with and without each of its reductions, agrees with a plain enumeration.

The protocols are random, with `within`, `partial_sends` and `patient()`, on each network that
liveness supports. A search omits ignored deliveries and crashes that resemble others, unless
something can observe them. The enumeration of `models/plain.py` omits nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator
from functools import cache
from itertools import chain, count, islice
from random import Random
from typing import Any

import pytest

from happysim import (
    Property,
    World,
    always,
    bfs,
    bounded,
    check,
    dfs,
    eventually,
    eventually_always,
    explore,
    guided,
    monitor,
    patient,
    portfolio,
    quiescent,
    shrink,
    step_always,
    uniform,
)
from happysim.search.verdict_run import run_of
from properties.support.sizes import sized
from tests.oracles.models.plain import Plain, Protocol, random_protocol
from tests.support.kernels import one_kernel

pytestmark = sized([one_kernel], [])

STATES_MAX = sized(60, 300)
# The number of random protocols in each test.
PROTOCOLS = sized(3, 12)

# Protocols that a small sample would lack: ignored heartbeats that fill a bound, a request that a
# crash takes with it, a message that is ignored before its duplicate has an effect, and a crash
# between two messages of a first start.
_BEATS = tuple((("timer", at), (("tell", 0), ("set",), ("go", min(at + 1, 2)))) for at in range(3))
_ASKS = (("timer", 0), (("tell", 0), ("go", 1))), ((1, 1), (("go", 2),))
_ANSWERS = (((0, 0), (("reply", 1),)),)
_WAKES = (("timer", 0), (("tell", 0), ("set",), ("go", 1))), (("timer", 1), (("tell", 1),))
_IS_WOKEN = ((1, 0), (("go", 1),)), ((0, 1), (("go", 2),))
_GREETS = ((("start", 0), (("tell", 0), ("keep", 1), ("sync",), ("tell", 1))),)
RARE = (
    Protocol(((_BEATS, True), ((), False)), "unordered", 0, 0, 0, 0, in_flight_max=1),
    Protocol(((_ASKS, True), (_ANSWERS, False)), "unordered", 1, 1, 1, 0, None),
    Protocol(((_WAKES, True), (_IS_WOKEN, False)), "duplicating", 0, 0, 0, 0, None),
    Protocol(((_GREETS, False), (_IS_WOKEN, False)), "unordered", 1, 1, 0, 0, None),
)


@cache
def protocols() -> list[tuple[Protocol, Plain]]:
    """Return protocols with few enough states, each with its enumeration."""
    drawn = (random_protocol(Random(f"0 {number}")) for number in count())
    plains = (Plain(each) for each in chain(RARE, drawn))
    small = (each for each in plains if each.enumerate(STATES_MAX) and len(each.steps) > 5)
    return [(each.protocol, each) for each in islice(small, PROTOCOLS + len(RARE))]


def scenario_of(protocol: Protocol) -> Callable[[], World]:
    @bounded(within=protocol.within if protocol.in_flight_max else None)
    def scenario() -> World:
        return protocol.world()

    return scenario


def fields(nodes: Any) -> Hashable:
    """Return the fields of the first node, and those of the others without their order."""
    first, *others = [(each.state, each.kept, each.marked, each.is_up) for each in nodes]
    return first, *sorted(others)


def searches(protocol: Protocol, reads_messages: bool) -> Iterator[dict[str, Any]]:
    """Yield the options of each exhaustive search that accepts `protocol`."""
    yield from ({"by": each} for each in (bfs(), dfs(), portfolio(workers=1)))
    if len(protocol.nodes) == 3:
        yield {"by": bfs(), "symmetry": False}
    if not (reads_messages or protocol.in_flight_max or protocol.network == "ordered"):
        yield {"by": bfs(reduce=True)}


def assert_sees(
    protocol: Protocol,
    expected: set[Hashable],
    declare: Callable[..., Callable[..., Property]],
    view: Callable[..., Hashable],
    reads_messages: bool = False,
) -> None:
    """Assert that `view` has the `expected` values, and no other, where `declare` evaluates it."""
    scenario = scenario_of(protocol)

    def avoids(value: Hashable) -> Property:
        return declare(scenario)(lambda *worlds: view(*worlds) != value)

    seen = [avoids(each) for each in sorted(expected, key=repr)]
    no_other = declare(scenario)(lambda *worlds: view(*worlds) in expected)
    for options in searches(protocol, reads_messages):
        if declare is step_always and protocol.drops and options["by"] == bfs(reduce=True):
            continue
        report = explore(scenario, *seen, no_other, beyond_bound=False, **options)
        assert all(report[each].broken for each in seen), (protocol, options)
        assert not report[no_other].broken, (protocol, options)
    for each in seen[-1:]:
        assert run_of(shrink(report[each], effort_max=50)).wrong is not None, protocol
    for by in (guided(runs=3, workers=1), uniform(runs=3, steps=20, workers=1)):
        assert not check(no_other, by=by).broken, (protocol, by)


@pytest.mark.slow
def test_invariants_see_all_fields() -> None:
    for protocol, plain in protocols():
        expected = {fields(state.nodes) for state in plain.steps}
        assert_sees(protocol, expected, always, lambda world: fields(world.nodes()))


@pytest.mark.slow
def test_invariants_see_all_messages_in_flight() -> None:
    def view(world: World) -> Hashable:
        return len(world.in_flight), sum(each.is_up for each in world.nodes())

    for protocol, plain in protocols():
        expected = {(len(s.flight), sum(each.is_up for each in s.nodes)) for s in plain.steps}
        assert_sees(protocol, expected, always, view, reads_messages=True)


def test_step_properties_see_all_changes_of_a_node_that_stays_up() -> None:
    def change(before: Any, after: Any) -> Hashable:
        is_change = before.is_up and after.is_up and before.state != after.state
        return (before.state, after.state) if is_change else None

    for protocol, plain in protocols()[:: sized(3, 1)]:
        steps = [(state, each.after) for state in plain.steps for each in plain.possible(state)]
        expected = {change(before.nodes[0], after.nodes[0]) for before, after in steps}
        if None in expected and (protocol.crashes or protocol.drops):
            assert_sees(
                protocol, expected, step_always, lambda *two: change(*(w["n0"] for w in two))
            )


@pytest.mark.slow
def test_quiescent_properties_see_all_ends() -> None:
    for protocol, _ in protocols():
        plain = Plain(protocol, forgets=True)
        if plain.enumerate(4 * STATES_MAX):
            expected = {fields(state.nodes) for state in plain.steps if plain.is_quiescent(state)}
            assert_sees(protocol, expected, quiescent, lambda world: fields(world.nodes()))


@pytest.mark.slow
@pytest.mark.parametrize("is_patient", [False, True])
def test_liveness_sees_all_fair_cycles(is_patient: bool) -> None:
    def is_broken(declare: Any, protocol: Protocol, goal: Callable[[Hashable], bool]) -> bool:
        over = declare(scenario_of(protocol), fair=patient() if is_patient else "weak")
        verdict = check(over(lambda world: goal(fields(world.nodes()))), by=bfs())
        if verdict.broken and protocol.network == "duplicating":
            shrunk = shrink(verdict, effort_max=sized(20, 300))
            assert run_of(shrunk).schedule == shrunk.schedule
        return verdict.broken

    for protocol, _ in protocols():
        plain = Plain(protocol, patient=is_patient)
        assert plain.enumerate(STATES_MAX)
        lasting = {fields(s.nodes) for each in plain.fair_cycles({*plain.steps}) for s in each}
        assert not is_broken(eventually_always, protocol, lasting.__contains__), protocol
        for value in sorted(lasting):
            assert is_broken(eventually_always, protocol, value.__ne__), (protocol, value)
        for goal in (lasting.__contains__, lambda seen: seen[0][0] == 2):
            is_missed = plain.waits_forever(lambda state, goal=goal: goal(fields(state.nodes)))
            assert is_broken(eventually, protocol, goal) == is_missed, protocol


@pytest.mark.slow
def test_monitors_see_all_fields_under_patient_timers() -> None:
    def avoids(protocol: Protocol, is_bad: Callable[[Hashable], bool]) -> Property:
        @monitor(scenario_of(protocol), fair=patient())
        class Avoids:
            def __call__(self, world: World, name: str) -> bool:
                return not is_bad(fields(world.nodes()))

        return Avoids

    for protocol, _ in protocols():
        plain = Plain(protocol, patient=True)
        assert plain.enumerate(STATES_MAX)
        expected = dict.fromkeys(fields(state.nodes) for state in plain.steps)
        no_other = avoids(protocol, lambda seen, all_=expected: seen not in all_)
        assert not check(no_other, beyond_bound=False).broken
        for value in [*expected][sized(-2, 0) :]:
            verdict = check(avoids(protocol, value.__eq__), by=bfs(), beyond_bound=False)
            assert verdict.broken, (protocol, value)
            assert run_of(shrink(verdict, effort_max=50)).wrong is not None, (protocol, value)
