"""Encodes messages and durable fields as JSON, such as `["module:Vote", 3]`.

The names of the fields travel beside the values, once for each class (`schema_migration.py`).

Decoding only builds data. It accepts standard value classes, and plain data classes that are
already imported. In snapshots of arbitrary objects, such as adopted ones, it accepts only the
classes that were passed to `spawn`.
"""

from __future__ import annotations

import base64
import copyreg
import dataclasses
import enum
import logging
import sys
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Iterable
from functools import cache
from typing import Any

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.content.names import Name
from happysim.content.snapshots import restoring, tree
from happysim.content.snapshots.snapshot import Snapshot
from happysim.content.snapshots.tree import Constant, Tree
from happysim.content.standard_values import FORMS, standard_class, standard_name
from happysim.model.waiting.calls import ErrorClass
from happysim.model.waiting.methods import RemoteMember
from happysim.real.errors import SpawnError
from happysim.real.schema_migration import Layouts, Renamed, layout_of, rearranged

_BUILT_IN: tuple[type, ...] = (
    *(bool, int, float, str, bytes, bytearray, tuple, list, dict, set, frozenset),
    *(deque, defaultdict, OrderedDict, Counter),
)
_AS_IS = frozenset({type(None), int, str})
_MAKERS = (restoring.lock, vars(copyreg)["__newobj__"])
_TAGS_OF_DATA = {
    *(tree.AGAIN, tree.BOOL, tree.FLOAT, tree.TUPLE, tree.FROZENSET, tree.LIST, tree.DICT),
    *(tree.SET, tree.INSTANCE, tree.REDUCED),
}


