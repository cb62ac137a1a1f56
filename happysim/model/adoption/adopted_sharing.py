"""Detects that an adopted object has kept a mutable value that is also in a field of its node.

Fields are saved one by one, so after the handler the object holds a copy of that value. Its
snapshot records which parts are such copies. A write to one would not reach the field, so it is
rejected. If the node changes the field instead, the copy is updated before the object's next use.

A list's item may have moved, and a field that stores a result may have been assigned again. If such
a value differs from the object's part, no write need have been missed, so a pass is only a sample.
"""

from __future__ import annotations

import re
import sys
import weakref
from collections import deque
from collections.abc import Callable, Container, Iterable, Iterator
from dataclasses import dataclass
from functools import lru_cache
from types import CellType, FrameType, FunctionType
from typing import Any, cast

from happysim.content.freeze import freeze, thaw
from happysim.content.snapshots.snapshot import SharedPart, Snapshot
from happysim.content.snapshots.tree import address_of
from happysim.errors import ProtocolError
from happysim.model.adoption.adopted_outside import PROXY_MODULES
from happysim.model.adoption.cached_methods import cached_method_doubts
from happysim.model.host import Host
from happysim.model.node import Node
from happysim.model.note import MAY_ACCUSE, Note, assumption, doubt, sampled, unexplored
from happysim.model.site import SiteOwner
from happysim.sandbox.cpython import FIELD_ATOMS, attributes_of, stored_attributes
from happysim.sandbox.place_names import ONE_PLACE
from happysim.sandbox.reachable_code import ReachableCode

# The fields that are loaded. `vars` would load all fields of a node that logs its reads.
_loaded_fields = vars(Node)["__dict__"].__get__
_INDEX = re.compile(r"\[\d+\]")
# It precedes the field in the `SharedPart` of a result.
_RESULT = "="
_GONE = object()
_CONTAINERS = (list, set, deque, bytearray, dict)
# The `__hash__` of a class whose instances may change.
_BY_IDENTITY: tuple[Any, ...] = (None, object.__hash__)


@dataclass
class _Copy:
    """A `part` of an adopted object that stands for the value at `path` in the node's `field`.

    `path` is "" if that value is inside another adopted object. `before` is the part's state when
    it was last equal to that value. If it `is_result`, the node has stored a part of the object
    there, and may replace it.
    """

    part: Any
    field: str
    path: str
    before: Snapshot
    is_result: bool = False

    @property
    def place(self) -> tuple[str, str]:
        """The field and the path, as a `SharedPart` has them."""
        return (_RESULT + self.field if self.is_result else self.field), self.path


