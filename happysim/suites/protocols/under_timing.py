"""Gives the cases of a suite the user's `timing=`."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import cache, wraps
from itertools import product
from typing import Any

from happysim.errors import ScenarioError
from happysim.model.timing import Timing
from happysim.search.strategies.guided import Guided
from happysim.spec.policy import capabilities
from happysim.suites.names import server_names
from happysim.suites.suite import Case
from happysim.worlds.assembly import SHARED_TIMING

# By suite: the monitors of simulations that compare a node's clock or timers with real time.
_NEED_EXACT_CLOCKS = {
    "raft": ("lease_safety", "leader_steps_down_without_quorum"),
    "lock": ("mutual_exclusion",),
    "chain": ("sound_beliefs",),
    "swim": ("justified_verdicts", "completeness", "accuracy"),
}

# The styles of `program_rounds.py` add one step to every so many of a suite's timed runs.
_STYLED_PART = 3


def with_timing(make: Callable[..., Any], timing: Timing) -> Callable[..., Any]:
    """Return the scenario `make`, whose worlds have `timing` without the names that they lack."""

    @wraps(make)
    def timed(*positional: Any, **arguments: Any) -> Any:
        outer = SHARED_TIMING.set(timing)
        try:
            return make(*positional, **arguments)
        finally:
            SHARED_TIMING.reset(outer)

    return timed


def timed_cases(
    suite: str, cases: Sequence[Case], timing: Timing, steps: int, nodes: int, runs: int | None
) -> Iterator[Case]:
    """Yield `cases` under `timing`. Their searches for safety become timed runs, of `steps` in all.

    An exhaustive search cannot run a handler that reads its clock, and seldom ends over zones.
    Simulations may have up to `nodes` servers. `runs` limits those of each search.
    """
    searches = [each for each in cases if each.by and capabilities(each.by).uses_tables]
    searches = [each for each in searches if not _seeks_dead_states(each)]

    @cache
    def check_names() -> None:
        made = [with_timing(each.make, timing)() for each in cases]
        worlds = [w for e in made for w in (e.values() if isinstance(e, dict) else [e])]
        names = {*server_names(nodes), *(name for each in worlds for name in each.tables.names)}
        drawn = {"links": [*product(names, names)], "drifts": server_names(nodes), "timers": ()}
        for what, others in drawn.items():
            kept = [key for each in worlds for key in getattr(each.tables.declared.timing, what)]
            for key in (each for each in getattr(timing, what) if each not in (*kept, *others)):
                raise ScenarioError(
                    f"suites.{suite}: Timing({what}=...) names {key!r}, which no scenario has; "
                    f"the processes are {', '.join(sorted(names))}"
                )

    def checked(make: Callable[..., Any]) -> Callable[..., Any]:
        # Not checked now, because the user's code may use names that are defined after the suite.
        @wraps(make)
        def scenario(**arguments: Any) -> Any:
            if timing.links or timing.drifts or timing.timers:
                check_names()
            return make(**arguments)

        return scenario

    for case in cases:
        timed = replace(case, make=checked(with_timing(case.make, timing)))
        if any(case is each for each in searches):
            timed = _as_runs(timed, runs, steps // len(searches), steps // _STYLED_PART)
        yield from _by_clocks(suite, timed, case.make, timing)


def _seeks_dead_states(case: Case) -> bool:
    return capabilities(case.by).has_all_searches and getattr(case.by, "is_sample", False)


def _as_runs(case: Case, runs: int | None, steps: int, styled_steps: int) -> Case:
    """Return `case` as timed runs. Those of further styles get `styled_steps` in addition."""
    if case.startup and case.startup.reads is not None:
        share = styled_steps / (steps + styled_steps)
        case = replace(case, startup=case.startup._replace(styled_share=share))
        runs, steps = runs and round(runs / (1 - share)), steps + styled_steps
    by = Guided(runs=runs, workers=1, is_sample=True)
    return replace(case, by=by, max_depth=None, max_worlds=steps)


def _by_clocks(suite: str, case: Case, make: Callable[..., Any], timing: Timing) -> Iterator[Case]:
    """Yield `case`, with the checks that need exact clocks in a second one, of `make`'s worlds."""
    exact = replace(timing, drift=0, drifts={}, offset=(0, 0))
    moved = {key: e for key, e in case.checks.items() if key in _NEED_EXACT_CLOCKS.get(suite, ())}
    if timing == exact or not moved:
        yield case
        return
    yield replace(case, checks={key: e for key, e in case.checks.items() if key not in moved})
    least, most = timing.offsets
    if least <= 0 <= (most or 0):
        runs: Any = case.by
        by = replace(runs, runs=(runs.runs + 1) // 2)
        yield Case(f"{case.name}_exact_clocks", with_timing(make, exact), moved, by)
