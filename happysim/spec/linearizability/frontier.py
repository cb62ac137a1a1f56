"""Incremental linearizability for the histories of a search, by a lazily built automaton.

A *frontier* is the set of *ways* in which the completed calls of a history can have taken effect. A
way is the resulting state, and which open calls took effect too, with their results. A history is
linearizable if its frontier is not empty. The frontier is updated at each event:

- An invocation changes nothing: an open call takes effect only when a completed one needs it.
- A return keeps the ways in which the call has, or can still get, the result that it returned: open
  calls may take effect before it, in any order, and it takes effect last.

So this is the search of Wing and Gong, "Testing and verifying concurrent objects", 1993, breadth
first over events, as "just-in-time" linearization does it (Lowe, "Testing for linearizability",
2017). Many histories have the same frontier, so each transition is computed once. The answer is yes
or unknown; `linearize` decides and explains the rest.
"""

from __future__ import annotations

from bisect import bisect
from typing import Any

from happysim.content.freeze import freeze, thaw
from happysim.spec.linearizability.model_calls import ModelCalls
from happysim.spec.lock_owners import has_owners, owned
from happysim.spec.nondeterministic import NondeterministicObject
from happysim.spec.objects import KeyValue, SequentialObject
from happysim.spec.remote_operations import as_operation
from happysim.worlds.client_history.history import Call, History, Record, SharedRecord
from happysim.worlds.tables.rows import Numbering

# Beyond these sizes, the depth-first search of `linearize` is faster.
_CALLS_MAX = 24
_WAYS_MAX = 512
# The cache of histories, events and ways is cleared at this size.
_KEPT_MAX = 500_000

# States, operations and results are interned as numbers. A way is the result of each open call, or
# `_NOT_YET`, followed by the state. A state is a set of pairs: a key and the model's state for it.
_Way = tuple[int, ...]
_NOT_YET = -1
# The number of the frontier that is empty or too wide. It has no successors.
_NONE = 0


class Frontiers:
    """An incremental linearizability check against `object`, for many similar short histories.

    It caches the possible model states (the frontier) after each prefix of events.
    """

    def __init__(self, object: SequentialObject) -> None:
        self.object = object
        self._automaton: _FrontierAutomaton | None = None

    def fit(self, history: History) -> bool:
        """Return True if `history` is linearizable, and False if it is not or is too large."""
        automaton = self._automaton
        if automaton is None or automaton.kept > _KEPT_MAX:
            automaton = self._automaton = _FrontierAutomaton(self.object)
        first, records = history.origin
        at = automaton.of(first) if first.lanes else automaton.first
        edges = automaton.edges
        for shared in records:
            following = edges[at].get(shared)
            if following is None:
                following = edges[at][shared] = automaton.after(at, shared.record)
            at = following
        return at != _NONE