class Sharing:
    """The values that one adopted object shares with its node, during one handler.

    Args:
        recorded: The shared parts in the object's snapshot.
        source: The argument of `adopt(object)`. It is meant to be copied, so it is not shared.
    """

    def __init__(
        self, recorded: Iterable[SharedPart], source: Any = None, *, interns: bool
    ) -> None:
        self._interns = interns
        self._recorded, self._source = list(recorded), source
        # For a new object: the values that its parts were copied from, by their number.
        self._originals: dict[int, Any] = {}
        self._node: Callable[[], Node | None] = lambda: None
        self._copies: list[_Copy] = []
        # Pairs of a part and its original, which was not in a field when the part was made.
        self._unplaced: list[tuple[Any, Any]] = []
        # The mutable arguments of calls, by address.
        self._received: dict[int, Any] = {}
        # The results that the node has stored where it may replace them, and their places.
        self._results: dict[int, tuple[str, str]] = {}

    @property
    def node(self) -> Node | None:
        """The node that holds the object, if it is known."""
        return self._node()

    @property
    def is_active(self) -> bool:
        """Whether the object shares a value, or has been given one that it may share."""
        is_given = self._received or self._results or self._originals or self._unplaced
        return bool(is_given or self._recorded or self._copies)

    def belongs_to(self, node: Node | None = None) -> None:
        """Set the node that holds the object. The default is the node whose method is running."""
        if node is None and self.node is None:
            node = on_stack(Node)
        if node is not None:
            # A node holds its adopted objects, but a read-only view does not.
            self._node = (lambda: node) if _is_view(node) else weakref.ref(node)

    def _mutable_among(self, arguments: list[Any] | None) -> dict[int, Any]:
        """Return the mutable ones of a call's `arguments` and their parts, by address.

        None stands for arguments that may reach any field, such as a closure over the node.
        """
        if arguments is None:
            self.belongs_to()
            arguments = [value for _, _, value in self._in_fields()]
        return {address_of(each): each for each in arguments if _is_mutable(each)}

    def copied_from(self, parts: list[Any], arguments: list[Any] | None) -> None:
        """Note the `parts` of a new object before it was copied, and its maker's `arguments`."""
        given = self._mutable_among(arguments)
        self._originals = {at: each for at, each in enumerate(parts) if address_of(each) in given}
        if self._originals:
            self.belongs_to()

    def receive(self, arguments: list[Any] | None) -> None:
        """Note the `arguments` of a call, as for `_mutable_among`, which the object may keep."""
        if found := self._mutable_among(arguments):
            self._received |= found
            self.belongs_to()

    def hand_out(self, results: list[Any]) -> None:
        """Note those `results` of the object that the node has stored. They may be its parts."""
        if not (mutable := self._mutable_among(results)):
            return
        self.belongs_to()
        for address, (field, path) in self._places(mutable.values()).items():
            if path == field and field not in _assigned_by(_class_of(self.node), "on_start"):
                self._received[address] = mutable[address]
            elif path:
                self._results[address] = field, path

    def attach(self, made: Any) -> None:
        """Find the shared parts in `made`, the live object."""
        if self._recorded or self._originals:
            parts = parts_of(made, self._interns)
            self._copies = [_copy(parts[number], *place) for number, *place in self._recorded]
            self._unplaced = [(parts[number], each) for number, each in self._originals.items()]
            self._recorded, self._originals = [], {}
            self.belongs_to()
            self._place(is_unused=True)

    def _place(self, is_unused: bool = False) -> None:
        """Start to watch each part of a new object whose original is now in a field.

        Unless the object `is_unused`, the part may have changed, so it is compared to the original.
        """
        places = self._places(each for _, each in self._unplaced)
        self._copies += [
            _Copy(part, *places[address_of(each)], Snapshot.of(part if is_unused else each))
            for part, each in self._unplaced
            if address_of(each) in places
        ]
        self._unplaced = [each for each in self._unplaced if address_of(each[1]) not in places]

    def refresh(self, owner: Any, is_replayed: bool) -> None:
        """Update the copies of whole fields in the adopted object `owner`, before it is used.

        A field that the node assigns somewhere, or a part of a field, may hold another value by
        now, and an object that `is_replayed` changes only by calls. These keep their copy, and the
        verdict says so.
        """
        if self._copies:
            self.belongs_to()
        if not self._copies or (node := self.node) is None:
            return
        for each in self._copies:
            value = _original_of(each, node)
            if value is each.part or (value is not _GONE and Snapshot.of(value) == each.before):
                continue
            if value is _GONE or each.is_result or _INDEX.search(each.path):
                _note(_maybe_stale(type(owner).__name__, each.field), node)
                continue
            if Snapshot.of(each.part) != each.before:
                continue  # `check` decides.
            is_assigned = each.path != each.field or each.field in _assigned_by(_class_of(node))
            is_same = not is_assigned and not is_replayed
            if is_same and _overwrite(each.part, value):
                each.before = Snapshot.of(each.part)
            else:
                _note(_stale_field(type(owner).__name__, each.field), node)

    def check(self, owner: Any, is_final: bool = False) -> None:
        """Raise `ProtocolError` if the adopted object `owner` has made a write that a field misses.

        Until the check `is_final`, a node that assigns the field may still store the new value.
        """
        if not self._copies or (node := self.node) is None:
            return
        for each in self._copies:
            is_assigned = bool(each.path) and each.field in _assigned_by(_class_of(node))
            if (is_assigned or each.is_result) and not is_final:
                continue
            if (now := Snapshot.of(each.part)) == each.before:
                continue
            if each.path:
                held = values_in(getattr(node, each.field, None), each.field)
                stored = next((Snapshot.of(it) for at, it in held if at == each.path), None)
                if stored in (None, now) or (is_assigned and stored != each.before):
                    each.before = now  # The field has the write, or no longer holds this value.
                    continue
            if not each.is_result:
                raise ProtocolError(_lost_write(type(owner).__name__, node, each))
            _note(_maybe_stale(type(owner).__name__, each.field), node)

    def shared(self, owner: Any, parts: list[Any] | None) -> tuple[SharedPart, ...]:
        """Return the shared parts of the adopted object `owner`, after a final `check`.

        `parts` are its parts in the order of its snapshot, or None if it has not been used.
        """
        kept, found = self._originals, self._recorded
        given = self._received.keys() | self._results.keys()
        is_kept = self._copies or self._unplaced or given.intersection(map(address_of, parts or ()))
        if parts is not None and not is_kept:
            return ()
        if parts is not None:
            numbers = {address_of(each): number for number, each in enumerate(parts)}
            self._copies = [each for each in self._copies if address_of(each.part) in numbers]
            self._place()
            self._watch_results(parts)
            self.check(owner, is_final=True)
            found = [(numbers[address_of(each.part)], *each.place) for each in self._copies]
            kept = {numbers[at]: each for at, each in self._received.items() if at in numbers}
        places = self._places(kept.values())
        new = [
            (number, *places[address_of(e)])
            for number, e in kept.items()
            if address_of(e) in places
        ]
        return tuple(sorted({*found, *new}))

    def _watch_results(self, parts: list[Any]) -> None:
        """Watch those `parts` that the node has just stored, in place of the results before."""
        places = set(self._results.values())
        self._copies = [
            each
            for each in self._copies
            if not (each.is_result and (each.field, each.path) in places)
        ]
        watched = {(address_of(each.part), each.path) for each in self._copies}
        for part in parts:
            place = self._results.get(address_of(part))
            if place is not None and (address_of(part), place[1]) not in watched:
                self._copies.append(_Copy(part, *place, Snapshot.of(part), is_result=True))

    def _places(self, values: Iterable[Any]) -> dict[int, tuple[str, str]]:
        """Return the field and path of each outermost one of `values` that the node holds."""
        wanted = set(map(address_of, values))
        found = self._in_fields(wanted) if wanted else ()
        places = [(address_of(it), (field, path)) for field, path, it in found]
        # A place in a plain field wins over one in another adopted object.
        places.sort(key=lambda each: bool(each[1][1]))
        return {at: place for at, place in places if at in wanted}

    def _in_fields(self, closed: Container[int] = ()) -> Iterator[tuple[str, str, Any]]:
        """Yield (field, path, value) for the node's values, except inside the `closed` ones."""
        fields = {} if self.node is None else _loaded_fields(self.node)
        for field, whole in list(fields.items()):
            for path, value in values_in(whole, field, closed, self._source):
                if not hasattr(type(value), "happysim_settled"):
                    yield field, path, value
                elif (other := value._happysim.sharing) is not self and (
                    self._source is None or other._source is not self._source
                ):
                    originals = [*other._originals.values(), *(it for _, it in other._unplaced)]
                    yield from ((field, "", it) for it in (*originals, *value._happysim.parts()))


