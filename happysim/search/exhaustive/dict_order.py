"""Finds local states that differ only in the insertion order of a dict."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Any

from happysim.content.freeze import Frozen
from happysim.model.node import Node, own_fields
from happysim.model.note import Note, NoteKind
from happysim.step.local_step import NEW, NodeState
from happysim.step.process import NodeProcess
from happysim.worlds.tables.tables import Tables

# The first local states of each node are compared. Too few of them are not worth a hint.
_STATES_MIN, _STATES_MAX = 200, 2_000
# The hint is given if ignoring the order divides their number by at least this.
_FACTOR = 2
# Where the items of a frozen dict begin. The order of an `OrderedDict` is meant to matter.
_ITEMS_AT = {dict: 1, Counter: 1, defaultdict: 2}


def dict_order_hint(tables: Tables) -> Note | None:
    """Return a hint if many of the local states seen so far differ only in a dict's order."""
    for slot, process in enumerate(tables.processes):
        if isinstance(process, NodeProcess) and len(tables.states[slot]) >= _STATES_MIN:
            states = [each for each in tables.states_seen(slot, _STATES_MAX) if _is_compared(each)]
            if hint := _hint(process, states):
                return hint
    return None


def _is_compared(state: NodeState) -> bool:
    """Return whether the node has started in `state`, and has not been upgraded."""
    return state.status != NEW and not state.version


def _hint(process: NodeProcess, states: Sequence[NodeState]) -> Note | None:
    forms = dict(_reordered_fields(states))
    if not forms:
        return None

    def merged(state: NodeState) -> NodeState:
        fields = (forms[at][each] if at in forms else each for at, each in enumerate(state.fields))
        return state._replace(fields=tuple(fields))

    count = len({*map(merged, states)})
    if count * _FACTOR > len(states):
        return None
    kind = process.kind
    fields = tuple(_title(kind, kind.happysim_fields[at]) for at in forms)
    text = (
        f"{len(states):,} states of {process.name} are only {count:,} without the insertion order "
        f"of a dict in {' and '.join(fields)}; if that order is irrelevant, use "
        "happysim.specifications.UnorderedDict"
    )
    return Note(NoteKind.HINT, text, "dict order multiplies states", detail=fields)


def _title(kind: type[Node], field: str) -> str:
    if field in own_fields(kind):
        return f"{kind.__name__}.{field}"
    return f"the locals of {kind.__name__}"


def _reordered_fields(states: Sequence[NodeState]) -> Iterator[tuple[int, dict[Frozen, Any]]]:
    """Yield the index of each field that has two values which differ only in a dict's order.

    With it comes a map from each of its values in `states` to a form that ignores the order.
    """
    for at in range(len(states[0].fields)):
        if any(_holds_dict(each.fields[at]) for each in states[:: -len(states) // 16]):
            forms = {value: _unordered(value) for value in {each.fields[at] for each in states}}
            if len({*forms.values()}) < len(forms):
                yield at, forms


def _holds_dict(frozen: Any) -> bool:
    if type(frozen) is not tuple or not frozen or hasattr(frozen[0], "__thaw__"):
        return False
    return frozen[0] in _ITEMS_AT or any(map(_holds_dict, frozen))


def _unordered(frozen: Any) -> Any:
    if not _holds_dict(frozen):
        return frozen
    parts = tuple(map(_unordered, frozen))
    at = _ITEMS_AT.get(frozen[0])
    if at is None:
        return parts
    return *parts[:at], frozenset(zip(parts[at::2], parts[at + 1 :: 2], strict=True))
