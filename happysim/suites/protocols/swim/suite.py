"""`suites.swim`: the cases that check SWIM."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from happysim.model.faults import Faults
from happysim.model.network import duplicating, unordered
from happysim.model.script import Script
from happysim.model.timing import Timing
from happysim.protocols.swim import Leave, MembershipProtocol
from happysim.search.strategies.bfs import bfs
from happysim.sim.faults.disk import LoseUnsynced
from happysim.sim.faults.network import Bridge, Partition
from happysim.sim.faults.node import Crash
from happysim.sim.nemesis import at, randomly
from happysim.sim.swarm import usual_faults
from happysim.spec.property_decorators import always, eventually, monitor, step_always
from happysim.suites.clients import send_requests
from happysim.suites.protocols.checks import checks_of
from happysim.suites.protocols.class_under_test import ClassUnderTest, check_options
from happysim.suites.protocols.environment import Environment, Plan
from happysim.suites.protocols.stuck import stuck_cases
from happysim.suites.protocols.swim import invariants, monitors, scenarios
from happysim.suites.protocols.swim.scenarios import Joining, SwimScenarios, leaver, member_names
from happysim.suites.suite import Case, Check, Effort, Suite
from happysim.worlds.world import World

_RESERVED = ("name", "seeds", "peers", "network")


def swim(
    kind: type[MembershipProtocol] = MembershipProtocol,
    *,
    nodes: int | None = None,
    faults: Faults | None = None,
    effort: Effort = "quick",
    seed: int = 1,
    timing: Timing | None = None,
    **options: Any,
) -> Suite:
    """Return the suite of SWIM membership.

    Args:
        kind: `MembershipProtocol` or a subclass.
        nodes: The number of members, at least two. By default the suite tries two to six.
        faults: The faults to inject. By default: crashes that lose unsynced writes, partitions,
            pauses, and lost, duplicated and reordered messages.
        effort: `"quick"` or `"thorough"`.
        seed: Another seed gives other random runs.
        timing: Bounds on latency and clocks, for every scenario; see `happysim guide suites`.
        options: Options of the class, such as `delegates=1`. The suite varies those that are not
            given, and chooses how members find each other.

    Raises:
        ScenarioError: If the class, an option or another argument is not valid here.
    """
    environment = Environment("swim", nodes, faults, effort, seed, nodes_min=2, timing=timing)
    groups = SwimScenarios(ClassUnderTest(environment, MembershipProtocol, kind, options))
    check_options(options, _RESERVED, groups.member)
    parts = _exhaustive, _timely, _recoveries, _random_faults, _guided, _stuck
    return environment.suite_of([case for part in parts for case in part(groups, environment)])


def _safety() -> dict[str, Check]:
    """Return the checks that suit every search and every simulation."""
    return checks_of(
        always,
        invariants.incarnation_ownership,
        invariants.self_knowledge,
        invariants.suspicion_timers,
        invariants.bounded_health,
    ) | checks_of(
        step_always,
        invariants.monotonic_incarnations,
        invariants.monotonic_claims,
        invariants.round_robin,
        invariants.delegation,
        invariants.dissemination,
        invariants.piggybacking,
        monitors.silent_after_leaving,
    )


def _search_checks() -> dict[str, Check]:
    verdicts = invariants.suspicion_before_death, invariants.probe_before_suspicion
    return _safety() | checks_of(step_always, *verdicts)


def _timed_checks() -> dict[str, Check]:
    return _safety() | checks_of(monitor, justified_verdicts=monitors.JustifiedVerdicts)


def _only_listens(world: World) -> bool:
    """Assumption: m1 starts no probe, so it knows only what it has heard."""
    return bool(world["m1"].sequence == 0)


def _exhaustive(groups: SwimScenarios, environment: Environment) -> Iterator[Case]:
    yield Case(
        "any_gossip",
        partial(groups.gossiped_to, 2 if environment.effort == "quick" else 3),
        checks_of(
            always, scenarios.override_rules, scenarios.refutation, invariants.self_knowledge
        ),
        bfs(),
        assuming=_only_listens,
    )
    size = environment.size
    checks, network = _search_checks(), unordered()
    if environment.faults is None:
        checks |= checks_of(always, invariants.indirect_probes, invariants.authentic_acks)
        network = duplicating()
    if size <= 4:  # A search branches on every order of a round.
        yield Case(
            f"{size}_nodes_one_prober",
            lambda: World.of(
                *groups.members(size, "short"), faults=environment.faults, network=network
            ),
            checks,
            bfs(),
            within=lambda world: not any(e.sequence for e in invariants.members_of(world)[1:]),
            max_depth=environment.depth(7 if size <= 3 and environment.faults is None else 5),
        )


def _guided(groups: SwimScenarios, environment: Environment) -> Iterator[Case]:
    size, faults = environment.size, environment.budget(Faults(crashes=2, unsynced_loss=True))

    def make() -> World:
        client = Script("c", send_requests, (f"m{size}", Leave()))
        members = groups.members(size, "short", "one_seed")
        return World.of(*members, client, faults=faults, network=environment.delivery())

    if size <= 4:
        by = environment.guided(150)
        yield Case(f"{size}_nodes_join_and_leave", make, _search_checks(), by)


def _timely(groups: SwimScenarios, environment: Environment) -> Iterator[Case]:
    """Yield the cases of accuracy and completeness, in which no message is late."""
    size = environment.sizes(5)[0]
    names, period = member_names(size), groups.period
    simulated = partial(environment.simulated, 3, arguments={"profile": groups.profiles()})

    def static(profile: str = "defaults") -> World:
        return groups.timed(*groups.members(size, profile))

    def joining(profile: str = "defaults") -> World:
        return groups.timed(*groups.members(size, profile, "one_seed"))

    checks = _timed_checks() | checks_of(always, monitors.accuracy)

    crash = Crash(names[-1])
    if list(environment.permitted(crash)):
        until = groups.detection_seconds(size) + 4 * period
        complete = checks | checks_of(monitor, completeness=monitors.Completeness)
        for name, seconds in ("crash_at_start", 0.0), ("crash", 2.5 * period):
            by = simulated(until, [at(seconds, crash)])
            yield Case(f"{size}_nodes_{name}", static, complete, by)

    cut = Partition(names[:1], names[1:2])
    if size > 2 and groups.member.option("delegates") and environment.allows(cut):
        by = simulated(6 * size * period, [at(0.0, cut)])
        yield Case(f"{size}_nodes_one_link_cut", static, checks, by)

    goals = checks_of(eventually, invariants.full_membership, invariants.quiescence)
    by = simulated(4 * size * period, [], calm=100 * size * period)
    yield Case(f"{size}_nodes_join", joining, checks | goals, by)


def _recoveries(groups: SwimScenarios, environment: Environment) -> Iterator[Case]:
    """Yield cases whose faults last until members are declared dead and gossip has ended."""
    size = environment.sizes(4)[0]
    names, period = member_names(size), groups.period
    long = groups.detection_seconds(size, "defaults")
    calm = 6 * groups.detection_seconds(size)
    checks = _timed_checks() | checks_of(eventually, invariants.converges, invariants.quiescence)

    def case(
        name: str, make: Callable[[str], World], runs: int, *plans: Plan, **more: Check
    ) -> Case:
        by = environment.simulated(runs, 4 * long, plans, calm, {"profile": groups.profiles()})
        return Case(
            f"{size}_nodes_{name}", lambda profile="defaults": make(profile), checks | more, by
        )

    def group(joining: Joining, profile: str, *clients: Script) -> World:
        return groups.timed(*groups.members(size, profile, joining), *clients)

    outages = [
        randomly(Partition(), every=long / 2, lasting=1.5 * long),
        randomly(Crash(), every=long, lasting=long / 2),
        randomly(LoseUnsynced(), every=long / 4, lasting=4 * long),
    ]
    yield case("outages", partial(group, "static"), 6, *outages)
    split = at(0.0, Partition(names[: size // 2], names[size // 2 :]), lasting=long)
    yield case("split_at_start", partial(group, "two_seeds"), 3, split)
    yield case("monitoring", partial(groups.monitoring, size), 3, *outages)

    # Members restart from their disks, after m2, which connected them, has left.
    client = Script("c", leaver, "m2", (long, 1.2 * long), period)
    blackout = [at(2 * long, Crash(name), lasting=period) for name in names if name != "m2"]
    yield case("blackout", lambda profile: group("line", profile, client), 3, *blackout)
    if size > 2:
        goal = checks_of(eventually, invariants.full_membership)
        restart = at(2.5 * long, Crash("m1"), lasting=period)
        yield case("leave", lambda profile: group("static", profile, client), 3, restart, **goal)


def _random_faults(groups: SwimScenarios, environment: Environment) -> Iterator[Case]:
    until = 30 * groups.period

    def make(
        size: int = environment.size,
        profile: str = "defaults",
        joining: Joining = "static",
        leaves: bool = False,
    ) -> World:
        script = Script("c", leaver, f"m{size}", (0.0, until), 2 * groups.period)
        clients = [script] if leaves else []
        return groups.timed(*groups.members(size, profile, joining), *clients)

    sizes = environment.sizes(2, 3, 4, 5, 6)
    arguments = {
        "size": sizes,
        "profile": groups.profiles(),
        "joining": ("static", "one_seed", "two_seeds"),
        "leaves": (False, True),
    }
    calm = 6 * groups.detection_seconds(max(sizes))
    by = environment.swarm(20, until, calm, (*usual_faults(), ("bridges", Bridge())), arguments)
    goals = checks_of(eventually, invariants.converges, invariants.quiescence)
    yield Case("random_faults", make, _timed_checks() | goals, by)


def _stuck(groups: SwimScenarios, environment: Environment) -> Iterator[Case]:
    size = environment.size

    def make(faults: Faults) -> World:
        # Members cannot join through a seed that stays down.
        joining: Joining = "one_seed" if faults.all_can_end else "static"
        return World.of(*groups.members(size, "short", joining), faults=faults)

    if size <= 4:  # A search branches on every order of a round.
        yield from stuck_cases(
            environment, make, invariants.converges, down=size - 1, cuts=int(size > 2)
        )
