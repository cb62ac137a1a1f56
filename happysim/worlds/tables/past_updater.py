"""Updates the history variables (`Past`) that are stored in the local states of a search."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import lru_cache
from typing import Any

from happysim.content.freeze import Frozen, thaw_shared
from happysim.model.choice import Choice
from happysim.model.node import Node
from happysim.model.note import assumption
from happysim.model.program_node import members_of
from happysim.step.announcements import STOP, Announced, carries
from happysim.step.local_step import UP, Event, NodeState, Outcome
from happysim.step.process import NodeProcess, Process
from happysim.step.rewritten_fields import rewritten_fields
from happysim.worlds.past import Past
from happysim.worlds.tables.rows import Numbering
from happysim.worlds.views.view_class import NodeView, view_class

# The reads of an update are field indexes, or one of these, in ascending order.
_STATUS, _TIMERS = -1, -2
_Reads = tuple[int, ...]
_UNKNOWN = object()


class _Advanced(tuple[Frozen, ...]):
    """The values of the history variables after a state inside the handler that has just run."""

    __slots__ = ()


class PastUpdater:
    """Updates the history variables `pasts` in each new local state, and then numbers that state.

    `states` has the numbering of each process. A node that runs several programs has a frozen tuple
    of values, one for each.
    """

    def __init__(
        self, pasts: Sequence[Past[Any]], processes: Sequence[Process], states: Sequence[Numbering]
    ) -> None:
        self.pasts, self._processes, self._states = tuple(pasts), processes, states
        # By slot and state: what each update read when it saw that state.
        self._reads: list[dict[int, tuple[_Reads, ...]]] = [{} for _ in processes]
        self._shared: dict[tuple[_Reads, ...], tuple[_Reads, ...]] = {}
        # Maps all that an update has read to its result.
        self._results: dict[tuple[Any, ...], Frozen] = {}
        # By slot: the indexes of all fields that an update has read.
        self.fields_read: list[set[int]] = [set() for _ in processes]
        # The slots whose timers an update has read.
        self.timers_read: set[int] = set()
        # The nodes and pasts for `notes`.
        self._uncounted: set[tuple[str, str]] = set()
        # By slot: the values from which `started` goes on; see `continuing`.
        self._carried: Mapping[int, tuple[Frozen, ...]] = {}
        # The slot, local state and choice of each step whose handler was run a second time.
        self.repeated_steps: set[tuple[int, int, Choice]] = set()
        self._sees_brief_states = any(past.is_active is not None for past in pasts)

    def covers(self, kind: type[Node]) -> bool:
        """Return whether some history variable follows the nodes of the class `kind`."""
        return any(past.covers(kind) for past in self.pasts)

    def notes(self) -> Iterator[str]:
        """Yield a note for each node that may have announced a value before it assigned it."""
        for node, past in sorted(self._uncounted):
            yield assumption(
                f"{past} does not count a value that {node} assigned after a send and lost in a "
                "crash before its sync, because the message does not contain it; if the message "
                "announces it anyway, assign it first"
            )

    @contextmanager
    def continuing(self, values: Mapping[int, tuple[Frozen, ...]]) -> Iterator[None]:
        """Let `started` go on from these `values` of all history variables, by slot."""
        self._carried = values
        try:
            yield
        finally:
            self._carried = {}

    def started(self, slot: int, state: Any, earlier: Sequence[Past[Any]] = ()) -> Any:
        """Return the initial `state` of process `slot` with values for its history variables.

        `state` may already have values for the variables `earlier`, which are carried over.
        """
        if not isinstance(state, NodeState):
            return state
        known = dict(zip(earlier, state.past, strict=False))
        known.update(zip(self.pasts, self._carried.get(slot, ()), strict=False))
        members = members_of(self._kind(slot, state))
        values = []
        for past in self.pasts:
            initial = (tuple, *[past.initial] * len(members)) if members else past.initial
            values.append(self._update(past, known.get(past, initial), slot, state)[0])
        return state._replace(past=tuple(values))

    def number_after(
        self, slot: int, before: int, state: Any, sent_in: Announced | None = None
    ) -> int:
        """Update the history variables in the new `state` of process `slot`, and return its number.

        `before` is the number of the preceding local state. `sent_in` has what the node announced
        in a handler that a crash has cut short.
        """
        states = self._states[slot]
        if not isinstance(state, NodeState):
            return states.number(state)
        old, old_reads = states.values[before], self._reads[slot].get(before)
        if type(state.past) is _Advanced:
            state = state._replace(past=tuple(state.past))
            old = state
            old_reads = None
        is_comparable = old_reads is not None and old.version == state.version and not sent_in
        values, reads = list(old.past), list(old_reads or [()] * len(self.pasts))
        for index, past in enumerate(self.pasts):
            if sent_in is not None:
                values[index] = self._announce(past, values[index], slot, state, sent_in)
            seen = _parts(state, reads[index])
            if is_comparable and seen == _parts(old, reads[index]):
                continue
            # The update is likely to read the same parts as in the preceding state.
            call = slot, state.version, index, values[index]
            value = self._results.get((call, reads[index], seen), _UNKNOWN)
            if value is _UNKNOWN:
                value, reads[index] = self._update(past, values[index], slot, state)
                self._results[call, reads[index], _parts(state, reads[index])] = value
            values[index] = value
        kept = tuple(values)
        number = states.number(state if kept == state.past else state._replace(past=kept))
        self._reads[slot][number] = self._shared.setdefault(key := tuple(reads), key)
        return number

    def may_have_brief_states(self, slot: int, state: NodeState) -> bool:
        """Return whether a history variable may need to look inside the node's handlers."""
        return self._sees_brief_states and bool(rewritten_fields(self._kind(slot, state)))

    def with_brief_states(
        self, slot: int, before: int, event: Event, outcome: Outcome, choice: Choice
    ) -> Any:
        """Return the state of `outcome`, for `number_after`, with what its handler has taken back.

        The `event` of the step `choice` has caused it, in the local state numbered `before`. See
        `Past.is_active`.
        """
        state = outcome.state
        if not (self._sees_brief_states and isinstance(state, NodeState) and state.status == UP):
            return state
        # On `tcp()`, the sends have been moved out of `outcome`.
        if not (outcome.sends or outcome.records or state.network is not None):
            return state
        kind = self._kind(slot, state)
        if not rewritten_fields(kind) or members_of(kind):
            return state
        old = self._states[slot].values[before]
        values = list(old.past)
        for index, past in enumerate(self.pasts):
            if self._may_hide_state(past, slot, old, event, state):
                self.repeated_steps.add((slot, before, choice))
                values[index] = self._after_brief_state(
                    past, values[index], slot, old, event, outcome
                )
        return state if tuple(values) == old.past else state._replace(past=_Advanced(values))

    def _may_hide_state(
        self, past: Past[Any], slot: int, old: NodeState, event: Event, state: NodeState
    ) -> bool:
        """Return whether `past` may have been active only inside the step from `old` to `state`."""
        kind = self._kind(slot, state)
        if past.is_active is None or not past.covers(kind):
            return False
        last = self._view(slot, state)
        if past.is_active(last) or (old.status == UP and past.is_active(self._view(slot, old))):
            return False
        if event.kind not in ("deliver", "fire", "act", "start", "restart"):
            return False
        watched = {kind.happysim_fields[index] for index in last._happysim_at[2] if index >= 0}
        process = self._processes[slot]
        assert isinstance(process, NodeProcess)
        handler = process.at(state).handler_for(event, old)
        return handler is not None and not watched.isdisjoint(rewritten_fields(kind, handler))

    def _after_brief_state(
        self,
        past: Past[Any],
        value: Frozen,
        slot: int,
        old: NodeState,
        event: Event,
        outcome: Outcome,
    ) -> Frozen:
        state = outcome.state
        process = self._processes[slot]
        assert isinstance(process, NodeProcess)
        sending = [
            self._view(slot, state._replace(fields=fields))
            for sort, fields, _ in process.moments_of(old, event, outcome.choosing)
            if sort != STOP and fields is not None
        ]
        value = past.after_brief_state(value, sending)
        self._note_reads(slot, *sending)
        return value

    def _update(
        self, past: Past[Any], value: Any, slot: int, state: NodeState
    ) -> tuple[Frozen, _Reads]:
        kind = self._kind(slot, state)
        if not past.covers(kind):
            return value, ()
        view = self._view(slot, state)
        if members := members_of(kind):
            own = zip(value[1:], map(view.happysim_member, members), strict=True)
            value = (tuple, *(past.after(*each) for each in own))
        else:
            value = past.after(value, view)
        self._note_reads(slot, view)
        return value, tuple(sorted(view._happysim_at[2]))

    def _announce(
        self, past: Past[Any], value: Frozen, slot: int, crashed: NodeState, sent_in: Announced
    ) -> Frozen:
        if not past.covers(self._kind(slot, crashed)):
            return value
        states: list[tuple[Frozen, ...]] = []
        for fields, message in sent_in.states:
            pairs = zip(fields, sent_in.last, strict=True)
            states += fields, tuple(b if a != b and carries(message, a, b) else a for a, b in pairs)
        *views, last = (
            self._view(slot, crashed._replace(status=UP, fields=fields))
            for fields in (*states, sent_in.last)
        )
        value = past.after_announcing(value, views, last)
        if sent_in.is_unsynced:
            # If the value is on disk, the node shows it again when it restarts.
            restarted = self._view(slot, crashed._replace(status=UP))
            seen = past.after_announcing(value, [restarted], last)
            if past.after_announcing(value, [last], last) != seen:
                self._uncounted.add((last.name, past.name))
        self._note_reads(slot, *views, last)
        return value

    def _note_reads(self, slot: int, *views: _LocalView) -> None:
        for view in views:
            self.fields_read[slot].update(index for index in view._happysim_at[2] if index >= 0)
            if _TIMERS in view._happysim_at[2]:
                self.timers_read.add(slot)

    def _kind(self, slot: int, state: NodeState) -> Any:
        process = self._processes[slot]
        assert isinstance(process, NodeProcess)
        return process.at(state).kind

    def _view(self, slot: int, state: NodeState) -> _LocalView:
        view = object.__new__(_view_class(self._kind(slot, state)))
        object.__setattr__(view, "_happysim_at", (self._processes[slot].name, state, set()))
        return view


def _parts(state: NodeState, reads: _Reads) -> tuple[Frozen, ...]:
    status, fields, timers = state[:3]
    return tuple([fields[at] if at >= 0 else status if at == _STATUS else timers for at in reads])


class _LocalView(NodeView):
    """A read-only view of a node that has only a local state, for the `update` of a `Past`."""

    __slots__ = ()
    _happysim_at: tuple[str, NodeState, set[int]]

    @property
    def name(self) -> str:
        return self._happysim_at[0]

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
    return property(lambda view: thaw_shared(_read(view, index).fields[index]))


@lru_cache(maxsize=256)
def _view_class(kind: type[Node]) -> type[_LocalView]:
    fields = {name: _field(index) for index, name in enumerate(kind.happysim_fields)}
    made: type[_LocalView] = view_class(_LocalView, kind, ("_happysim_at",), fields)
    return made
