"""Each option of `@bounded` is obeyed, rejected, or named in a note."""

from __future__ import annotations

from functools import wraps

import pytest

from happysim import (
    HappysimError,
    Node,
    World,
    action,
    always,
    bfs,
    bounded,
    check,
    dfs,
    explore,
    leads_to,
    monitor,
    recovers,
    together,
)
from happysim.notes import NoteKind
from happysim.spec.scenario import Scenario
from happysim.spec.suite import Suite


class Queue(Node):
    items: int = 0

    @action(when=lambda self: self.items < 9)
    def put(self, host):
        self.items += 1


def queue():
    return World.of(Queue("q"))


def waits(world):
    return world["q"].items <= 3


def fits(world):
    return world["q"].items < 5


def anything(world):
    return True


@bounded(assuming=waits)
def patient_queue():
    return queue()


@pytest.mark.parametrize(
    "other", [{"within": anything}, {"assuming": anything}, {"max_depth": 20}, {"by": bfs()}]
)
@pytest.mark.parametrize("tight", [{"within": waits}, {"assuming": waits}, {"max_depth": 4}])
def test_stacked_decorators_all_apply(tight, other):
    for inner, outer in [(tight, other), (other, tight)]:

        @bounded(**outer)
        @bounded(**inner)
        def scenario():
            return queue()

        assert explore(scenario, by=bfs(), beyond_bound=False).worlds == 4


def test_two_strategies_are_rejected():
    with pytest.raises(HappysimError, match="different by="):

        @bounded(by=bfs())
        @bounded(by=dfs())
        def scenario():
            return queue()


def test_on_a_property_it_applies_to_that_property_alone():
    @bounded(assuming=waits)
    @always(queue)
    def above(world):
        return fits(world)

    @always(queue)
    @bounded(assuming=waits)
    def below(world):
        return fits(world)

    plain = always(queue)(fits)
    for prop in (above, below, bounded(assuming=waits)(plain)):
        assert check(prop).holds
        assert check(prop.over(queue)).holds
        assert check(together(queue, prop)).holds
        assert explore(queue, prop)[prop].holds
        for combine in (together, explore):
            with pytest.raises(HappysimError, match="a @bounded of its own"):
                combine(queue, plain, prop)
    assert check(plain).broken


@pytest.mark.parametrize("declare", [leads_to(queue, when=fits), recovers(queue), monitor(queue)])
def test_it_applies_below_the_decorators_of_runs(declare):
    @declare
    @bounded(assuming=waits)
    class Goal:
        def __call__(self, world, name):
            return True

    assert Goal.scenario.bounds.assuming is waits


def test_a_call_replaces_options_in_a_copy():
    small = bounded(max_depth=2)(patient_queue)
    large = bounded(max_depth=7)(small)
    free = bounded(assuming=anything)(large)
    scenarios = (patient_queue, small, large, free)
    assert [explore(scenario, by=bfs()).worlds for scenario in scenarios] == [4, 2, 4, 7]


def test_a_scenario_that_only_calls_a_bounded_one_gets_a_note():
    def ignored(scenario, **options):
        notes = check(always(scenario)(fits), **options).notes
        return [note.detail for note in notes if note.kind is NoteKind.IGNORED]

    def wrapper():
        return patient_queue()

    assert ignored(wrapper) == ["assuming"]
    assert ignored(patient_queue()) == ["assuming"]
    assert not ignored(wrapper, assuming=waits)
    assert not ignored(patient_queue)


def test_an_equal_function_of_another_file_has_bounds_of_its_own():
    def defined_in(file, decorator):
        names = {"queue": queue, "decorator": decorator}
        exec(compile("@decorator\ndef inner(): return queue()", file, "exec"), names)
        return names["inner"]

    patient = defined_in("patient.py", bounded(assuming=waits))
    plain = defined_in("plain.py", lambda function: function)
    assert "does not inherit" in " ".join(check(always(patient())(fits)).notes)
    assert "does not inherit" not in " ".join(check(always(plain())(fits)).notes)


def test_it_is_rejected_where_it_has_no_effect():
    for target in (
        queue(),
        Queue,
        Queue.put,
        staticmethod(queue),
        Suite("suite", [always(queue)(fits)]),
    ):
        with pytest.raises(HappysimError, match="has no effect"):
            bounded(max_depth=3)(target)


def test_a_positional_argument_is_told_what_to_write():
    with pytest.raises(TypeError, match=r"@bounded\(within=lambda world"):
        bounded(lambda world: True)


def test_a_wrapper_with_bounds_of_its_own_inherits_none():
    @bounded(by=bfs(), max_depth=2)
    def original(): ...

    @bounded(by=dfs())
    @wraps(original)
    def variant(): ...

    assert Scenario(variant).bounds.by == dfs()
    assert Scenario(variant).bounds.max_depth is None
    assert Scenario(original).bounds.by == bfs()
