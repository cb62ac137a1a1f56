"""SWIM in virtual time: no false suspicions, and how soon a crash is known."""

from __future__ import annotations

import pytest

from happysim import Link, Network, Simulation, World, constant, datacenter_network
from happysim.protocols.swim import MembershipProtocol, Status
from happysim.suites.protocols.swim.invariants import wrong_views
from properties.support.sizes import sized
from properties.swim.bugs.safety import (
    LeavesTheDeadAlone,
    MissesItsAcks,
    NeverRaises,
    PingsTheDelegate,
)
from properties.swim.safety import both_ways, every_step, safety
from tests.support.tables import slow_case


def group(
    size: int,
    seed: int = 1,
    link: Link | None = None,
    kind: type[MembershipProtocol] = MembershipProtocol,
) -> Simulation:
    """Return a simulation of members m1, m2, ... with default timeouts, on one network."""
    network = Network(default=datacenter_network() if link is None else link)
    for number in range(1, size + 1):
        kind(f"m{number}", network=network)
    return Simulation(World.of(network=network), seed=seed)


def known_to_all(simulation: Simulation, name: str, status: Status) -> bool:
    members = simulation.world.nodes(MembershipProtocol)
    return all(each.claims[name].status is status for each in members if each.is_up)


def refutations(simulation: Simulation) -> int:
    """Return the total number of suspicions that members have refuted."""
    return sum(each.incarnation for each in simulation.world.nodes(MembershipProtocol))


@pytest.mark.parametrize("size", [2, 5, slow_case(10), slow_case(20), slow_case(40)])
def test_no_member_is_suspected_without_faults(size: int) -> None:
    """A suspicion would end in a refutation or a death, and neither occurs."""
    simulation = group(size).run(sized(60, 120))
    assert wrong_views(simulation.world) == ""
    assert refutations(simulation) == 0
    assert all(
        each.sequence >= sized(59, 119) for each in simulation.world.nodes(MembershipProtocol)
    )


@pytest.mark.parametrize("seed", sized([1], [1, 2]))
@pytest.mark.parametrize("size", [2, 3, 5, slow_case(10), slow_case(20), slow_case(40)])
def test_a_crash_is_known_to_all_within_the_bound(size: int, seed: int) -> None:
    """The bound is 2n - 1 periods until a probe, plus the suspicion timeout and the gossip."""
    simulation = group(size, seed).run(10)
    simulation.crash("m1")
    bits = size.bit_length()
    bound = (2 * size - 1) + 3 * bits + 2 * bits
    simulation.run(bound)
    assert known_to_all(simulation, "m1", Status.DEAD)
    assert refutations(simulation) == 0


@pytest.mark.slow
def test_a_crash_is_usually_found_within_a_few_periods() -> None:
    """Section 3: the expected time to the first detection is e / (e - 1) periods, whatever n."""
    waits = []
    for seed in range(sized(8, 20)):
        simulation = group(10, seed).run(10)
        simulation.crash("m1")
        start = simulation.now
        assert simulation.run_until(
            lambda world: any("m1" in each.suspected_members for each in world.nodes()), within=20
        )
        waits.append((simulation.now - start) / 1e9)
    # A probe times out after up to a period, on top of the 1.58 periods until it is sent.
    assert sum(waits) / len(waits) < 3


@pytest.mark.slow
def test_a_cut_link_causes_no_suspicion() -> None:
    simulation = group(5)
    simulation.cut(sorted(both_ways(("m1",), ("m2",))), "m1 | m2")
    simulation.run(120)
    assert wrong_views(simulation.world) == ""
    assert refutations(simulation) == 0


@pytest.mark.slow
@pytest.mark.parametrize("seed", sized([1], [1, 2]))
def test_all_members_return_after_a_one_minute_partition(seed: int) -> None:
    across = sorted(both_ways(("m1", "m2"), ("m3", "m4", "m5")))
    simulation = group(5, seed)
    simulation.cut(across, "apart")
    simulation.run(60)
    assert simulation.world["m1"].dead_members == ("m3", "m4", "m5")
    assert simulation.world["m5"].dead_members == ("m1", "m2")
    simulation.mend(across, "apart")
    simulation.run(10)
    assert wrong_views(simulation.world) == ""


