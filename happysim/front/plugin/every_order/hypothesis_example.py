"""Gives each run of an `every_order` test its own view of Hypothesis's current example.

Hypothesis calls a test once, and keeps its context in thread-local variables. A search runs the
test many times, and often on another thread.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Any
from weakref import WeakKeyDictionary

from hypothesis import Phase, example, given, settings, strategies
from hypothesis._settings import default_variable
from hypothesis.control import _current_build_context, current_build_context
from hypothesis.errors import StopTest, UnsatisfiedAssumption
from hypothesis.reporting import reporter
from hypothesis.strategies._internal.random import ArtificialRandom, TrueRandom

from happysim.content.overriding import overriding
from happysim.errors import HappysimError
from happysim.front.plugin.every_order.inside_runs import NOTES_OF_EXAMPLE
from happysim.sandbox.intercept import here, sandboxed

# The methods that read or change the state of a value of `st.randoms()`.
_OF_GENERATORS = ("_hypothesis_do_random", "seed", "getstate", "setstate")


class _Stopped(HappysimError):
    """Aborts a search, because Hypothesis has ended the example."""


class _DataOfRun:
    """Hypothesis's `ConjectureData` with targets of its own, as a label may be used only once."""

    def __init__(self, real: Any) -> None:
        self._real = real
        self.target_observations: dict[str, float] = {}

    def __getattr__(self, name: str) -> Any:
        return getattr(self._real, name)


class _Run:
    """What one run has of the example.

    Attributes:
        values: The values of Hypothesis's variables on the thread of the test.
        generators: The run's copy of each value of `st.randoms()`.
        draws: The methods that the run has called on those. This list is part of its state.
    """

    def __init__(self, values: dict[Any, Any]) -> None:
        self.values = values
        self.generators: dict[Any, Any] = {}
        self.draws: list[str] = []


class _Example:
    """The example that Hypothesis is testing, and the runs that a search makes of it."""

    def __init__(self) -> None:
        self._context = current_build_context()
        self._settings = default_variable.value
        self._runs: WeakKeyDictionary[Any, _Run] = WeakKeyDictionary()
        self._targets: list[dict[str, float]] = []
        # The exception by which Hypothesis has ended the example during a draw.
        self.stop: BaseException | None = None

    def begin_run(self) -> list[str]:
        """Register the current run, and return the list that it must hold as state."""
        if here.sandbox is None:  # A run on stock asyncio has the real context.
            return []
        context: Any = copy.copy(self._context)
        context.data = _DataOfRun(context.data)
        self._targets.append(context.data.target_observations)
        notes = NOTES_OF_EXAMPLE[here.sandbox] = []
        values = {
            _current_build_context: context,
            default_variable: self._settings,
            reporter: notes.append,
        }
        run = self._runs[here.sandbox] = _Run(values)
        return run.draws

    def current_run(self) -> _Run | None:
        return None if here.sandbox is None else self._runs.get(here.sandbox)

    def on_own_copy(self, real: Callable[..., Any]) -> Callable[..., Any]:
        """Wrap the method `real` of a generator, so that each run has a copy of the generator.

        Hypothesis gives all copies the same values for the same calls.
        """

        def call(run: _Run, generator: Any, *args: Any, **named: Any) -> Any:
            if generator not in run.generators:
                run.generators[generator] = copy.copy(generator)
            return real(run.generators[generator], *args, **named)

        def method(generator: Any, *args: Any, **named: Any) -> Any:
            if (run := self.current_run()) is None:
                return real(generator, *args, **named)
            run.draws.append(real.__name__)
            try:
                return sandboxed(None, lambda: call(run, generator, *args, **named))
            except (StopTest, UnsatisfiedAssumption) as stop:
                self.stop = self.stop or stop
            sandbox: Any = here.sandbox
            sandbox.loop.aborted_by = sandbox.loop.aborted_by or _Stopped()
            raise sandbox.loop.aborted_by

        return method

    def report_targets(self) -> None:
        """Pass Hypothesis the greatest value that any run has given to `target`, for each label."""
        best = self._context.data.target_observations
        for targets in self._targets:
            for label, value in targets.items():
                best[label] = max(value, best.get(label, value))


class _LocalOfRuns:
    """Replaces the `threading.local` of Hypothesis's `variable`."""

    def __init__(self, current: _Example, variable: Any) -> None:
        self._example = current
        self._variable = variable
        self._real = variable.data

    def _own_values(self) -> dict[Any, Any] | None:
        run = self._example.current_run()
        sandbox: Any = here.sandbox
        return None if run is None or sandbox.loop.threads.number else run.values

    @property
    def value(self) -> Any:
        values = self._own_values()
        return self._real.value if values is None else values[self._variable]

    @value.setter
    def value(self, value: Any) -> None:
        if (values := self._own_values()) is None:
            self._real.value = value
        else:
            values[self._variable] = value


_CURRENT: list[_Example] = []


def begin_run() -> list[str]:
    """Give the current run its view of the example. The caller must hold the result as state."""
    return _CURRENT[-1].begin_run()


@contextmanager
def shared_with_runs() -> Iterator[None]:
    """Let each run in the block use Hypothesis's current example, after `begin_run`."""
    current = _Example()
    _CURRENT.append(current)
    with ExitStack() as patches:
        patches.callback(_CURRENT.pop)
        for variable in (_current_build_context, default_variable, reporter):
            patches.enter_context(overriding(variable, "data", _LocalOfRuns(current, variable)))
        for kind in (ArtificialRandom, TrueRandom):
            for name in _OF_GENERATORS:
                method = current.on_own_copy(getattr(kind, name))
                patches.enter_context(overriding(kind, name, method))
        with suppress(_Stopped):
            yield
    if current.stop is not None:
        raise current.stop
    current.report_targets()


def call_as_example(test: Any, function: Callable[[], None]) -> None:
    """Call `function` once, as if it were an example of the Hypothesis test `test`."""
    raised: list[BaseException] = []

    @settings(test._hypothesis_internal_use_settings, phases=[Phase.explicit], deadline=None)
    @given(strategies.none())
    @example(None)
    def once(nothing: None) -> None:
        try:
            with shared_with_runs():
                function()
        except BaseException as error:  # Hypothesis would report it as a failure of `once`.
            raised.append(error)

    once()
    if raised:
        raise raised[0]
