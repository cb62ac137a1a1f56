"""Snapshot: the content of any object, as an atom of a frozen value."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from functools import cached_property
from typing import Any

from happysim.content.describe import describe, digest
from happysim.content.freeze import Frozen, element_text, keep_whole
from happysim.content.snapshots.restoring import restored
from happysim.content.snapshots.taking import Refused, Taking
from happysim.content.snapshots.text import Texts
from happysim.content.snapshots.tree import OPAQUE, Tree, constants_in
from happysim.content.stable_set import set_ordering
from happysim.errors import FreezeError
from happysim.sandbox.intercept import surrounded

# Of a longer text the beginning is shown, and a digest.
_TEXT_MAX = 240


class Snapshot:
    """What an object held at one moment; immutable, and equal to another by content.

    `uncopied` names the class of a part of which no copy can be made, if there is one. Then
    `history` is how the object came about; where that part `is_opaque`, so that not even its
    content is known, snapshots with different histories differ.
    """

    def __init__(
        self, tree: Tree, uncopied: str = "", is_opaque: bool = False, history: Hashable = None
    ) -> None:
        self.tree, self.uncopied, self.is_opaque = tree, uncopied, is_opaque
        self.history: Any = history if uncopied else None
        self._key = tree, history if is_opaque else None
        self._hash = hash(self._key)

    @classmethod
    def of(
        cls,
        value: Any,
        history: Hashable = None,
        *,
        is_own: bool = False,
        leaves: tuple[type, ...] = (),
    ) -> Snapshot:
        """That of a value; one that `is_own` is no constant, though it may have a global name.

        `leaves` are immutable classes that compare by value; copies share their instances.
        Raises `FreezeError` where it holds a part of the outside, such as a socket.
        """
        walk, name = Taking(value if is_own else None, leaves), type(value).__name__
        try:
            tree = walk.whole(value)
        except Refused as refused:
            raise FreezeError(
                f"{name}{refused.path} holds a {refused.kind.__name__}, which cannot be part of "
                f"a state; {refused.advice}"
            ) from None
        except RecursionError:
            raise FreezeError(f"{name} is nested too deeply; use a flatter structure") from None
        uncopied = walk.uncopied[0][1].__name__ if walk.uncopied else ""
        return cls(tree, uncopied, any(tag == OPAQUE for tag, _ in walk.uncopied), history)

    def copy(self) -> Any:
        """A new object with this content. Raises `FreezeError` where a class prevents it."""
        try:
            return surrounded(None, restored, self.tree)
        except Exception as error:
            raise FreezeError(
                f"cannot copy {self!r:.60}: {error!r}; a subclass of a class written in C needs a "
                "working __reduce__"
            ) from error

    def __eq__(self, other: object) -> bool:
        return type(other) is Snapshot and self._key == other._key

    def __hash__(self) -> int:
        return self._hash

    def __reduce__(self) -> tuple[Any, ...]:
        return Snapshot, (self.tree, self.uncopied, self.is_opaque, self.history)

    def __repr__(self) -> str:
        return self._text

    @cached_property
    def _text(self) -> str:
        text = Texts(self.tree).whole
        if len(text) <= _TEXT_MAX and not self.is_opaque:
            return text
        # Cut where no quoted text is open.
        beginning = text[:60].partition('"')[0].partition("\\")[0]
        beginning = beginning.rpartition("'")[0] if beginning.count("'") % 2 else beginning
        return f"{beginning}... #{digest(text + ascii(self._key[1]))[:16]}"


def snapshots_in(frozen: Frozen) -> Iterator[Snapshot]:
    """The snapshots in frozen values, at any depth."""
    if type(frozen) is Snapshot:
        yield frozen
    elif type(frozen) is tuple:
        for part in frozen:
            yield from snapshots_in(part)


def classes_in(frozen: Frozen) -> tuple[type, ...]:
    """The classes of all that the snapshots in frozen values hold."""
    found = (each for one in snapshots_in(frozen) for each in constants_in(one.tree))
    return tuple(dict.fromkeys(each for each in found if isinstance(each, type)))


def differences(name: str, one: Frozen, other: Frozen) -> list[tuple[str, str, str]]:
    """Where two values of a field differ, with both texts: of adopted objects, which attributes."""
    was, now = _by_path(one), _by_path(other)
    found = [
        (name + path, was.get(path, "unset"), now.get(path, "unset"))
        for path in ({**now, **was} if was and now else ())
        if was.get(path) != now.get(path)
    ]
    return found or [(name, describe(one), describe(other))]


def _by_path(frozen: Any) -> dict[str, str]:
    parts = getattr(frozen[0], "happysim_parts", None) if type(frozen) is tuple else None
    return {} if parts is None else parts(frozen[1])


def _any_element_text(element: Any) -> str:
    """The sets of a copy hold any objects, and these, too, come in order of content."""
    try:
        return element_text(element)
    except FreezeError:
        return ascii(Snapshot.of(element).tree)


keep_whole(Snapshot)
set_ordering(_any_element_text)
