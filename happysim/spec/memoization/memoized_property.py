"""Memoizes a property by exactly the parts of the world that it reads.

A property always reads the same part first, and each later read depends only on the values found so
far. So its calls form a decision tree: each inner node is a part of the world, each edge a value,
and each leaf a result. A world that agrees with an earlier one on all parts that were read gets its
result by a walk down the tree.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from happysim.content.codec import native_part
from happysim.spec.identity.failed_check import reason_of_part
from happysim.spec.memoization.statelessness_check import STATELESS, StatelessnessCheck
from happysim.spec.property import Property, PropertyError
from happysim.spec.property_marks import PARTS
from happysim.worlds.world import World

# The parts other than local states and the history. A result that read none of them is `local`.
_WIDE = frozenset({"inbox", "ledger", "all"})
# The parts of a world that belong to one local state.
OF_STATES = frozenset({"state", "field", "status", "timers", "past"})


class Evaluation(NamedTuple):
    """A property's result, and the parts of the worlds that it read, such as a node's field.

    `wrong` is its failure message, or None for a pass. `local` is true if it read only local states
    and the history. A read is the index of the world among the arguments, followed by the key of
    the part; see `World.read`.
    """

    wrong: str | None
    local: bool
    reads: tuple[tuple[Any, ...], ...] = ()


def are_local(reads: Iterable[tuple[Any, ...]]) -> bool:
    """Return whether `reads` touch only local states and the history."""
    return _WIDE.isdisjoint([read[1] for read in reads])


_Keys = tuple[tuple[Any, ...], ...]


class _Read(NamedTuple):
    """What a property reads at one inner node of the decision tree that caches its results.

    `keys[:depth]` are the reads that lead up to it. The most common read is a field of the first
    argument, stored as a node's index and a field index. Any other is stored as the index of a
    world and the key of a part of it.
    """

    place: int
    part: int | tuple[Any, ...]
    keys: _Keys
    depth: int


# An inner node: a read, and for each value found a child, which is an inner node or a result.
_InnerNode = tuple[_Read, dict[Any, Any]]


def _reads(keys: _Keys) -> list[_Read]:
    return [
        _Read(key[2], key[3], keys, depth)
        if key[:2] == (0, "field")
        else _Read(key[0], key[1:], keys, depth)
        for depth, key in enumerate(keys, 1)
    ]


def _content(read: _Read, worlds: tuple[World, ...]) -> Any:
    place, part, _, _ = read
    if isinstance(part, tuple):
        return worlds[place].mark(part)
    return worlds[0].tables.fields_by_cell[place][worlds[0].cells[place]][part]


def _descend(
    at: Any, worlds: tuple[World, ...]
) -> tuple[Evaluation | None, _InnerNode | None, Any]:
    """Look up a property's cached result for `worlds` in the decision tree below the node `at`.

    Return the result, or None on a miss; the last inner node; and the value that was read there.
    """
    last, content = None, None
    fields, cells = worlds[0].tables.fields_by_cell, worlds[0].cells
    while type(at) is tuple:
        last = (place, part, _, _), branches = at
        is_field = type(part) is int
        content = fields[place][cells[place]][part] if is_field else worlds[place].mark(part)
        at = branches.get(content)
    return at, last, content


_find = native_part("descend") or _descend


class _Log:
    """Logs the reads of one of a property's two worlds, tagged with its index."""

    def __init__(self, which: int, reads: list[tuple[Any, ...]]) -> None:
        self.which, self.reads = which, reads

    def append(self, key: tuple[Any, ...]) -> None:
        self.reads.append((self.which, *key))


