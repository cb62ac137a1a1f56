"""Liveness after faults: a healthy core must make progress, whatever the other nodes' faults."""

from __future__ import annotations

from itertools import permutations

import pytest

from happysim import (
    Broken,
    Clog,
    Crash,
    Drift,
    Link,
    Node,
    Partition,
    Pause,
    ScenarioError,
    Simulation,
    World,
    at,
    check,
    constant,
    eventually,
    explore,
    reachable,
    simulated,
)
from happysim.content.prng import Random
from happysim.protocols.raft import Role
from happysim.sim.liveness import draw_core, heal_core, unmet_after
from happysim.sim.single_run import Knobs, run_once
from properties.raft.under_load import cluster_under_load
from tests.models.network import pair
from tests.sim.clubs import a_majority_meets, club
from tests.sim.models import ticking

LASTING = {"m1": Crash("m1"), "m2": Pause("m2")}


def rough(*faults: object, size: int = 5) -> Simulation:
    """Return a club at 2 s, with `faults` active from 1 s and due to end at 3 s."""
    plans = [at(1.0, fault, lasting=2.0) for fault in faults]  # type: ignore[arg-type]
    return Simulation(club(size), faults=plans).run(2.0)


def reached(simulation: Simulation) -> set[tuple[str, str]]:
    """Return the (sender, receiver) pairs of the greetings in the last tenth of a second."""
    return {(one, two.name) for two in simulation.world.nodes() for one in two.heard}


@pytest.mark.parametrize("seed", range(5))
def test_the_core_is_a_majority_drawn_from_the_seed(seed: int) -> None:
    cores = [draw_core(rough(), Random(seed, "core")) for _ in range(2)]
    assert cores[0] == cores[1]
    assert len(cores[0]) == 3


@pytest.mark.slow
def test_different_seeds_draw_different_cores() -> None:
    assert len({draw_core(rough(), Random(seed, "core")) for seed in range(20)}) > 3


def test_the_core_is_restarted_and_resumed() -> None:
    simulation = rough(*LASTING.values())
    heal_core(simulation, ("m1", "m2", "m3"))
    simulation.run(1.0)
    assert simulation.world["m1"].meets
    assert simulation.world["m2"].meets


def test_healing_the_core_also_ends_manual_faults_and_link_loss() -> None:
    simulation = Simulation(club(5), link=lambda link: link.with_(loss=1.0)).run(1.0)
    simulation.crash("m1")
    simulation.pause("m2")
    simulation.clog("m1", "m3")
    heal_core(simulation, ("m1", "m2", "m3"))
    simulation.run(1.05)  # between two greetings
    core = {"m1", "m2", "m3"}
    assert reached(simulation) == {(one, two) for one in core for two in core if one != two}


def test_faults_outside_the_core_become_permanent() -> None:
    simulation = rough(*LASTING.values())
    before = simulation.world["m2"].number
    heal_core(simulation, ("m3", "m4", "m5"))
    simulation.run(10.0)
    assert not simulation.world["m1"].is_up
    assert simulation.world["m2"].number == before


def test_no_fault_begins_after_the_core_is_healed() -> None:
    simulation = Simulation(club(5), faults=[at(3.0, Crash("m3"))]).run(2.0)
    heal_core(simulation, ("m3", "m4", "m5"))
    simulation.run(2.0)
    assert simulation.world["m3"].is_up


def test_a_partition_heals_only_inside_the_core() -> None:
    simulation = rough(Partition(["m1", "m4"], ["m2", "m3", "m5"]))
    heal_core(simulation, ("m1", "m2", "m3"))
    simulation.run(0.05)  # between two greetings
    heard = set()
    for _ in range(30):
        simulation.run(0.1)
        heard |= reached(simulation)
    core = [("m1", "m2"), ("m2", "m1"), ("m3", "m1")]
    assert heard >= {*core, ("m1", "m4"), ("m2", "m5")}
    assert heard.isdisjoint({("m4", "m2"), ("m2", "m4"), ("m1", "m5"), ("m5", "m1")})


@pytest.mark.slow
def test_a_quorum_core_catches_a_protocol_that_needs_all_nodes() -> None:
    faults = [at(1.0, Crash("m1")), at(1.0, Pause("m2")), at(1.0, Crash("m3"))]
    prop = a_majority_meets.over(club, needed=2)
    policy = simulated(seed=1, runs=5, until=2.0, faults=faults, calm=5.0)
    verdict = check(prop, by=policy)
    assert isinstance(verdict, Broken)
    assert "met nobody; still unmet 5 s after the last fault, with m" in verdict.reason
    assert check(prop, by=simulated(1, 5, until=2.0, faults=faults, calm=5.0, core="all")).unknown
    assert check(a_majority_meets, by=policy).unknown


