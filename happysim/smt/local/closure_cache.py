"""A cache of the local state graphs (`Closure`) for each initial state of a scenario."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any

from happysim.smt.errors import TooLargeError
from happysim.smt.local.closure import Closure, build_closure
from happysim.smt.local.copy_bounds import are_copies_bounded, build_closure_with_copy_bounds
from happysim.worlds.world import World


class ClosureCache:
    """Caches the local state graphs (`Closure`) by the name of their initial state.

    The graphs are bounded by the state constraint `within`, and to runs of `max_depth` steps.
    `too_large` maps a name to the reason why its graphs could not be computed.
    """

    def __init__(self, within: Callable[[World], str | None] | None, max_depth: int | None) -> None:
        self.within, self.max_depth = within, max_depth
        self.too_large: dict[str, str] = {}
        self._made: dict[str, Closure] = {}
        # The step limit of the last attempt, by name.
        self._tried: dict[str, int] = {}

    @property
    def are_cut(self) -> bool:
        """Whether the state constraint `within` excluded a step from any cached graph."""
        return any(closure.is_cut for closure in self._made.values())

    def find(self, name: str, start: World, effects_max: int, deadline: float) -> Closure | None:
        """Return the local state graphs from the initial state `start`, cached under `name`.

        If they are too large, try again with limits on how often each message is received. Returns
        None if neither attempt finishes within `effects_max` local steps.
        """
        if name in self._made:
            return self._made[name]
        tried = self._tried.get(name, 0)
        if tried >= effects_max:
            return None
        self._tried[name] = effects_max
        ways = [True]
        if self.max_depth is None and are_copies_bounded(start):
            # After a failed attempt, try copy bounds first: they may make the closure finite.
            ways = [False, True] if tried else [True, False]
        for plain in ways:
            try:
                self._made[name] = self._build(start, effects_max, deadline, plain=plain)
            except TooLargeError as error:
                if plain:
                    self.too_large[name] = str(error)
            else:
                return self._made[name]
        return None

    def _build(self, start: World, effects_max: int, deadline: float, *, plain: bool) -> Closure:
        limits: dict[str, Any] = {"effects_max": effects_max, "deadline": deadline}
        if not plain:
            return build_closure_with_copy_bounds(start, self.within, **limits)
        rounds = math.inf if self.max_depth is None else self.max_depth - 1
        return build_closure(start, self.within, rounds=rounds, **limits)
