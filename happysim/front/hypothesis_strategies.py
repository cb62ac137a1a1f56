"""Hypothesis strategies: runs, faults and workloads as values that Hypothesis draws and shrinks.

A run is drawn as a list of picks (`search/runs/picked_runs.py`), each with a flag. Removing a pick
can change all later steps, so that alone leaves steps that do not matter. A flag that shrinks to 0
removes its step after all steps were selected, and so leaves the others as they are.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import compress
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from happysim._files import FileKind, check_output, write_output
from happysim.content.as_code import call_code
from happysim.content.describe import digest
from happysim.content.freeze import freeze
from happysim.errors import FreezeError, HandlerRaised, ScenarioError, ScheduleError
from happysim.front.reporting.counterexamples import show
from happysim.model.choice import BUDGETS, Choice
from happysim.model.faults import Faults, unlimited
from happysim.model.script import Calls
from happysim.search.runs.picked_runs import PickedRuns
from happysim.search.schedule import Run, follow, initial_world
from happysim.search.timing.validation import forbidden_by_timing
from happysim.sim.nemesis import At, at
from happysim.sim.simulated_strategy import check_count, check_time
from happysim.sim.swarm import usual_faults
from happysim.spec.scenario import Scenario, scenario_of
from happysim.trace.export.itf import itf
from happysim.worlds.views.view import NodeView
from happysim.worlds.world import World

if TYPE_CHECKING:
    from hypothesis.strategies import DrawFn, SearchStrategy

    class Runs(SearchStrategy["DrawnRun"]):
        """The strategy that `runs` returns."""

        def after(self, *schedule: str | tuple[str, int], start: str = "") -> DrawnRun:
            """Return the run with these steps."""


# The most sets of arguments whose states are cached, and the most stored steps of a scenario.
_CACHED_MAX, _STORED_MAX = 16, 500

# The runs that `save_itf` draws for each file, because many are equal.
_DRAWS_EACH = 4
_ITF_RUN = FileKind(
    "a run of `save_itf`",
    re.compile(rb'\A\{\s*"#meta": \{"format": "ITF",.*"description": "runs\('),
)


@dataclass(frozen=True, repr=False)
class DrawnRun(Run):
    """A run that Hypothesis has drawn. Its `repr` is code that rebuilds it, for `@example`.

    Attributes:
        arguments: The arguments of the scenario, drawn or given, by name.
        start: The name of the initial state if the scenario returns several, else "".
    """

    arguments: dict[str, Any] = field(default_factory=dict, compare=False)
    start: str = ""
    # The call of `runs`, as it read before the scenario could change its arguments.
    _call: str = ""
    _scenario: Any = field(default=None, compare=False)
    # The strategies of the drawn arguments by name, or None if the run was written by hand.
    _drawn: dict[str, Any] | None = field(default=None, compare=False)

    def __repr__(self) -> str:
        steps = [repr(str(e) if e.at is None else (str(e), e.at)) for e in self.schedule]
        items = [*steps, f"start={self.start!r}"] if self.start else steps
        lines = "".join(f"    {each},\n" for each in items)
        return f"{self._call}.after(\n{lines})" if lines else f"{self._call}.after()"

    def itf(self, *, quint: bool = False) -> str:
        """Return the run as ITF, the JSON trace format of Apalache and Quint; see `save_itf`."""
        return itf(self, title=self._call, quint=quint)


def runs(scenario: Any, *, steps: int = 50, **arguments: Any) -> Runs:
    """Return a Hypothesis strategy that draws runs of a scenario.

    Use it if a test checks more than one property can, such as a comparison with real code, or to
    draw the scenario's arguments::

        @given(runs(writers, count=st.integers(1, 3), steps=20))
        @example(runs(writers, count=2).after("act w1 write"))
        def test_writes(run):
            assert run.world["store"].count <= run.arguments["count"]

    A run has a `schedule` (its steps), `steps` (the same as data), `worlds` (the initial state, and
    the state after each step), `world` (the last state), `arguments` (those of the scenario) and
    `start` (the name of its initial state). It may end after any step, and ends if no step is
    enabled. If the world has a `timing`, the runs obey it, and each step has its time in `at`.
    They also obey the scenario's `assuming`, but not its `within`.

    The strategy's method `after(*schedule, start="")` returns the run with the given steps, and
    raises `ScheduleError` if one is not enabled. Under a timing, a step is a pair of its text and
    its time in nanoseconds. Hypothesis reports a failing run in this form, with its diagram. If a
    handler raises, the test fails with `HandlerRaised`.

    Args:
        scenario: A function that returns a `World`, or a dict of them by name; or a `World`.
        steps: The maximum number of steps in a run.
        **arguments: Arguments of the scenario. Those that are Hypothesis strategies are drawn.

    Raises:
        ScenarioError: If `steps` is not a non-negative integer.
    """
    from hypothesis import note, settings  # noqa: PLC0415 - slow to load, and seldom needed
    from hypothesis import strategies as st  # noqa: PLC0415
    from hypothesis.control import current_build_context  # noqa: PLC0415

    if not isinstance(steps, int) or steps < 0:
        raise ScenarioError(f"runs(steps={steps!r}): steps must be an integer, 0 or more")
    drawn = {name: each for name, each in arguments.items() if isinstance(each, st.SearchStrategy)}
    # Hypothesis mutates an example by copying one part over another. So all parts have one size,
    # and the seed has several, to be changed often.
    pairs = st.binary(min_size=2, max_size=2)
    seeds = st.lists(pairs, min_size=3, max_size=3)
    cached: dict[object, tuple[Scenario, dict[str, PickedRuns]]] = {}

    def prepared(given: dict[str, Any]) -> tuple[Scenario, dict[str, PickedRuns]]:
        # A world caches the results of its handlers, and another test may have patched those.
        key, values = object(), [given[name] for name in drawn]
        with suppress(FreezeError):
            key = os.environ.get("PYTEST_CURRENT_TEST"), freeze(values), repr(values)
        if key not in cached:
            subject = scenario_of(scenario, given)
            if len(cached) == _CACHED_MAX:
                del cached[next(iter(cached))]
            cached[key] = subject, {n: PickedRuns(e, subject) for n, e in _starts(subject).items()}
        return cached[key]

    @st.composite
    def run(draw: DrawFn) -> DrawnRun:
        given = arguments | {name: draw(arguments[name]) for name in drawn}
        call = _call_of(scenario, given)
        try:
            subject, starts = prepared(given)
        except Exception as error:
            error.add_note(f"in the scenario of {call}")
            raise
        start, seed = draw(st.sampled_from([*starts])), int.from_bytes(b"".join(draw(seeds)))
        # Half of the runs may have all steps, and so may the simplest one.
        length = steps - max(draw(pairs)[0] - 127, 0) * steps // 128
        example, flags = _Example(subject.name, settings()), list[int]()
        keys = [f"{call} {start} {seed}"]

        def picks() -> Iterator[tuple[int, str]]:
            # Picks are drawn on demand, because Hypothesis spends most examples on small changes of
            # earlier ones. One more is drawn, which ends the run once an earlier one is deleted.
            while any(pair := draw(pairs)) and len(flags) < length:
                flags.append(pair[0])
                keys.append(digest(f"{keys[-1]} {pair[1]}"))
                yield pair[1], example.stored.get(keys[-1], "")

        names = starts[start].names(seed, picks())
        kept = starts[start].schedule(compress(names, flags))
        made = _along(subject, call, start, kept)
        example.run = replace(made, arguments=made.arguments | given, _drawn=drawn)
        example.steps = dict(zip(keys[1:], names, strict=False))
        if current_build_context().is_final:  # Hypothesis repeats a failure, to report it.
            example.save()
        note(example)
        return _unless_raised(example.run)

    def after(*schedule: str | tuple[str, int], start: str = "") -> DrawnRun:
        if drawn:
            raise ScenarioError(
                f"runs(...).after: give {next(iter(drawn))}= a value, not a strategy"
            )
        return run_after(scenario, arguments, schedule, start)

    strategy: Any = run()
    strategy.after = after
    return cast("Runs", strategy)


def run_after(
    scenario: Any, arguments: dict[str, Any], schedule: Sequence[Any], start: str
) -> DrawnRun:
    """Return the run of `scenario` with the steps `schedule`; see `after` in `runs`."""
    call, subject = _call_of(scenario, arguments), scenario_of(scenario, arguments)
    steps = [Choice.parse(*e) or e[0] if isinstance(e, tuple) else e for e in schedule]
    run = _along(subject, call, start, steps)
    if run.worlds[0].tables.declared.timing is not None:
        if any(each.at is None for each in run.schedule):
            raise ScheduleError(f"{call} has a timing; write each step as (text, nanoseconds)")
        if forbidden := forbidden_by_timing(run.worlds[0], run.schedule):
            raise ScheduleError(f"{call}: the timing rules out this run. {forbidden}")
    return _unless_raised(run)


def _starts(scenario: Scenario) -> dict[str, World]:
    """Return the initial states of `scenario` that satisfy its assumption."""
    if (assuming := scenario.bounds.assuming) is None:
        return scenario.worlds
    starts = {name: world for name, world in scenario.worlds.items() if assuming(world)}
    if not starts:
        raise ScenarioError(f"no initial state of {scenario} satisfies its assuming=")
    return starts


def _call_of(scenario: Any, arguments: dict[str, Any]) -> str:
    subject = scenario_of(scenario, arguments)
    call = call_code("runs", subject.function, **dict(subject.arguments))
    return "runs(world)" if isinstance(scenario, World) else call


def _along(subject: Scenario, call: str, start: str, steps: Sequence[Choice | str]) -> DrawnRun:
    run = follow(initial_world(subject, start), steps, within=subject.bounds.assumption)
    given = dict(subject.arguments)
    made = DrawnRun(run.schedule, run.worlds, arguments=given, start=start, kind=run.kind)
    return replace(made, _call=call, _scenario=subject)


def _unless_raised(run: DrawnRun) -> DrawnRun:
    """Return `run`, or raise `HandlerRaised` if its last step does."""
    try:
        if len(run.worlds) == len(run.schedule):
            run.world.step(run.schedule[-1])
    except HandlerRaised as error:
        error.add_note(f"in the last step of {run}")
        raise
    return run


class _Example:
    """The steps of one example, as a note that Hypothesis prints if it fails, or if verbose.

    The example database holds only picks, which may select other steps once the model has changed.
    So the `steps` of a failure are stored beside them, each by a digest of the picks up to it.
    `stored` has those of the earlier failures of `scenario`.
    """

    run: DrawnRun
    steps: dict[str, str]

    def __init__(self, scenario: str, settings: Any) -> None:
        self._database, self._key = settings.database, f"happysim runs {scenario}".encode()
        self._values = [*self._database.fetch(self._key)] if self._database is not None else []
        self.stored: dict[str, str] = {}
        for value in self._values:
            with suppress(ValueError, TypeError):  # The database is a cache, and may be damaged.
                self.stored |= json.loads(value)

    def save(self) -> None:
        if self._database is not None:
            older = [e for e in self.stored.items() if e[0] not in self.steps][-_STORED_MAX:]
            for value in self._values:
                self._database.delete(self._key, value)
            self._database.save(self._key, json.dumps(dict(older) | self.steps).encode())

    def _repr_pretty_(self, printer: Any, cycle: bool) -> None:
        printer.text(show(self.run))


def nodes_after_runs(scenario: Any, steps: int) -> SearchStrategy[list[NodeView]]:
    """Return a strategy for the shuffled nodes of `scenario` after a run of up to `steps` steps."""
    from hypothesis import strategies as st  # noqa: PLC0415

    return runs(scenario, steps=steps).flatmap(lambda run: st.permutations(run.world.nodes()))


def save_itf(
    strategy: SearchStrategy[DrawnRun],
    folder: str | Path,
    count: int = 100,
    seed: int = 0,
    *,
    quint: bool = False,
) -> list[Path]:
    """Write `count` different runs of `strategy` to `folder` as ITF, and return the paths.

    There are fewer if the strategy seldom draws a new run. The files are named `run-1.itf.json`
    and so on. They replace those of an earlier call, and any other file of such a name is an error.
    The same `seed` gives the same runs with the same release of Hypothesis. With `quint`, the
    arguments of steps have exactly the form that Quint writes, which itf-py rejects.
    """
    from hypothesis import HealthCheck, Phase, given, settings  # noqa: PLC0415
    from hypothesis import seed as seeded  # noqa: PLC0415

    check_count("count", count)
    paths: dict[str, Path] = {}
    quiet = settings(database=None, deadline=None, suppress_health_check=[*HealthCheck])

    @seeded(seed)
    @settings(quiet, max_examples=_DRAWS_EACH * count, phases=[Phase.generate])
    @given(strategy)
    def write(run: DrawnRun) -> None:
        if len(paths) < count and run.schedule and (text := run.itf(quint=quint)) not in paths:
            paths[text] = Path(folder, f"run-{len(paths) + 1}.itf.json")
            write_output(paths[text], f"{text}\n".encode(), _ITF_RUN)

    Path(folder).mkdir(parents=True, exist_ok=True)
    for number in range(1, count + 1):
        if (path := Path(folder, f"run-{number}.itf.json")).exists():
            check_output(path, _ITF_RUN)
    write()
    return [*paths.values()]


def fault_budgets(**most: Any) -> SearchStrategy[Faults]:
    """Return a strategy for `Faults`, with each budget between 0 and its value in `most`.

    Other arguments of `Faults`, such as `crashable`, are passed on: `fault_budgets(crashes=2,
    drops=1, crashable=("n1",))`. The default is one drop, duplicate, crash and partition.
    """
    from hypothesis import strategies as st  # noqa: PLC0415

    most = most or {"drops": 1, "duplicates": 1, "crashes": 1, "partitions": 1}
    Faults(**most)
    limits = {name: most[name] for name in (*BUDGETS, "pauses") if most.get(name)}
    ranges = {name: [0, 1, 2, e] if e == unlimited else range(e + 1) for name, e in limits.items()}
    budgets = {name: st.sampled_from(each) for name, each in ranges.items()}

    def valid(drawn: dict[str, Any]) -> Faults | None:
        with suppress(ScenarioError):  # Such as a wipe without a restart.
            return Faults(**most | drawn)
        return None

    return cast("SearchStrategy[Faults]", st.fixed_dictionaries(budgets).map(valid).filter(bool))


def fault_schedules(*faults: Any, until: float, max_size: int = 5) -> SearchStrategy[list[At]]:
    """Return a strategy for the `faults=` of a simulation: a list of `at(...)`, in order of time.

    Args:
        faults: The faults to draw from, or strategies for them. The default is those of `swarm`.
            A fault that names no node, such as `Crash()`, gets one from the simulation's seed.
        until: The seconds within which each fault starts and ends.
        max_size: The most faults in a list.
    """
    from hypothesis import strategies as st  # noqa: PLC0415

    check_time("until", until)
    check_count("max_size", max_size)
    listed = faults or [fault for _, fault in usual_faults()]
    menu = [e if isinstance(e, st.SearchStrategy) else st.just(at(0, e).fault) for e in listed]

    def plan(fault: Any, begin: int, length: int) -> At:
        seconds = int(until * 1000 * begin / 256)
        return At(seconds / 1000, fault, int((until * 1000 - seconds) * (length + 1) / 256) / 1000)

    part = st.sampled_from(range(256))
    plans = st.lists(st.builds(plan, st.one_of(menu), part, part), max_size=max_size)
    return plans.map(lambda drawn: sorted(drawn, key=lambda each: each.seconds))


def workloads(
    to: str | Sequence[str],
    messages: SearchStrategy[Any],
    *,
    clients: int = 2,
    calls: int = 3,
    timeout: float | None = None,
) -> SearchStrategy[list[Calls]]:
    """Return a strategy for a list of client scripts `c1`, `c2` and so on, to pass to `World.of`.

    Args:
        to: The node that is called, or several, of which each call draws one.
        messages: A strategy for the requests.
        clients: The most clients.
        calls: The most calls of one client.
        timeout: The seconds after which a client goes on to its next call; see `call`.
    """
    from hypothesis import strategies as st  # noqa: PLC0415

    check_count("clients", clients)
    check_count("calls", calls)
    if not isinstance(messages, st.SearchStrategy):
        raise ScenarioError(f"workloads: {messages!r} is not a strategy; use st.sampled_from")
    one = st.tuples(st.sampled_from([to] if isinstance(to, str) else to), messages)
    lists = st.lists(st.lists(one, min_size=1, max_size=calls), min_size=1, max_size=clients)
    return lists.map(lambda drawn: [Calls(f"c{n}", e, timeout) for n, e in enumerate(drawn, 1)])