@pytest.mark.slow
@pytest.mark.parametrize("seed", sized([1], [1, 2]))
def test_message_loss_causes_no_false_deaths(seed: int) -> None:
    """With 10% loss there are suspicions, and each is refuted before its timeout."""
    lossy = Link(constant(0.01), loss=0.1)
    simulation = group(10, seed, lossy)
    for _ in range(sized(4, 12)):
        simulation.run(10)
        assert not any(each.dead_members for each in simulation.world.nodes(MembershipProtocol))
    assert refutations(simulation) > 0


@pytest.mark.slow
def test_a_restart_is_soon_known() -> None:
    simulation = group(5).run(10)
    simulation.crash("m1")
    simulation.run(40)
    assert known_to_all(simulation, "m1", Status.DEAD)
    simulation.restart("m1")
    simulation.run(10)
    assert wrong_views(simulation.world) == ""
    assert simulation.world["m2"].claims["m1"].incarnation == 1


# -- the same runs with buggy members, to show that the tests can fail -----------------------------


@pytest.mark.slow
def test_members_that_miss_their_acks_suspect_each_other() -> None:
    assert refutations(group(5, kind=MissesItsAcks).run(60)) > 0


@pytest.mark.slow
def test_pinging_the_delegate_instead_causes_suspicion_on_a_cut_link() -> None:
    simulation = group(5, kind=PingsTheDelegate)
    simulation.cut(sorted(both_ways(("m1",), ("m2",))), "m1 | m2")
    assert refutations(simulation.run(60)) > 0


@pytest.mark.slow
@pytest.mark.parametrize("kind", [NeverRaises, LeavesTheDeadAlone])
def test_buggy_members_stay_apart_after_a_one_minute_partition(
    kind: type[MembershipProtocol],
) -> None:
    across = sorted(both_ways(("m1", "m2"), ("m3", "m4", "m5")))
    simulation = group(5, kind=kind)
    simulation.cut(across, "apart")
    simulation.run(60)
    simulation.mend(across, "apart")
    simulation.run(60)
    assert simulation.world["m1"].dead_members == ("m3", "m4", "m5")


# -- local health ---------------------------------------------------------------------------------


def slow_member(health_max: int) -> int:
    """Return the refutations in two minutes if only m1's round trips exceed a period."""
    network = Network(default=datacenter_network())
    names = [f"m{number}" for number in range(1, 9)]
    for name in names:
        MembershipProtocol(name, health_max=health_max, network=network)
    for other in names[1:]:
        network.add_bidirectional_link("m1", other, Link(constant(0.55)))
    return refutations(Simulation(World.of(network=network), seed=1).run(120))


@pytest.mark.slow
def test_with_local_health_a_slow_member_suspects_fewer_others() -> None:
    assert slow_member(health_max=8) * 2 < slow_member(health_max=0)


@pytest.mark.slow
def test_the_invariants_hold_in_a_simulation_too() -> None:
    """The run has a crash, a restart and a partition."""
    network = Network(default=datacenter_network())
    for number in range(1, 5):
        MembershipProtocol(f"m{number}", network=network)
    world = World.of(network=network)
    simulation = Simulation(world, seed=5, properties=[safety, every_step]).run(5)
    simulation.crash("m1")
    simulation.run(15)
    simulation.restart("m1")
    across = sorted(both_ways(("m1", "m2"), ("m3", "m4")))
    simulation.cut(across, "apart")
    simulation.run(20)
    simulation.mend(across, "apart")
    simulation.run(15)
    assert simulation.broken is None
    assert wrong_views(simulation.world) == ""


@pytest.mark.parametrize("seed", range(10)[:: sized(9, 1)])
def test_a_member_that_believes_all_others_dead_pings_each_of_them(seed: int) -> None:
    """One has crashed permanently. The other two were partitioned until each had no peers left."""
    simulation = group(3, seed)
    gone = ("m1", "m3")[seed % 2]
    one, other = sorted({"m1", "m2", "m3"} - {gone})
    simulation.crash(gone)
    simulation.run(1.0 + seed)
    pairs = sorted(both_ways((one,), (other,)))
    simulation.cut(pairs, f"{one} | {other}")
    simulation.run(60)
    for member, dead in ((one, other), (other, one)):
        assert simulation.world[member].dead_members == tuple(sorted((gone, dead)))
    # Pings of the dead must not stick to whichever member was probed last.
    simulation.mend(pairs, f"{one} | {other}")
    simulation.run(60)
    for member in (one, other):
        assert simulation.world[member].alive_members == (one, other)