def _original_of(copy: _Copy, node: Node) -> Any:
    """Return the value at the path of `copy` in `node`, or `_GONE`. Without a path, the copy."""
    whole = getattr(node, copy.field, None)
    if copy.path == copy.field:
        return whole
    if not copy.path:
        return copy.part
    return next((value for at, value in values_in(whole, copy.field) if at == copy.path), _GONE)


def _note(note: Note, node: Node) -> None:
    """Add `note` to the verdict, from a handler of `node` or a property that reads it."""
    if (host := on_stack(Host)) is not None:
        host._site.assumed.add(note)
    elif _is_view(node) and (site := cast("Any", node)._happysim_site) is not None:
        site.assumed.add(note)
    elif (process := on_stack(SiteOwner)) is not None:
        process.site.assumed.add(note)


def _maybe_stale(owner: str, field: str) -> Note:
    return sampled(
        f"an adopted {owner} and the field `{field}` have separate copies of one value, and one "
        "may have missed a write; for a proof, pass or store a copy"
    )


def _stale_field(owner: str, field: str) -> Note:
    text = f"an adopted {owner} kept its copy of the field `{field}` after that had changed"
    answer = "pass the field to each call, or pass a copy if that is intended"
    return doubt(unexplored(text), answer, waiver=f"{ONE_PLACE}{field}")


