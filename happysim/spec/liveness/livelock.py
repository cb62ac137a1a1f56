"""Livelock detection for `no_deadlock`: states in which steps go on, but the work cannot finish.

A state is *finished* if `done` is true, where it is given, and no client waits. From each state,
some run without new faults must reach a finished or a terminal state. Such a run must also end the
wait of each blocked handler. Those need not all end at once, because in correct loops that share a
lock, one of them always waits.

Without `done`, such a run must also end the scripts and the nodes that say `client=True`, if their
code can end and some run from the initial state does end them. Other callers get only a doubt.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import cached_property, partial
from typing import TYPE_CHECKING

from happysim.errors import NoClock
from happysim.model.client_role import Role
from happysim.model.tcp.notices import is_notice
from happysim.model.waiting.text import result_of
from happysim.spec.liveness.callers import finite_callers_in, have_ended
from happysim.spec.liveness.recovery_search import RecoverySearch
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import Scenario
from happysim.worlds.clients import has_waiting_node
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

if TYPE_CHECKING:
    from happysim.model.waiting.waiters import Waiter

# The most states to visit for one run to an end, as by default for `recovers`.
_STATES_MAX = 2000
# The states to visit before a timed run is tried. Only a visit spares later searches their work.
_NEARBY = 200


def search_for_end(
    scenario: Scenario, name: str, is_end: Callable[[World], bool]
) -> RecoverySearch:
    """Return a search for fault-free runs to a state that `is_end`, for the property `name`."""
    goal = Property(Sort.ALWAYS, scenario, is_end, name, is_condition=True)
    return RecoverySearch(goal, _STATES_MAX, _NEARBY)


def can_end_from_start(scenario: Scenario, is_end: Callable[[World], bool]) -> bool:
    """Return whether a fault-free run from the start of `scenario` is seen to reach `is_end`."""
    search = search_for_end(scenario, "an end", is_end)
    start = next(iter(scenario.worlds.values()))
    try:
        return search.judge(start) is True and not search.undecided(start.tables)
    except NoClock:
        return False


class Livelocks:
    """Finds the livelocks of `scenario` for the `no_deadlock` called `name`, with its `done`.

    `describe` returns what is unfinished in a state.
    """

    def __init__(
        self,
        scenario: Scenario,
        name: str,
        done: Property | None,
        describe: Callable[[World], str],
    ) -> None:
        self._scenario = scenario
        self._name = name
        self._done = done
        self._describe = describe
        # By node and method: the search for a state in which it is not blocked.
        self._unblocking: dict[tuple[str, str], RecoverySearch] = {}

    def __reduce__(self) -> tuple[object, ...]:
        return Livelocks, (self._scenario, self._name, self._done, self._describe)

    @cached_property
    def _finishing(self) -> RecoverySearch:
        done = None if self._done is None else replace(self._done, is_condition=True)
        return search_for_end(self._scenario, self._name, partial(_has_finished, done))

    @cached_property
    def _clients(self) -> frozenset[str]:
        """The clients that must be able to end from each state."""
        declared = self._scenario.tables.clients.named(Role.SCRIPT, Role.DECLARED)
        if self._done is not None or not declared:
            return frozenset()
        scenario = self._scenario.afresh()
        clients = finite_callers_in(next(iter(scenario.worlds.values()))).intersection(declared)
        must_end = clients and can_end_from_start(scenario, partial(have_ended, clients))
        return clients if must_end else frozenset()

    @cached_property
    def _ending(self) -> RecoverySearch:
        return search_for_end(self._scenario, self._name, partial(have_ended, self._clients))

    def has_work(self, tables: Tables) -> bool:
        """Return whether a state of `tables` can be unfinished. If not, none is a livelock."""
        return self._done is not None or bool(tables.clients) or tables.has_waiting_handlers

    @property
    def has_done(self) -> bool:
        """Whether the user has said what a finished state is."""
        return self._done is not None

    def is_done_or_terminal(self, world: World) -> bool:
        """Return whether `world` is terminal, or satisfies `done` if that is given."""
        done = self._done
        return done is None or done.ask(done.function, world) is None or world.is_terminal

    def judge(self, world: World) -> bool | str:
        """Return a message if `world` is a livelock, and True if not or if that is undecided."""
        why = self._finishing.judge(world)
        if why is not True:
            return f"deadlock, although steps go on: {self._describe(world)}; {why}"
        if self._clients and (why := self._ending.judge(world)) is not True:
            busy = [name for name in sorted(self._clients) if not have_ended([name], world)]
            waits = f"{' and '.join(busy)} cannot {'all ' if len(busy) > 1 else ''}finish"
            return f"deadlock, although steps go on: {waits}; {why}"
        has_done = self.has_done
        for node in world.tables.names:
            for method, waiter in _blocked_methods(world, node, has_done).items():
                if (node, method) not in self._unblocking:
                    goal = partial(_is_unblocked, node, method, has_done)
                    self._unblocking[node, method] = search_for_end(
                        self._scenario, self._name, goal
                    )
                why = self._unblocking[node, method].judge(world)
                if why is not True:
                    return f"deadlock, although steps go on: {wait_text(node, waiter)}; {why}"
        return True

    def searches(self) -> list[RecoverySearch]:
        """Return the searches that `judge` has needed so far. The first is for a finished state."""
        return [self._finishing, self._ending, *self._unblocking.values()]


def wait_text(node: str, waiter: Waiter) -> str:
    """Say what `waiter`, a handler of `node`, waits for."""
    return f"{node} waits in {waiter.place.method} for {waiter.awaited}"


def _has_finished(done: Property | None, world: World) -> bool:
    is_done = done is None or done.ask(done.function, world) is None
    if is_done and not (any(world.script_calls.values()) or has_waiting_node(world)):
        return True
    return world.is_terminal


def _is_unblocked(node: str, method: str, has_done: bool, world: World) -> bool:
    return method not in _blocked_methods(world, node, has_done) or world.is_terminal


def _blocked_methods(world: World, node: str, has_done: bool) -> dict[str, Waiter]:
    """Return a waiter of each method of `node` of which some runs wait, and none can go on.

    A state does not say which run is which, so the runs of one method count as one.
    """
    if all(kind.happysim_routines is None for kind in world.node_classes.get(node, ())):
        return {}
    from happysim.model.waiting.waiters import WaitsFor, waiters_in  # noqa: PLC0415 - few need it

    # With `done`, only that says whether a handler may stay in `until`.
    may_stay = (WaitsFor.UNTIL,) if has_done else ()
    blocking = {WaitsFor.CALL, WaitsFor.CALL_ALL, WaitsFor.LOCK, WaitsFor.UNTIL}.difference(
        may_stay
    )
    blocked: dict[str, Waiter] = {}
    free = set()
    for waiter in waiters_in(world[node]):
        if waiter.waits_for is WaitsFor.GATHER:
            continue  # It waits only for its parts, which are listed too.
        if waiter.waits_for in blocking and not _can_go_on(world, node, waiter):
            blocked.setdefault(waiter.method, waiter)
        else:
            free.add(waiter.method)
    return {method: waiter for method, waiter in blocked.items() if method not in free}


def _can_go_on(world: World, node: str, waiter: Waiter) -> bool:
    """Return whether a pending timer or a message in flight may end the wait of `waiter`."""
    if waiter.call is None:
        return waiter.wake is not None or waiter.timer is not None
    return waiter.call.has_timeout or any(_endings(world, node, waiter.call.number))


def _endings(world: World, node: str, call: int) -> Iterator[bool]:
    """Yield for each message in flight to `node` whether it may end the call of that number."""
    for _, target, message, _ in world.waiting():
        if target == node:
            result = result_of(message)
            yield is_notice(message) or (result is not None and result.call == call)
