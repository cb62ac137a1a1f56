"""Runs a cluster of programs without faults, so that a bug in the glue is not blamed on it.

A program builds its objects only after it has started, so a misspelled accessor looks like one that
is early. After a healthy run it cannot be early any more.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from happysim.errors import HandlerRaised, ScenarioError
from happysim.model.connection import Problems
from happysim.model.note import LATE_POLLS
from happysim.model.service_messages import HttpResponse
from happysim.model.submission import SubmitRaised
from happysim.model.uncaught import UNCAUGHT, Uncaught
from happysim.sim.simulation import Simulation
from happysim.spec.evidence import Evidence
from happysim.suites.implementations.first_steps import FirstSteps, Read, read_with_frames
from happysim.worlds.world import World

# The exceptions of a `submit` that names or calls something in the wrong way.
_OF_GLUE = ("AttributeError", "NameError", "TypeError")
_OF_IMPORTS = ("ImportError", "ModuleNotFoundError")
# The most steps in the first period, which are counted after each of so many slices.
_STEPS_MAX, _SLICES = 15_000, 100


class FirstRun(FirstSteps):
    """A run of the world from `make`, after each of whose `periods` of seconds `reads` are tried.

    Each must work on some server in the end. An exception of a program is left to the search.
    `make` takes the seconds up to which the polls of an idle server grow: `poll_seconds`, or 0.
    """

    # Programs are not searched, so `search.check.preflight` only calls this object.
    has_own_run, __call__ = True, FirstSteps.check

    def __init__(
        self,
        suite: str,
        make: Callable[[float], World],
        reads: Sequence[Read],
        periods: Sequence[float],
        poll_seconds: float,
    ) -> None:
        super().__init__(suite, partial(make, poll_seconds), "", reads)
        self._periods = periods
        self._make_exact = partial(make, 0) if poll_seconds else None

    def _try(self) -> None:
        UNCAUGHT.take()  # Those of earlier runs.
        simulation = Simulation(self._make())
        try:
            self._run(simulation)
        except ScenarioError as error:
            found = (each for each in UNCAUGHT.take() if isinstance(each, Uncaught))
            raised = dict.fromkeys(sorted(found, key=str), 1)
            if self._works_with_exact_sleeps(simulation):
                return
            for each in Evidence(1, raised=raised).uncaught:
                raise ScenarioError(f"{error}\nlikely cause: {each}\n{each.traceback}") from None
            raise

    def _works_with_exact_sleeps(self, failed: Simulation) -> bool:
        """Return whether the run `failed` only because its servers have overslept."""
        programs = failed.initial_world.tables.programs
        notes = programs.approximations() if programs else ()
        if self._make_exact is None or all(note.detail != LATE_POLLS for note in notes):
            return False
        try:
            self._run(Simulation(self._make_exact()))
        except ScenarioError:
            return False
        return True

    def _run(self, simulation: Simulation) -> None:
        problems = Problems()
        with suppress(HandlerRaised):
            for seconds in self._periods:
                self._advance(simulation, seconds)
                problems = Problems()
                for attempt in (self._check_submit, *map(_on_some_server, self._reads)):
                    with problems:
                        attempt(simulation.world)
                if not problems.errors:
                    break
            for name in (each.name for each in simulation.world.nodes() if each.is_done):
                raise ScenarioError(
                    f"{self._suite}: the program {name} has ended, and so have its tasks and "
                    "threads; let it wait forever, as by `await asyncio.Event().wait()`"
                )
            problems.raise_any()

    def _advance(self, simulation: Simulation, seconds: float) -> None:
        """Run for `seconds`. Raises if the start is so busy that no sample would get past it."""
        for _ in range(_SLICES):
            simulation.run(seconds / _SLICES)
            if simulation.handled > _STEPS_MAX and seconds == self._periods[0]:
                raise ScenarioError(
                    f"{self._suite}: the programs took {simulation.handled:,} steps in their first "
                    f"{simulation.now / 1e9:.2g} s, so no run would get far. If a loop polls "
                    "without waiting, let it sleep for 10 ms in each turn; or else lower timeout="
                )

    def _check_submit(self, world: Any) -> None:
        results = [each.call.result for each in world.history.spans() if each.call.done]
        errors = [each.error for each in results if isinstance(each, SubmitRaised)]
        if results and all(each == HttpResponse(0) for each in results):
            raise ScenarioError(
                f"{self._suite}: each HttpRequest was refused or got no response, in a run without "
                "faults; check its port=, and that the handler does not raise"
            )
        for error in errors:
            if error.partition(":")[0] in _OF_IMPORTS:
                raise ScenarioError(f"{self._suite}: submit= raised {error}; install that package")
        of_glue = [each for each in errors if each.partition(":")[0] in _OF_GLUE]
        if of_glue and len(errors) == len(results):
            raise ScenarioError(
                f"{self._suite}: submit= never returned in a run without faults, and raised "
                f"{of_glue[-1]}; it takes the request, or the program's object and the request"
            )


def _on_some_server(read: Read) -> Callable[[Any], None]:
    def attempt(world: Any) -> None:
        *others, last = world.nodes()
        for each in others:
            with suppress(ScenarioError):
                read(each)
                return
        read_with_frames(read, last)

    return attempt
