"""`ghost` fields and `Past`: state that survives crashes, in every engine."""

import pickle

import cloudpickle
import pytest

from happysim import (
    Faults,
    Node,
    PropertyError,
    ProtocolError,
    ScenarioError,
    World,
    action,
    always,
    bfs,
    check,
    dfs,
    durable,
    explore,
    ghost,
    guided,
    reachable,
    replay,
    shrink,
    simulate,
    simulated,
    smt,
    step_always,
    together,
    uniform,
)
from happysim.faults import Crash, at
from happysim.invariants import Past
from properties.support.sizes import sized


class Counter(Node):
    in_memory: int = 0
    on_disk: int = durable(0)
    ever: int = ghost(0)

    @action(when=lambda self: self.in_memory < 2)
    def count(self, host):
        self.in_memory += 1
        self.on_disk += 1
        self.ever += 1


class Newer(Counter):
    extra: int = 0


def counted_once(**faults):
    return World.of(Counter("n"), faults=Faults(crashes=1, **faults)).after("act n count")


def test_a_ghost_survives_a_crash_that_loses_every_write():
    world = counted_once(unsynced_loss=True)
    crashes = [world.step(each)["n"] for each in world.choices() if str(each).startswith("crash")]
    assert {(each.in_memory, each.on_disk, each.ever) for each in crashes} == {(0, 0, 1), (0, 1, 1)}


def test_a_ghost_survives_a_wipe_and_an_upgrade():
    world = counted_once(wipes=1, upgrades=(("n", Newer),)).step("crash n")
    after = [world.step(each)["n"] for each in world.choices()]
    assert {(type(each).__name__, each.on_disk) for each in after} == {
        ("Counter", 1),
        ("Counter", 0),
        ("Newer", 1),
    }
    assert {each.ever for each in after} == {1}


def test_a_ghost_survives_a_simulated_crash():
    run = simulate(World.of(Counter("n")), faults=[at(5, Crash("n"), lasting=1)], until=20)
    assert (run.world["n"].in_memory, run.world["n"].ever) == (2, 4)


def test_a_ghost_needs_one_initial_value():
    with pytest.raises(ProtocolError, match="needs an initial value"):
        ghost()
    with pytest.raises(ProtocolError, match="not both"):
        ghost(0, factory=int)


class Dial(Node):
    """Goes 0, 1, 2, 0, ...; a crash also sets it back."""

    at: int = 0
    noise: bool = False

    @action
    def turn(self, host):
        self.at = (self.at + 1) % 3

    @action
    def flip(self, host):
        self.noise = not self.noise


def dials(symmetric=()):
    return World.of(Dial("a"), Dial("b"), faults=Faults(crashes=1), symmetric=symmetric)


highest = Past(0, lambda highest, node: max(highest, node.at), of=Dial)


@always(dials)
@highest.reader
def never_falls(world):
    return all(node.at == highest.of(world, node) for node in world.nodes())


@always(dials)
@highest.reader
def is_an_upper_bound(world):
    return all(node.at <= highest.of(world, node) for node in world.nodes())


POLICIES = [bfs(), dfs(), uniform(runs=20), guided(runs=50), smt(), simulated(runs=2, until=20)]


@pytest.mark.parametrize("by", sized([bfs(), smt()], POLICIES), ids=lambda by: type(by).__name__)
def test_each_strategy_keeps_the_past(by):
    found = check(never_falls, by=by)
    assert found.broken
    assert check(found.of, by=replay(shrink(found).schedule)).broken
    assert not check(is_an_upper_bound, by=by).broken


def test_the_past_is_part_of_the_state_exactly():
    # Without faults a dial has 3 * 2 states, and 2 * 2 more before it has first reached 2.
    def one():
        return World.of(Dial("a"))

    assert explore(one, by=bfs()).worlds == 6
    assert explore(one, is_an_upper_bound, by=bfs()).worlds == 10


