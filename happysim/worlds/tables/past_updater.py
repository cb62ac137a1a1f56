"""Updates the history variables (`Past`) that are stored in the local states of a search."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from typing import Any

from happysim.content.freeze import Frozen, thaw
from happysim.model.node import Node
from happysim.step.local_step import UP, NodeState
from happysim.step.process import NodeProcess, Process
from happysim.worlds.past import Past
from happysim.worlds.tables.rows import Numbering
from happysim.worlds.views.view_class import NodeView, view_class

# The reads of an update are field indexes, or one of these.
_STATUS, _TIMERS = -1, -2
_Reads = frozenset[int]


class PastUpdater:
    """Updates the history variables `pasts` in each new local state, and then numbers that state.

    `states` has the numbering of each process.
    """

    def __init__(
        self, pasts: Sequence[Past[Any]], processes: Sequence[Process], states: Sequence[Numbering]
    ) -> None:
        self.pasts, self._processes, self._states = tuple(pasts), processes, states
        # By slot and state: what each update read when it saw that state.
        self._reads: list[dict[int, tuple[_Reads, ...]]] = [{} for _ in processes]
        self._shared: dict[tuple[_Reads, ...], tuple[_Reads, ...]] = {}

    def started(self, slot: int, state: Any, earlier: Sequence[Past[Any]] = ()) -> Any:
        """Return the initial `state` of process `slot` with values for its history variables.

        `state` may already have values for the variables `earlier`, which are carried over.
        """
        if not isinstance(state, NodeState):
            return state
        known = dict(zip(earlier, state.past, strict=False))
        values = (
            self._update(each, known.get(each, each.initial), slot, state) for each in self.pasts
        )
        return state._replace(past=tuple(value for value, _ in values))

    def number_after(self, slot: int, before: int, state: Any) -> int:
        """Update the history variables in the new `state` of process `slot`, and return its number.

        `before` is the number of the preceding local state.
        """
        states = self._states[slot]
        if not isinstance(state, NodeState):
            return states.number(state)
        old, old_reads = states.values[before], self._reads[slot].get(before)
        is_comparable = old_reads is not None and old.version == state.version
        values, reads = list(old.past), list(old_reads or [_Reads()] * len(self.pasts))
        for index, past in enumerate(self.pasts):
            if not is_comparable or _differ(old, state, reads[index]):
                values[index], reads[index] = self._update(past, values[index], slot, state)
        kept = tuple(values)
        number = states.number(state if kept == state.past else state._replace(past=kept))
        self._reads[slot][number] = self._shared.setdefault(key := tuple(reads), key)
        return number

    def _update(
        self, past: Past[Any], value: Frozen, slot: int, state: NodeState
    ) -> tuple[Frozen, _Reads]:
        process = self._processes[slot]
        assert isinstance(process, NodeProcess)
        kind: Any = process.at(state).kind
        if not past.covers(kind):
            return value, _Reads()
        view, reads = object.__new__(_view_class(kind)), set[int]()
        object.__setattr__(view, "_happysim_at", (process.name, state, reads))
        return past.after(value, view), _Reads(reads)


def _differ(old: NodeState, new: NodeState, reads: _Reads) -> bool:
    for index in reads:
        if index >= 0:
            if old.fields[index] != new.fields[index]:
                return True
        elif old.status != new.status if index == _STATUS else old.timers != new.timers:
            return True
    return False


class _LocalView(NodeView):
    """A read-only view of a node that has only a local state, for the `update` of a `Past`."""

    __slots__ = ()
    _happysim_at: tuple[str, NodeState, set[int]]

    @property
    def name(self) -> str:
        name: str = self._happysim_at[0]
        return name

    @property
    def is_up(self) -> bool:
        return _read(self, _STATUS).status == UP

    @property
    def timers(self) -> tuple[str, ...]:
        return _read(self, _TIMERS).timers


def _read(view: _LocalView, index: int) -> NodeState:
    state: NodeState
    _, state, reads = view._happysim_at
    reads.add(index)
    return state


def _field(index: int) -> property:
    return property(lambda view: thaw(_read(view, index).fields[index]))


@lru_cache(maxsize=256)
def _view_class(kind: type[Node]) -> type[_LocalView]:
    fields = {name: _field(index) for index, name in enumerate(kind.happysim_fields)}
    made: type[_LocalView] = view_class(_LocalView, kind, ("_happysim_at",), fields)
    return made
