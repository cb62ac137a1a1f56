"""Splits a local state into the processes and fields of its protocol, in any style of model.

A *part* is one process of the protocol, and a *column* is one of its fields. A plain node is one
part. Two types of field are split into *pieces*, each of which is a column:

- An *opened* field holds an adopted object, or the view or disk of an external node. Its pieces are
  the attributes or the keys.
- A *table* is a list or dict with an entry for each process, in a model that is all in one node.
  Each of its keys is a part, and the node's other fields are one more.

`Columns.split` runs for every new local state, so it returns only a flat tuple of values.
`Columns.layout` runs once for all states with the same pieces, and gives each column's position in
that tuple. Both rely on this order: first every field, whole, and then the pieces of the split
fields, field by field. History variables count as the first fields. For example::

    fields      term=[1, 2], elections=9, role=["x", "y"]
    values      [1, 2], 9, ["x", "y"], 1, 2, "x", "y"
    positions   the node: elections 1;  process 0: term 3, role 5;  process 1: term 4, role 6

All values are frozen: a list is `(list, *items)`, a record is `(its class, *fields)`, and a dict is
`(dict, key, value, key, value, ...)`. See `content/freeze.py`.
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
from happysim.search.guided.values import (
    ATOM,
    DICT,
    LIST,
    TUPLE,
    Numbers,
    Values,
    items_of,
    labels_of,
)
from happysim.step.local_step import NodeState

# A list or a dict with more keys than this stays one column.
_KEYS_MAX = 16


class Source(NamedTuple):
    """A column, and where its value is. The native kernel reads these fields in this order.

    Attributes:
        number: Identifies the column. It is the same in all peers.
        sort: Integers are compared only with those of the same sort; see `values.Shape`.
        position: The index of its value in the values from `Columns.split`.
        is_core: True if its field is durable, opened or read by a property, or if the node is
            external or has no durable field.
    """

    number: int
    sort: int
    position: int
    is_core: bool


# For each part: the number of its kind, and its sorted columns. Parts of one kind are peers.
Layout = list[tuple[int, list[Source]]]


class _Part(NamedTuple):
    """Identifies a part of a node: the process with this `key` in tables, or the node itself."""

    kind: int
    key: Hashable = None


class _Table(NamedTuple):
    """A field with an entry for each process. `keys` is a range for a list.

    If there are `labels`, each entry is a record with those fields, and each of them is a piece.
    """

    keys: Sequence[Any]
    labels: tuple[str, ...]


class _Opened(NamedTuple):
    """The pieces of an opened field. It has none if it cannot be split."""

    names: tuple[Any, ...]
    values: tuple[Frozen, ...]


class Columns:
    """Splits the local states of nodes. `classes` has the classes that each node can have, by slot.

    `first` is the initial state of the only node, if the model is in one node.
    """

    masks_readings = False  # See `attributes`.

    def __init__(
        self,
        classes: dict[int, list[type[Node]]],
        reads: Reads,
        values: Values,
        first: NodeState | None,
    ) -> None:
        self._classes = classes
        self._reads = reads
        self._values = values
        # A layout's key is a node's class, with the index and the pieces' names of opened fields.
        self._layout_numbers = Numbers()
        self._column_numbers = Numbers()
        # The key of a kind of part is the base class of some nodes, or the keys of some tables.
        self._kind_numbers = Numbers()
        self._opened: dict[Frozen, _Opened] = {}
        self._tables = {} if first is None else self._tables_in(first.past + first.fields)
        # The classes of frozen values that are known not to be adopted objects.
        self._plain_classes: set[Any] = set()

    def family(self, node_class: type[Node]) -> int:
        """Return the kind of part that `node_class` shares with the classes of its peers.

        Those have a common base that is the class of some node, or the base of an external node.
        """
        if node_class.happysim_external:
            return self._kind_numbers[node_class.__mro__[1]]
        in_use = [used for classes in self._classes.values() for used in classes]
        oldest_base = next(base for base in reversed(node_class.__mro__) if base in in_use)
        return self._kind_numbers[oldest_base]

    def split(self, node_class: type[Node], state: NodeState) -> tuple[int, tuple[Frozen, ...]]:
        """Return the number of the layout of `state`, and its values: the fields, then pieces."""
        values = fields = state.past + state.fields
        opened_names: tuple[tuple[int, tuple[Any, ...]], ...] = ()
        tables, plain_classes = self._tables, self._plain_classes
        is_external = node_class.happysim_external
        for index, field in enumerate(fields):
            if index in tables:
                values += _table_pieces(field, tables[index])
            elif type(field) is tuple and field and (is_external or field[0] not in plain_classes):
                if is_external or hasattr(field[0], "happysim_parts"):
                    opened = self._opened.get(field) or self._open(field)
                    opened_names += ((index, opened.names),)
                    values += opened.values
                else:
                    plain_classes.add(field[0])
        return self._layout_numbers[node_class, opened_names], values

    def layout(self, number: int) -> Layout:
        """Return the layout with a `number` from `split`."""
        node_class, opened_names = self._layout_numbers.by_number[number]
        opened = dict(opened_names)
        node = _Part(self.family(node_class))
        pasts = [f"past {index}" for index in range(self._reads.pasts)]
        names = (*pasts, *node_class.happysim_fields)
        piece_positions = count(len(names))
        parts: dict[_Part, list[Source]] = {node: []}
        for index, name in enumerate(names):
            if index in self._tables:
                pieces = self._table_columns(name, self._tables[index])
            else:
                pieces = [(node, f"{name}.{piece}") for piece in opened.get(index, ())]
            # The pieces of a hidden field take up positions too, because `split` includes them.
            columns = [(part, path, next(piece_positions)) for part, path in pieces]
            if name in node_class.happysim_hidden:
                continue
            if not pieces:
                columns = [(node, name, index)]
            is_core = index in opened or self._is_core(node_class, index)
            for part, path, position in columns:
                column = self._column_numbers[node.kind, path]
                source = Source(column, self._values.sort(path), position, is_core)
                parts.setdefault(part, []).append(source)
        return [(part.kind, sorted(sources)) for part, sources in parts.items()]

    def _table_columns(self, name: str, table: _Table) -> list[tuple[_Part, str]]:
        """Return the part and path of each piece of a table, in the order of `_table_pieces`."""
        kind = self._kind_numbers[table.keys]
        paths = [f"{name}.{label}" for label in table.labels] or [name]
        return [(_Part(kind, key), path) for key in table.keys for path in paths]

    def _is_core(self, node_class: type[Node], index: int) -> bool:
        """Return `Source.is_core` for the field at `index`, if that is not opened."""
        is_durable = (False,) * self._reads.pasts + node_class.happysim_durable
        if is_durable[index] or not any(is_durable) or node_class.happysim_external:
            return True
        slots = [slot for slot, classes in self._classes.items() if node_class in classes]
        return any(index in self._reads.fields[slot] for slot in slots)

    def _open(self, field: Any) -> _Opened:
        """Split an adopted object or an external node's dict, and cache the result."""
        pieces = list(attributes(field, self.masks_readings) or ())
        if field[0] is dict and len(field) <= 1 + 2 * _KEYS_MAX:
            pieces = list(items_of(field))
        names, values = zip(*pieces, strict=True) if pieces else ((), ())
        opened = self._opened[field] = _Opened(names, values)
        return opened

    def _tables_in(self, fields: Sequence[Any]) -> dict[int, _Table]:
        """Return the tables among the initial `fields`, by index.

        A list or dict counts as one if another field has the same keys, or if it holds records.
        """
        candidates: dict[int, _Table] = {}
        for index, field in enumerate(map(_unwrapped, fields)):
            keys = self._keys_of(field)
            if 2 <= len(keys) <= _KEYS_MAX:
                last_entry = field[-1]
                is_atom = self._values.category(last_entry) == ATOM
                candidates[index] = _Table(keys, () if is_atom else labels_of(last_entry[0]))
        fields_with_keys = Counter(table.keys for table in candidates.values())
        tables = {}
        for index, table in candidates.items():
            if fields_with_keys[table.keys] > 1:
                tables[index] = _Table(table.keys, labels=())
            elif table.labels:
                tables[index] = table
        return tables

    def _keys_of(self, field: Any) -> Sequence[Any]:
        """Return the keys of a frozen dict or the indexes of a sequence. Others have none."""
        category = self._values.category(field)
        if category == DICT:
            return tuple(key for key, _ in items_of(field))
        if category in (LIST, TUPLE):
            return range(len(field) - 1)
        return ()


