"""Deterministic set order: replaces built-in sets in a node's fields after each handler.

This runs after every handler, so unchanged fields must cost almost nothing. How a change is
detected depends on the field's value:

- an immutable value or a stable set: by identity, because a built-in set would compare equal;
- a flat list or dict of immutable values without sets: by `==` with a copy, which compares
  identities first;
- a mutable dataclass with a log: by identity, and by the log's length and last entry;
- anything deeper: part by part.

A loop over the fields costs more than the comparisons, so Python code is generated for each set of
fields; `_source` has an example. Field names are the only part of it that comes from user code.

For Raft on Python 3.11, scanning every field takes 1.8 of the 6 microseconds of a handler call. The
generated code takes 0.8, and `kernel/native/src/stable_fields.rs` 0.3. Comparing all fields in one
call, by `all(map(is_, ...))` or a tuple of their `id`s, is slower than a plain loop.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cache, partial
from operator import attrgetter, is_
from typing import Any, get_origin

from happysim.content.codec import field_names, native_part
from happysim.content.stable_set import StableFrozenSet, StableSet
from happysim.sim.runtime.values import (
    STABLE,
    cannot_change,
    hints_of,
    is_log,
    is_record,
    is_set_free,
    looked_at,
    promise_of,
    stable,
)

Stabilise = Callable[[Any], Any]
Make = Callable[[], Stabilise]
Get = Callable[[Any], Any]

_SETS = frozenset({StableSet, StableFrozenSet})
_NOTHING = object()
# The four cases in the module docstring.
_SAME, _FLAT, _LOG, _DEEP = range(4)


@cache
def _set_finder(make: Any) -> Any:
    """Return the scanner for built-in sets that all nodes share. `make` is its native class."""
    return make(looked_at, StableSet, StableFrozenSet)


class FieldsWithSets:
    """Caches which fields of each class may hold a set, according to their annotations.

    The cache lasts for one run, because a subclass defined later may change the answer.
    """

    def __init__(self) -> None:
        self._fields: dict[type, dict[str, Make]] = {}
        # Makes the native equivalent of `StableFields` for a node's fields.
        finder, fields = native_part("SetFinder"), native_part("StableFields")
        self._native = None if fields is None else partial(fields, _set_finder(finder))

    def of(self, kind: type, values: dict[str, Any]) -> StableFields | None:
        """Return the `StableFields` for a node of class `kind` whose `__dict__` is `values`.

        Return None if none of its fields can hold a set.
        """
        found = self._fields.get(kind)
        if found is None:
            hints = hints_of(kind)
            fields = kind.happysim_fields  # type: ignore[attr-defined]
            risky = [name for name in fields if promise_of(hints.get(name, Any)) >= STABLE]
            found = self._fields[kind] = {
                name: _stabiliser_factory(hints.get(name, Any)) for name in risky
            }
        return StableFields(found, values, self._native) if found else None


class StableFields:
    """The fields of one node that may hold sets, and their values at the last check.

    `stabilise()` replaces every built-in set in them by one with a fixed order. Its code is
    regenerated when a field needs another way of detecting changes (see the module's docstring).
    With the native kernel it is a method of the native `StableFields`, which calls back into the
    fields for the cases that it does not handle.
    """

    __slots__ = ("_fields", "_native", "_values", "stabilise")

    def __init__(
        self,
        fields: dict[str, Make],
        values: dict[str, Any],
        native: Callable[[list[Any], dict[str, Any]], Any] | None,
    ) -> None:
        self._values = values
        self._fields = [_Field(self, name, make) for name, make in fields.items()]
        self._native = None if native is None else native(self._fields, values)
        self.stabilise: Callable[[], None]
        self.stabilise = self.sort if self._native is None else self._native.settle

    def sort(self) -> None:
        """Generate and run `stabilise`, the function that replaces built-in sets in the fields."""
        fields = self._fields
        write = _compile_factory(tuple((each.name, each.sort, each.log_name) for each in fields))
        self.stabilise = write(fields, self._values)
        self.stabilise()

    def invalidate(self) -> None:
        """Have `stabilise` regenerated, because a field needs another way of detecting changes."""
        if self._native is None:
            self.stabilise = self.sort

    def stabilise_all(self) -> None:
        """Replace the built-in sets in every part of every field, whether it has changed or not."""
        if self._native is not None:
            self._native.settle_all()
            return
        for field in self._fields:
            field.settle_all(self._values)


Write = Callable[[Sequence[Any], dict[str, Any]], Callable[[], None]]


@cache
def _compile_factory(fields: tuple[tuple[str, int, str], ...]) -> Write:
    """Compile the factory of `stabilise`, which replaces the built-in sets in changed `fields`.

    Each field is given as its name, how its changes are detected (such as `_FLAT`), and the name of
    the append-only list in it, if any.
    """
    made: dict[str, Any] = {}
    exec(compile(_source(fields), "<stable fields>", "exec"), made)
    write: Write = made["write"]
    return write


def _source(fields: Sequence[tuple[str, int, str]]) -> str:
    """Return the code for `_compile_factory`. For a set `few`, and a `journal` with a log `items`:

    def write(fields, values):
        held_0, shown_0, held_1, shown_1, size_1, last_1 = ...
        def stabilise():
            nonlocal held_0, shown_0, held_1, shown_1, size_1, last_1
            value = values['few']
            if value is not held_0:
                held_0, shown_0 = fields[0].look(values)
            value = values['journal']
            if value is not held_1 or value.items is not shown_1 or len(shown_1) != size_1 or ...:
                held_1, shown_1 = fields[1].look(values)
                ...
        return stabilise
    """
    cells, before, after = [], [], []
    for at, (name, sort, log) in enumerate(fields):
        cells += [f"held_{at}, shown_{at}"]
        before += [f" held_{at}, shown_{at} = fields[{at}].held, fields[{at}].shown"]
        after += [
            f"  value = values[{name!r}]",
            f"  if {_CHANGED[sort].format(at=at, log=log)}:",
            f"   held_{at}, shown_{at} = fields[{at}].look(values)",
        ]
        if sort == _LOG:
            cells += [f"size_{at}, last_{at}"]
            before += [f" size_{at}, last_{at} = fields[{at}].end"]
            after += [f"   size_{at}, last_{at} = fields[{at}].end"]
    head = ["def write(fields, values):"]
    inner = [" def stabilise():", f"  nonlocal {', '.join(cells)}"]
    return "\n".join([*head, *before, *inner, *after, " return stabilise"])


# For each case: the condition under which a field must be scanned.
_CHANGED = {
    _SAME: "value is not held_{at}",
    _FLAT: "value is not held_{at} or ((value or shown_{at}) and value != shown_{at})",
    _LOG: (
        "value is not held_{at} or value.{log} is not shown_{at} "
        "or len(shown_{at}) != size_{at} or (size_{at} and shown_{at}[-1] is not last_{at})"
    ),
    _DEEP: "value is not held_{at} or fields[{at}].settle(value) is not value",
}


class _Field:
    """One field that may hold sets: its last value, and how to detect its next change.

    The native library calls `settle`, `settle_all` and `look`, and reads `sort`, `end` and names.
    """

    __slots__ = (
        "_owner",
        "held",
        "log",
        "log_name",
        "name",
        "settle",
        "shown",
        "sort",
    )

    def __init__(self, owner: StableFields, name: str, make: Make) -> None:
        self._owner, self.name, self.sort = owner, name, _SAME
        # The field's value, and what to compare it with: a copy, or the entries of a log.
        self.held: Any = _NOTHING
        self.shown: Any = _NOTHING
        self.settle = make()
        log = getattr(self.settle, "__self__", None)
        self.log = log if isinstance(log, _LogRecord) else None
        self.log_name = "" if self.log is None else self.log.name

    @property
    def end(self) -> tuple[int, Any]:
        """The length and the last entry of the field's append-only list at the last check."""
        seen = [] if self.log is None else self.log.tail.seen
        return len(seen), seen[-1] if seen else None

    def settle_all(self, values: dict[str, Any]) -> None:
        """Replace every built-in set in the field by a `StableSet`, even in unchanged parts."""
        values[self.name] = stable(values[self.name])
        self.look(values)

    def look(self, values: dict[str, Any]) -> tuple[Any, Any]:
        """Replace the built-in sets in this field of `values`, the node's `__dict__`.

        Return the field's value (`held`) and what to compare it with to detect a change (`shown`).
        """
        before, value = self.sort, values[self.name]
        made = self._look(value)
        if made is not value:
            values[self.name] = made
        if self.sort != before:
            self._owner.invalidate()
        return self.held, self.shown

    def _look(self, value: Any) -> Any:
        kind, log = type(value), self.log
        if self.sort == _LOG and value is self.held and log is not None:
            # Usually the log has only grown.
            log.stabilise(value)
            if log.holds(value):
                self.shown = log.tail.entries
                return value
        if (kind is list and is_set_free(tuple(value))) or (
            kind is dict and is_set_free((*value, *value.values()))
        ):
            self.sort, self.held, self.shown = _FLAT, value, value.copy()
            return value
        if log is None and is_set_free(value):
            self.sort, self.held = _SAME, value
            return value
        self.held = value = self.settle(value)
        if log is not None and log.holds(value):
            self.sort, self.shown = _LOG, log.tail.entries
        else:
            self.sort = _SAME if type(value) in _SETS or cannot_change(value) else _DEEP
        return value


def _stabiliser_factory(hint: Any) -> Make:
    """Return a factory of per-node functions that replace the sets in a value of type `hint`."""
    if is_log(hint):
        return lambda: _Tail().stabilise
    if is_record(hint):
        return _dataclass_stabiliser_factory(hint)
    if get_origin(hint) is dict:
        return lambda: _Dict().stabilise
    return lambda: stable


def _dataclass_stabiliser_factory(kind: type) -> Make:
    """Return a factory of functions that replace the sets in the mutable dataclass `kind`."""
    hints = hints_of(kind)
    found = {name: hints.get(name, Any) for name in field_names(kind)}
    risky = {name: hint for name, hint in found.items() if promise_of(hint) >= STABLE}
    if len(risky) == 1:
        ((name, hint),) = risky.items()
        if is_log(hint):
            return lambda: _LogRecord(kind, name).stabilise
    makes = {name: _stabiliser_factory(hint) for name, hint in risky.items()}

    def made() -> Stabilise:
        passes = [(name, make()) for name, make in makes.items()]

        def stabilise(value: Any) -> Any:
            if type(value) is not kind:
                return stable(value)
            for name, stabilise_part in passes:
                held = getattr(value, name)
                made = stabilise_part(held)
                if made is not held:
                    setattr(value, name, made)
            return value

        return stabilise

    return made


class _LogRecord:
    """Replaces the built-in sets in a mutable dataclass in which only one list may hold any."""

    __slots__ = ("_kind", "get", "name", "tail")

    def __init__(self, kind: type, name: str) -> None:
        self._kind, self.name = kind, name
        self.get, self.tail = attrgetter(name), _Tail()

    def stabilise(self, value: Any) -> Any:
        if type(value) is not self._kind:
            return stable(value)
        entries = self.get(value)
        made = self.tail.stabilise(entries)
        if made is not entries:
            setattr(value, self.name, made)
        return value

    def holds(self, value: Any) -> bool:
        """Return whether `value` is of the expected dataclass, with only immutable list entries."""
        if type(value) is not self._kind:
            return False
        return type(self.get(value)) is list and self.tail.is_fixed


class _Dict:
    """Replaces the built-in sets in a dict, unless it still holds the same immutable values."""

    __slots__ = ("_keys", "_seen")

    def __init__(self) -> None:
        self._keys: list[Any] = []
        self._seen: list[Any] | None = None

    def stabilise(self, value: Any) -> Any:
        if type(value) is not dict:
            return stable(value)
        seen = self._seen
        if (
            seen is not None
            and len(seen) == len(value)
            and all(map(is_, value.values(), seen))
            and all(map(is_, value, self._keys))
        ):
            return value
        stable(value)
        self._seen = None
        if all(map(cannot_change, value.values())):
            self._keys, self._seen = list(value), list(value.values())
        return value


class _Tail:
    """Replaces the built-in sets in a list of immutable entries, scanning only its new tail.

    An entry that is replaced in the middle is found at the next full scan of the node's fields.
    """

    __slots__ = ("entries", "is_fixed", "seen")

    def __init__(self) -> None:
        self.entries: list[Any] = []
        self.seen: list[Any] = []
        # False once a mutable entry is seen. From then on the whole list is scanned each time.
        self.is_fixed = True

    def stabilise(self, value: Any) -> Any:
        if type(value) is not list or not self.is_fixed:
            return stable(value)
        seen, at = self.seen, len(value)
        if value is not self.entries:
            self.entries, at = value, _common_prefix_length(value, seen)
        elif at == len(seen) and (not at or value[-1] is seen[-1]):
            return value
        while at and (at > len(seen) or value[at - 1] is not seen[at - 1]):
            at -= 1
        del seen[at:]
        for index in range(at, len(value)):
            entry = value[index]
            if not is_set_free(entry):
                entry = value[index] = stable(entry)
                self.is_fixed = self.is_fixed and cannot_change(entry)
            seen.append(entry)
        return value


def _common_prefix_length(one: list[Any], other: list[Any]) -> int:
    """Return the length of the common prefix of two lists, comparing by identity."""
    for at, (each, before) in enumerate(zip(one, other, strict=False)):
        if each is not before:
            return at
    return min(len(one), len(other))