class Encoding:
    """Converts messages and fields, in their frozen (immutable) form, to and from JSON data.

    The `messages` classes are accepted even if they cannot be found by module and name. `classes`
    are the only user classes that a snapshot of an arbitrary object may contain. An answer may have
    an exception of one of the classes `errors`, or of an imported subclass.
    """

    def __init__(
        self,
        messages: Iterable[type] = (),
        classes: Iterable[type] = (),
        renamed: Renamed | None = None,
        errors: Iterable[type[Exception]] = (),
    ) -> None:
        self._errors = tuple(errors)
        self.renamed = dict(renamed or {})
        self._names: dict[type, str] = {}
        # The globals that a warning has named.
        self._copied_globals: set[str] = set()
        self._plain = {_name(each): each for each in (*_BUILT_IN, *messages)}
        self._listed: dict[str, Any] = {
            _name(each): each for each in (*_BUILT_IN, *_MAKERS, *classes)
        }

    def written(self, frozen: Any, layouts: Layouts | None = None) -> Any:
        """Encode `frozen` for `json.dumps`, adding the field names of its classes to `layouts`.

        Raises `SpawnError` if it holds an object whose class `read` would reject.
        """
        if type(frozen) is tuple:
            kind = frozen[0]
            if kind is Name:
                return frozen[1]
            name = self._names.get(kind) or self._note(kind)
            if layouts is not None and (layout := layout_of(kind)) is not None:
                layouts[name] = layout
            parts = frozen[1:]
            if _is_flag(kind):
                return [name, {"flags": _flag_names(kind, parts[0])}]
            return [name, *[x if type(x) in _AS_IS else self.written(x, layouts) for x in parts]]
        if type(frozen) is bytes:
            return {"bytes": base64.b64encode(frozen).decode()}
        if type(frozen) is Snapshot:
            self._warn_of_copies(frozen)
            return {"object": self._encode_tree(frozen.tree)}
        if type(frozen) is ErrorClass:
            return {"error": _name(frozen.kind)}
        return {"class": self._note(frozen)} if isinstance(frozen, type) else frozen

    def _warn_of_copies(self, snapshot: Snapshot) -> None:
        """Log each global whose objects keep their identity in `snapshot`, but not in JSON."""
        if snapshot.held is None:
            return
        for name in snapshot.held.compared_by_identity():
            if name not in self._copied_globals:
                self._copied_globals.add(name)
                logging.getLogger("happysim").warning(
                    "a sent or durable object holds an object from `%s`, which will be read back "
                    "as an unequal copy, unlike in a check; use an enum, or a class with __eq__",
                    name,
                )

    def _note(self, kind: type) -> str:
        name = standard_name(kind)
        if not name:
            name = _name(kind)
            self._plain[name] = kind
        self._names[kind] = name
        return name

    def _encode_tree(self, part: Tree) -> Any:
        if type(part) is tuple:
            if part[0] not in _TAGS_OF_DATA:
                raise SpawnError(
                    f"a sent or durable object holds something other than data ({part[0]}); "
                    "send or store its data instead"
                )
            return list(map(self._encode_tree, part))
        if type(part) is not Constant:
            return self.written(part)
        if isinstance(part.value, enum.Enum):
            return {"member": self.written(freeze(part.value))}
        for name, listed in self._listed.items():
            if listed is part.value:
                return {"constant": name}
        raise SpawnError(
            f"a sent or durable object holds {part.name}, which could not be read back; "
            f"if that is a class, write spawn(..., classes=[{part.name}])"
        )

    def read(self, data: Any, layouts: Layouts | None = None) -> Frozen:
        """Decode the JSON `data` to a frozen value. Raises `ValueError` if it is invalid.

        `layouts` has the field names that each class had when `data` was written.
        """
        match data:
            case None | int() | str():
                return data
            case ["bytearray", {"bytes": str(text)}]:
                return bytearray, base64.b64decode(text, validate=True)
            case [str(name), {"flags": [int(bits), *names]}] if _is_flag(self._class(name)):
                flag: Any = self._class(name)
                for each in names:
                    _check_member(flag, [str(each)])
                    bits |= flag[str(each)].value
                return flag, bits
            case [str(name), *rest] if name != "bytearray":
                kind = self._class(name)
                parts = [x if type(x) in _AS_IS else self.read(x, layouts) for x in rest]
                _check_member(kind, parts)
                layout = layouts.get(name) if layouts else None
                return kind, *rearranged(kind, layout, parts, self.renamed)
            case {"bytes": str(text)}:
                return base64.b64decode(text, validate=True)
            case {"class": str(name)}:
                return self._class(name)
            case {"error": str(name)}:
                return ErrorClass(self._error_class(name))
            case {"object": root}:
                return Snapshot(self._decode_tree(root))
        raise ValueError(f"{data!r:.60} is not a value")

    def _decode_tree(self, data: Any) -> Tree:
        match data:
            case [str(tag), *rest] if tag in _TAGS_OF_DATA:
                return tag, *map(self._decode_tree, rest)
            case {"constant": str(name)} if name in self._listed:
                return Constant(self._listed[name], self._listed[name].__name__)
            case {"constant": name}:
                raise ValueError(f"{name!r:.80} is not among spawn(..., classes=[...])")
            case {"member": member}:
                return Snapshot.of(thaw(self.read(member))).tree
            case None | int() | str() | {"bytes": str()}:
                return self.read(data)
        raise ValueError(f"{data!r:.60} is not part of an object")

    def fields_of(self, name: str) -> tuple[str, ...] | None:
        """Return the current field names of the class stored as `name`; None if it is gone."""
        try:
            return layout_of(self._class(name))
        except ValueError:
            return None  # `read` reports it if an instance is left

    def _error_class(self, name: str) -> type[Exception]:
        kinds = list(self._errors)
        for kind in kinds:
            if _name(kind) == name:
                return kind
            kinds += type.__subclasses__(kind)
        raise ValueError(f"{name!r:.80} is not an exception that a remote method declares")

    def _class(self, name: str) -> type:
        if name in self._plain:
            return self._plain[name]
        if name in FORMS:
            return standard_class(name)
        module, _, path = name.partition(":")
        found: Any = sys.modules.get(module)
        for part in path.split("."):
            found = getattr(found, "__dict__", {}).get(part)
        if isinstance(found, RemoteMember):
            found = vars(found)["request"]
        if not isinstance(found, type) or not _is_plain(found):
            raise ValueError(
                f"{name!r:.80} is not a dataclass, named tuple or enum that this process has "
                "imported; import its module, or keep the old name as an alias if the class moved"
            )
        self._plain[name] = found
        return found


@cache
def _is_flag(kind: type) -> bool:
    return issubclass(kind, enum.Flag) and not hasattr(kind, "__freeze__")


def _flag_names(kind: Any, bits: int) -> list[int | str]:
    """Split the `Flag` value `bits` into its unnamed bits, followed by its member names."""
    names = []
    # Single bits come first, because a name such as ALL may gain members.
    for name, member in sorted(kind.__members__.items(), key=lambda x: x[1].value.bit_count()):
        if member.value > 0 and bits & member.value == member.value:
            names.append(name)
            bits &= ~member.value
    return [bits, *names]


def _check_member(kind: type, parts: list[Frozen]) -> None:
    match parts:
        case [str(name)] if issubclass(kind, enum.Enum) and name not in kind.__members__:
            raise ValueError(
                f"it holds {kind.__name__}.{name}, but that enum has no such member. Put it back, "
                f"or keep it as an alias below the new name: {name} = NEW_NAME"
            )


def _name(kind: Any) -> str:
    return str(kind.__name__) if kind in _BUILT_IN else f"{kind.__module__}:{kind.__qualname__}"


def _is_plain(kind: type) -> bool:
    is_record = dataclasses.is_dataclass(kind) and not hasattr(kind, "__del__")
    is_named_tuple = issubclass(kind, tuple) and hasattr(kind, "_fields")
    return is_record or is_named_tuple or issubclass(kind, enum.Enum) or hasattr(kind, "__thaw__")
