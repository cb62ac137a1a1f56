"""Checks that a property is symmetric, as symmetry reduction requires.

The search visits one state of each orbit (the states that differ only by a permutation of symmetric
nodes), so the property must have the same result in all of them. It is evaluated on every state of
the orbit that it could distinguish: those that differ in a part that it reads, or in the same part
of a symmetric node. The result is cached for all states that agree on those parts.
"""

from __future__ import annotations

from typing import Any

from happysim.spec.memoization.memoized_property import Evaluation, MemoizedProperty, are_local
from happysim.spec.property import PropertyError
from happysim.worlds.symmetry.symmetry import Symmetry
from happysim.worlds.world import World

Part = tuple[Any, ...]
Content = tuple[Any, ...]


class SymmetricProperty:
    """Wraps a memoized property, and evaluates it on the whole orbit of each state.

    Raises `PropertyError` if two states of one orbit give different results.
    """

    def __init__(self, memoized: MemoizedProperty, symmetry: Symmetry) -> None:
        self.memoized, self.symmetry = memoized, symmetry
        # The parts read so far, and the same parts of all symmetric nodes.
        self.parts: dict[Part, None] = {}
        self.local = True
        self._checked: set[Content] = set()

    @property
    def evaluations(self) -> int:
        """How often the property had to be called."""
        return self.memoized.evaluations

    def check_stateless(self) -> None:
        """Repeat some earlier calls. Raises `PropertyError` if a result differs."""
        self.memoized.check_stateless()

    def __call__(self, *worlds: World) -> Evaluation:
        result = self.memoized(*worlds)
        self._note(result)
        while self._content(worlds) not in self._checked:
            self._check(worlds, result)
        return Evaluation(result.wrong, self.local, tuple(self.parts))

    def _check(self, worlds: tuple[World, ...], result: Evaluation) -> None:
        """Raise `PropertyError` if permuting symmetric nodes in `worlds` changes the `result`.

        Return early, without caching, if the property reads a part of the state that it had not.
        """
        visited, waiting = {self._content(worlds)}, [worlds]
        while waiting:
            here = waiting.pop()
            for swap in range(len(self.symmetry.swaps)):
                image = tuple(self._image(swap, world) for world in here)
                content = self._content(image)
                if content in visited:
                    continue
                found = self.memoized(*image)
                if (found.wrong is None) != (result.wrong is None):
                    raise PropertyError(self._error_text(worlds, image, result, found))
                if self._note(found):
                    return
                visited.add(content)
                waiting.append(image)
        self._checked |= visited

    def _note(self, result: Evaluation) -> bool:
        """Record the parts of the state that the evaluation `result` read; True if any is new."""
        new = [read for read in result.reads if read not in self.parts]
        for which, what, *of in new:
            slots = of[:1]
            for each in self.symmetry.sets:
                if of and of[0] in each:
                    slots = list(each)
            for slot in slots or [None]:
                part = (which, what) if slot is None else (which, what, slot, *of[1:])
                self.parts[part] = None
        if new:
            self.local = are_local(self.parts)
            self._checked.clear()
        return bool(new)

    def _content(self, worlds: tuple[World, ...]) -> Content:
        return tuple([worlds[part[0]].mark(part[1:]) for part in self.parts])

    def _image(self, swap: int, world: World) -> World:
        *cells, ledger, history = self.symmetry.world(swap, world.numbers)
        return World(world.tables, tuple(cells), ledger, history)

    def _error_text(
        self,
        worlds: tuple[World, ...],
        image: tuple[World, ...],
        result: Evaluation,
        found: Evaluation,
    ) -> str:
        """Return the error message for two states of one orbit with different results."""
        said, instead = (each.wrong is None for each in (result, found))
        shown = "\n    and\n    ".join("\n    ".join(each[-1].lines()) for each in (worlds, image))
        return (
            f"property {self.memoized.name} is not symmetric ({self.symmetry}): it "
            f"{_accepts(said)} the first of these states and {_accepts(instead)} the second, "
            "which differs only by a permutation of the nodes. Treat all of them alike, or "
            f"remove symmetric=... from World.of.\n    {shown}"
        )


def _accepts(fine: bool) -> str:
    return "accepts" if fine else "does not accept"