class MemoizedProperty:
    """A function of one or two worlds, run once for each combination of what it reads.

    `function` is the user's function that `judge` calls, if there is one.
    """

    def __init__(
        self, name: str, judge: Callable[..., str | None], function: object = None
    ) -> None:
        self.name, self.judge = name, judge
        self.root: _InnerNode | Evaluation | None = None
        # One shared passing result for each raw sequence of reads.
        self._passes: dict[tuple[tuple[Any, ...], ...], Evaluation] = {}
        self._reads: dict[_Keys, list[_Read]] = {}
        self.evaluations = 0
        self.again = StatelessnessCheck(name, judge, function)

    @classmethod
    def of(cls, prop: Property) -> MemoizedProperty:
        parts = PARTS.of(prop.function)
        # `functools.wraps` copies the parts to a wrapper, which may return something else.
        if parts and cls is MemoizedProperty and not hasattr(prop.function, "__wrapped__"):
            return _Together(prop, parts)
        return cls(prop.name, prop.judge, prop.function)

    def check_stateless(self) -> None:
        """Repeat some earlier calls. Raises `PropertyError` if a result differs."""
        self.again.ask_at_end()

    def all_reads(self) -> set[tuple[Any, ...]]:
        """Return each part of a world that some call has read, as in `Evaluation.reads`."""
        return {key for keys in self._reads for key in keys}

    def cached(self, *worlds: World) -> Evaluation | None:
        """Return the result for `worlds` if an earlier call has decided it, or else None."""
        result: Evaluation | None = _find(self.root, worlds)[0]
        return result

    def __call__(self, *worlds: World) -> Evaluation:
        at, last, content = _find(self.root, worlds)
        if at is None:
            at = self._evaluate(worlds)
            self._insert(worlds, at, last, content)
        return at

    def _evaluate(self, worlds: tuple[World, ...]) -> Evaluation:
        self.evaluations += 1
        log: list[tuple[Any, ...]] = []
        if len(worlds) == 1:
            watched = [worlds[0].watched(log)]
        else:
            watched = [world.watched(_Log(which, log)) for which, world in enumerate(worlds)]
        wrong = self.judge(*watched)
        reads = tuple(log)
        for world in watched:
            world.end_watch(self.again.ended)
        self.again.note(worlds, wrong is None)
        made = self._passes.get(reads) if wrong is None else None
        if made is None:
            keys = tuple(dict.fromkeys([(0, *key) for key in log] if len(worlds) == 1 else log))
            made = Evaluation(wrong, are_local(keys), keys)
            if wrong is None:
                self._passes[reads] = made
        worlds[0].tables.surcharges.add_evaluation(worlds, made.reads, len(log))
        return made

    def _insert(
        self, worlds: tuple[World, ...], made: Evaluation, last: _InnerNode | None, content: Any
    ) -> None:
        """Add `made`, the property's result for `worlds`, to the decision tree.

        It goes below the inner node `last`, on the edge for the value `content`, or at the root if
        `last` is None.
        """
        keys = made.reads
        _, _, before, depth = (0, 0, keys, 0) if last is None else last[0]
        if before is not keys and (before := before[:depth]) != keys[:depth]:
            if not _covers(keys, before):
                raise PropertyError(
                    f"property {self.name} read different fields in two calls on equal states; "
                    f"{STATELESS}"
                )
            keys = (*before, *[key for key in keys if key not in before])
        below: _InnerNode | Evaluation = made
        if depth < len(keys):
            reads = self._reads.get(keys) or self._reads.setdefault(keys, _reads(keys))
            for read in reversed(reads[depth:]):
                below = read, {_content(read, worlds): below}
        if last is not None:
            last[1][content] = below
        else:
            self.root = below


class _Together(MemoizedProperty):
    """Memoizes each part of `together`, so that only the parts whose inputs changed are run."""

    def __init__(self, whole: Property, parts: Iterable[Property]) -> None:
        super().__init__(whole.name, whole.judge)
        self.parts = [MemoizedProperty.of(each) for each in parts]

    def check_stateless(self) -> None:
        for part in self.parts:
            part.check_stateless()

    def _evaluate(self, worlds: tuple[World, ...]) -> Evaluation:
        self.evaluations += 1
        log: list[tuple[Any, ...]] = []
        wrong, local = None, True
        for part in self.parts:
            wrong, is_local, reads = part(*worlds)
            log += reads
            local &= is_local
            if wrong is not None:
                if wrong not in (worlds[0].tables.errors or ()):
                    wrong = reason_of_part(part.name, wrong)
                break
        made = Evaluation(wrong, local, tuple(dict.fromkeys(log)))
        return made if wrong is not None else self._passes.setdefault(made.reads, made)


def _covers(keys: tuple[tuple[Any, ...], ...], before: tuple[tuple[Any, ...], ...]) -> bool:
    """Return whether a property's reads `keys` include all of its earlier reads `before`.

    Reading a whole node or world includes its fields. A property that keeps its own cache by node
    or by world does that to look it up, and reads nothing else.
    """
    whole = {(key[0], key[2]) for key in keys if key[1] == "state"}
    worlds = {key[0] for key in keys if key[1] == "all"}
    return bool(whole or worlds) and all(
        key in keys or key[0] in worlds or (key[1] in OF_STATES and (key[0], key[2]) in whole)
        for key in before
    )
