"""`multi_leader`: the suite of `MultiLeaderNode`."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from happysim.invariants import converges
from happysim.model.faults import Faults
from happysim.model.script import Script, call, choose, sleep
from happysim.model.timing import Timing
from happysim.protocols.multi_leader import (
    Compare,
    Context,
    Delete,
    Done,
    Equal,
    Found,
    Get,
    LastWriterWins,
    Leaf,
    Merged,
    MultiLeaderNode,
    Push,
    Put,
    Siblings,
)
from happysim.search.strategies.bfs import bfs
from happysim.search.strategies.guided import guided
from happysim.sim.faults.network import Partition
from happysim.sim.nemesis import at
from happysim.spec.property_decorators import always, eventually, step_always
from happysim.suites.protocols.checks import checks_of
from happysim.suites.protocols.class_under_test import ClassUnderTest, check_options
from happysim.suites.protocols.environment import Environment
from happysim.suites.protocols.gossip_stores import (
    EXHAUSTIVE_MAX,
    FAULTY_INTERVALS,
    GUIDED_FAULTS,
    SIMULATED_FAULTS,
    exhaustive_faults,
    in_flight_at_most,
    letter_names,
    simulations,
)
from happysim.suites.protocols.multi_leader import invariants
from happysim.suites.protocols.stuck import RetryingClients, stuck_cases
from happysim.suites.suite import Case, Check, Effort, Suite
from happysim.worlds.world import World

REPLICATION = Push | Compare | Equal | Leaf
RESOLVERS = {"siblings": Siblings(), "last_writer_wins": LastWriterWins(), "merged": Merged()}

# The steps of a client, each "action key leader". The actions are: `get` and `delete` with the
# client's context, `put` with it, and `blind`, a `Put` without one. `empty` puts an empty value.
# Leaders are counted from 0. In the step "any key", the client chooses its action and leader.
_Plans = Mapping[str, Sequence[str]]
_GUIDED = {
    "c1": ("put k 0", "put m 0", "put k 0", "get k 1", "delete k 1"),
    "c2": ("get k 0", "put k 1", "get k 2", "blind m 2"),
    "c3": ("put k 2", "blind k 0", "get m 1", "delete m 2"),
}
_CHOSEN = {"c1": ("any k",) * 4, "c2": ("any k",) * 4}
_SIMULATED = {
    "c1": (*_GUIDED["c1"], "put k 3", "get m 4", "put m 2", "get k 0"),
    "c2": (*_GUIDED["c2"], "put k 4", "delete k 0", "put n 1", "get n 3"),
    "c3": (*_GUIDED["c3"], "put n 3", "put m 1", "get m 0", "blind n 4"),
}


def multi_leader(
    kind: type[MultiLeaderNode] = MultiLeaderNode,
    *,
    nodes: int = 3,
    faults: Faults | None = None,
    effort: Effort = "quick",
    seed: int = 1,
    timing: Timing | None = None,
    allows: Sequence[str] = (),
    **options: Any,
) -> Suite:
    """Return the suite for `MultiLeaderNode` or a subclass.

    It checks a small workload on up to three leaders exhaustively. In guided runs and simulations,
    retrying clients read, write and delete several keys at changing leaders. The values that they
    write are frozensets of strings, which a resolver of your own must accept.

    Args:
        kind: The class of the leaders.
        nodes: The number of leaders.
        faults: The fault budgets of the searches. Simulations inject the same kinds of faults. The
            default has crashes that lose unsynced writes, partitions, drops and duplicates.
        effort: "quick" or "thorough".
        seed: Another seed gives other random runs.
        timing: Bounds on latency and clocks, for every scenario; see `happysim guide suites`.
        allows: As for `World.of`, such as `["tear-order:MultiLeaderNode"]` under `tears`.
        options: Arguments for each leader. The suite varies `resolver`, `tree_depth` and `hybrid`,
            unless they are given or `kind` has other defaults for them. `hybrid` and `roll_call`
            are used only in simulations, because a search has no clock.

    Raises:
        ScenarioError: If an argument is invalid.
    """
    names = letter_names("multi_leader", "nodes", nodes)
    environment = Environment(
        "multi_leader", nodes, faults, effort, seed, timing=timing, waivers=allows
    )
    role = ClassUnderTest(environment, MultiLeaderNode, kind, options)
    check_options(options, ("name", "peers"), role)
    cluster = _Cluster(role, names, environment)
    cases = [*cluster.exhaustive(), *cluster.guided(), cluster.simulated(), cluster.repair()]
    return environment.suite_of([*cases, *cluster.stuck()])


@dataclass(frozen=True)
class _Cluster:
    """Builds the cases of `multi_leader` for the leaders `names`. `role` has their class."""

    role: ClassUnderTest[MultiLeaderNode]
    names: tuple[str, ...]
    environment: Environment

    def exhaustive(self) -> Iterator[Case]:
        """Yield the search of one write, or of two concurrent ones if there are two leaders."""
        size = len(self.names)
        if size > EXHAUSTIVE_MAX:
            return
        plans = {"c1": ["put k 0"]} | ({"c2": ["put k 1"]} if size == 2 else {})
        few_messages = in_flight_at_most(2, REPLICATION)

        def few_messages_and_restarts(world: World) -> bool:
            starts = sum(each.lives for each in world.nodes(MultiLeaderNode))
            return starts <= size + 2 and few_messages(world)

        make = partial(self._untimed, plans, exhaustive_faults(self.names), 1, "siblings", 0)
        yield Case(f"{size}_nodes", make, _OF_LEADERS, bfs(), within=few_messages_and_restarts)

    def guided(self) -> Iterator[Case]:
        """Yield guided searches: one keeps concurrent writes, and one uses last-writer-wins.

        If the user has set the conflict resolver, there is one search, with that resolver. In a
        further one, the clients choose their requests.
        """
        is_fixed = "resolver" in self.role.fixed
        names = ["siblings"] if is_fixed else ["siblings", "last_writer_wins"]
        for depth, name in enumerate(names, 1):
            make = partial(self._untimed, _GUIDED, GUIDED_FAULTS, 2, name, depth)
            by = guided(runs=self.environment.runs(200) // len(names), workers=1)
            title = f"{len(self.names)}_nodes_{'guided' if is_fixed else name}"
            yield Case(title, make, _OF_LEADERS | _OF_HISTORY, by)
        make = partial(self._untimed, _CHOSEN, GUIDED_FAULTS, 2, "siblings", 0)
        yield Case("chosen_requests", make, _OF_LEADERS | _OF_HISTORY, self.environment.guided(25))

    def simulated(self) -> Case:
        """Return the simulated case, in which each run draws a combination of options."""
        interval = self.role.option("anti_entropy_seconds")

        def make(
            resolver: str = "siblings", depth: int = 4, hybrid: bool = False, timeout: float = 1.0
        ) -> World:
            leaders = self._leaders(resolver, depth, hybrid=self.role.option("hybrid", hybrid))
            pause = 4 * FAULTY_INTERVALS * interval / len(_SIMULATED["c1"])
            clients = self._clients(_SIMULATED, None, timeout, pause)
            return self._world(*leaders, *clients, faults=self.environment.budget(SIMULATED_FAULTS))

        drawn: dict[str, Sequence[Any]] = {"resolver": tuple(RESOLVERS), "depth": (0, 1, 4)}
        drawn |= {"hybrid": (False, True), "timeout": (0.1, 1.0)}
        liveness = checks_of(
            eventually, converges=_finished_and_equal(_SIMULATED), progress=_progress(_SIMULATED)
        )
        by = simulations(self.environment, 20, interval, drawn)
        title = f"{len(self.names)}_nodes_simulated"
        return Case(title, make, _OF_LEADERS | _OF_HISTORY | liveness, by)

    def repair(self) -> Case:
        """Return simulations that write many keys in a partition, for anti-entropy to repair."""
        until = FAULTY_INTERVALS * self.role.option("anti_entropy_seconds")
        plans = {
            f"c{number}": [f"blind k{key} {number}" for key in range(3 * number, 3 * number + 5)]
            for number in range(len(self.names))
        }

        def make() -> World:
            leaders = self._leaders("siblings", 4)
            return self._world(*leaders, *self._clients(plans, None, 1.0, None))

        by = self.environment.simulated(2, until, [at(0, Partition())], calm=max(100.0, 10 * until))
        checks = checks_of(eventually, converges=_finished_and_equal(plans))
        return Case(f"{len(self.names)}_nodes_repair", make, checks, by)

    def stuck(self) -> Iterator[Case]:
        """Yield the search for dead states, with conflicting writes at two leaders."""
        one, other = frozenset({"c1"}), frozenset({"c2"})
        plans = {
            "c1": (self.names, [Put("k", one), Put("m", one)]),
            "c2": (self.names[::-1], [Put("k", other)]),
        }
        clients = RetryingClients(plans, self.role.option("anti_entropy_seconds"))

        def make(faults: Faults) -> World:
            leaders = self._leaders("siblings", 1, hybrid=False, roll_call=None)
            return self._world(*leaders, *clients.scripts(), faults=faults)

        return stuck_cases(self.environment, make, clients.are_done, invariants.all_equal)

    def _untimed(
        self, plans: _Plans, faults: Faults, attempts: int, resolver: str, depth: int
    ) -> World:
        leaders = self._leaders(resolver, depth, hybrid=False, roll_call=None)
        # A state in which a client waits for a crashed leader would not count as quiescent.
        clients = self._clients(plans, attempts, 1.0, None)
        return self._world(*leaders, *clients, faults=self.environment.budget(faults))

    def _world(self, *processes: Any, faults: Faults | None = None) -> World:
        return World.of(*processes, faults=faults, allows=self.environment.waivers)

    def _leaders(self, resolver: str, depth: int, **chosen: Any) -> list[MultiLeaderNode]:
        chosen["resolver"] = self.role.option("resolver", RESOLVERS[resolver])
        chosen["tree_depth"] = self.role.option("tree_depth", depth)
        return [self.role.make(name, **chosen) for name in self.names]

    def _clients(
        self, plans: _Plans, attempts: int | None, timeout: float | None, pause: float | None
    ) -> list[Script]:
        return [
            Script(name, _client, name, self.names, tuple(steps), attempts, timeout, pause)
            for name, steps in plans.items()
        ]


_OF_LEADERS: dict[str, Check] = {
    "converges": partial(converges, value="records", of=MultiLeaderNode),
    **checks_of(always, invariants.anti_entropy_continues, invariants.commutative),
    **checks_of(always, invariants.unique_dots),
    **checks_of(step_always, invariants.monotonic, invariants.exactly_once),
}
_OF_HISTORY = {
    **checks_of(step_always, invariants.no_lost_updates),
    **checks_of(always, invariants.session_guarantees, invariants.reads_show_siblings),
    **checks_of(always, invariants.durability),
}


def _progress(plans: _Plans) -> Callable[[World], bool | str]:
    def progress(world: World) -> bool | str:
        """Each client has a successful response to its last request."""
        for name, steps in plans.items():
            done = sum(isinstance(each.result, Found | Done) for each in world.history.of(name))
            if done < len(steps):
                return f"{name} has no response to its request {done + 1}"
        return True

    return progress


def _finished_and_equal(plans: _Plans) -> Callable[[World], bool | str]:
    progress = _progress(plans)

    def finished_and_equal(world: World) -> bool | str:
        """Once the clients have finished, all leaders reach the same records."""
        finished = progress(world)
        return invariants.all_equal(world) if finished is True else finished

    return finished_and_equal


def _client(
    name: str,
    leaders: tuple[str, ...],
    steps: tuple[str, ...],
    attempts: int | None,
    timeout: float | None,
    pause: float | None,
) -> Generator[Any, Any, None]:
    """Send the request of each of `steps` until it succeeds. Stop if one fails `attempts` times.

    A step such as "put k 0" has an action, a key, and an index into `leaders`.
    """
    contexts: dict[str, Context] = {}
    actions = ["get", "put", "blind", "delete", "empty"]
    for number, step in enumerate(steps, 1):
        action, key, *index = step.split()
        if action == "any":
            action, leader = (yield choose(actions)), (yield choose(leaders))
            if action in ("delete", "empty"):
                actions.remove(action)  # `no_lost_updates` could not tell two of them apart.
        else:
            leader = leaders[int(index[0]) % len(leaders)]
        context, value = contexts.get(key, ()), frozenset({f"{name}.{number}"})
        request = {
            "get": Get(key, context),
            "put": Put(key, value, context),
            "blind": Put(key, value),
            "empty": Put(key, frozenset(), context),
            "delete": Delete(key, context),
        }[action]
        tried = 0
        while not isinstance(
            response := (yield call(leader, request, timeout=timeout)), Found | Done
        ):
            tried += 1
            if tried == attempts:
                return
            if pause is not None:
                yield sleep((0.0, pause / 4))
        contexts[key] = response.context
        # Every other request follows at once, before all leaders have heard of the last one.
        if pause is not None and number % 2 == 0:
            yield sleep((0.0, pause))
