"""Measures what can grow in a node's fields: integers and lengths, also inside other values."""

from __future__ import annotations

import dataclasses
import enum
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from happysim.model.node import Node
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.spec.bounded_proof import ITEMS, VALUES, Limit
from happysim.worlds.views.view import views_of
from happysim.worlds.world import World

# For a node whose handlers wait, a path may also begin with `OPEN_CALLS`, with a method and one of
# its locals, as in `renew.attempt`, or with a method and `RUNS`, which stands for those that wait.
OPEN_CALLS = "open_calls"
RUNS = "[runs]"
# What a value is, if it is not an object with attributes.
INTEGER, MAPPING, COLLECTION, OTHER = "integer", "mapping", "collection", "other"
ENUM = "enum"
# A value below this many steps from its field is not measured. That also ends a cycle of objects.
_DEPTH_MAX = 4
# The work of measuring a value.
_VALUE_PRICE = 3
# A quantity that has grown in fewer steps of a run is not named as one that keeps growing.
RISES_MIN = 8

Path = tuple[str, ...]


class Quantity(NamedTuple):
    """The integers at `path`, or the lengths of the values there, in the nodes of class `kind`."""

    kind: type[Node]
    path: Path
    is_length: bool

    @property
    def is_nested(self) -> bool:
        """True if it is inside a container."""
        return ITEMS in self.path or VALUES in self.path

    def is_within(self, path: Path) -> bool:
        """Return whether it measures the value at `path`, or a part of that."""
        return self.path[: len(path)] == path

    def sort_key(self) -> tuple[Any, ...]:
        """Return a key that puts fields before their parts, and that no hash seed changes."""
        return len(self.path), self.kind.__name__, self.path, self.is_length


def is_of_waits(quantity: Quantity) -> bool:
    """Return whether `quantity` is of the calls, the runs or the locals of handlers that wait."""
    return quantity.path[0] not in quantity.kind.happysim_fields


def is_of_calls(limit: Limit | Quantity) -> bool:
    """Return whether `limit` is on a number of open calls or of runs that wait."""
    root, *inner = limit.path
    return root == OPEN_CALLS or (root.endswith(RUNS) and not inner)