def _unwrapped(value: Any) -> Any:
    """Return the frozen plain dict of an `UnorderedDict`, and any other value as it is."""
    return value[1] if type(value) is tuple and value and value[0] is UnorderedDict else value


def _table_pieces(field: Any, table: _Table) -> tuple[Frozen, ...]:
    """Return the entry of `field` for each key of `table`, or each of the entry's own fields.

    The field may have changed in any way since the initial state, but the number of pieces must
    not. So a missing piece is None, and an entry at another key is left out.
    """
    keys, labels = table
    field = _unwrapped(field) if type(field) is tuple else ()
    entries: tuple[Any, ...]
    if type(keys) is range:
        entries = field[1:]
        if len(entries) != len(keys):
            padded = entries + (None,) * len(keys)
            entries = padded[: len(keys)]
    elif field[1::2] == keys and len(field) == 1 + 2 * len(keys):
        # The usual case needs no lookup: a dict that still has the same keys in the same order.
        entries = field[2::2]
    else:
        entries = tuple(map(dict(items_of(field)).get, keys))
    if not labels:
        return entries
    record_length = 1 + len(labels)
    pieces: tuple[Frozen, ...] = ()
    for entry in entries:
        is_record = type(entry) is tuple and len(entry) == record_length
        pieces += entry[1:] if is_record else (None,) * len(labels)
    return pieces
