"""Detects a property that keeps state between calls, in a global or a mutable default.

A search calls a property once for each combination of the values that it reads, in an arbitrary
order, so the results of a stateful property are meaningless. To detect one, a few earlier calls are
repeated. Their number is logarithmic, so the cost is negligible. If a variable that the property
names has changed, many more are repeated, with several versions of that variable. State that never
changes a result, such as a count of calls, is allowed.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from happysim.sandbox.early_bindings import rebind_from
from happysim.sandbox.ownership import Ownership
from happysim.sandbox.suspect_state import SuspectState, texts_of
from happysim.spec.property import PropertyError
from happysim.worlds.world import World

STATELESS = (
    "a property must not keep state between calls (in a global, a mutable default or an "
    "attribute): make it depend only on its worlds, or write a @monitor, which can keep state"
)

_TIMES = 8
# So many calls are kept, to be repeated with each version of a variable.
_KEPT_CALLS = 256
# A version is recorded after each of the first calls.
_CALLS_WITH_VERSION = 16


class StatelessnessCheck:
    """Records some calls of a property with their results, and repeats them later.

    `judge` evaluates the property, by calling the user's `function`.
    """

    def __init__(self, name: str, judge: Callable[..., str | None], function: object) -> None:
        self.name, self.judge, self.ended = name, judge, EndedLog(name)
        self._count = 0
        self._recorded: list[tuple[Sequence[World], bool]] = []
        self._kept: list[tuple[Sequence[World], bool]] = []
        rebind_from(function)
        self._variables = SuspectState.named_by([function], Ownership.of(function))

    def note(self, worlds: Sequence[World], passed: bool) -> None:
        """Count a call of the property on `worlds`. Record the 1st, 2nd, 4th, 8th and so on.

        Each time, the calls recorded before are repeated, and must give the same result.
        """
        self._count += 1
        # A program has its own globals, which only its scheduler may put back.
        if self._count <= _KEPT_CALLS and not worlds[0].tables.has_programs:
            self._kept.append((worlds, passed))
            if self._count <= _CALLS_WITH_VERSION:
                self._variables.note_version()
        if self._count & (self._count - 1) == 0:
            self.ask()
            self._recorded.append((worlds, passed))

    def ask_at_end(self) -> None:
        """Repeat the property's recorded calls, the first several times, to expose a counter."""
        self.ask(*self._recorded[:1] * _TIMES)
        if self._kept and (places := self._variables.changed_places()):
            cause = f", so it depends on {texts_of(places)}"
            self._variables.repeat([partial(self._repeat, *call, cause) for call in self._kept])

    def ask(self, *more: tuple[Sequence[World], bool]) -> None:
        """Repeat the property's recorded calls, and the (worlds, passed) pairs in `more`.

        Raises `PropertyError` if a result differs.
        """
        for worlds, had_passed in (*self._recorded, *more):
            if error := self._repeat(worlds, had_passed):
                raise error

    def _repeat(
        self, worlds: Sequence[World], had_passed: bool, cause: str = ""
    ) -> Exception | None:
        watched = [world.watched([]) for world in worlds]
        passed = self.judge(*watched) is None
        for world in watched:
            world.end_watch(self.ended)
        return None if passed == had_passed else self.contradiction(had_passed, cause)

    def contradiction(self, had_passed: bool, cause: str = "") -> PropertyError:
        """Return the error for a result that differs from the earlier one in the same state."""
        said = [("failed", "passed")[each] for each in (had_passed, not had_passed)]
        return PropertyError(
            f"property {self.name} {said[0]} and later {said[1]} in the same state{cause}; "
            f"{STATELESS}"
        )


class EndedLog:
    """Replaces a world's read log after the property has returned, to detect later reads."""

    def __init__(self, name: str) -> None:
        self.name = name

    def append(self, key: tuple[Any, ...]) -> None:
        """Raise `PropertyError`, because the property reads `key` of a world from an earlier call.

        Only comparing or hashing such a world, or a view of its nodes, is allowed.
        """
        if key[0] not in _COMPARED:
            raise PropertyError(
                f"property {self.name} reads a world that it was given in an earlier call; "
                f"{STATELESS}"
            )


# The parts that `==` and `hash` read. A cache keyed by worlds or views is harmless.
_COMPARED = frozenset({"state", "all", "history"})