class _FrontierAutomaton:
    """A lazily built automaton that reads the events of a history and checks linearizability.

    Each state, a frontier, is the open calls and every way in which the calls so far can be
    linearized. States are numbered, and `_NONE` is the rejecting one.
    """

    def __init__(self, object: SequentialObject) -> None:
        self.kept = 0
        self.edges: dict[int, dict[SharedRecord, int]] = {_NONE: {}}
        self._frontiers = Numbering(None)
        self._contents = Numbering(freeze(object.initial, "the state"))
        self._states: dict[int, Any] = {0: object.initial}
        self._wholes = Numbering(frozenset())
        self._asked = ModelCalls(object)
        # By state and operation: the next state and the result.
        self._answers: dict[tuple[int, int], tuple[int, int]] = {}
        self._returns: dict[tuple[Any, ...], dict[int, frozenset[_Way]]] = {}
        has_choice = isinstance(object, NondeterministicObject)
        self.first = _NONE if has_choice else self._number((), (), frozenset({(0,)}))
        self._known = {History(): self.first}

    def of(self, history: History) -> int:
        """Return the automaton's state after `history`, resuming from its longest cached prefix."""
        known, longer, shorter = self._known, list[tuple[History, Record]](), history
        while (at := known.get(shorter)) is None:
            before = _without_last(shorter)
            if before is None or len(longer) > 2 * _CALLS_MAX:
                self.kept += 1
                return known.setdefault(history, _NONE)
            longer.append((shorter, before[1]))
            shorter = before[0]
        for grown, record in reversed(longer):
            at = known[grown] = self.after(at, record)
        return at

    def after(self, frontier: int, record: Record) -> int:
        """Return the automaton's state that follows `frontier` on the history event `record`."""
        self.kept += 1
        if frontier == _NONE:
            return _NONE
        what, client, frozen = record
        clients, operations, ways = self._frontiers.values[frontier]
        if what == "abandon":
            # The call stays open, but no longer belongs to a client.
            nameless = tuple([None if each == client else each for each in clients])
            return self._number(nameless, operations, ways)
        model = self._asked.object
        if what == "invoke" and has_owners(model):
            if "/" in client:
                return _NONE  # Only the whole history shows whose lane it is.
            frozen = freeze(owned(as_operation(thaw(frozen), model), client))
        content = self._contents.number(frozen)
        if what == "invoke":
            # Sorted by operation, so that the order of invocations rarely makes a new frontier.
            at = bisect(operations, content)
            self.kept += len(ways)
            return self._number(
                (*clients[:at], client, *clients[at:]),
                (*operations[:at], content, *operations[at:]),
                frozenset([(*way[:at], _NOT_YET, *way[at:]) for way in ways]),
            )
        at = clients.index(client)
        by_result = self._returns.get((operations, ways, at))
        if by_result is None:
            by_result = self._returns[operations, ways, at] = self._return(operations, ways, at)
        if content not in by_result:
            return _NONE
        others = clients[:at] + clients[at + 1 :], operations[:at] + operations[at + 1 :]
        return self._number(*others, by_result[content])

    def _number(self, *frontier: object) -> int:
        number = self._frontiers.number(frontier)
        self.edges.setdefault(number, {})
        return number

    def _return(
        self, operations: tuple[int, ...], ways: frozenset[_Way], returning: int
    ) -> dict[int, frozenset[_Way]]:
        """Extend the partial linearizations `ways` until the open call `returning` takes effect.

        Returns the new ones grouped by that call's result, or {} if they are not all known.
        """
        tried, pending, found = set(ways), sorted(ways), dict[int, set[_Way]]()
        while pending:
            way = pending.pop()
            if way[returning] != _NOT_YET:
                found.setdefault(way[returning], set()).add(way[:returning] + way[returning + 1 :])
                continue
            for at, operation in enumerate(operations):
                if way[at] == _NOT_YET:
                    question = way[-1], operation
                    answer = self._answers.get(question) or self._ask(*question)
                    if answer is None:
                        return {}
                    changed = list(way)
                    changed[-1], changed[at] = answer
                    following = tuple(changed)
                    if following not in tried:
                        tried.add(following)
                        pending.append(following)
            if len(tried) > _WAYS_MAX:
                return {}
        self.kept += len(tried)
        return {result: frozenset(left) for result, left in found.items()}

    def _ask(self, state: int, operation: int) -> tuple[int, int] | None:
        """Return the next state and the result of `operation` in `state`, and cache them.

        Return None if only some operations have a key, which `linearize` reports.
        """
        contents = self._contents
        model = self._asked.object
        asked = as_operation(thaw(contents.values[operation]), model)
        # The state of a `KeyValue` has all its keys, but that of a `Queue` is one key's.
        key = None if isinstance(model, KeyValue) else freeze(model.key(asked), "the key")
        parts = dict(self._wholes.values[state])
        before = parts.setdefault(key, 0)
        if None in parts and len(parts) > 1:
            return None
        made = self._asked.ask(self._states[before], contents.values[before], asked)
        parts[key] = contents.number(made.state_content)
        self._states.setdefault(parts[key], made.state)
        following = self._wholes.number(frozenset(parts.items()))
        answer = self._answers[state, operation] = following, contents.number(made.result_content)
        return answer


def _without_last(history: History) -> tuple[History, Record] | None:
    """Split off a possible last event: return the shorter history and that event, or None.

    Such an event is a return that precedes no invocation, or the invocation of an open call that
    follows every return.
    """
    lanes = history.lanes
    for at, (client, calls) in enumerate(lanes):
        last = len(calls) - 1
        if calls[-1].done and not _seen(lanes, client, last):
            call = calls[-1]
            opened = Call(client, call.operation, call.after)
            shorter = (*lanes[:at], (client, (*calls[:-1], opened)), *lanes[at + 1 :])
            return History(shorter), ("complete", client, freeze(call.result))
    returns = sum(len(calls) if calls[-1].done else len(calls) - 1 for _, calls in lanes)
    for at, (client, calls) in enumerate(lanes):
        if calls[-1].done:
            continue
        if len(calls) - 1 + sum(last + 1 for _, last in calls[-1].after) == returns:
            kept = ((client, calls[:-1]),) if len(calls) > 1 else ()
            invoked = "invoke", client, freeze(calls[-1].operation)
            return History((*lanes[:at], *kept, *lanes[at + 1 :])), invoked
    return None


def _seen(lanes: Any, client: str, index: int) -> bool:
    """Return whether another client invoked a call after call `index` of `client` returned.

    `lanes` is `History.lanes`: each client with its calls.
    """
    others = (calls[-1] for other, calls in lanes if other != client)
    return any(name == client and last >= index for call in others for name, last in call.after)
