"""Splits a local state into the processes and fields of its protocol, in any style of model.

A *part* is one process of the protocol, and a *column* is one of its fields. A plain node is one
part. The attributes of an adopted object are columns of their own, as are the keys of an external
node's view and disk. A model in one node has a part for each index of its per-process lists and
dicts, and one more for the other fields.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Sequence
from itertools import count
from typing import Any, NamedTuple

from happysim.content.freeze import Frozen
from happysim.content.snapshots.attributes import attributes
from happysim.content.unordered_dict import UnorderedDict
from happysim.model.node import Node
from happysim.search.guided.checker import Reads
from happysim.search.guided.values import DICT, LIST, TUPLE, Numbers, Values, labels_of
from happysim.step.local_step import NodeState

# A list or a dict with more keys than this stays one column.
_KEYS_MAX = 16


class Source(NamedTuple):
    """A column: its `number`, the `sort` of its integers, and the `place` of its value.

    It `is_core` if it is durable, adopted or read by a property, or if nothing is durable.
    """

    number: int
    sort: int
    place: int
    is_core: bool


# The kind and the sorted columns of each part. Parts of one kind are peers.
Layout = list[tuple[int, list[Source]]]


class _Table(NamedTuple):
    """A field with an entry for each process. The entries are split if `labels` names theirs."""

    keys: Sequence[Any]
    labels: tuple[str, ...]


class Columns:
    """Splits the local states of nodes. `kinds` has the classes that each node can have, by slot.

    `first` is the initial state of the only node, if the model is in one node.
    """

    masks_readings = False  # See `attributes`.

    def __init__(
        self,
        kinds: dict[int, list[type[Node]]],
        reads: Reads,
        values: Values,
        first: NodeState | None,
    ) -> None:
        self._kinds, self._reads, self._values = kinds, reads, values
        self._layouts, self._columns, self._parts = Numbers(), Numbers(), Numbers()
        self._opened: dict[Frozen, tuple[tuple[Any, ...], ...]] = {}
        self._tables = {} if first is None else self._tables_in(first.past + first.fields)
        # The heads of the frozen values that were found to hold no adopted object.
        self._plain: set[Any] = set()

    def family(self, kind: type[Node]) -> int:
        """Return a number that `kind` shares with the classes of its peers.

        Those have a common base that is the class of some node, or the base of an external node.
        """
        if kind.happysim_external:
            return self._parts[kind.__mro__[1]]
        used = [each for kinds in self._kinds.values() for each in kinds]
        return self._parts[next(each for each in reversed(kind.__mro__) if each in used)]

    def split(self, kind: type[Node], state: NodeState) -> tuple[int, tuple[Frozen, ...]]:
        """Return the number of the layout of `state`, and its values: the fields, then pieces."""
        content = fields = state.past + state.fields
        key: tuple[Any, ...] = (kind,)
        tables, plain, is_external = self._tables, self._plain, kind.happysim_external
        for index, value in enumerate(fields):
            if index in tables:
                content += _entries(value, tables[index])
            elif type(value) is tuple and value and (is_external or value[0] not in plain):
                if is_external or hasattr(value[0], "happysim_parts"):
                    names, held = self._opened.get(value) or self._open(value)
                    key, content = (*key, (index, names)), content + held
                else:
                    plain.add(value[0])
        return self._layouts[key], content

    def layout(self, number: int) -> Layout:
        """Return the layout with a `number` from `split`."""
        kind, *pieces = self._layouts.by_number[number]
        family, opened = self.family(kind), dict(pieces)
        pasts = [f"past {index}" for index in range(self._reads.pasts)]
        names = (*pasts, *kind.happysim_fields)
        durable = (False,) * len(pasts) + kind.happysim_durable
        slots = [slot for slot, kinds in self._kinds.items() if kind in kinds]
        core = {index for slot in slots for index in self._reads.fields[slot]}.union(opened)
        parts: dict[tuple[int, Hashable], list[Source]] = {(family, None): []}
        places = count(len(names))
        for index, name in enumerate(names):
            is_core = index in core or durable[index] or not any(durable) or kind.happysim_external
            found = [((family, None), name, index)]
            if table := self._tables.get(index):
                paths = [f"{name}.{label}" for label in table.labels] or [name]
                own = self._parts[table.keys]
                found = [((own, key), path, next(places)) for key in table.keys for path in paths]
            elif opened.get(index):
                found = [((family, None), f"{name}.{each}", next(places)) for each in opened[index]]
            if name not in kind.happysim_hidden:
                for part, path, place in found:
                    column, sort = self._columns[family, path], self._values.sort(path)
                    parts.setdefault(part, []).append(Source(column, sort, place, bool(is_core)))
        return [(part[0], sorted(columns)) for part, columns in parts.items()]

    def _open(self, value: Any) -> tuple[tuple[Any, ...], ...]:
        """Return the names and the values in an adopted object, or in an external node's dict."""
        pairs = list(attributes(value, self.masks_readings) or ())
        if value[0] is dict and len(value) <= 1 + 2 * _KEYS_MAX:
            pairs = list(zip(value[1::2], value[2::2], strict=True))
        made = self._opened[value] = tuple(zip(*pairs, strict=True)) or ((), ())
        return made

    def _tables_in(self, fields: Sequence[Any]) -> dict[int, _Table]:
        """Return those of the initial `fields` that have an entry for every process, by index.

        Such a list or dict has the same keys as another field, or else it holds records.
        """
        found = {}
        for index, value in enumerate(map(_unwrapped, fields)):
            category = self._values.category(value)
            if category in (DICT, LIST, TUPLE):
                keys = value[-2:0:-2][::-1] if category == DICT else range(len(value) - 1)
                if 2 <= len(keys) <= _KEYS_MAX:
                    is_split = self._values.category(value[-1])
                    found[index] = _Table(keys, labels_of(value[-1][0]) if is_split else ())
        shared = Counter(each.keys for each in found.values())
        return {
            index: _Table(keys, () if shared[keys] > 1 else labels)
            for index, (keys, labels) in found.items()
            if shared[keys] > 1 or labels
        }


def _unwrapped(value: Any) -> Any:
    """Return the frozen plain dict of an `UnorderedDict`, and any other value as it is."""
    return value[1] if type(value) is tuple and value and value[0] is UnorderedDict else value


def _entries(value: Any, table: _Table) -> tuple[Frozen, ...]:
    """Return the entries of `value` at the keys of `table`, or their fields; None if missing."""
    keys, labels = table
    value = _unwrapped(value) if type(value) is tuple else ()
    found: tuple[Any, ...]
    if type(keys) is range:
        found = value[1:]
        if len(found) != len(keys):
            found = (*found, *[None] * len(keys))[: len(keys)]
    elif value[1::2] == keys and len(value) % 2:
        found = value[2::2]
    else:
        found = tuple(map(dict(zip(value[-2:0:-2], value[::-2], strict=False)).get, keys))
    if not labels:
        return found
    width, empty = len(labels) + 1, (None,) * len(labels)
    rows = (each[1:] if type(each) is tuple and len(each) == width else empty for each in found)
    return tuple([each for row in rows for each in row])
