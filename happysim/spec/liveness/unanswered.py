"""The waits that `every_call_is_answered` is about: open operations, and the calls of nodes.

Some wait may be open in every state although each one ends, so a violation needs one wait that
stays. A history only grows, so that is certain for its operations. But a node uses the number of a
call again, and may be in the same state after an answer as before it. `Watch` tells those apart.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator
from typing import Any, NamedTuple

from happysim.model.client_role import Role, role_of
from happysim.model.host_uses import calls_host
from happysim.model.waiting.open_calls import calls_in, missing_of
from happysim.model.waiting.tasks import Calling
from happysim.model.waiting.text import result_of
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.worlds.clients import open_operations
from happysim.worlds.world import World


class Wait(NamedTuple):
    """A wait of `owner` that must end. `key` identifies it, and `text` describes it.

    `call` is set for the call of a node that is not in the history.
    """

    owner: str
    key: tuple[str, bool, int]
    text: str
    call: Calling | None = None


class Unanswered:
    """Lists the waits of a state. If clients `may_give_up`, what they gave up is left out."""

    def __init__(self, may_give_up: bool) -> None:
        self.may_give_up = may_give_up

    def waits(self, world: World) -> list[Wait]:
        """Return the waits in `world`, those of its history first."""
        left_out = getattr(world, "outside_core", ())
        waits = [*self._operations(world), *_calls(world, left_out)]
        return [wait for wait in waits if wait.owner not in left_out]

    def _operations(self, world: World) -> Iterator[Wait]:
        for client, lane, index, operation, is_given_up in open_operations(world):
            if not (is_given_up and self.may_give_up):
                did = "gave up waiting for" if is_given_up else "waits for"
                yield Wait(
                    client, (lane, False, index), f"{client} {did} an answer to {operation!r}"
                )

    def has_call(self, world: World) -> bool:
        """Return whether any call is open in `world`, even one that may be given up."""
        return bool(world.history.open) or any(map(calls_in, _callers(world)))

    def oldest(self, world: World) -> str:
        """Identify the operation of the history that has waited longest."""

        def predecessors(lane: str) -> int:
            calls = world.history.of(lane)
            return len(calls) + sum(index + 1 for _, index in calls[-1].after)

        lane = min((wait.key[0] for wait in self._operations(world)), key=predecessors)
        return f"{lane} {len(world.history.of(lane))}"


@cache_by_node_class
def may_call_unrecorded(kind: Any) -> bool:
    """Return whether nodes of the class `kind` may make calls that count, outside the history."""
    if kind.happysim_routines is None:
        return False
    role = role_of(kind)
    if role is Role.DECLARED:
        return calls_host(kind, "invoke")
    return role is not Role.SERVER


def _callers(world: World) -> Iterator[Any]:
    for name, kinds in world.node_classes.items():
        if any(map(may_call_unrecorded, kinds)):
            node = world[name]
            if may_call_unrecorded(node.__class__) and node.is_up:
                yield node


def _calls(world: World, left_out: Iterable[str]) -> Iterator[Wait]:
    """Yield the calls that are not operations. One with a timeout ends anyway."""
    for node in _callers(world):
        for call in calls_in(node):
            if call.lane or call.has_timeout:
                continue
            missing, needed = missing_of(call)
            if _is_server(node.__class__):
                # It may rightly wait for a replica that is gone for good.
                gone = _out_of_reach(world, node.name, missing).union(left_out)
                if len(set(missing) - gone) < needed:
                    continue
            text = f"{node.name} waits for {', '.join(missing)} to answer {call.request}"
            yield Wait(node.name, (node.name, True, call.number), text, call)


def _is_server(kind: Any) -> bool:
    return not role_of(kind).is_client and bool(kind.happysim_handlers.message_names)


def _out_of_reach(world: World, caller: str, callees: list[str]) -> set[str]:
    sides = world.happysim_sides() if isinstance(world, World) else ()
    far = {name for side in sides if caller not in side for name in side}
    cut = world.cut_links
    return {
        callee
        for callee in callees
        if callee in far or {(caller, callee), (callee, caller)} & cut or not world[callee].is_up
    }


class Watch:
    """Follows the waits that were open at some step until all have ended, and then begins again.

    This is the breakpoint construction of Miyano and Hayashi. It stands where a search has the
    state of a monitor. Every wait of a run ends if and only if it `has_begun_again` infinitely
    often, or nothing is left to follow.

    Attributes:
        text: Describes a wait that it follows, or is None.
    """

    wrong = None

    def __init__(self, unanswered: Unanswered) -> None:
        self._unanswered = unanswered
        # For the key of each wait that it follows: whether a last answer to it is in flight.
        self._followed: dict[Hashable, bool] = {}
        self.has_begun_again = False
        self.text: str | None = None

    def after(self, world: World, names: Iterable[str]) -> Watch:
        """Return the state of this watch in `world`, after a step of the processes `names`."""
        waits = self._unanswered.waits(world)
        is_answered = {wait.key: _has_answer(world, wait) for wait in waits}
        kept = [
            wait
            for wait in waits
            if wait.key in self._followed
            if is_answered[wait.key] or not self._followed[wait.key]
        ]
        after = Watch(self._unanswered)
        followed = kept or waits
        after._followed = {wait.key: is_answered[wait.key] for wait in followed}
        after.has_begun_again = bool(self._followed and waits and not kept)
        after.text = followed[0].text if followed else None
        return after

    @property
    def content(self) -> Hashable:
        """A value that is equal for watches in the same state."""
        return frozenset(self._followed.items()), self.has_begun_again


def _has_answer(world: World, wait: Wait) -> bool:
    """Return whether an answer is in flight after which the number of `wait` may be in new use."""
    call = wait.call
    site = world.tables.processes[0].site
    if call is None or not call.is_reusable or site.may_duplicate:
        return False
    results = (result_of(message) for _, to, message, _ in world.waiting() if to == wait.owner)
    return any(result is not None and result.call == call.number for result in results)
