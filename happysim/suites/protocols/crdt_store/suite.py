"""`crdt_store`: the suite of `CRDTStore` and of its replicated types."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cache, partial
from typing import Any

from happysim.invariants import converges
from happysim.model.faults import Faults
from happysim.model.map_operations import Put
from happysim.model.script import Script, TimedOut, call, sleep
from happysim.model.timing import Timing
from happysim.protocols.crdt import Add, Assign, CRDTStore, Decrement, Get, Increment, Remove
from happysim.protocols.crdt.messages import (
    COUNTER,
    REGISTER,
    SET,
    VALUES,
    Differs,
    Gossip,
    GossipAck,
    Offer,
)
from happysim.protocols.requests import ClientRequest
from happysim.search.strategies.bfs import bfs
from happysim.spec.property_decorators import always, eventually, step_always
from happysim.suites.crdts.suite import state_crdt
from happysim.suites.protocols.checks import checks_of
from happysim.suites.protocols.class_under_test import ClassUnderTest, check_options
from happysim.suites.protocols.crdt_store import invariants
from happysim.suites.protocols.crdt_store.invariants import Plan
from happysim.suites.protocols.environment import Environment, nodes_or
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
from happysim.suites.protocols.stuck import RetryingClients, stuck_cases
from happysim.suites.suite import Case, Check, Effort, Suite
from happysim.worlds.world import World

GOSSIP = Gossip | GossipAck | Offer | Differs
# For each kind of key, the updates with which the laws of its type are checked.
UPDATES: Mapping[str, Sequence[Callable[[Any], Any]]] = {
    COUNTER: (lambda it: it.increment(), lambda it: it.decrement()),
    REGISTER: (lambda it: it.set("x"), lambda it: it.set("y")),
    VALUES: (lambda it: it.set("x"), lambda it: it.set("y")),
    SET: (lambda it: it.add("x"), lambda it: it.discard("x")),
}


def crdt_store(
    kind: type[CRDTStore] = CRDTStore,
    *,
    nodes: int | None = None,
    stores: int = 3,
    faults: Faults | None = None,
    effort: Effort = "quick",
    seed: int = 1,
    timing: Timing | None = None,
    **options: Any,
) -> Suite:
    """Return the suite for `CRDTStore` or a subclass.

    It exhaustively checks the laws of each type in `kind.KINDS`, and a small workload on up to
    three stores. Guided runs and simulations have retrying clients and all types.

    Args:
        kind: The class of the stores.
        nodes: The number of stores; by default three.
        stores: Another name for `nodes`.
        faults: The fault budgets of the searches. Simulations inject the same kinds of faults. The
            default has crashes that lose unsynced writes, partitions, drops and duplicates.
        effort: "quick" or "thorough".
        seed: Another seed gives other random runs.
        timing: Bounds on latency and clocks, for every scenario; see `happysim guide suites`.
        options: Arguments for each store. The suite varies `digests`, unless it is given or `kind`
            has another default. `roll_call` is used only in simulations.

    Raises:
        ScenarioError: If an argument is invalid.
    """
    size = nodes_or("crdt_store", nodes, "stores", None if stores == 3 else stores)
    keyword = "stores" if nodes is None else "nodes"
    names = letter_names("crdt_store", keyword, stores if size is None else size)
    environment = Environment("crdt_store", len(names), faults, effort, seed, timing=timing)
    role = ClassUnderTest(environment, CRDTStore, kind, options)
    check_options(options, ("name", "node_id", "peers", "network"), role)
    cluster = _Cluster(role, names, environment)
    cases = [*cluster.exhaustive(), *cluster.guided(), cluster.simulated()]
    return environment.suite_of([*cases, *cluster.stuck()], untimed=[*_laws(kind, effort)])


def _laws(kind: type[CRDTStore], effort: Effort) -> Iterator[Case]:
    replicas = 2 if effort == "quick" else 3
    for name, updates in UPDATES.items():
        suite = state_crdt(kind.KINDS[name], updates=updates, state="state", replicas=replicas)
        suite.note_use()
        yield replace(suite._case, name=f"{name}_type")


@dataclass(frozen=True)
class _Cluster:
    """Builds the cases of `crdt_store` for the stores `names`. `role` has their class."""

    role: ClassUnderTest[CRDTStore]
    names: tuple[str, ...]
    environment: Environment

    def exhaustive(self) -> Iterator[Case]:
        """Yield an exhaustive search of concurrent increments, if the cluster is small enough."""
        size = len(self.names)
        if size <= EXHAUSTIVE_MAX:
            plan = _two_increments
            make = partial(self._untimed, plan, exhaustive_faults(self.names), 1, False)
            within = in_flight_at_most(2, GOSSIP)
            yield Case(f"{size}_stores", make, _checks(plan), bfs(), within=within)

    def guided(self) -> Iterator[Case]:
        """Yield a guided search for counters, registers and sets, and one with falsy values."""
        plans = {
            "counters": _counters,
            "registers": _registers,
            "sets": _sets,
            "falsy_values": _falsy_values,
        }
        for name, plan in plans.items():
            make = partial(self._untimed, plan, GUIDED_FAULTS, 2, name != "registers")
            by = self.environment.guided(60)
            checks = _checks(plan) | _OF_TYPES | _OF_HISTORY
            yield Case(f"{len(self.names)}_stores_{name}", make, checks, by)

    def simulated(self) -> Case:
        """Return the simulated case, in which each client updates every kind of CRDT."""
        role, interval = self.role, self.role.option("gossip_seconds")

        def make(digests: bool = False, timeout: float = 1.0, has_ids: bool = False) -> World:
            stores = [
                role.make(
                    name,
                    node_id=f"id{-at}" if has_ids else "",
                    digests=role.option("digests", digests),
                )
                for at, name in enumerate(self.names)
            ]
            pause = 2 * FAULTY_INTERVALS * interval / len(_mixed("at_a"))
            clients = self._clients(_mixed, None, timeout, pause)
            return World.of(*stores, *clients, faults=self.environment.budget(SIMULATED_FAULTS))

        drawn = {"digests": (False, True), "timeout": (0.1, 1.0), "has_ids": (False, True)}
        progress = _with_plan(invariants.progress, _mixed)
        checks = _checks(_mixed) | _OF_HISTORY
        checks |= checks_of(eventually, converges=_finished_and_equal, progress=progress)
        by = simulations(self.environment, 8, interval, drawn)
        return Case(f"{len(self.names)}_stores_simulated", make, checks, by)

    def stuck(self) -> Iterator[Case]:
        """Yield the search for dead states, with clients at the first and the last store."""
        first, last = self.names[:1], self.names[-1:]
        updates: dict[str, Any] = {
            "c1": (first, [Increment("n"), Add("s", 1)]),
            "c2": (last, [Increment("n")]),
        }
        plans = {
            name: (store, [ClientRequest(each, at) for at, each in enumerate(own, 1)])
            for name, (store, own) in updates.items()
        }
        clients = RetryingClients(plans, self.role.option("gossip_seconds"))

        def make(faults: Faults) -> World:
            digests = self.role.option("digests", True)
            stores = [self.role.make(name, digests=digests, roll_call=None) for name in self.names]
            return World.of(*stores, *clients.scripts(), faults=faults)

        return stuck_cases(self.environment, make, clients.are_done, invariants.all_equal)

    def _untimed(self, plan: Plan, faults: Faults, attempts: int, digests: bool) -> World:
        digests = self.role.option("digests", digests)
        stores = [self.role.make(name, digests=digests, roll_call=None) for name in self.names]
        # A state in which a client waits for a crashed store would not count as quiescent.
        clients = self._clients(plan, attempts, 1.0, None)
        return World.of(*stores, *clients, faults=self.environment.budget(faults))

    def _clients(
        self, plan: Plan, attempts: int | None, timeout: float | None, pause: float | None
    ) -> list[Script]:
        plans = {name: plan(f"at_{name}") for name in self.names}
        return [
            Script(f"at_{name}", _client, name, tuple(requests), attempts, timeout, pause)
            for name, requests in plans.items()
            if requests
        ]


def _checks(plan: Plan) -> dict[str, Check]:
    exactly_once = _with_plan(invariants.exactly_once, plan)
    take_effect = _with_plan(invariants.updates_take_effect, plan)
    return {
        "converges": partial(converges, value=invariants.states, of=CRDTStore),
        **checks_of(always, invariants.gossip_continues, invariants.unique_replica_ids),
        **checks_of(always, exactly_once=exactly_once),
        **checks_of(step_always, invariants.monotonic, updates_take_effect=take_effect),
    }


_OF_TYPES = checks_of(
    always, invariants.commutative, invariants.observed_remove, invariants.json_round_trip
)
_OF_HISTORY = checks_of(always, invariants.durability, invariants.read_your_writes)


def _with_plan(invariant: Callable[..., bool | str], plan: Plan) -> Callable[..., bool | str]:
    def planned(*worlds: World) -> bool | str:
        return invariant(*worlds, plan)

    planned.__doc__ = invariant.__doc__
    return planned


def _finished_and_equal(world: World) -> bool | str:
    """Once the clients have finished, all stores reach the same state."""
    finished = invariants.progress(world, _mixed)
    return invariants.all_equal(world) if finished is True else finished


# -- workloads -----------------------------------------------------------------------------------


def _client(
    store: str,
    requests: tuple[Any, ...],
    attempts: int | None,
    timeout: float | None,
    pause: float | None,
) -> Generator[Any, Any, None]:
    """Send each request until it has a response. Stop if one has timed out `attempts` times."""
    for serial, request in enumerate(requests, 1):
        tried = 0
        while isinstance(
            (yield call(store, ClientRequest(request, serial), timeout=timeout)), TimedOut
        ):
            tried += 1
            if tried == attempts:
                return
        if pause is not None:
            yield sleep((0.0, pause))


def _two_increments(client: str) -> Sequence[Any]:
    return [Increment("n")] if client in ("at_a", "at_b") else []


def _counters(client: str) -> Sequence[Any]:
    """Return the counter requests of `client`.

    They make stores reach equal counts by different updates, to catch one that compares only
    values.
    """
    plans = {
        "at_a": [Increment("n"), Increment("n"), Increment("a", 2), Get(COUNTER, "a")],
        "at_b": [Increment("n"), Decrement("n"), Decrement("n", 2)],
    }
    return plans.get(client, [Decrement("n")])


def _registers(client: str) -> Sequence[Any]:
    plans = {
        "at_a": [Put("k", "x"), Assign("k", "x"), Assign("k", 1), Put("k", 1)],
        "at_b": [Assign("k", "y"), Put("k", "y"), Put("b", 2), Get(REGISTER, "b")],
    }
    return plans.get(client, [Assign("k", "x"), Put("k", "z")])


def _sets(client: str) -> Sequence[Any]:
    plans = {
        "at_a": [Add("s", 1), Remove("s", 1), Add("s", 1), Add("s", 1)],
        "at_b": [Add("s", "1"), Remove("s", 1), Add("b", 2), Get(SET, "b")],
    }
    return plans.get(client, [Add("s", 1), Remove("s", "1")])


def _falsy_values(client: str) -> Sequence[Any]:
    """Return requests with values that careless code takes for missing, or for each other."""
    plans = {
        "at_a": [Put("a", 0), Get(REGISTER, "a"), Add("s", 0), Add("s", False), Remove("s", 0)],
        "at_b": [Assign("b", ""), Get(VALUES, "b"), Put("k", 1), Put("k", None), Add("s", "")],
    }
    return plans.get(client, [Add("s", None), Assign("k", 0), Assign("k", None), Put("", False)])


@cache
def _mixed(client: str) -> Sequence[Any]:
    store = client.removeprefix("at_")
    number, requests = ord(store) - ord("a"), list[Any]()
    for turn in (number, number + 1):
        value = (1, "1", True)[turn % 3]
        requests += [Increment("n"), Add("s", value), Put("k", value), Remove("s", value)]
        requests += [Assign("k", value), Decrement("n", 2 + turn), Add("s", 1)]
        requests += [Increment(store, 2), Get(COUNTER, store)]
    return tuple(requests)
