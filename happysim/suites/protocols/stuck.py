"""The cases that search for dead states: a cluster that stays stuck after its faults have stopped.

Each states `never_stuck`: under `eventual_synchrony()`, a goal becomes true and stays true.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from happysim.model.commands import NoResult
from happysim.model.faults import Faults, unlimited
from happysim.model.script import Script, TimedOut, call, sleep
from happysim.protocols.cluster_client import ClusterClient
from happysim.protocols.multi_leader import NotYet
from happysim.protocols.raft import ChangeRefused
from happysim.search.strategies.portfolio import Portfolio
from happysim.spec.liveness.fairness import eventual_synchrony
from happysim.spec.liveness.properties import eventually_always
from happysim.suites.protocols.checks import checks_of
from happysim.suites.protocols.environment import Environment
from happysim.suites.suite import Case, Check
from happysim.worlds.world import World

Goal = Callable[[World], bool | str]

# The `max_worlds` of a quick case, which also limits the search for dead states.
_STATES = 4_000
TRANSIENT = Faults(
    crashes=2, unsynced_loss=True, partitions=1, cuts=2, drops=unlimited, duplicates=1
)
_RETRIED = TimedOut | NoResult | ChangeRefused | NotYet


@dataclass(frozen=True)
class RetryingClients:
    """Clients that send each of their requests until it succeeds, following redirects.

    `plans` has each client's servers and requests, by its name. `timeout` is in seconds.
    """

    plans: Mapping[str, tuple[Sequence[str], Sequence[Any]]]
    timeout: float

    def scripts(self) -> list[Script]:
        """Return the clients, for `World.of`."""
        return [
            Script(name, _retry, tuple(servers), tuple(requests), self.timeout)
            for name, (servers, requests) in self.plans.items()
        ]

    def are_done(self, world: World) -> bool | str:
        """Check that each request has succeeded. Return True, or name one that has not."""
        for name, (_, requests) in self.plans.items():
            results = [each.result for each in world.history.of(name) if each.done]
            done = sum(not isinstance(each, _RETRIED) for each in results)
            if done < len(requests):
                return f"{name} has no result for {requests[done]}"
        return True


def _retry(
    servers: tuple[str, ...], requests: tuple[Any, ...], timeout: float
) -> Generator[Any, Any, None]:
    cluster = ClusterClient(servers)
    for request in requests:
        while isinstance(answer := (yield call(cluster.leader, request, timeout)), _RETRIED):
            cluster.leader = cluster.next_after(answer)
            if not isinstance(answer, TimedOut):
                yield sleep(timeout / 4)


def stuck_cases(
    environment: Environment,
    make: Callable[[Faults], World],
    *goals: Goal,
    down: int = 0,
    cuts: int = 0,
    prefix: str = "",
) -> Iterator[Case]:
    """Yield a case for faults that all end, and one for each kind of tolerated permanent fault.

    If the user gave fault budgets, there is one case with those, or none if they allow more
    permanent faults than the protocol tolerates.

    Args:
        environment: The user's faults and effort.
        make: Returns the initial state with the given fault budgets.
        goals: What must all become true and stay true. The first unmet one is reported.
        down: How many nodes may stay down.
        cuts: How many links may stay cut in one direction, if no node stays down.
        prefix: The start of each case's name.
    """

    def never_stuck(world: World) -> bool | str:
        """Once faults stop and messages are timely, the cluster recovers for good."""
        answers = (goal(world) for goal in goals)
        return next((each for each in answers if each is not True), True)

    checks = checks_of(partial(eventually_always, fair=eventual_synchrony()), never_stuck)
    budgets = {"transient_faults": TRANSIENT}
    if environment.faults is not None:
        budgets = {"given_faults": environment.faults}
    else:
        crashes = replace(TRANSIENT, crashes=down + 1, restarts=1)
        budgets |= {"permanent_crashes": crashes} if down else {}
        budgets |= {"permanent_cuts": replace(TRANSIENT, cuts=cuts, mends=0)} if cuts else {}
    for name, faults in budgets.items():
        if is_tolerated(faults, down, cuts):
            yield recovery_case(environment, prefix + name, make, checks, faults)
        else:
            environment.left_out[prefix + name] = "faults= from which the protocol can recover"


def recovery_case(
    environment: Environment,
    name: str,
    make: Callable[[Faults], World],
    checks: Mapping[str, Check],
    faults: Faults,
) -> Case:
    """Return the search for states of `make(faults)` in which the liveness `checks` fail."""
    by, states = Portfolio(is_sample=True), environment.runs(_STATES)
    return Case(name, lambda: make(faults), checks, by, max_worlds=states, unknown_passes=True)


def lasting(begun: float, ended: float | None) -> float:
    """Return how many faults can last, if their budget is `begun` and that of repairs `ended`."""
    return 0 if ended is None or ended == unlimited else max(0, begun - ended)


def is_tolerated(faults: Faults, down: int, cuts: int) -> bool:
    """Return whether `faults` leave at most `down` nodes down, or at most `cuts` links cut."""
    if lasting(faults.partitions, faults.heals) or lasting(faults.fills, faults.frees):
        return False
    crashed = lasting(faults.crashes + faults.fills, faults.restarts)
    cut = lasting(faults.cuts, faults.mends)
    return crashed <= down if not cut else cut <= cuts and not crashed


def has_permanent_cuts(world: World) -> bool:
    """Return whether the fault budgets of `world` let a link stay cut."""
    faults = world.tables.faults
    return faults.mends is not None and faults.mends < faults.cuts
