"""A state abstraction that replaces unbounded counters, such as ballots and terms, by ranks.

The numbers of calls grow too, but are only compared for equality. So each is replaced by the place
of its call among those that its node still waits for.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Hashable
from functools import cache
from itertools import pairwise
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

from happysim.content.codec import field_names
from happysim.errors import ScenarioError
from happysim.model.timer import aliases_of
from happysim.model.waiting.text import answer_names, is_answer
from happysim.spec.liveness.fairness import View
from happysim.spec.liveness.returned_counters import Path, returned_counters
from happysim.step.process import NodeProcess
from happysim.worlds.tables.rows import Numbering
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# Code adds 1 to a counter, so a gap of 1 must stay distinct from larger gaps.
_GAP_MAX = 2

# The node that has made a call, and its number.
_Call = tuple[str, int]


class _Part(NamedTuple):
    """The number of a value without its `counters` and `calls`. A node also `awaits` calls."""

    shape: int
    counters: tuple[int, ...]
    calls: tuple[_Call, ...]
    awaits: tuple[_Call, ...]


def by_rank(*fields: str) -> View:
    """Return a `view=` function that abstracts unbounded counters, such as terms, to their order.

    The view keeps the order of the counters, which of them are 0, and which are consecutive. It
    keeps the rest of the state as it is. This lets a search find a livelock in which ballots grow
    forever.

    Args:
        fields: The names of the counters, as in `by_rank("ballot", "promised")`: fields of nodes,
            messages and other records, locals of handlers that wait, and parameters of remote
            methods. A counter that a method returns or raises, as in `return ok, self.promised`,
            stays one in the answer. `"prepare.returns"` names every integer in such an answer.
    """
    if not fields or not all(isinstance(each, str) for each in fields):
        raise ScenarioError("by_rank takes the names of fields, as in by_rank('term', 'last_term')")
    return _ByRank(frozenset(fields))


class _ByRank:
    def __init__(self, fields: frozenset[str]) -> None:
        self.fields, self.shapes = fields, Numbering()
        self.cells: WeakKeyDictionary[Tables, dict[tuple[int, int], list[_Part]]]
        self.cells = WeakKeyDictionary()
        self.returned: WeakKeyDictionary[Tables, dict[str, set[Path]]] = WeakKeyDictionary()

    def __reduce__(self) -> tuple[object, ...]:
        return _ByRank, (self.fields,)

    def __call__(self, world: World) -> Hashable:
        tables, parts = world.tables, []
        known = self.cells.setdefault(tables, {})
        for place in enumerate(world.cells):
            if place not in known:
                known[place] = self.parts_of(tables, *place)
            parts += known[place]
        ranks = {0: 0}
        above = sorted({each for part in parts for each in part.counters if each > 0})
        for low, high in pairwise([0, *above]):
            ranks[high] = ranks[low] + min(high - low, _GAP_MAX)
        places = {call: place for part in parts for place, call in enumerate(part.awaits, 1)}
        seen = [
            (
                shape,
                *[ranks.get(each, each) for each in counters],
                *[places.get(call, 0) for call in calls],
            )
            for shape, counters, calls, _ in parts
        ]
        # Inboxes are sorted by text, in which 10 comes before 9.
        return world.ledger, *(seen if tables.network.kind == "ordered" else sorted(seen))

    def parts_of(self, tables: Tables, slot: int, cell: int) -> list[_Part]:
        """Split a process's state and each message to it into its counters and the rest.

        `slot` is the index of the process, and `cell` the number of its state and inbox.
        """
        if tables not in self.returned:
            has_calls = tables.has_waiting_handlers
            self.returned[tables] = returned_counters(tables, self.fields) if has_calls else {}
        number, inbox = tables.cells[slot].values[cell]
        state, process = tables.states[slot].values[number], tables.processes[slot]
        splitter = _Splitter(self.fields, self.returned[tables], process.name)
        if isinstance(process, NodeProcess):
            state = splitter.state(state, process.at(state).kind)
        parts = [splitter.part(self.shapes.number((slot, state)))]
        for number, copies in tables.network.waiting(inbox):
            envelope = tables.envelopes.values[number]
            message = splitter.shape(envelope.message, False)
            operation = splitter.operation(envelope.operation)
            shape = envelope._replace(message=message, operation=operation, text="")
            parts += [splitter.part(self.shapes.number(shape))] * copies
        return parts


class _Splitter:
    """Takes the counters called `names` and the numbers of calls out of the values at `node`.

    `returned` is the result of `returned_counters`. Values are frozen.
    """

    def __init__(self, names: Collection[str], returned: dict[str, set[Path]], node: str) -> None:
        self._names = names
        self._returned = returned
        self._node = node
        self._routines: Any = None
        self._counters: list[int] = []
        self._calls: list[_Call] = []
        self._awaits: list[_Call] = []

    def part(self, shape: int) -> _Part:
        """Return `shape` with what has been taken out since the last part."""
        part = _Part(shape, tuple(self._counters), tuple(self._calls), tuple(self._awaits))
        for taken in self._counters, self._calls, self._awaits:
            taken.clear()
        return part

    def state(self, state: Any, kind: Any) -> Hashable:
        """Return the shape of the local `state` of a node of the class `kind`."""
        self._routines = kind.happysim_routines
        fields = dict(zip(kind.happysim_fields, state.fields, strict=True))
        timers = state.timers
        if self._routines is not None:
            fields["call_numbers"] = None
            # The timers of calls follow from the tasks.
            timers = tuple([timer for timer in timers if not _is_of_call(timer)])
        shapes = [self.shape(value, name in self._names) for name, value in fields.items()]
        shape: Hashable = state._replace(fields=tuple(shapes), timers=timers)
        return shape

    def operation(self, operation: Any) -> Any:
        """Return the shape of the `operation` of a message, which is not frozen."""
        if operation is None or not operation._is_of_node:
            return operation
        self._calls.append((operation.client, operation.number))
        return dataclasses.replace(operation, number=0)

    def shape(self, frozen: Any, counts: bool, paths: Collection[Path] = ()) -> Hashable:
        """Return `frozen` without its counters.

        A counter is an integer in one of the named fields, or at one of `paths`. `counts` is true
        inside such a field.
        """
        counts = counts or () in paths
        if type(frozen) is int and counts:
            self._counters.append(frozen)
            return int
        if type(frozen) is not tuple:
            return frozen  # type: ignore[no-any-return]
        kind, *items = frozen
        names = _names_of(kind) or [""] * len(items)
        if names and kind.__module__.startswith("happysim.model.waiting."):
            return kind, *self._of_waits(kind, dict(zip(names, items, strict=True)), counts, paths)
        shapes = []
        for index, (name, item) in enumerate(zip(names, items, strict=True)):
            inner = [path[1:] for path in paths if path[:1] == (index,)]
            shapes.append(self.shape(item, counts or name in self._names, inner))
        return kind, *shapes

    def _of_waits(
        self, kind: type, parts: dict[str, Any], counts: bool, paths: Collection[Path]
    ) -> list[Hashable]:
        """Return the shapes of the `parts` of a task, a call or an answer, whose names are ours."""
        from happysim.model.waiting import calls, tasks  # noqa: PLC0415 - few models need it

        shapes = []
        if kind is tasks.Frame:
            frame = tasks.Frame(parts["routine"], parts["label"], parts.pop("saved")[1:])
            for name, value in zip(self._routines.local_names(frame), frame.saved, strict=True):
                shapes.append(self.shape(value, name in self._names))
        elif kind is tasks.Calling:
            self._awaits.append((self._node, parts.pop("number")))
            if parts["quorum"] is not None:
                _, needed, missing, (_, *answers) = parts.pop("quorum")
                shapes += [needed, missing]
                for _, callee, value in answers:
                    shapes += [callee, self._result(parts["request"], value)]
        elif kind is calls.NodeCall:
            self._calls.append((parts["client"], parts.pop("number")))
        elif is_answer(kind):
            self._calls.append((self._node, parts.pop("number")))
            shapes.append(self._result(parts["request"], parts.pop("value")))
        elif kind is calls.Failure:
            shapes += self._of_exception(
                parts.pop("arguments"), parts.pop("attributes"), counts, paths
            )
        return [*shapes, *[self.shape(value, False) for value in parts.values()]]

    def _result(self, request: str, value: Any) -> Hashable:
        """Return the shape of the `value` that answers `request`."""
        returns, raises = answer_names(request)
        has_raised = type(value) is tuple and hasattr(value[0], "happysim_is_failure")
        name = raises if has_raised else returns
        return self.shape(value, name in self._names, self._returned.get(name, ()))

    def _of_exception(
        self, arguments: Any, attributes: Any, counts: bool, paths: Collection[Path]
    ) -> list[Hashable]:
        shapes = [self.shape(arguments, counts, paths)]
        for _, name, value in attributes[1:]:
            shapes += [name, self.shape(value, counts or name in self._names)]
        return shapes


def _is_of_call(timer: Any) -> bool:
    return bool(aliases_of(timer)) and type(timer.data) is int


@cache
def _names_of(kind: type) -> tuple[str, ...]:
    """Return the field names of a frozen value of class `kind`, if it has any."""
    if hasattr(kind, "__freeze__"):
        return ()
    return field_names(kind) if dataclasses.is_dataclass(kind) else getattr(kind, "_fields", ())
