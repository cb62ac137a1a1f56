"""An invariant is vacuous if, and only if, each of its checks has a trigger that never fires."""

from __future__ import annotations

from concurrent.futures import ProcessPoolExecutor

import pytest

from happysim import (
    Node,
    World,
    action,
    always,
    bfs,
    check,
    dfs,
    explore,
    guided,
    simulated,
    together,
    uniform,
)


class Server(Node):
    elects: bool = False
    leads: bool = False
    role: str = "follower"
    log: list[int] = []
    errors: list[str] = []
    is_corrupt: bool = False
    ticks: int = 0

    @action(when=lambda self: self.ticks < 2)
    def tick(self, host):
        self.ticks += 1
        if self.elects and self.ticks == 2:
            self.leads, self.role, self.log = True, "leader", [1]


def pair(elects=False):
    return World.of(Server("a", elects), Server("b"))


def under_if(world):
    for node in world.nodes(Server):
        if node.role == "leader":
            assert node.log


def after_continue(world):
    for node in world.nodes(Server):
        if not node.leads:
            continue
        if not node.log:
            return "no entry"
    return True


def over_field(world):
    for entry in world["a"].log:
        assert entry > 0


def all_over_field(world):
    return all(entry > 0 for node in world.nodes(Server) for entry in node.log)


def filtered(world, least=1):
    return all(len(node.log) >= least for node in world.nodes(Server) if node.leads)


def implication(world):
    return not world["a"].leads or world["a"].ticks > 0


def exclusion(world):
    return not (world["a"].leads and world["b"].leads)


def at_most(world):
    leaders = [node.name for node in world.nodes() if type(node) is Server and node.leads]
    return len(leaders) <= 1 or f"{leaders} lead"


def more_than(world):
    if sum(node.leads for node in world.nodes(Server)) > 1:
        return "two leaders"
    return True


def closure(name):
    return lambda world: len(world[name].log) < 2


LACKS = {
    under_if: "`node.role == 'leader'` was never true",
    after_continue: "`not node.leads` was never false",
    over_field: "`world['a'].log` was always empty",
    all_over_field: "`node.log` was always empty",
    filtered: "`node.leads` was never true",
    implication: "`not world['a'].leads` was never false",
    exclusion: "`world['a'].leads` was never true",
    at_most: "`len(leaders)` was always 0",
    more_than: "`sum((node.leads for node in world.nodes(Server)))` was always 0",
    closure("a"): "`len(world[name].log)` was always 0",
}


def warnings(prop, **options):
    return explore(prop.scenario, prop, **options).warnings


@pytest.mark.parametrize(("function", "lack"), LACKS.items())
def test_a_trigger_is_reported_only_if_it_never_fires(function, lack):
    prop = always(pair)(function)
    (note,) = warnings(prop)
    assert (note.kind.value, note.subject, note.brief) == ("vacuous", prop.name, lack)
    assert warnings(prop.over(pair, elects=True)) == ()


def flag(world):
    return not world["a"].is_corrupt


def none_of(world):
    return len(world["a"].errors) == 0 and not [n.name for n in world.nodes() if n.is_corrupt]


def fails_if(world):
    for node in world.nodes(Server):
        if node.is_corrupt:
            pytest.fail(f"{node.name} is corrupt")
        for error in node.errors:
            return f"{node.name}: {error}"
    return True


def with_message(world):
    return not world["a"].is_corrupt or repr(world["a"].errors)


def also_unguarded(world):
    if world["a"].leads:
        assert world["a"].log
    assert world["a"].ticks <= 2


def no_check(world):
    return True


@pytest.mark.parametrize(
    "function", [flag, none_of, fails_if, with_message, also_unguarded, no_check]
)
def test_a_bad_state_that_never_occurs_is_not_a_missing_trigger(function):
    assert warnings(always(pair)(function)) == ()


@pytest.mark.parametrize(
    ("by", "scope"),
    [
        (bfs(), ""),
        (dfs(), ""),
        (uniform(1, runs=5), " in 5 runs"),
        (guided(runs=5, workers=1), " in 5 runs"),
        (simulated(runs=2, until=5, workers=1), " in 2 runs"),
    ],
)
def test_a_sample_says_how_many_runs_it_speaks_for(by, scope):
    prop = always(pair)(at_most)
    assert warnings(prop, by=by) == (f"at_most is vacuous: {LACKS[at_most]}{scope}",)
    assert warnings(prop.over(pair, elects=True), by=by) == ()


def test_a_search_that_is_cut_short_claims_nothing():
    assert warnings(always(pair, elects=True)(at_most), max_worlds=2) == ()


def test_each_part_of_a_conjunction_counts():
    both = together(pair, always(pair)(flag), always(pair)(at_most), name="both")
    assert warnings(both) == (f"both is vacuous: {LACKS[at_most]}",)


def test_a_trigger_may_single_out_one_of_symmetric_nodes():
    def twins():
        return World.of(Server("a", True), Server("b", True), symmetric=("a", "b"))

    assert check(always(twins)(exclusion)).broken


@pytest.mark.slow  # It starts a process.
def test_a_worker_agrees_that_a_trigger_never_fires():
    pytest.importorskip("cloudpickle")
    with ProcessPoolExecutor(1) as executor:
        by = simulated(runs=2, until=5, executor=executor)
        assert len(warnings(always(pair)(at_most), by=by)) == 1
