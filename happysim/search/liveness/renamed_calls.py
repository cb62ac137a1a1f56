"""Compares states up to a renaming of the numbers of calls, so that a livelock of calls is a cycle.

A number is used again only if the caller knows that no answer can come. So a loop around a call
with a timeout, a quorum, a resend or a possible duplicate never returns to the same state.

But a number only matches an answer with its call. A call that its node awaits is therefore named by
the place at which it waits. All others are *stale*: their numbers are never used again, and their
answers are ignored, so they need no names of their own. States that are equal under these names
have the same runs, unless the user's code looks at the numbers; see `shows_numbers`.

No state is changed, so every run is a real one, and no late answer serves a new call.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Sequence
from functools import cached_property
from typing import Any, NamedTuple

from happysim.content.freeze import Frozen
from happysim.model.choice import Choice, Kind
from happysim.model.timer import name_of
from happysim.model.used_names import names_used_by
from happysim.model.waiting.calls import ANY_CALL, Answer, NodeCall
from happysim.model.waiting.tasks import CALL_TIMEOUT, RESEND, Calling, Part, Task
from happysim.step.local_step import DOWN
from happysim.step.process import NodeProcess
from happysim.worlds.tables.rows import NOWHERE, Numbering
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

STALE = -1
_TIMERS = (CALL_TIMEOUT, RESEND)
_FIELD = "call_numbers"


class Call(NamedTuple):
    """The call of the node `caller` that has this `number`."""

    caller: str
    number: int


class Shape(NamedTuple):
    """A local state or a message, without the numbers of the `calls` that it refers to.

    Equal values have the same `rest`. It `shows_numbers` if a handler may have read one of them.
    A node has a name for each call that it `awaits`.
    """

    rest: int
    calls: tuple[Call, ...]
    shows_numbers: bool
    awaits: tuple[tuple[Call, int], ...]

    def renamed(self, names: dict[Call, int]) -> tuple[int, ...]:
        """Return its value, with the `names` of its calls in place of their numbers."""
        return self.rest, *[names.get(call, STALE) for call in self.calls]


class RenamedCalls:
    """Names the calls in the worlds of `tables`."""

    def __init__(self, tables: Tables) -> None:
        self._tables = tables
        self._values = Numbering()
        self._of_states: dict[tuple[int, int], Shape] = {}
        self._of_messages: dict[int, Shape] = {}

    def names(self, world: World) -> dict[Call, int]:
        """Return the name of each call that a node of `world` awaits."""
        names: dict[Call, int] = {}
        for slot in range(len(world.cells)):
            names.update(self.of_state(slot, world.state_number(slot)).awaits)
        return names

    def key(
        self, world: World, fresh: frozenset[int], ignores_piles: bool, keeps_copies: bool
    ) -> Hashable:
        """Return a key that is equal for worlds that differ only in the numbers of calls.

        `fresh` is that of `State`. For `ignores_piles`, see `piled_messages.py`. A duplicating
        network keeps stale messages that have arrived. They need not arrive again, so the key has
        them only if it `keeps_copies`.
        """
        tables = self._tables
        names = self.names(world)
        cells = []
        for slot, cell in enumerate(world.cells):
            state, inbox = tables.cells[slot].values[cell]
            is_down = getattr(tables.states[slot].values[state], "status", None) == DOWN
            counted = []
            uncounted: dict[tuple[int, ...], None] = {}
            for number, copies in tables.network.waiting(inbox):
                message = self.of_message(number).renamed(names)
                source = tables.envelopes.values[number].source
                is_piled = ignores_piles and (is_down or tables.blocked(world.ledger, source, slot))
                if tables.network.kind == "duplicating" and number not in fresh:
                    if keeps_copies or STALE not in message:
                        uncounted[message] = None
                elif is_piled:
                    uncounted[message] = None
                else:
                    counted += [message] * copies
            order = tuple if tables.network.kind == "ordered" else _sorted
            node = self.of_state(slot, state).renamed(names)
            cells.append((node, order(counted), order(uncounted)))
        return *cells, world.ledger, world.history_number

    def shows_numbers(self, world: World) -> bool:
        """Return whether `world` has a trace of a handler that has read `host.operation`."""
        for slot, cell in enumerate(world.cells):
            state, inbox = self._tables.cells[slot].values[cell]
            shapes = [self.of_message(number) for number, _ in self._tables.network.waiting(inbox)]
            if any(shape.shows_numbers for shape in (self.of_state(slot, state), *shapes)):
                return True
        return False

    @cached_property
    def may_read_numbers(self) -> bool:
        """Whether a handler may read `host.operation`, which need not leave a trace."""
        kinds = [version.kind for node in self._tables.nodes for version in node.versions]
        return any("operation" in names_used_by(kind) for kind in kinds)

    def most_stale_copies(self, world: World) -> int:
        """Return the most stale messages of `world` that differ only in their numbers."""
        names = self.names(world)
        counts: Counter[tuple[int, ...]] = Counter()
        for slot, cell in enumerate(world.cells):
            _, inbox = self._tables.cells[slot].values[cell]
            for number, _ in self._tables.network.waiting(inbox):
                counts[self.of_message(number).renamed(names)] += 1
        return max((count for message, count in counts.items() if STALE in message), default=0)

    def counts_calls(self, reads: Iterable[Sequence[Any]]) -> bool:
        """Return whether a function with these `reads` may see how many calls are stale."""
        for part, *place in reads:
            if part in ("inbox", "all") and self._tables.network.kind == "duplicating":
                return True
            if part == "field" and self._is_field_of_numbers(*place):
                return True
        return False

    def _is_field_of_numbers(self, slot: int, index: int) -> bool:
        process = self._tables.processes[slot]
        if not isinstance(process, NodeProcess):
            return False
        kinds = [version.kind for version in process.versions]
        return any(kind.happysim_fields[index : index + 1] == (_FIELD,) for kind in kinds)

    def count_stale(self, slot: int, state: int) -> int:
        """Return the number of stale calls of process `slot` in its local `state`."""
        fields = self._fields(slot, state)
        if _FIELD not in fields:
            return 0
        _, highest, (_, *free) = fields[_FIELD]
        waits = [Task(*task[1:]).wait for task in fields["awaiting"][1:]]
        return int(highest) - len(free) - sum(map(_is_call, waits))

    def of_step(self, choice: Choice) -> Shape | None:
        """Return the shape of the message or the timer of `choice`, if it belongs to a call."""
        if choice.kind is Kind.FIRE:
            timer, _, number = choice.what.partition(" ")
            if timer not in _TIMERS or not number.isdigit():
                return None
            return Shape(self._values.number(timer), (Call(choice.node, int(number)),), False, ())
        if choice.kind is not Kind.DELIVER:
            return None
        slots = self._tables.slot_of
        route = slots[choice.source], slots[choice.node]
        envelope = self._tables.envelopes.with_text(*route, choice.what)
        if envelope == NOWHERE or not self.of_message(envelope).calls:
            return None
        return self.of_message(envelope)

    def of_state(self, slot: int, state: int) -> Shape:
        """Return the shape of the local `state` of process `slot`."""
        shape = self._of_states.get((slot, state))
        if shape is None:
            splitter = _Splitter(self._tables.names[slot], self._values)
            fields = self._fields(slot, state)
            rest = state
            if _FIELD in fields:
                del fields[_FIELD]
                value = self._tables.states[slot].values[state]
                # The timers of calls follow from the tasks.
                timers = tuple([timer for timer in value.timers if name_of(timer) not in _TIMERS])
                others = tuple(map(splitter.without_numbers, fields.values()))
                rest = value._replace(fields=others, timers=timers)
            else:
                for field in fields.values():
                    splitter.without_numbers(field)
            shape = self._of_states[slot, state] = splitter.shape(rest)
        return shape

    def of_message(self, number: int) -> Shape:
        """Return the shape of the envelope with this `number`."""
        shape = self._of_messages.get(number)
        if shape is None:
            envelope = self._tables.envelopes.values[number]
            splitter = _Splitter(self._tables.names[envelope.target], self._values)
            message = splitter.message(envelope.message)
            operation = envelope.operation
            if isinstance(operation, NodeCall) and operation.is_open:
                splitter.take(operation.client, operation.number, operation.kept_by)
                operation = operation.client, operation.request, operation.kept_by
            rest = envelope._replace(message=message, operation=operation, text="")
            shape = self._of_messages[number] = splitter.shape(rest)
        return shape

    def _fields(self, slot: int, state: int) -> dict[str, Any]:
        """Return the frozen fields of a node. `call_numbers` is there only if its handlers wait."""
        process = self._tables.processes[slot]
        if not isinstance(process, NodeProcess):
            return {}
        value = self._tables.states[slot].values[state]
        kind = process.at(value).kind
        fields = dict(zip(kind.happysim_fields, value.fields, strict=True))
        if kind.happysim_routines is None:
            fields.pop(_FIELD, None)
        return fields


def _is_call(wait: Any) -> bool:
    return type(wait) is tuple and wait[0] is Calling


def _sorted(messages: Iterable[tuple[int, ...]]) -> tuple[tuple[int, ...], ...]:
    return tuple(sorted(messages))


class _Splitter:
    """Takes the numbers of calls out of the frozen values at `node`. It interns in `values`."""

    def __init__(self, node: str, values: Numbering) -> None:
        self._node = node
        self._values = values
        self._calls: list[Call] = []
        self._awaits: list[tuple[Call, int]] = []
        self._places: Counter[Hashable] = Counter()
        self._shows_numbers = False

    def shape(self, rest: Hashable) -> Shape:
        """Return the shape of a value that is `rest` without the numbers taken so far."""
        number = self._values.number(rest)
        return Shape(number, tuple(self._calls), self._shows_numbers, tuple(self._awaits))

    def take(self, caller: str, number: int, kept_by: str | None) -> None:
        """Note a reference to the call `number` of `caller`."""
        self._calls.append(Call(caller, number))
        self._shows_numbers |= kept_by is not None

    def message(self, frozen: Any) -> Hashable:
        """Return the message `frozen` without its numbers."""
        if type(frozen) is not tuple or frozen[0] is not Answer:
            return self.without_numbers(frozen)
        _, number, request, value, kept_by = frozen
        if number == ANY_CALL:
            return frozen
        self.take(self._node, number, kept_by)
        return Answer, request, self.without_numbers(value), kept_by

    def without_numbers(self, frozen: Any) -> Frozen:
        """Return the part `frozen` of a local state or a message, without its numbers."""
        if type(frozen) is not tuple:
            return frozen  # type: ignore[no-any-return]
        kind, *items = frozen
        if kind is NodeCall and items[1] > 0:
            caller, number, request, kept_by = items
            self.take(caller, number, kept_by)
            return kind, caller, request, kept_by
        if kind is Answer:  # It is unknown whose call a stored answer is for.
            self._shows_numbers = True
        if kind is Task:
            items = list(self._without_awaited_number(Task(*items)))
        return kind, *map(self.without_numbers, items)

    def _without_awaited_number(self, task: Any) -> Task:
        """Name the call of the frozen `task`, by parts that do not change while it waits."""
        if not _is_call(task.wait):
            return task  # type: ignore[no-any-return]
        wait = Calling(*task.wait[1:])
        awaits = tuple([frame[1:3] for frame in task.frames[1:]])
        is_part = type(task.origin) is tuple and task.origin[0] is Part
        place = awaits, wait.to, Part(*task.origin[1:]).position if is_part else None
        self._places[place] += 1
        name = self._values.number((place, self._places[place]))
        self._awaits.append((Call(self._node, wait.number), name))
        return task._replace(wait=(Calling, *wait._replace(number=0)))  # type: ignore[no-any-return]
