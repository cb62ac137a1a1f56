"""`suites.multi_paxos` and `suites.flexible_paxos`."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from happysim.model.faults import Faults
from happysim.model.timing import Timing
from happysim.protocols.flexible_paxos import FlexiblePaxosNode
from happysim.protocols.machine import Journal
from happysim.protocols.multi_paxos import MultiPaxosNode
from happysim.suites.names import server_names
from happysim.suites.protocols.class_under_test import ClassUnderTest, check_options
from happysim.suites.protocols.environment import Environment
from happysim.suites.protocols.general_cases import log_members, shipped_accessor
from happysim.suites.protocols.multi_paxos.clusters import Cluster, flexible_clusters, given_cluster
from happysim.suites.protocols.multi_paxos.open_slots import cases_with_a_leader
from happysim.suites.protocols.multi_paxos.searches import search_cases
from happysim.suites.protocols.multi_paxos.simulations import simulated_cases
from happysim.suites.protocols.multi_paxos.stuck import multi_paxos_stuck_cases
from happysim.suites.protocols.multi_paxos.workloads import workloads
from happysim.suites.suite import Effort, Suite


def multi_paxos(
    kind: type[MultiPaxosNode] = MultiPaxosNode,
    *,
    nodes: int | None = None,
    faults: Faults | None = None,
    effort: Effort = "quick",
    seed: int = 1,
    timing: Timing | None = None,
    commands: Sequence[Any] | None = None,
    **options: Any,
) -> Suite:
    """Return the suite of Multi-Paxos, for `MultiPaxosNode` or a subclass.

    It checks state machine safety, the rules of leaders and acceptors, that retried commands are
    linearizable, and progress once faults stop.

    Args:
        kind: The class of the servers, which are called n1, n2, ... unless quorums name them.
        nodes: The size of the cluster. By default, sizes from 1 to 5 are checked.
        faults: The fault budgets. By default servers crash and lose unsynced writes, messages are
            lost and duplicated, and simulations add partitions, pauses and clock faults.
        effort: `"quick"`, or `"thorough"` for deeper searches and 15 times as many runs.
        seed: Another seed gives other random runs.
        timing: Bounds on latency and clocks, for every scenario; see `happysim guide suites`.
        commands: Commands for the clients. A `machine` other than `Journal()` needs them.
        options: Arguments for every server. Unless they set `patient`, both modes are checked.

    Raises:
        ScenarioError: If an argument is invalid.
    """
    environment = Environment("multi_paxos", nodes, faults, effort, seed, timing=timing)
    return _suite(environment, kind, options, commands, is_flexible=False)


def flexible_paxos(
    kind: type[MultiPaxosNode] = FlexiblePaxosNode,
    *,
    nodes: int | None = None,
    faults: Faults | None = None,
    effort: Effort = "quick",
    seed: int = 1,
    timing: Timing | None = None,
    commands: Sequence[Any] | None = None,
    **options: Any,
) -> Suite:
    """Return the suite of Flexible Paxos: that of `multi_paxos`, with quorums for each phase.

    With the options `phase_1` and `phase_2`, it checks those quorums. The cluster then consists of
    the servers that they name, or for two numbers is the largest in which they intersect, unless
    `nodes` is given. Without them it checks small and large quorums in either phase, a grid, and
    weighted votes. The arguments are those of `multi_paxos`.
    """
    environment = Environment("flexible_paxos", nodes, faults, effort, seed, timing=timing)
    return _suite(environment, kind, options, commands, is_flexible=True)


def _default(plan: ClassUnderTest[MultiPaxosNode], option: str) -> Any:
    """Return the value that the user gave for `option`, or else the server class's default."""
    return plan.given.get(option, getattr(plan.kind, option, None))


def _suite(
    environment: Environment,
    kind: type[MultiPaxosNode],
    options: dict[str, Any],
    commands: Sequence[Any] | None,
    is_flexible: bool,
) -> Suite:
    plan = ClassUnderTest(environment, MultiPaxosNode, kind, options)
    check_options(options, ("name", "peers", "network"), plan)
    phases = _default(plan, "phase_1"), _default(plan, "phase_2")
    if phases != (None, None):
        clusters = [given_cluster(plan, *phases)]
    elif is_flexible:
        clusters = list(flexible_clusters(plan))
    else:
        clusters = [Cluster(f"{n}_nodes", server_names(n)) for n in plan.env.sizes(3, 1, 4, 5)]
    first = clusters[0]
    sample = plan.sample(first.names[0], phase_1=first.phase_1, phase_2=first.phase_2)
    sample.check_quorums(first.names)
    loads = workloads(plan.env.suite, sample.machine, commands, "machine" in plan.given)
    is_set = "patient" in plan.given or sample.patient
    modes = (sample.patient,) if is_set else (False, True)
    cases = [*cases_with_a_leader(plan, first, loads[0], modes[0])]
    cases += search_cases(plan, clusters, loads, modes)
    cases += simulated_cases(plan, sample, clusters, loads, modes)
    cases += multi_paxos_stuck_cases(plan, sample, first, loads[0])
    # The general cases name the servers and the commands, and one server stays down.
    size, general = len(first.names), []
    is_tolerant = size < 3 or first.any_are_enough(size - 1)
    if is_tolerant and type(sample.machine) is Journal and first.names == server_names(size):
        make = partial(plan.make, phase_1=first.phase_1, phase_2=first.phase_2, roll_call=None)
        general = log_members(replace(environment, nodes=size), make, _committed)
    return environment.suite_of(cases, general=general)


@shipped_accessor
def _committed(node: MultiPaxosNode) -> list[Any]:
    return [each and each.command for each in node.log[: node.chosen]]