def test_each_unmet_liveness_property_is_reported_with_its_reason() -> None:
    simulation = Simulation(club(3, needed=3)).run(1.0)
    other = a_majority_meets.over(club, name="other")
    unmet = unmet_after(simulation, [a_majority_meets, other], 2.0)
    told = "m1 m2 m3 met nobody; still unmet 2 s after the last fault"
    assert unmet == [(a_majority_meets, told), (other, told)]


def test_liveness_properties_may_come_true_at_different_times() -> None:
    @eventually(ticking)
    def in_the_middle(world: World) -> bool:
        return len(world["n1"].seen) == 3

    @eventually(ticking)
    def at_the_end(world: World) -> bool:
        return len(world["n1"].seen) == 5

    simulation = Simulation(ticking()).run(1.0)
    assert unmet_after(simulation, [at_the_end, in_the_middle], 10.0) == []


def test_an_unknown_core_is_an_error() -> None:
    with pytest.raises(ScenarioError, match='core="quorum"'):
        simulated(core="most")


@pytest.mark.slow
@pytest.mark.parametrize(("plain", "committed"), [(True, 4), (False, 50)])
def test_known_limit_a_plain_leader_that_receives_nothing_never_steps_down(
    plain: bool, committed: int
) -> None:
    """Found by a swarm: the others hear n2 and start no election, but n2 hears no replies."""
    one_way = at(1.0, Partition(["n1", "n3"], ["n2"], one_way=True))
    simulation = Simulation(cluster_under_load(size=3, plain=plain), faults=[one_way]).run(12.0)
    leaders = [each.name for each in simulation.world.nodes() if each.role is Role.LEADER]
    assert leaders == (["n2"] if plain else ["n3"])
    assert simulation.world["n1"].commit_index == committed


def test_without_a_calm_period_the_reason_says_that_the_run_ended() -> None:
    never = eventually(lambda: World.of(Node("n")))(lambda world: False)
    for restart, advice in (11, "; calm= adds a fault-free period"), (3, ""):
        faults = [at(1, Crash("n"), lasting=restart - 1)]
        verdict = check(never, by=simulated(seed=1, until=12, faults=faults))
        assert verdict.reason.endswith(f"still unmet when the run ended{advice}")


def reason_after(simulation: Simulation) -> str:
    """Heal m1 and m2, and return why a goal that is never true is unmet a second later."""
    heal_core(simulation, ("m1", "m2"))
    [(_, reason)] = unmet_after(simulation, [eventually(club)(lambda world: False)], 1.0)
    return reason.partition("still unmet 1 s after ")[2]


@pytest.mark.parametrize(
    ("fault", "said"),
    [
        (Partition(["m1"], ["m3"]), "new faults stopped, with link m1 <-> m3 cut"),
        (Clog("m3", "m2"), "new faults stopped, with link m3 -> m2 clogged"),
        (Clog("m1", "m2"), "the last fault"),
        (Drift("m3", 0.1), "the last fault, with the clock of m3 drifting"),
        (Pause("m3"), "the last fault, with m3 paused"),
    ],
)
def test_a_failure_names_the_faults_that_last(fault: object, said: str) -> None:
    assert reason_after(rough(fault, size=3)) == said


def test_a_failure_is_not_after_the_last_fault_while_links_lose_messages() -> None:
    simulation = Simulation(club(3), link=lambda link: link.with_(loss=0.5)).run(1.0)
    said = "new faults stopped, with links m1 <-> m3 and m2 <-> m3 lossy"
    assert reason_after(simulation) == said


def test_the_loss_that_a_swarm_drew_ends_outside_the_core_too() -> None:
    @eventually(club, size=3)
    def never(world: World) -> bool:
        return False

    knobs = Knobs(1, until=1.0, calm=1.0, link=lambda link: link.with_(loss=1.0))
    simulation, [(_, reason)] = run_once(club(3), [never], knobs)
    assert reason.endswith("still unmet 1 s after the last fault")
    assert reached(simulation.run(0.05)) == set(permutations(("m1", "m2", "m3"), 2))


@pytest.mark.parametrize("has_neighbour", [False, True])
@pytest.mark.parametrize(("ticks", "is_reached"), [(5, True), (6, False)])
def test_a_reachable_goal_gets_the_whole_fault_free_period(has_neighbour, ticks, is_reached):
    def scenario():
        return pair(Link(constant(0.25)))

    goal = reachable(scenario)(lambda world: len(world["receiver"].seen) == ticks)
    soon = eventually(scenario)(lambda world: len(world["receiver"].seen) > 0)
    properties = [goal, soon] if has_neighbour else [goal]
    verdict = explore(goal.scenario, *properties, by=simulated(until=1, calm=10))[goal]
    assert verdict.holds == is_reached
    if is_reached:
        assert verdict.schedule[-1].at == 5_250_000_000
