"""The search for an interleaving of the clients' calls that explains all of their results.

It is depth first, and prefers the call that returned first. A configuration is the position in each
lane and the state of each partition. Unlike linearizability, sequential consistency cannot be
checked one partition at a time.

These facts prune it:
- A read-only call whose result is correct in the current state can come first.
- So can a write that replaces one unread value by another, in a partition of only reads and writes.
- A configuration is a dead end if a call needs a value that is gone and is never written again.
- It is also a dead end if that value is still there, but must be overwritten before the call.
- An optional call can wait until the next call on its partition is due. Of equal ones, one is
  tried.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from happysim.spec.consistency.models import sessions_of
from happysim.spec.linearizability.calls import APPEND, CAS, CAS_BLIND, READ, TRUE, WRITE, answer
from happysim.spec.linearizability.limits import Limits
from happysim.spec.linearizability.numbering import numbered, rows_by_key
from happysim.spec.objects import SequentialObject
from happysim.worlds.client_history.events import Events

# A partition, and the number of a value in it.
Value = tuple[int, int]
_AHEAD = 1_000  # calls to look ahead, to find that a value must be overwritten
_SLICE = 256  # configurations between two checks of the limits


class Entry(NamedTuple):
    """One call, encoded as numbers for the sequential consistency search.

    `part` identifies its key, and `place` is its index among that key's calls. `needs` and `gives`
    are the values that it reads and writes, if known. An open call has no `result`.
    """

    part: int
    place: int
    operation: int
    result: int | None
    observes: bool
    needs: Value | None
    gives: Value | None


class Entries:
    """A history encoded for the sequential consistency search: `by_row`, and by key in `parts`."""

    def __init__(self, events: Events, object: SequentialObject) -> None:
        self.events, self.clients = events, sessions_of(events)
        self.parts = [numbered(events, object, *each) for each in rows_by_key(events, object)]
        self.by_row: dict[int, Entry] = {}
        steps = [{step[0] for step in part.calls.steps} for part in self.parts]
        # For each partition: whether it has only reads and writes, and whether it has appends.
        self.is_plain = [each <= {READ, WRITE} for each in steps]
        self.grows = [APPEND in each for each in steps]
        for part, (completed, opened, calls, _) in enumerate(self.parts):
            operations = [*calls.operations, *calls.open_operations]
            for at, row in enumerate([*completed, *opened]):
                step, a, b = calls.steps[operations[at]]
                result = calls.results[at] if at < len(completed) else None
                needs = (part, result) if step == READ and result is not None else None
                gives = (part, a) if step == WRITE else None
                if step in (CAS, CAS_BLIND) and result in (TRUE, None):
                    needs, gives = (part, a) if result else None, (part, b)
                observes = step == READ if result is None else bool(calls.observers[at])
                self.by_row[row] = Entry(part, at, operations[at], result, observes, needs, gives)

    def after(self, entry: Entry, state: int) -> int | None:
        """Return the state after the call `entry`, or None if its result is wrong in `state`."""
        _, _, calls, evaluator = self.parts[entry.part]
        following, result = answer(calls, evaluator, state, entry.operation)
        if entry.result not in (result, None):
            return None
        if entry.observes and following != state:
            evaluator.refuse_observer(state, entry.place)
        return following


class Interleaving:
    """A resumable depth-first search for a sequentially consistent order of calls.

    `holds` is True, False, or None while it is undecided. Calls are indexes into the history. The
    `held` ones must keep their client's order. Calls that never returned may be left out, and
    `free` calls may also come anywhere. With `gives_up` false, it does not prune foreseeable dead
    ends, so that the partial order in `longest` gets longer.
    """

    def __init__(
        self, entries: Entries, held: Iterable[int], free: Iterable[int] = (), gives_up: bool = True
    ) -> None:
        self.entries, self._free, self._gives_up = entries, {*free}, gives_up
        self._by_row, events = entries.by_row, entries.events
        self._returned: Sequence[Any] = events.returned
        lanes: dict[str, list[int]] = defaultdict(list)
        # The optional calls by partition, grouped by operation and result; and a bit for each.
        self._optional: dict[int, dict[Any, list[int]]] = defaultdict(lambda: defaultdict(list))
        self._bits: dict[int, int] = {}
        # How many of the remaining calls need each value, and how many write it.
        self._needs, self._gives = Counter[Value | None](), Counter[Value | None]()
        # By value: the last call of each lane that needs it, and the calls that write it.
        self._last_readers: dict[Value | None, dict[str, int]] = defaultdict(dict)
        self._writers: dict[Value | None, list[int]] = defaultdict(list)
        # By partition with appends, and by lane: the calls that need a value.
        self._readers: dict[int, dict[str, list[int]]] = defaultdict(lambda: defaultdict(list))
        for row in sorted([*held, *self._free]):
            entry = self._by_row[row]
            self._gives[entry.gives] += 1
            self._writers[entry.gives].append(row)
            if entry.result is not None and row not in self._free:
                lanes[events.clients[row]].append(row)
                self._needs[entry.needs] += 1
                self._last_readers[entry.needs][events.clients[row]] = row
                if entry.needs and entries.grows[entry.part]:
                    self._readers[entry.part][events.clients[row]].append(row)
            elif not entry.observes:
                self._optional[entry.part][entry.operation, entry.result].append(row)
                self._bits[row] = len(self._bits)
        # The remaining calls of each lane, in reverse order.
        self._lanes = {lane: rows[::-1] for lane, rows in lanes.items()}
        self._of_client: dict[str, list[list[int]]] = defaultdict(list)
        for rows in self._lanes.values():
            self._of_client[entries.clients[rows[0]]].append(rows)
        self._states = [part.calls.initial for part in entries.parts]
        self._beginnings: dict[Value, list[Value]] = {}
        self.holds: bool | None = None
        self.longest: list[int] = []
        # The order so far, the state that each call replaced, and the optional calls in it.
        self._trail, self._replaced, self._used = list[int](), list[int](), 0
        self._most = self._shared = 0
        self._visited: dict[tuple[int, ...], tuple[int, ...]] = {}
        self._stack: list[tuple[int, list[int]]] = []
        self._enter()

    def advance(self, turn: int, limits: Limits) -> bool | None:
        """Try up to `turn` more calls, or until a limit. Return whether a valid order exists.

        The result is None while that is undecided.
        """
        for tried in range(limits.room(turn)):
            if self.holds is not None or (tried % _SLICE == 0 and limits.over()):
                break
            limits.entered += 1
            length, choices = self._stack[-1]
            self._backtrack_to(length)
            row = choices.pop()
            if not choices:
                self._stack.pop()
            entry = self._by_row[row]
            state = self._states[entry.part]
            after = self.entries.after(entry, state)
            if after is not None and (after != state or row not in self._bits):
                self._place(row, after)
                if not (self._gives_up and self._is_dead_end(entry.part, state)):
                    self._enter()
            if self.holds is None and not self._stack:
                self.holds = False
        return self.holds

    def _enter(self) -> None:
        length = -1
        while length < len(self._trail):
            length = len(self._trail)
            for rows in self._lanes.values():
                while rows and (after := self._state_if_safe_now(rows[-1])) is not None:
                    self._place(rows[-1], after)
        if length - self._used.bit_count() > self._most:
            self.longest[self._shared :] = self._trail[self._shared :]
            self._most, self._shared = length - self._used.bit_count(), length
        due = [rows[-1] for rows in self._lanes.values() if rows and self._is_due(rows[-1])]
        if not due:
            self.holds = True
            return
        key = (*map(len, self._lanes.values()), *self._states)
        seen = self._visited.get(key, ())
        if all(less & ~self._used for less in seen):
            self._visited[key] = (*seen, self._used)
            due.sort(key=self._returned.__getitem__)
            self._stack.append((length, [*self._choices(due)][::-1]))

    def _is_due(self, row: int) -> bool:
        """Return whether call `row` may come next: its client's earlier calls are all placed."""
        invoked = self.entries.events.invoked[row]
        for rows in self._of_client[self.entries.clients[row]]:
            if rows and self._returned[rows[-1]] < invoked:
                return False
        return True

    def _state_if_safe_now(self, row: int) -> int | None:
        """Return the state of its key after call `row`, if placing it next loses no solution.

        Return None if it might, or if the call cannot come next.
        """
        entry, needs = self._by_row[row], self._needs
        state = self._states[entry.part]
        is_harmless = entry.observes or (
            self.entries.is_plain[entry.part]
            and not needs.get(entry.gives)
            and not needs.get((entry.part, state))
        )
        after = self.entries.after(entry, state) if is_harmless else None
        return after if after is not None and self._is_due(row) else None

    def _choices(self, due: list[int]) -> Iterator[int]:
        yield from due
        needed = {self._by_row[row].needs for row in due}
        for part in dict.fromkeys(self._by_row[row].part for row in due):
            for alike in self._optional[part].values():
                if self.entries.is_plain[part] and self._by_row[alike[0]].gives not in needed:
                    continue
                for row in alike:
                    is_left = not self._used >> self._bits[row] & 1
                    if is_left and (row in self._free or self._is_due(row)):
                        yield row
                        break

    def _is_dead_end(self, part: int, gone: int) -> bool:
        state = self._states[part]
        if not self.entries.grows[part]:
            if state != gone and self._is_last((part, gone)):
                return True
            return self._is_last((part, state)) and self._is_overwritten(part)
        for lane, rows in self._readers[part].items():
            left = self._lanes[lane]
            if left and left[-1] <= rows[-1]:
                needs = self._by_row[rows[bisect_left(rows, left[-1])]].needs
                if needs and not self._can_grow(state, needs):
                    return True
        return False

    def _is_last(self, value: Value) -> bool:
        """Return whether a remaining call needs `value`, and no remaining call writes it."""
        return bool(self._needs.get(value)) and not self._gives.get(value)

    def _is_overwritten(self, part: int) -> bool:
        """Return whether the key `part` must be overwritten before a read of its current value."""
        is_plain, clients = self.entries.is_plain, self.entries.events.clients
        pending, waiting = [*self._last_readers[part, self._states[part]].values()], {part}
        # For each lane: how many remaining calls are not yet known to precede those reads.
        unseen, looked = dict[str, int](), 0
        while pending:
            last = pending.pop()
            rows = self._lanes[clients[last]]
            at = unseen.get(clients[last], len(rows))
            while at and rows[at - 1] <= last and looked < _AHEAD:
                at, looked = at - 1, looked + 1
                entry = self._by_row[rows[at]]
                here = entry.part, self._states[entry.part]
                if entry.needs == here or not is_plain[entry.part]:
                    continue
                if entry.part == part:
                    return True
                if entry.part not in waiting and self._is_last(here):
                    waiting.add(entry.part)
                    pending += self._last_readers[here].values()
                writers = self._writers[entry.needs] if entry.needs else []
                if len(writers) == 1 and writers[0] not in self._bits:
                    pending += writers
            unseen[clients[last]] = at
        return False

    def _can_grow(self, state: int, into: Value) -> bool:
        """Return whether appends can turn `state`, or a value still to be written, into `into`."""
        part, value = into
        grows = self.entries.parts[part].evaluator.grows
        if grows(state, value):
            return True
        if into not in self._beginnings:
            given = (each for each in self._gives if each and each[0] == part)
            self._beginnings[into] = [each for each in given if grows(each[1], value)]
        return any(self._gives[each] for each in self._beginnings[into])

    def _place(self, row: int, after: int) -> None:
        entry = self._by_row[row]
        self._trail.append(row)
        self._replaced.append(self._states[entry.part])
        self._states[entry.part] = after
        self._gives[entry.gives] -= 1
        if row in self._bits:
            self._used ^= 1 << self._bits[row]
        else:
            self._lanes[self.entries.events.clients[row]].pop()
            self._needs[entry.needs] -= 1

    def _backtrack_to(self, length: int) -> None:
        self._shared = min(self._shared, length)
        while len(self._trail) > length:
            row = self._trail.pop()
            entry = self._by_row[row]
            self._states[entry.part] = self._replaced.pop()
            self._gives[entry.gives] += 1
            if row in self._bits:
                self._used ^= 1 << self._bits[row]
            else:
                self._lanes[self.entries.events.clients[row]].append(row)
                self._needs[entry.needs] += 1
