"""The results that a script has obtained, so that later calls can use them instead of literals.

A script then delivers what an object has really sent, and restarts it from what it has saved.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, NamedTuple

from happysim.content.snapshots.snapshot import Snapshot
from happysim.errors import FreezeError
from happysim.front.reproduction.syntax import is_name
from happysim.sandbox.cpython import attributes_of

# How deep a message may lie in a result: in a pair, in a list, in a tuple.
_DEPTH_MAX = 3
# A longer string may be a serialized message.
_WORD_MAX = 16


@dataclass
class Statement:
    """A line of a script, or the lines `before` it and then `code`.

    If a later line uses its result, that is assigned to `variable`, whose name resembles `wanted`.
    Otherwise it is left out if it `is_optional`. The result `is_copy` if no object shares it.
    """

    code: str
    before: tuple[str, ...] = ()
    wanted: str = ""
    variable: str = ""
    is_optional: bool = False
    is_copy: bool = False

    def lines(self) -> list[str]:
        """Return the lines of source code."""
        if not self.variable:
            return [] if self.is_optional else [*self.before, self.code]
        code = self.code if self.is_copy else f"deepcopy({self.code})"
        return [*self.before, f"{self.variable} = {code}"]


class _Part(NamedTuple):
    """A part of the result of `statement`, which `node` has made.

    `path` leads from an expression for the result to one for the part.
    """

    node: str
    statement: Statement
    path: Callable[[str], str]


class Results:
    """The parts of all results, by value. `fresh(wanted)` reserves a variable name."""

    def __init__(self, fresh: Callable[[str], str]) -> None:
        self._fresh = fresh
        self._parts: dict[Any, list[_Part]] = defaultdict(list)

    def add(self, node: str, statement: Statement, result: Any) -> None:
        """Offer `result`, which `statement` gives on `node`, and its parts."""
        for value, path in reversed(list(_parts(result, str, 0))):
            if (key := _key(value)) is not None:
                self._parts[key].append(_Part(node, statement, path))

    def find(self, value: Any, nodes: tuple[str, ...], receiver: Any) -> str | None:
        """Return an expression for a copy of the latest result of one of `nodes` that is `value`.

        A message that was addressed to `receiver` is preferred to an equal one.
        """
        found = [each for each in self._parts.get(_key(value), ()) if each.node in nodes]
        if not found:
            return None
        part = max(reversed(found), key=lambda it: getattr(it.path, "receiver", None) == receiver)
        part.statement.variable = part.statement.variable or self._fresh(part.statement.wanted)
        expression = part.path(part.statement.variable)
        return expression if type(value) in (str, bytes) else f"deepcopy({expression})"


def _key(value: Any) -> Any:
    """Return a hashable form of `value`, or None if a literal is as good."""
    kind = type(value)
    is_word = kind is str and len(value) <= _WORD_MAX
    is_empty = kind in (list, tuple, dict) and not value
    if is_word or is_empty or callable(value) or kind in (int, float, bool, type(None)):
        return None
    with suppress(FreezeError):
        snapshot = Snapshot.of(value, is_own=True)
        return None if snapshot.uncopied else snapshot.tree
    return None


class _Addressed(NamedTuple):
    """The path to message `number` of those for `receiver`, among the pairs at the path `pairs`.

    An index would depend on the hash seed if the object iterates over a set of its peers.
    """

    pairs: Callable[[str], str]
    receiver: str | int
    number: int

    def __call__(self, result: str) -> str:
        number = f", {self.number}" if self.number else ""
        return f"to({self.pairs(result)}, {self.receiver!r}{number})"


def _parts(value: Any, path: Any, depth: int) -> Iterator[tuple[Any, Any]]:
    yield value, path
    if depth == _DEPTH_MAX:
        return
    inner: list[tuple[str, Any]]
    if isinstance(value, list | tuple | deque):
        if all(type(it) is tuple and len(it) == 2 and type(it[0]) in (str, int) for it in value):
            receivers = [receiver for receiver, _ in value]
            for at, (receiver, message) in enumerate(value):
                to = _Addressed(path, receiver, receivers[:at].count(receiver))
                yield from _parts(message, to, depth + 1)
        inner = [(f"[{at}]", each) for at, each in enumerate(value)]
    elif isinstance(value, Mapping):
        inner = [(f"[{key!r}]", each) for key, each in value.items() if type(key) in (str, int)]
    else:
        inner = [(f".{name}", each) for name, each in attributes_of(value).items() if is_name(name)]
    for suffix, each in inner:
        yield from _parts(each, lambda result, suffix=suffix: path(result) + suffix, depth + 1)