class Sizes:
    """The sizes of the quantities in the local states of `graph`.

    Attributes:
        forms: By class and path, what the values there have been: `INTEGER` and the like, or a
            class.
        negative: The quantities that have been below 0. Their size is their absolute value.
    """

    def __init__(self, graph: LocalGraph) -> None:
        self._graph, self._names = graph, frozenset(graph.tables.names)
        self._nodes = {graph.tables.slot_of[each.name] for each in graph.tables.nodes}
        self.forms: defaultdict[tuple[type[Node], Path], set[Any]] = defaultdict(set)
        self.negative: set[Quantity] = set()
        self._of_fields: dict[tuple[Any, ...], dict[Quantity, int]] = {}
        self._of_waits: dict[tuple[Any, ...], dict[Quantity, int]] = {}

    def of(self, slot: int, state: int) -> Iterator[tuple[Quantity, int]]:
        """Yield each quantity of process `slot` in `state`, with its largest size there."""
        return self.in_world(self._graph.world_with(slot, state), slot)

    def in_world(self, world: World, slot: int, field: str = "") -> Iterator[tuple[Quantity, int]]:
        """Like `of`, for all fields or one `field`.

        All worlds that one `Sizes` measures must have the same tables.
        """
        if slot not in self._nodes:
            return
        (view,) = views_of(world, (slot,))
        kind: Any = view.__class__
        for index, name in enumerate(kind.happysim_fields):
            if name in kind.happysim_hidden:  # A bound on it would mean nothing to the user.
                continue
            if field and name != field:
                continue
            key = kind, index, world.mark(("field", slot, index))
            if key not in self._of_fields:
                self._of_fields[key] = _largest(self._measure(kind, (name,), getattr(view, name)))
            self._graph.work += 1
            yield from self._of_fields[key].items()
        if kind.happysim_routines is not None:
            key = kind, slot, world.state_number(slot)
            if key not in self._of_waits:
                self._of_waits[key] = _largest(self._measure_waits(kind, view))
            yield from self._of_waits[key].items()

    def _measure_waits(self, kind: type[Node], view: Any) -> Iterator[tuple[Quantity, int]]:
        """Yield the sizes of the calls, the runs that wait and their locals in the node `view`."""
        from happysim.model.waiting import measures  # noqa: PLC0415 - few models need it

        members = measures.view_members(kind)
        # The lowering for retries keeps the calls and the runs finite by itself.
        counts_calls = self._graph.has_real_runs
        if OPEN_CALLS in members and counts_calls:
            yield from self._measure(kind, (OPEN_CALLS,), view.open_calls)
        if "waiting_in" in members:
            for method, runs in measures.runs_in(view).items():
                if counts_calls:
                    yield from self._measure(kind, (f"{method}.{RUNS}",), len(runs))
                for run in runs:
                    for name, value in vars(run).items():
                        yield from self._measure(kind, (f"{method}.{name}",), value)

    def _measure(self, kind: type[Node], path: Path, value: Any) -> Iterator[tuple[Quantity, int]]:
        self._graph.work += _VALUE_PRICE
        form, parts = _parts_of(value)
        self.forms[kind, path].add(form)
        if form == INTEGER:
            quantity = Quantity(kind, path, is_length=False)
            if value < 0:
                self.negative.add(quantity)
            yield quantity, abs(value)
        elif form in (MAPPING, COLLECTION) and not self._is_keyed_by_names(value):
            yield Quantity(kind, path, is_length=True), len(value)
        if len(path) <= _DEPTH_MAX:
            for step, part in parts:
                yield from self._measure(kind, (*path, step), part)

    def _is_keyed_by_names(self, value: Any) -> bool:
        """Return whether `value` has at most one item for each process, as a set of votes does.

        Its length needs no bound, and a bound could keep a quorum from forming.
        """
        return isinstance(value, set | frozenset | Mapping) and self._names.issuperset(value)


def _parts_of(value: Any) -> tuple[Any, list[tuple[str, Any]]]:
    """Return the form of `value`, and each value directly inside it with its step of a path."""
    if isinstance(value, enum.Enum):
        return ENUM, []
    if value is None or isinstance(value, bool | str | bytes | float) or callable(value):
        return OTHER, []
    if isinstance(value, int):
        return INTEGER, []
    if isinstance(value, Mapping):
        return MAPPING, [(VALUES, each) for each in value.values()]
    if isinstance(value, tuple) and hasattr(value, "_fields"):
        names = value._fields
    elif isinstance(value, list | tuple | set | frozenset | deque):
        return COLLECTION, [(ITEMS, each) for each in value]
    elif dataclasses.is_dataclass(value):
        names = [each.name for each in dataclasses.fields(value)]
    else:
        names = [each for each in getattr(value, "__dict__", ()) if str(each).isidentifier()]
    return type(value), [(name, getattr(value, name, None)) for name in names]


def integers_in(value: Any, depth: int = _DEPTH_MAX) -> Iterator[int]:
    """Yield the sizes of the integers in `value`, down to `depth` steps below it."""
    form, parts = _parts_of(value)
    if form == INTEGER:
        yield abs(value)
    if depth:
        for _, part in parts:
            yield from integers_in(part, depth - 1)


def keep_largest(largest: dict[Quantity, int], sizes: Iterable[tuple[Quantity, int]]) -> None:
    """Update the `largest` size of each quantity by `sizes`."""
    for quantity, size in sizes:
        if size > largest.get(quantity, -1):
            largest[quantity] = size


def _largest(sizes: Iterator[tuple[Quantity, int]]) -> dict[Quantity, int]:
    """Return the largest of `sizes` for each quantity, in an order that no hash seed changes."""
    found: dict[Quantity, int] = {}
    keep_largest(found, sizes)
    return dict(sorted(found.items(), key=lambda item: item[0].sort_key()))
