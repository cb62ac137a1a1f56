"""`suites.paxos`: the scenarios and searches that check single-decree Paxos."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from functools import partial
from typing import Any

from happysim.invariants import agreement
from happysim.model.faults import Faults
from happysim.model.script import Script, TimedOut, call, sleep
from happysim.model.timing import Timing
from happysim.protocols.paxos import PaxosNode, Propose
from happysim.search.strategies.bfs import bfs
from happysim.spec.linearizable import linearizable
from happysim.spec.property_decorators import always, eventually, step_always
from happysim.suites.clients import send_requests
from happysim.suites.implementations.suites import consensus
from happysim.suites.names import server_names
from happysim.suites.protocols.checks import checks_of
from happysim.suites.protocols.class_under_test import ClassUnderTest, check_options
from happysim.suites.protocols.environment import Environment, TimeScale
from happysim.suites.protocols.general_cases import general_members, shipped_accessor
from happysim.suites.protocols.paxos import invariants as rules
from happysim.suites.protocols.stuck import RetryingClients, has_permanent_cuts, stuck_cases
from happysim.suites.suite import Case, Check, Effort, Suite
from happysim.worlds.world import World

_SAFETY: dict[str, Check] = {
    "agreement": partial(agreement, of=PaxosNode),
    "promises_are_kept": lambda scenario: step_always(scenario)(rules.promises_are_kept),
    **checks_of(
        always,
        rules.validity,
        rules.learned_is_chosen,
        rules.safe_proposals,
        rules.tallies_are_accurate,
        rules.quorum_suffices,
        rules.retry_is_scheduled,
    ),
}
_WITH_CLIENTS: dict[str, Check] = {
    **_SAFETY,
    **checks_of(always, rules.learners_respond),
    "linearizable": lambda scenario: linearizable(scenario, rules.WriteOnceRegister()),
}
_CLIENTS = ("c1", "c2", "c3", "late")


def paxos(
    kind: type[PaxosNode] = PaxosNode,
    *,
    nodes: int | None = None,
    faults: Faults | None = None,
    effort: Effort = "quick",
    seed: int = 1,
    timing: Timing | None = None,
    **options: Any,
) -> Suite:
    """Return the suite of single-decree Paxos, for `PaxosNode` or a subclass.

    It checks agreement, validity, the rules of proposers and acceptors, linearizability, and
    termination once faults stop. Quorums must be majorities.

    Args:
        kind: The class of the nodes, which are called n1, n2, ...
        nodes: The size of the cluster. By default, sizes from 1 to 5 are checked.
        faults: The fault budgets. By default nodes crash and lose unsynced writes, messages are
            lost and duplicated, and simulations add partitions, pauses and clock faults.
        effort: `"quick"`, or `"thorough"` for deeper searches and 15 times as many runs.
        seed: Another seed gives other random runs.
        timing: Bounds on latency and clocks, for every scenario; see `happysim guide suites`.
        options: Arguments for every node, such as `retry_seconds`.

    Raises:
        ScenarioError: If an argument is invalid.
    """
    environment = Environment("paxos", nodes, faults, effort, seed, timing=timing)
    plan = ClassUnderTest(environment, PaxosNode, kind, options)
    check_options(options, ("name", "peers", "network", "proposal"), plan)
    sample = plan.sample("n1")
    cases = [*_searches(plan), *_simulations(plan, sample), *_stuck(plan, sample)]
    given = {"request": Propose, "decided": _decided, "timeout": 3 * sample.retry_seconds[1]}
    make = partial(plan.make, roll_call=None)
    general = general_members(environment, consensus, make, "", **given)
    return environment.suite_of(cases, general=general)


@shipped_accessor
def _decided(node: PaxosNode) -> Any:
    return node.chosen


def max_round(highest: int, **of: int) -> Callable[[World], bool]:
    """Return a state constraint: no ballot round exceeds `highest`.

    A keyword such as `n1=2` sets another limit for that proposer.
    """

    def within(world: World) -> bool:
        promised = (node.promised for node in rules.nodes_of(world))
        return all(each.round <= of.get(each.name, highest) for each in promised)

    return within


def _proposers(plan: ClassUnderTest[PaxosNode], size: int, values: int, crashes: int) -> World:
    """Return a cluster of `size` nodes, of which the first `values` propose different values."""
    nodes = [
        plan.make(name, proposal=f"v{at}" if at <= values else None, roll_call=None)
        for at, name in enumerate(server_names(size), 1)
    ]
    return plan.env.searched(*nodes, crashes=crashes)


def _duel(plan: ClassUnderTest[PaxosNode], size: int) -> World:
    """Return a world of `size` nodes in which n1 and n2 propose different values.

    It has no faults and no periodic messages, so that a search gets deep.
    """
    values = {"n1": "v1", "n2": "v2"}
    silent = {"catch_up_seconds": None, "roll_call": None}
    return World.of(*(plan.make(n, proposal=values.get(n), **silent) for n in server_names(size)))


_three_ballots = max_round(0, n1=2, n2=1)


def _with_clients(plan: ClassUnderTest[PaxosNode], size: int) -> World:
    """Return a world of `size` nodes, and three clients that propose different values.

    Two of the clients ask the node n1, so that n1 may propose another value after a crash.
    """
    names = server_names(size)
    clients = [
        Script("c1", send_requests, (names[0], Propose("x")), (names[-1], Propose("w"))),
        Script("c2", send_requests, (names[0], Propose("y"))),
        Script("c3", send_requests, (names[1 % size], Propose("z"))),
    ]
    return plan.env.searched(
        *(plan.make(name, roll_call=None) for name in names), *clients, crashes=2
    )


def _searches(plan: ClassUnderTest[PaxosNode]) -> Iterator[Case]:
    for size in plan.env.sizes(3):
        depth = plan.env.depth({1: 8, 2: 8, 3: 7, 4: 5}.get(size, 4))
        make = partial(_proposers, plan, size, 2, 1)
        yield Case(f"{size}_nodes", make, _SAFETY, bfs(), within=max_round(2), max_depth=depth)
    for size in plan.env.sizes(3, 4):
        depth = plan.env.depth({3: 12, 4: 10, 5: 8}.get(size, 7))
        make, by = partial(_duel, plan, size), bfs(reduce=True)
        yield Case(f"{size}_nodes_duel", make, _SAFETY, by, within=_three_ballots, max_depth=depth)
    for size in plan.env.sizes(3, 5):
        make = partial(_proposers, plan, size, 3, 1)
        yield Case(f"{size}_nodes_guided", make, _SAFETY, plan.env.guided(1000))
    for size in plan.env.sizes(1, 3):
        make = partial(_with_clients, plan, size)
        runs = 100 if size == 1 else 1500
        yield Case(f"{size}_nodes_clients_guided", make, _WITH_CLIENTS, plan.env.guided(runs))


def _propose(
    name: str, servers: tuple[str, ...], wait: tuple[float, float], timeout: float
) -> Generator[Any, Any, None]:
    """After a wait, propose to one node after another until one responds."""
    yield sleep(wait)
    turn = _CLIENTS.index(name)
    while True:
        request = Propose(f"{name}.{turn}")
        result = yield call(servers[turn % len(servers)], request, timeout=timeout)
        if not isinstance(result, TimedOut):
            return
        turn += 1


def _simulations(plan: ClassUnderTest[PaxosNode], sample: PaxosNode) -> Iterator[Case]:
    shortest, timeout = sample.retry_seconds
    calm = 1000 * timeout + 10 * (sample.catch_up_seconds or 0)
    timing = TimeScale(timeout, shortest / 5, 12 * timeout, calm)
    sizes = plan.env.sizes(2, 3, 3, 4, 5, 5)

    def make(values: int, size: int = sizes[-1], spread: int = 4) -> World:
        names = server_names(size)
        nodes = [
            plan.make(name, proposal=f"v{at}" if at <= values else None)
            for at, name in enumerate(names, 1)
        ]
        waits = dict.fromkeys(_CLIENTS, (0.0, spread * timeout))
        waits["late"] = (timing.until, timing.until + timeout)
        clients = [Script(c, _propose, c, names, wait, 5 * timeout) for c, wait in waits.items()]
        return plan.env.timed(*nodes, *clients, timing=timing)

    drawn = {"size": sizes, "spread": (1, 4, 10)}
    for name, by, all_recover in plan.env.simulations(timing, 60, drawn, has_quorum=True):
        checks = {**_WITH_CLIENTS, "termination": _termination(all_recover)}
        values = 2 if name == "churn" else 0
        if values:
            del checks["linearizable"]  # The nodes' own values are not in the clients' history.
        yield Case(name, partial(make, values), checks, by)


def _termination(all_recover: bool) -> Check:
    def termination(world: World) -> bool | str:
        """Once faults stop, every client gets the decision, and the healthy nodes learn it."""
        waiting = [c for c in _CLIENTS if not any(each.done for each in world.history.of(c))]
        if waiting:
            return f"no response has reached {', '.join(waiting)}"
        nodes = rules.nodes_of(world)
        behind = [n.name for n in nodes if n.chosen is None and n.catch_up_seconds is not None]
        may_lag = 0 if all_recover else (len(nodes) - 1) // 2
        return len(behind) <= may_lag or f"{', '.join(behind)} did not learn the decision"

    return lambda scenario: eventually(scenario)(termination)


def _stuck(plan: ClassUnderTest[PaxosNode], sample: PaxosNode) -> Iterator[Case]:
    """Yield the searches for dead states, in which the first node and a client propose."""
    names = server_names(plan.env.size)
    clients = RetryingClients({"c": (names[::-1], [Propose("x")])}, 5 * sample.retry_seconds[1])

    def make(faults: Faults) -> World:
        nodes = [plan.make(n, proposal="v1" if n == "n1" else None, roll_call=None) for n in names]
        return World.of(*nodes, *clients.scripts(), faults=faults)

    def all_learn(world: World) -> bool | str:
        if sample.catch_up_seconds is None or has_permanent_cuts(world):
            return True
        behind = [n.name for n in rules.nodes_of(world) if n.is_up and n.chosen is None]
        return not behind or f"{', '.join(behind)} did not learn the decision"

    down = (len(names) - 1) // 2
    cuts = 2 if down else 0
    return stuck_cases(plan.env, make, clients.are_done, all_learn, down=down, cuts=cuts)