def note_copied_globals(snapshot: Snapshot) -> None:
    """Have the verdict name each global of which `snapshot` holds a part only as a copy."""
    if snapshot.held is not None and snapshot.held.copied:
        note_copies_from(snapshot.held.copied)


def note_copies_from(names: Iterable[str]) -> None:
    """Give the verdict a doubt, because an adopted object uses copies from the globals `names`."""
    doubts = map(copied_global_doubt, names)
    if (host := on_stack(Host)) is not None:
        host._site.assumed.update(doubts)
    elif (process := on_stack(SiteOwner)) is not None:
        process.site.assumed.update(doubts)


def copied_global_doubt(name: str, subject: str = "") -> Note:
    """Return the doubt about a copy from the global `name`, for the property `subject` or all."""
    text = (
        f"an adopted object used its own copy of an object in `{name}`, so the original missed "
        "its changes, and `is` was false"
    )
    note = unexplored(text, subject=subject, detail=MAY_ACCUSE)
    return doubt(note, "keep that object in one place", waiver=f"{ONE_PLACE}{name}")


def note_left_behind(snapshot: Snapshot) -> None:
    """Have the verdict name the globals and caches that a handler's new adopted object lacks."""
    notes = [*unshared_globals(snapshot), *cached_method_doubts(snapshot)]
    if notes and (host := on_stack(Host)) is not None:
        host._site.assumed.update(notes)


def unshared_globals(snapshot: Snapshot) -> Iterator[Note]:
    """Yield an assumption for each global from which the new object `snapshot` has a copy.

    If the object seems to change that copy, the note has a `waiver`; see `lost_at_restart`.
    """
    parts = snapshot.left_behind
    changed = {part.name for part in parts if part.is_changed and not part.is_of_template}
    differing = {part.name for part in parts if part.is_changed or part.has_identity}
    # A change through a variable or a parameter is not foreseen.
    for name in sorted({part.name for part in parts} - differing):
        yield assumption(f"no adopted object changes its copy of an object in `{name}`")
    for name in sorted(differing):
        brief = f"no other code uses the objects in `{name}` that an adopted object has copied"
        text = f"{brief}; the originals miss its changes, also across a restart"
        waiver = f"{ONE_PLACE}{name}" if name in changed else ""
        yield assumption(text, brief, detail=MAY_ACCUSE, waiver=waiver)


def lost_at_restart(assumed: Iterable[str]) -> Iterator[Note]:
    """Yield a doubt for each changed copy among the `unshared_globals` in `assumed`.

    They concern a node that may restart, because its global may stand for a disk.
    """
    for note in assumed:
        if isinstance(note, Note) and note.waiver.startswith(ONE_PLACE) and not note.is_doubt:
            name = note.waiver.removeprefix(ONE_PLACE)
            text = f"an adopted object changes a copy of an object in `{name}`, which a crash loses"
            answer = "make what must survive durable, or give each object a new one"
            yield doubt(unexplored(text, detail=MAY_ACCUSE), answer, waiver=note.waiver)


def parts_of(value: Any, interns: bool) -> list[Any]:
    """Return the objects in `value` that have an identity, in the order of its snapshot."""
    parts: list[Any] = []
    Snapshot.of(value, is_own=True, parts=parts, interns=interns)
    return parts


def _copy(part: Any, field: str, path: str) -> _Copy:
    is_result = field.startswith(_RESULT)
    return _Copy(part, field.removeprefix(_RESULT), path, Snapshot.of(part), is_result)


def _is_mutable(value: Any) -> bool:
    kind = type(value)
    is_frozen = getattr(getattr(kind, "__dataclass_params__", None), "frozen", False)
    return not (is_frozen or kind in (FunctionType, CellType) or kind.__hash__ not in _BY_IDENTITY)