def test_an_update_is_not_repeated_for_a_value_and_fields_that_it_has_seen():
    seen = []

    def update(highest, node):
        seen.append((highest, node.at))
        return max(highest, node.at)

    past = Past(0, update)

    @always(lambda: World.of(Dial("a"), faults=Faults(crashes=2)))
    @past.reader
    def bounded(world):
        return past.of(world, "a") >= world["a"].at

    assert check(bounded, by=bfs()).holds
    # The dial returns to 0 by a turn or by a crash, with or without noise, from each highest value.
    assert seen.count((2, 0)) == seen.count((1, 0)) == 1


def test_the_past_survives_a_crash():
    assert check(never_falls, by=replay(["act a turn", "crash a"])).broken


def test_the_past_changes_no_digest():
    kept = next(iter(never_falls.scenario.worlds.values()))
    steps = ["act a turn", "act a turn", "act a turn"]
    assert kept.after(*steps).digest() == dials().after(*steps).digest() == dials().digest()
    assert kept.after(*steps) != kept


def test_symmetry_takes_the_past_into_account():
    def sets(report):
        return report.in_full or report.worlds

    whole = explore(dials, is_an_upper_bound, by=bfs())
    reduced = explore(lambda: dials(("a", "b")), is_an_upper_bound, by=bfs())
    assert reduced.worlds < sets(reduced) == whole.worlds


def test_symmetry_swaps_the_names_in_a_past():
    own = Past(None, lambda _, node: node.name)

    @always(dials, symmetric=("a", "b"))
    @own.reader
    def knows_its_name(world):
        return all(own.of(world, node) == node.name for node in world.nodes())

    assert check(knows_its_name, by=bfs()).holds


def test_a_simulation_stops_at_the_step_that_changes_the_past():
    low = always(dials)(highest.reader(lambda world: highest.of(world, "a") < 2))
    steps = [str(each) for each in check(low, by=simulated(runs=1, until=20)).schedule]
    assert sum("act a turn" in each for each in steps) == 2


def test_a_conjunction_keeps_the_pasts_of_its_parts():
    assert "never_falls" in check(together(dials, is_an_upper_bound, never_falls)).reason


@pytest.mark.parametrize("by", [bfs(), simulated(runs=1, until=20)], ids=["search", "simulation"])
def test_a_step_property_sees_the_past_before_and_after(by):
    @step_always(dials)
    @highest.reader
    def stays(before, after):
        return highest.of(before, "a") == highest.of(after, "a") or "it rose"

    assert check(stays, by=by).reason == "it rose"


@pytest.mark.parametrize("by", [bfs(), simulated(runs=1, until=1)], ids=["search", "simulation"])
def test_an_undeclared_past_is_an_error(by):
    with pytest.raises(PropertyError, match="does not keep; decorate"):
        check(always(dials)(lambda world: never_falls(world) is True), by=by)


def test_a_world_made_by_hand_is_a_run_of_one_state():
    assert highest.of(dials().after("act a turn"), "a") == 1


def test_an_update_that_counts_is_rejected():
    steps = Past(0, lambda steps, node: steps + 1, name="steps")
    with pytest.raises(ScenarioError, match="must be idempotent"):
        check(reachable(dials)(steps.reader(lambda world: steps.of(world, "a") > 3)))


def test_an_update_that_only_mutates_is_rejected():
    seen = Past(set(), lambda seen, node: seen.add(node.at))
    with pytest.raises(ScenarioError, match="returned None"):
        check(always(dials)(seen.reader(lambda world: True)))


def test_a_copy_of_a_global_past_serves_on_a_worker():
    scenario = pickle.loads(cloudpickle.dumps(never_falls.scenario))
    assert scenario.pasts[0] is not highest
    world = next(iter(scenario.worlds.values())).after("act a turn", "crash a")
    assert highest.of(world, "a") == 1


def test_together_asks_for_its_missing_scenario():
    with pytest.raises(PropertyError, match="pass the scenario first"):
        together(is_an_upper_bound, never_falls)
