"""Caches the actions of a model in one node by the elements of containers that they read.

`kernel/by_field.py` caches an action by whole fields. If that misses, the native `ElementCache`
looks up the guard and the step for each value of `over=`. Its trees branch on questions such as
"is this message in that set?", and its leaves are edits such as "put this at index 2". It gives the
same outcomes and the same fields read as `FieldSteps`, which specifies it.

Stubs make about fifteen calls for each of the user's, and Python 3.11 would trace them all for the
`CodeObserver`. So there a miss first runs on plain values, which calls the same code of the user.
Only that run is observed.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from happysim.content.codec import native_part
from happysim.content.value_table import ValueTable
from happysim.model.actions import Action
from happysim.sandbox.code_observer import TRACES_ALL_CODE
from happysim.step.element_sites import Sites
from happysim.step.element_stub import Stub
from happysim.step.field_steps import FieldSteps, Result
from happysim.step.process import NodeProcess

# Runs guards or steps for a miss, and returns a leaf.
_Miss = Callable[[list[int]], list[int]]


def element_cache(values: ValueTable, trees: int) -> Any:
    """Return a cache with this many `trees` for the native table `values`."""
    return native_part("ElementCache")(values, Sites(), Stub, trees)


class ElementSteps(FieldSteps):
    """`FieldSteps` with the cache by element. The table `values` must be native."""

    def __init__(self, process: NodeProcess, values: ValueTable) -> None:
        super().__init__(process, values)
        self._plain: FieldSteps | None = None
        sandbox = process._sandbox_of("")
        self._observed = sandbox.run
        if TRACES_ALL_CODE:
            self._plain = FieldSteps(process, values)
            self._sandboxed = sandbox.run_unobserved
        actions = process.kind.happysim_handlers.actions.values()
        self._rules = {each.name: self._rule(index, each) for index, each in enumerate(actions)}
        self.elements = element_cache(values, 2 * len(actions))
        self._cached = partial(self.elements.outcomes, self._runner)

    def outcomes(self, action: Action, state: tuple[int, ...]) -> Result | None:
        """See `FieldSteps`."""
        return self.attempt(state, self._cached, self._rules[action.name])

    def _field(self, name: str, column: int) -> object:
        return native_part("ElementField")(super()._field(name, column))

    def _rule(self, index: int, action: Action) -> tuple[Any, ...]:
        """Return the `index` of `action`, its count of guards, and functions for the misses.

        Guard 0 is the action's own. The others together give the same: one for each constant value
        of `over=`, if they are guarded singly. A *row* is the number of a step's arguments.
        """
        split = [replace(action, constant=(each,)) for each in action.constant]
        guards = [action, *(split if action.when_takes_values and split else [action])]
        misses = _misses_of(self, action, guards)
        if self._plain is None:
            return index, len(guards), *misses
        plain_misses = _misses_of(self._plain, action, guards)
        return index, len(guards), *map(self._observing, misses, plain_misses)

    def _observing(self, miss: _Miss, plain_miss: _Miss) -> _Miss:
        """Return `miss`, such that the observer sees the user's code in it or in `plain_miss`."""
        plain, runner = self._plain, self._runner
        assert plain is not None
        had_stubs = False

        def call(given: list[int]) -> list[int]:
            nonlocal had_stubs
            if had_stubs and plain.attempt(runner.state, plain_miss, given) is not None:
                leaf = miss(given)
            else:
                leaf = self._observed(miss, given)
            # Elements have numbers above those of the fields. A tree that rests gets no stubs.
            had_stubs = max(runner.reads, default=0) >= len(self._columns)
            return leaf

        return call


def _misses_of(steps: FieldSteps, action: Action, guards: list[Action]) -> tuple[_Miss, _Miss]:
    """Return the functions that run one of the `guards`, and some rows of `action`, on `steps`."""
    number, value = steps._values.number, steps._values.value

    def enabled(at: list[int]) -> list[int]:
        rows = guards[at[0]].enabled_rows(object.__new__(steps._class))
        return [*dict.fromkeys(map(number, map(tuple, rows)))]

    def take(rows: list[int]) -> list[int]:
        call = steps._class, action.name, steps._host, map(value, rows), steps._check_end
        return [each for made in steps._runner.outcomes(*call) for each in (len(made), *made)]

    return enabled, take