def values_in(
    value: Any, path: str, closed: Container[int] = (), skipped: Any = None
) -> Iterator[tuple[str, Any]]:
    """Yield the path and value of `value` and its parts, except atoms and `skipped`.

    It does not look inside adopted objects, or the values whose addresses are `closed`.
    """
    waiting, seen = [(path, value)], set[int]()
    while waiting:
        path, value = waiting.pop()
        kind = type(value)
        if kind in FIELD_ATOMS or value is skipped or address_of(value) in seen:
            continue
        seen.add(address_of(value))
        yield path, value
        if address_of(value) in closed or hasattr(kind, "happysim_settled"):
            continue
        if issubclass(kind, dict | list | tuple | deque):
            items = value.items() if issubclass(kind, dict) else enumerate(value)
            waiting += [(f"{path}[{at!r}]", it) for at, it in items if type(it) not in FIELD_ATOMS]
        elif hasattr(kind, "__dataclass_fields__") or hasattr(kind, "__freeze__"):
            waiting += [(f"{path}.{name}", it) for name, it in attributes_of(value).items()]


def _overwrite(part: Any, value: Any) -> bool:
    """Make `part` equal to `value` in place, and return whether that was possible."""
    new = thaw(freeze(value))
    if type(new) is not type(part):
        return False
    if isinstance(part, _CONTAINERS):
        target: Any = part
        target.clear()
        (target.update if isinstance(part, dict | set) else target.extend)(new)
    else:
        for name, held in attributes_of(new).items():
            object.__setattr__(part, name, held)
    return True


@lru_cache(maxsize=256)
def _assigned_by(kind: type[Node], skipped: str = "") -> frozenset[str]:
    """Return the attributes that the methods of the node class `kind` and their helpers assign.

    The method with the name `skipped` does not count.
    """
    members = {name: each for base in kind.__mro__[-2::-1] for name, each in vars(base).items()}
    members.pop(skipped, None)
    roots = [each for name, each in members.items() if not name.startswith("__")]
    # A library's own `self.log = ...` says nothing about the node's field `log`.
    functions = {each for each in roots if type(each) is FunctionType}
    functions |= {f for f in ReachableCode(roots).functions if _is_of_node(f, kind)}
    return frozenset().union(*(stored_attributes(function.__code__) for function in functions))


def _is_of_node(function: FunctionType, kind: type) -> bool:
    """Return whether `function` is a method of `kind` or a base, or belongs to no class.

    A constructor does not count, because it runs before any handler.
    """
    owner = function.__qualname__.rpartition(".")[0].rpartition(".")[2]
    if function.__name__ in ("__init__", "__post_init__"):
        return False
    return owner in ("", "<locals>") or any(base.__name__ == owner for base in kind.__mro__)


def _class_of(node: Node | None) -> Any:
    """Return the class of `node` as the user wrote it, also for a view or a tracked node."""
    return node.__class__


def _is_view(value: Any) -> bool:
    return hasattr(type(value), "happysim_is_view")


def on_stack(kind: type) -> Any:
    """Return the innermost `kind` that is a running function's first or second argument.

    Handlers get their node and their host there, so steps that share nothing pay nothing.
    """
    frame: FrameType | None = sys._getframe(2)
    while frame is not None:
        is_ours = frame.f_globals.get("__name__") in PROXY_MODULES
        if not is_ours:
            for name in frame.f_code.co_varnames[: min(frame.f_code.co_argcount, 2)]:
                value = frame.f_locals.get(name)
                if issubclass(type(value), kind) and not _is_view(value):
                    return value
        frame = frame.f_back
    return None


def _lost_write(owner: str, node: Node, copy: _Copy) -> str:
    where = f"{node.__class__.__name__}.{copy.path or copy.field}"
    if not copy.path:
        return (
            f"an adopted {owner} changed a value that it shares with the adopted object in "
            f"{where}, but each holds its own copy; adopt one object that holds both, or give "
            "each a copy"
        )
    return (
        f"an adopted {owner} changed the value that it shares with {where}, but it holds a "
        f"copy, so the write would not reach the field; share no value, and after each call store "
        f"its data with `self.{copy.field} = ...`, or keep the data in the adopted object alone "
        "(in a `durable` field, if it must survive a crash)"
    )
