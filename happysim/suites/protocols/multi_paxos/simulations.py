"""The simulations of Multi-Paxos, which also check progress."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from functools import partial
from typing import Any

from happysim.model.script import Script, call, post, sleep
from happysim.protocols.multi_paxos import MultiPaxosNode
from happysim.protocols.requests import ClientRequest
from happysim.sim.faults.network import Partition
from happysim.sim.nemesis import at
from happysim.spec.linearizable import linearizable
from happysim.spec.property_decorators import eventually, step_always
from happysim.suites.protocols.checks import checks_of
from happysim.suites.protocols.class_under_test import ClassUnderTest
from happysim.suites.protocols.environment import TimeScale
from happysim.suites.protocols.multi_paxos import invariants as rules
from happysim.suites.protocols.multi_paxos.clusters import Cluster
from happysim.suites.protocols.multi_paxos.searches import with_clients
from happysim.suites.protocols.multi_paxos.workloads import (
    Workload,
    is_finished,
    paced_client,
)
from happysim.suites.suite import Case, Check
from happysim.worlds.world import World

# The number of commands of each client of a simulation. The last starts when the faults stop.
_COMMANDS = {"c1": 3, "c2": 3, "c3": 3, "late": 1}


def simulated_cases(
    plan: ClassUnderTest[MultiPaxosNode],
    sample: MultiPaxosNode,
    clusters: list[Cluster],
    loads: tuple[Workload, ...],
    modes: tuple[bool, ...],
) -> Iterator[Case]:
    """Yield the simulated cases of `clusters`, with durations based on the timeouts of `sample`.

    `loads` are the workloads, and `modes` the values to try for the servers' option `patient`.
    """
    shortest, timeout = sample.election_seconds
    progress = sample.progress_seconds
    slack = min(shortest - (sample.heartbeat_seconds or 0), progress or shortest)
    timing = TimeScale(timeout, slack / 5, 12 * timeout, 600 * timeout + 10 * (progress or 0))
    by_label = {each.label: each for each in clusters if len(each.names) > 1} or {
        each.label: each for each in clusters
    }

    def make(load: Workload, cluster: str = [*by_label][-1], patient: bool = modes[0]) -> World:
        names, scripts = by_label[cluster].names, []
        for turn, (name, count) in enumerate(_COMMANDS.items()):
            turned = names[turn % len(names) :] + names[: turn % len(names)]
            start, pause = (timing.until, timeout) if name == "late" else (0.0, 6 * timeout)
            own = load.share(turn, len(_COMMANDS), count)
            scripts.append(Script(name, paced_client, turned, own, start, pause, timeout))
        servers = by_label[cluster].servers(plan, machine=load.machine, patient=patient)
        return plan.env.timed(*servers, *scripts, timing=timing)

    # Without `progress_seconds`, a leader that sends but cannot receive blocks a healthy majority.
    has_quorum = progress is not None and all(each.any_majority_suffices for each in clusters)
    drawn = {"cluster": tuple(by_label), "patient": modes}
    kinds = plan.env.simulations(timing, 15, drawn, has_quorum)
    for (name, by, all_recover), load in zip(kinds, loads[::-1], strict=True):
        checks = {**with_clients(load), "progress": _progress(all_recover)}
        yield Case(name, partial(make, load), checks, by)
    if sample.heartbeat_seconds is not None:
        for patient in modes:
            yield _fault_free(plan, clusters[0], loads[0], patient, timing)
    first = clusters[0]
    is_needed = not first.are_enough(first.names[1:])
    if progress is not None and not is_needed and plan.env.allows(Partition()):
        yield _deaf_leader(plan, first, loads[0], timing, progress)


def _fault_free(
    plan: ClassUnderTest[MultiPaxosNode],
    cluster: Cluster,
    load: Workload,
    patient: bool,
    timing: TimeScale,
) -> Case:
    """Return a simulated case without faults, where clients need no timeout and leaders stay."""
    idle = 20 * timing.timeout
    requests = list(zip(cluster.names, load.share(0, 1, len(cluster.names)), strict=True))

    def client() -> Generator[Any, Any, None]:
        yield sleep(idle)
        for server, command in requests:
            yield call(server, ClientRequest(command))

    def make() -> World:
        servers = cluster.servers(plan, machine=load.machine, patient=patient)
        return plan.env.timed(*servers, Script("c", client), timing=timing)

    def requests_are_answered(world: World) -> bool | str:
        """Without faults, every server responds to a request, if only to name the leader."""
        done = len(world.history.completed)
        return done == len(requests) or f"{requests[done][0]} did not respond"

    checks = checks_of(step_always, rules.leader_stability)
    checks |= checks_of(eventually, requests_are_answered)
    checks["linearizable"] = lambda scenario: linearizable(scenario, load.machine)
    name = "fault_free_patient" if patient else "fault_free"
    return Case(name, make, checks, plan.env.simulated(2, 2 * idle, ()))


def _deaf_leader(
    plan: ClassUnderTest[MultiPaxosNode],
    cluster: Cluster,
    load: Workload,
    timing: TimeScale,
    progress: float,
) -> Case:
    """Return a simulated case in which the first server can still send, but stops receiving.

    It is the leader in some runs. Its heartbeats and a steady stream of commands continue, and must
    not keep the others from leading. `progress` is the servers' option `progress_seconds`.
    """
    deaf, *others = cluster.names
    start = 5 * timing.timeout
    until = start + 4 * progress + 40 * timing.timeout

    def stream() -> Generator[Any, Any, None]:
        while True:
            yield post(deaf, ClientRequest(load.commands[0]))
            yield sleep(progress / 2)

    def make() -> World:
        pace = start + timing.timeout, timing.timeout, timing.timeout
        client = Script("c", paced_client, tuple(others), load.commands[:1], *pace)
        servers = cluster.servers(plan, machine=load.machine)
        return plan.env.timed(*servers, client, Script("stream", stream), timing=timing)

    def progress_without_it(world: World) -> bool | str:
        """The other servers complete a command, although the first receives nothing from them."""
        return is_finished(world, "c", 1) or f"{deaf} hears nobody, and blocks the others"

    cut = at(start, Partition(others, [deaf], one_way=True))
    checks: dict[str, Check] = {"progress": lambda s: eventually(s)(progress_without_it)}
    return Case("deaf_leader", make, checks, plan.env.simulated(6, until, [cut]))


def _progress(all_recover: bool) -> Check:
    def progress(world: World) -> bool | str:
        """Once faults stop, all commands complete and the healthy servers catch up."""
        waiting = [name for name, count in _COMMANDS.items() if not is_finished(world, name, count)]
        if waiting:
            return f"a command of {', '.join(waiting)} has no result"
        servers = rules.servers_of(world)
        if servers[0].heartbeat_seconds is None:
            return True  # Followers then hear nothing after the last command.
        views = [(each.leader, each.chosen) for each in servers if each.is_up]
        needed = len(servers) if all_recover else len(servers) // 2 + 1
        if any(views.count((e.name, len(e.log))) >= needed for e in rules.leaders_of(world)):
            return True
        return ", ".join(f"{e.name} follows {e.leader} at slot {e.chosen}" for e in servers)

    return lambda scenario: eventually(scenario)(progress)
