"""`Snapshot`: an immutable, hashable copy of the state of an arbitrary object."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from functools import cached_property, lru_cache
from typing import Any

from happysim.content.describe import describe, digest
from happysim.content.freeze import Frozen, element_text, freeze_as_atom
from happysim.content.snapshots.aliases import Aliases, AliasRestorer, with_aliases
from happysim.content.snapshots.displayed_text import DisplayedTexts
from happysim.content.snapshots.global_objects import Way, position_of
from happysim.content.snapshots.held_globals import Division, HeldGlobals
from happysim.content.snapshots.identity_use import identity_use
from happysim.content.snapshots.interning import Format
from happysim.content.snapshots.left_behind import LeftBehind
from happysim.content.snapshots.restoring import restored
from happysim.content.snapshots.shortest_paths import ObjectGraph
from happysim.content.snapshots.text import Texts
from happysim.content.snapshots.tree import FUNCTION, OPAQUE, Tree, constants_in
from happysim.content.snapshots.tree_builder import ExternalResource, built
from happysim.content.stable_set import set_ordering
from happysim.errors import FreezeError
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.panics import exception_or_panic

# A longer text is shown as its beginning and a digest.
_TEXT_MAX, _BEGINNING = 240, 60
# The states whose texts are cached. Saving and drawing a run each go over its states several times.
_STATES_OF_RUN = 256
# A part that is a copy of a value in a node's field: its number, the field, and the value's path.
SharedPart = tuple[int, str, str]


class Snapshot:
    """The state of an object at one moment. Snapshots are immutable and compared by value.

    If a part cannot be copied, `uncopied` names its class and `history` records how the object was
    produced. If that part cannot even be inspected (`is_opaque`), snapshots with different
    histories are unequal. `shared` lists the parts that an adopted object shares with its node.
    `aliases` is None, unless the code of an adopted object depends on the identity of its values.
    `held` is None, unless a global leads to one of its parts.

    `left_behind` has the mutable global objects of which an adopted object got copies when it was
    made. It is neither compared nor pickled, because its notes are taken at that time. The same
    goes for `tokens`, the number of its constructor's random draws that were ids such as UUIDs, and
    for `notes`, which say what its constructor has seen that differs between processes.
    """

    left_behind: tuple[LeftBehind, ...] = ()
    tokens = 0
    notes: frozenset[str] = frozenset()

    def __init__(
        self,
        tree: Tree,
        uncopied: str = "",
        is_opaque: bool = False,
        history: Hashable = None,
        shared: tuple[SharedPart, ...] = (),
        aliases: Aliases | None = None,
        held: HeldGlobals | None = None,
    ) -> None:
        self.tree, self.uncopied, self.is_opaque = tree, uncopied, is_opaque
        self.history: Any = history if uncopied else None
        self.shared = shared
        self.aliases = aliases
        self.held = held
        self._key = tree, history if is_opaque else None, shared, aliases, held
        self._hash = hash(self._key)

    @classmethod
    def of(  # noqa: PLR0913 - each keyword is one fact about the value
        cls,
        value: Any,
        history: Hashable = None,
        *,
        is_own: bool = False,
        leaves: tuple[type, ...] = (),
        parts: list[Any] | None = None,
        interns: bool = True,
        way: Way | None = None,
        owner: Any = None,
    ) -> Snapshot:
        """Take a snapshot of `value`. With `is_own`, it is copied even if it has a global name.

        `history` records how `value` was produced, in case a part cannot be copied. `leaves` are
        immutable classes that compare by value; copies share their instances. The objects that have
        a number in the tree are appended to `parts`, in order. Raises `FreezeError` if `value`
        holds an external resource, such as a socket.

        Unless it `interns`, code other than that of `value` depends on the identity of its parts.

        An object whose own code goes on running has a `way`: the last in which that code can look
        up a global (see `held_globals.py`). If any code depends on identity, a copy of such an
        object also shares tuples as `value` does. If `value` is a message or the durable part of
        an object, its `owner` is the class of that object, or the function that is creating it.
        """
        name = type(value).__name__
        own = value if is_own else None
        try:
            tree, walk = built(own, leaves, value, interns)
        except ExternalResource as refused:
            raise FreezeError(
                f"{name}{refused.path} holds a {refused.kind.__name__}, which cannot be part of "
                f"a state; {refused.advice}"
            ) from None
        except RecursionError:
            raise FreezeError(f"{name} is nested too deeply; use a flatter structure") from None
        if parts is not None:
            parts += walk.numbered()
        uses_is = not interns
        if interns and owner is not None:
            uses_is = identity_use(*walk.definitions(), owner).depends
        elif interns and way is not None:
            uses_is = walk.identity_use().depends
        aliases: Aliases | None = () if uses_is and way is not None else None
        if walk.uncopied:  # The replay of its calls restores the aliases and the globals.
            uncopied = walk.uncopied[0][1].__name__
            is_opaque = any(tag == OPAQUE for tag, _ in walk.uncopied)
            return cls(tree, uncopied, is_opaque, history, aliases=aliases)

        division = Division(walk, own if owner is None else None, way, uses_is, owner)
        if aliases is not None:
            tree, aliases = with_aliases(value, tree, walk, division.tuples)
        shorter = tree
        if division.shared:
            originals = [original.value for original in division.shared]
            shorter, walk = built(own, leaves, value, interns and aliases is None, originals)
            if aliases is not None:
                shorter, aliases = with_aliases(value, shorter, walk, division.tuples)
        return cls(tree, aliases=aliases, held=division.held(shorter))

    @property
    def interns(self) -> bool:
        """The argument of `of` for the later states of this object."""
        return self.aliases is None

    def sharing(self, shared: tuple[SharedPart, ...]) -> Snapshot:
        """Return the same state with the `shared` parts."""
        if shared == self.shared:
            return self
        made = Snapshot(*self._arguments(shared))
        made.left_behind = self.left_behind
        return made

    def _arguments(self, shared: tuple[SharedPart, ...]) -> tuple[Any, ...]:
        identities = self.aliases, self.held
        return self.tree, self.uncopied, self.is_opaque, self.history, shared, *identities

    def has_content_of(self, other: Snapshot) -> bool:
        """Return whether `other` is equal, apart from which of its parts are globals."""
        if self.held or other.held:
            return bool(self.tree == other.tree)
        return self == other

    def copy(self) -> Any:
        """Return a new object with this state. Raises `FreezeError` if a class prevents that."""
        walk = AliasRestorer(self.aliases) if self.aliases else None
        tree = self.held.tree if self.held else self.tree
        originals = self.held.unchanged() if self.held else ()
        try:
            return sandboxed(None, restored, tree, walk, originals)
        except exception_or_panic() as error:
            raise FreezeError(
                f"cannot copy {self!r:.60}: {error!r}; a subclass of a class written in C needs a "
                "working __reduce__"
            ) from error

    def __eq__(self, other: object) -> bool:
        return type(other) is Snapshot and self._key == other._key

    def __hash__(self) -> int:
        return self._hash

    def __reduce__(self) -> tuple[Any, ...]:
        return Snapshot, self._arguments(self.shared)

    def __repr__(self) -> str:
        return "".join(self._written() if Format.is_legacy else self._text)

    @cached_property
    def _text(self) -> tuple[str, str]:
        return self._written()

    def _written(self) -> tuple[str, str]:
        """Return the text for traces, and the digest that follows it if it is only a beginning."""
        text = Texts(self.tree).whole
        if len(text) <= _TEXT_MAX and not self.is_opaque:
            return text, ""
        # Do not cut inside a string literal.
        beginning = text[:_BEGINNING].partition('"')[0].partition("\\")[0]
        beginning = beginning.rpartition("'")[0] if beginning.count("'") % 2 else beginning
        return beginning, f"... #{digest(text + ascii(self._key[1]))[:16]}"

    def displayed(self, room: int) -> str:
        """Return the text for people. Of a long one, that is `room` characters and the digest."""
        if self.is_opaque:
            return repr(self)
        whole, (saved, rest) = _displayed_texts(self).whole, self._text
        if len(whole) <= max(room, _TEXT_MAX):
            return whole
        return whole[:room] + rest if rest else saved


def snapshots_in(frozen: Frozen) -> Iterator[Snapshot]:
    """Yield the snapshots in `frozen`, at any depth."""
    if type(frozen) is Snapshot:
        yield frozen
    elif type(frozen) is tuple:
        for part in frozen:
            yield from snapshots_in(part)


def are_equal_but_for_copying(one: Frozen, other: Frozen) -> bool:
    """Return whether two frozen values are equal, although a snapshot may have been restored.

    A function without a closure has None for its cells, and its copy an empty tuple.
    """
    return one == other or _without_empty_cells(one) == _without_empty_cells(other)


def _without_empty_cells(part: Any) -> object:
    if type(part) is Snapshot:
        return _without_empty_cells(part.tree)
    if not issubclass(type(part), tuple):
        return part
    if part[:1] == (FUNCTION,) and type(part[3]) is tuple and not part[3][2:]:
        part = *part[:3], None, *part[4:]
    return tuple(map(_without_empty_cells, part))


def displayed(text: str, frozen: Frozen, room: int = _BEGINNING) -> str:
    """Return `text`, which describes `frozen`, with its snapshots as `displayed` in `room`."""
    for each in sorted(set(snapshots_in(frozen)), key=lambda it: (-len(repr(it)), repr(it))):
        text = text.replace(repr(each), each.displayed(room))
    return text


def classes_in(frozen: Frozen) -> tuple[type, ...]:
    """Return the classes of all objects in the snapshots in `frozen`."""
    found = (each for one in snapshots_in(frozen) for each in constants_in(one.tree))
    return tuple(dict.fromkeys(each for each in found if isinstance(each, type)))


def differences(name: str, one: Frozen, other: Frozen) -> list[tuple[str, str, str]]:
    """Return (path, old text, new text) for each difference between two values of field `name`.

    Adopted objects are compared attribute by attribute.
    """
    was, now = _by_path(one), _by_path(other)
    found = []
    if was and now:
        found = [
            (name + path, was.get(path, "unset"), now.get(path, "unset"))
            for path in {**now, **was}
            if was.get(path) != now.get(path)
        ]
    return found or [(name, describe(one), describe(other))]


def displayed_differences(name: str, one: Frozen, other: Frozen) -> list[tuple[str, str, str]]:
    """Like `differences` for two adopted objects, but with the paths and texts for people."""
    was, now = texts_of(one), texts_of(other)
    changes = ((path, was.change(now, path)) for path in {**now.by_path, **was.by_path})
    found = [(name + path, *change) for path, change in changes if change]
    old_clock, new_clock = _clock_of(one), _clock_of(other)
    return found + [
        (name + path, old_clock[path], text)
        for path, text in new_clock.items()
        if text != old_clock[path]
    ]


def is_adopted(value: Frozen) -> bool:
    """Return whether the field `value`, in its hashable form, is an adopted object."""
    return type(value) is tuple and hasattr(value[0], "happysim_parts")


def texts_of(adopted: Frozen) -> DisplayedTexts:
    """Return the texts for people of the object in the field `adopted`, and of its attributes."""
    return _displayed_texts(next(snapshots_in(adopted)))


def saved_texts_of(snapshot: Snapshot) -> dict[str, str]:
    """Return the text for traces of each attribute of `snapshot`, by its path."""
    return Texts(snapshot.tree).by_path if Format.is_legacy else _saved_texts(snapshot)


@lru_cache(maxsize=_STATES_OF_RUN)
def _saved_texts(snapshot: Snapshot) -> dict[str, str]:
    return Texts(snapshot.tree).by_path


@lru_cache(maxsize=_STATES_OF_RUN)
def _displayed_texts(snapshot: Snapshot) -> DisplayedTexts:
    return DisplayedTexts(ObjectGraph(snapshot.tree))


def _clock_of(adopted: Any) -> dict[str, str]:
    clock: dict[str, str] = adopted[0].happysim_clock(adopted[1])
    return clock


def _by_path(frozen: Any) -> dict[str, str]:
    parts = getattr(frozen[0], "happysim_parts", None) if type(frozen) is tuple else None
    return {} if parts is None else parts(frozen[1])


def _any_element_text(element: Any) -> str:
    """Return a sort key for the set element `element`, even if `freeze` cannot handle it."""
    try:
        return element_text(element)
    except FreezeError:
        return f"{Snapshot.of(element).tree!a} {position_of(element):06}"


freeze_as_atom(Snapshot)
set_ordering(_any_element_text)
