"""Runs a cluster of programs without faults, so that a bug in the glue is not blamed on it.

A program builds its objects only after it has started, so a misspelled accessor looks like one that
is early. After a healthy run it cannot be early any more. The same run measures the cluster for
the scenarios of its suite.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from math import inf
from typing import Any

from happysim.errors import HandlerRaised, ScenarioError
from happysim.model.adoption.connection import Problems
from happysim.model.service_messages import HttpResponse
from happysim.model.submission import SubmitRaised
from happysim.model.uncaught import UNCAUGHT, Uncaught
from happysim.sandbox.watchdog import interruptible
from happysim.sim.adversary.healthy_run import (
    STEPS_MAX,
    PacedRun,
    Probe,
    has_overslept,
    healthy_run,
)
from happysim.sim.runtime.event_queue import NS, ns_of
from happysim.spec.evidence import Evidence
from happysim.spec.suite import Startup
from happysim.suites.implementations.first_steps import (
    FirstSteps,
    Read,
    read_with_frames,
    with_frames,
)
from happysim.worlds.world import World

# The exceptions of a `submit` that names or calls something in the wrong way.
_OF_GLUE = ("AttributeError", "NameError", "TypeError")
_OF_IMPORTS = ("ImportError", "ModuleNotFoundError")
# The most steps in the first period, before the cluster is up.
_STEPS_MAX = STEPS_MAX
# The timeouts since the start at which an accessor that has failed so far is tried again.
_PERIODS = 3, 10, 30, 100


class FirstRun(FirstSteps):
    """A run of the world from `make`, until it is up by `startup` and all `reads` have worked.

    Each must work on some server in the end. An exception of a program is left to the search.
    `make` takes the seconds up to which the polls of an idle server grow.
    """

    # Programs are not searched, so `search.check.preflight` only calls this object.
    has_own_run, __call__ = True, FirstSteps.check

    def __init__(
        self, suite: str, make: Callable[[float], World], reads: Sequence[Read], startup: Startup
    ) -> None:
        super().__init__(suite, partial(make, startup.poll_seconds), "", reads)
        self._make_exact = partial(make, 0)
        self._startup = startup
        # By whether polls may oversleep.
        self._probes: dict[bool, Probe] = {}
        # The first line of an error that may only be early, for the progress line.
        self._suspicion = ""

    def probe(self, may_oversleep: bool) -> Probe:
        """See `Startup.shared_probe`. Only servers that do oversleep need a second run."""
        if not may_oversleep and not self.probe(True).has_overslept:
            return self.probe(True)
        if may_oversleep not in self._probes:
            self._probes[may_oversleep] = Probe(self._new_run(may_oversleep), self._startup)
        return self._probes[may_oversleep]

    def _new_run(self, may_oversleep: bool) -> PacedRun:
        return healthy_run(self._make() if may_oversleep else self._make_exact(), self._startup)

    def _try(self) -> None:
        UNCAUGHT.begin()
        run = self._new_run(True)
        try:
            self._run(run, True)
        except ScenarioError as error:
            UNCAUGHT.begin_tail()  # Any held exception may be the cause.
            UNCAUGHT.note_held()
            found = (each for each in UNCAUGHT.take() if isinstance(each, Uncaught))
            raised = dict.fromkeys(sorted(found, key=str), 1)
            if has_overslept(run) and self._works_with_exact_sleeps():
                return
            for each in Evidence(1, raised=raised).uncaught:
                raise ScenarioError(f"{error}\nlikely cause: {each}\n{each.traceback}") from None
            raise

    def _works_with_exact_sleeps(self) -> bool:
        try:
            self._run(self._new_run(False), False)
        except ScenarioError:
            return False
        return True

    def _run(self, run: PacedRun, may_oversleep: bool) -> None:
        with suppress(HandlerRaised), interruptible(inf, partial(self._progress, run)):
            self._probes[may_oversleep] = self._measure(run)
            run.run(0)  # This raises the exception of a program, if that has ended the probe.
            for timeouts in _PERIODS:
                if self._problems(run).errors:
                    run.run(max(0, timeouts * self._startup.timeout - run.now / NS))
            for name in (each.name for each in run.world.nodes() if each.is_done):
                raise ScenarioError(
                    f"{self._suite}: the program {name} has ended, and so have its tasks and "
                    "threads; let it wait forever, as by `await asyncio.Event().wait()`"
                )
            self._problems(run).raise_any()

    def _measure(self, run: PacedRun) -> Probe:
        """Return the probe of `run`, and try the accessors once in each timeout on the way."""
        due = timeout = ns_of(self._startup.timeout)

        def is_up(world: Any) -> object:
            nonlocal due
            if run.now >= due:
                due = run.now + timeout
                self._problems(run)
            self._check_pace(run)
            try:
                return self._startup.is_up(world)
            except ScenarioError as error:  # It skips a server that is starting, so this is a bug.
                raise with_frames(error) from None

        return Probe(run, self._startup._replace(is_up=is_up))

    def _problems(self, run: PacedRun) -> Problems:
        """Return the errors of `submit` so far, and of the accessors now."""
        problems = Problems()
        for attempt in (self._check_submit, *map(_on_some_server, self._reads)):
            with problems:
                attempt(run.world)
        first = str(problems.errors[0]) if problems.errors else ""
        self._suspicion = first.partition("\n")[0].removeprefix(f"{self._suite}: ")
        return problems

    def _progress(self, run: PacedRun) -> str:
        if self._suspicion:
            return f"after {run.now / NS:.3g} s of the first run, {self._suspicion}"
        return f"the first run was at {run.now / NS:.3g} s, after {run.handled:,} steps"

    def _check_pace(self, run: PacedRun) -> None:
        """Raise if the start is so busy that no sample would get past it."""
        if run.handled >= _STEPS_MAX and run.now < ns_of(_PERIODS[0] * self._startup.timeout):
            raise ScenarioError(
                f"{self._suite}: the programs took {run.handled:,} steps in their first "
                f"{run.now / NS:.2g} s, so no run would get far. If a loop polls "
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
