"""Deadlock detection: no handlers wait in a cycle, and each run can come to a proper end."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from happysim.content.describe import describe
from happysim.content.freeze import freeze
from happysim.content.wrong_calls import explained
from happysim.model.client_role import has_lanes
from happysim.model.program_node import is_program
from happysim.model.raised import Raised, RaisedReason
from happysim.model.waiting.text import value_text
from happysim.spec.identity.failed_check import check_in, with_check
from happysim.spec.judging.quiescence import (
    FINDS_CYCLES,
    FINDS_DEADLOCKS,
    LIVELOCKS,
    handlers_in_cycles,
)
from happysim.spec.liveness.livelock import Livelocks, wait_text
from happysim.spec.property import Answer, Property, PropertyError
from happysim.spec.property_decorators import always, quiescent
from happysim.spec.scenario import ScenarioLike
from happysim.worlds.clients import has_waiting_node, open_operations
from happysim.worlds.timed_world import TimedWorld
from happysim.worlds.world import World

if TYPE_CHECKING:
    from happysim.model.waiting.waiters import Waiter

_NO_END = (
    "no step is possible, and without clients nothing says that the nodes have finished; if this "
    "is a proper end, pass done=lambda world: ..."
)
# The meaning of a pass, which the verdict prints.
_WITH_DONE = "wherever a run stops, done(world) is true and no call or program waits"
_WITHOUT_DONE = (
    "wherever a run stops, no call or program waits; nodes that wait for each other after their "
    "clients have finished are found only with done="
)
_MESSAGES_MAX = 5


@explained
def no_deadlock(
    scenario: ScenarioLike,
    name: str = "",
    *,
    done: Callable[[World], Answer] | None = None,
    **arguments: Any,
) -> Property:
    """Return the property that the scenario has no deadlock.

    It checks each terminal state: one in which only a new fault can happen. A state in which a node
    can still restart, or a partition can still heal, is not terminal. A terminal state is a
    deadlock if:

    - a client is waiting for a response;
    - an `async def` handler waits for a call or a lock, or in `Host.until` if there is no `done`;
    - a task of a program is blocked, for example on a lock, a queue or a socket;
    - `done(world)` is not true;
    - or there is no `done`, no client, no program and no `async def` handler. Every terminal state
      is then a deadlock, as in TLC.

    The reason names what is waiting, the nodes that stay down, a partition that never heals, and
    the messages that cannot be delivered.

    In any state, it is also a deadlock if `async def` handlers wait for each other in a cycle of
    locks and calls that only a new fault can break. A cycle is not reported if a timeout, a resend,
    another answer or a `Host.cancel` anywhere in the node's code might break it.

    If steps go on, as with a heartbeat or a client that polls, a state is a deadlock if no run
    without new faults leads from it to a terminal state, or to one in which `done(world)` is true
    and no client waits. So is a state after which a handler stays in one of the above waits.

    Without `done`, it is a deadlock if the scripts and the nodes with `client=True` end in some
    runs, and no run from some state ends them. Any other caller that goes on forever is a doubt,
    unless its loop has no exit and no run ends it.

    A simulation checks cycles, and a state in which all nodes are up and no event is pending. It is
    a doubt if one of a few further runs does not finish after its faults have ended.
    `smt` does not check for deadlock.

    Args:
        scenario: The scenario, as for `always`.
        name: The name of the property.
        done: Says whether a terminal state is a proper termination. Like a `Property`, it returns
            True, False or a message, or uses assertions.
        arguments: Keyword arguments for the scenario.
    """
    if done is not None and not callable(done):
        raise PropertyError(
            f"no_deadlock(..., done={done!r}): give a function of a world, such as "
            "done=lambda world: all(node.decided for node in world.nodes())"
        )
    name = name or "no_deadlock"
    goal = None if done is None else replace(always(scenario, **arguments)(done), name="done")

    def terminates_properly(world: World) -> bool | str:
        if cycle := handlers_in_cycles(world):
            return f"deadlock: {'; '.join(dict.fromkeys(_cycle_texts(cycle)))}"
        blocked = [*_blocked_programs(world)]
        unfinished = None if goal is None else goal.ask(goal.function, world)
        is_done = goal is not None and unfinished is None
        waits = [*_unanswered(world), *_waiting_handlers(world, is_done), *map(str, blocked)]
        check = None
        if goal is not None:
            if unfinished is not None:
                check = None if waits else check_in(unfinished)
                waits.append(unfinished or "no step is possible, and done(world) is false")
        elif not waits and not _has_clients(world):
            waits.append(_NO_END)
        if not waits:
            return True
        reason = f"deadlock: {'; '.join([*waits, *_undelivered(world)])}"
        if blocked:
            # As in a simulation, so that the shrinker takes both for the same failure.
            reason = RaisedReason(reason)
            reason.raised = blocked[0]
        return with_check(reason, check)

    def unfinished_work(world: World) -> str:
        unfinished = None if goal is None else goal.ask(goal.function, world)
        waits = [*_unanswered(world)] if world.tables.clients else []
        if unfinished is not None:
            waits.append(unfinished or "done(world) is false")
        return "; ".join(waits)

    terminates_properly.__name__ = name
    terminates_properly.__doc__ = _WITHOUT_DONE if done is None else _WITH_DONE
    terminates_properly.__module__ = getattr(scenario, "__module__", "")
    FINDS_DEADLOCKS.put(terminates_properly, True)
    FINDS_CYCLES.put(terminates_properly, True)
    prop = quiescent(scenario, **arguments)(terminates_properly)
    LIVELOCKS.put(terminates_properly, Livelocks(prop.scenario, name, goal, unfinished_work))
    return prop


def _has_clients(world: World) -> bool:
    """Return whether a client, a program or a handler that waits defines what it is to finish."""
    kinds = [kind for versions in world.node_classes.values() for kind in versions]
    has_ends = any(is_program(kind) or kind.happysim_routines is not None for kind in kinds)
    tables = world.tables if isinstance(world, World) else world.initial_tables
    return has_ends or bool(tables.clients or world.history.lanes)


def _unanswered(world: World) -> Iterator[str]:
    calls = world.script_calls
    for client, call in calls.items():
        if call is not None:
            yield f"{client} waits for {call.to} to answer {describe(freeze(call.message))}"
    if not _may_have_open_operation(world):
        return
    for lane in open_operations(world):
        if not (lane.is_given_up or lane.client in calls):
            operation = describe(freeze(lane.operation))
            yield f"{lane.client} waits for its operation {operation} to complete"


def _may_have_open_operation(world: World) -> bool:
    """Return False if the state shows, without its history, that no node has an open operation.

    Once the history is read, a search keeps it. A client that polls then has no end of states.
    """
    if not isinstance(world, World) or not world.tables.clients or world.tables.has_programs:
        return True
    for name, kinds in world.node_classes.items():
        if name in world.tables.clients and not (all(map(has_lanes, kinds)) and world[name].is_up):
            return True
    return has_waiting_node(world)


def _waiting_handlers(world: World, is_done: bool) -> Iterator[str]:
    """Describe each handler that waits. If `is_done`, one may wait in `until` forever."""
    for name, versions in world.node_classes.items():
        if all(kind.happysim_routines is None for kind in versions):
            continue
        from happysim.model.waiting import waiters  # noqa: PLC0415 - few models need it

        for waiter in waiters.waiters_in(world[name]):
            # A `gather` waits only for its parts, which are listed too.
            is_harmless = is_done and waiter.waits_for is waiters.WaitsFor.UNTIL
            if not is_harmless and waiter.waits_for is not waiters.WaitsFor.GATHER:
                yield wait_text(name, waiter)


def _cycle_texts(cycle: list[tuple[str, Waiter]]) -> Iterator[str]:
    for name, waiter in cycle:
        if waiter.call is not None or waiter.waits_for == "lock":
            yield wait_text(name, waiter)


def _blocked_programs(world: World) -> Iterator[Raised]:
    for name, (kind, *_) in world.node_classes.items():
        if is_program(kind) and (blocked := world[name].happysim_deadlock()) is not None:
            yield blocked


def _undelivered(world: World) -> Iterator[str]:
    if isinstance(world, TimedWorld) and world.cuts:
        world = TimedWorld(world, 0)  # In a replay, the cuts of a simulation block no message.
    down = [name for name in world.node_classes if not world[name].is_up]
    yield from (f"{name} is down" for name in down)
    # Otherwise nothing is in flight in a terminal state.
    if down or world.partition or world.cut_links:
        if world.partition:
            yield f"the partition {world.partition} never heals"
        if isinstance(world, World):  # In a simulation, `partition` lists the cuts.
            links = sorted(world.cut_links)
            yield from (f"the link {source} -> {target} stays cut" for source, target in links)
        stuck = world.in_flight
        for each in stuck[:_MESSAGES_MAX]:
            text = value_text(freeze(each.message))
            yield f"{text} from {each.source} cannot reach {each.target}"
        if len(stuck) > _MESSAGES_MAX:
            yield f"{len(stuck) - _MESSAGES_MAX} more messages are undelivered"
