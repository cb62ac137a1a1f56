"""Model-checks a test over all schedules: one with the `every_order` mark, or under the flag."""

from __future__ import annotations

import socket
from collections.abc import Callable
from contextlib import ExitStack, suppress
from functools import partial
from typing import Any, NamedTuple, NoReturn
from unittest import TestCase

import pytest

from happysim.errors import DeterminismError, HappysimError, NotReproduced
from happysim.front.plugin import order_options, other_loops, real_servers
from happysim.front.plugin.async_fixtures import SetUpInEachRun, calls_of
from happysim.front.plugin.inside_runs import (
    ENDED,
    FixtureNeeded,
    isolate_counters,
    main_of,
    run_case,
)
from happysim.front.plugin.order_summary import EXHAUSTIVE, SAMPLED, UNSUPPORTED, record
from happysim.front.plugin.settings import search_settings
from happysim.front.policies import policy_text
from happysim.front.pytest_plugin import FAILURE, MARK
from happysim.front.reporting.counterexamples import show
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.model.note import NoteKind
from happysim.programs.errors import ProgramError
from happysim.programs.program import Program, program
from happysim.programs.schedulers.single_run import run_programs
from happysim.sandbox.watchdog import OutOfBudget, Watch
from happysim.search.programs.until_raised import until_raised
from happysim.search.strategies.uniform import uniform
from happysim.sim.policy import simulated
from happysim.spec.report import Report
from happysim.spec.verdict import Broken, Holds, Unknown, Verdict
from happysim.trace.minimize import shrink_and_prove
from happysim.worlds.world import World

_UNSUPPORTED = (ProgramError, DeterminismError, NotReproduced)
# Once the budget of worlds is used up: how many random runs follow, and their longest virtual time.
_RUNS, _UNTIL_S, _STEPS = 30, 86_400, 1000
# The examples of a Hypothesis test get this part of the flag's budget each.
_SHARE_OF_EXAMPLE = 10
# A test, and then its real servers.
_Programs = tuple[Program, ...]


class _Search(NamedTuple):
    """How one test is checked."""

    item: pytest.Function
    options: dict[str, Any]
    is_marked: bool


def check_test(item: pytest.Function) -> None:
    """Search all that may happen to a test; it fails with the shortest run that breaks it."""
    mark = item.get_closest_marker(MARK)
    if mark is None:
        search = _Search(item, order_options.of_flag(item.config), is_marked=False)
    else:
        chosen, budgets = search_settings(item.config)
        options = budgets | order_options.of_mark(mark)
        policy = chosen.for_default(options.get("by"))
        if policy is not None and policy is not options.get("by"):
            item.user_properties.append(("policy", f"{item.name}: by={policy_text(policy)}"))
        search = _Search(item, {**options, "by": policy}, is_marked=True)
    given = {name: item.funcargs[name] for name in item._fixtureinfo.argnames}
    try:
        if isinstance(item.instance, TestCase):
            sampled = _check_case(search, item.instance)
        elif hasattr(item.obj, "hypothesis"):
            sampled = _check_examples(search, given)
        else:
            sampled = _check(search, item.obj, given)
    except _UNSUPPORTED as error:
        item.stash[FAILURE] = error
        kind, reason = UNSUPPORTED, error_as_text(error)
    except HappysimError as error:
        item.stash[FAILURE] = error
        kind, reason = "", error_as_text(error)
    else:
        kind, reason = SAMPLED if sampled else EXHAUSTIVE, sampled
    _conclude(search, kind, reason)


def _conclude(search: _Search, kind: str, reason: str) -> None:
    item, is_strict = search.item, search.item.config.getoption("happysim_strict")
    if not kind:
        _fail(reason)
    record(item, kind, reason)
    if kind == UNSUPPORTED and not search.is_marked and not is_strict:
        raise pytest.skip.Exception(f"{kind}: {reason}", _use_item_location=True)
    if kind == UNSUPPORTED:
        _fail(reason)
    if kind == SAMPLED and is_strict:
        _fail(f"{item.name} was only sampled, and --happysim-strict is set: {reason}")


def _fail(text: str) -> NoReturn:
    pytest.fail(text, pytrace=False)


def _check_case(search: _Search, case: TestCase) -> str:
    """Check a test of unittest."""
    if hasattr(search.item.obj, "hypothesis"):
        raise ProgramError(
            f"{search.item.name} uses Hypothesis in a unittest class; move it to a function"
        )
    if hasattr(case, "_asyncioTestContext"):
        case._asyncioTestContext = None  # Each run makes its own.
    return _check(search, partial(run_case, case), {})


def _check_examples(search: _Search, fixtures: dict[str, Any]) -> str:
    """Let Hypothesis generate the examples of a test, and check each one."""
    from hypothesis import settings  # noqa: PLC0415 - it is slow to import
    from hypothesis.strategies import DataObject  # noqa: PLC0415

    test = search.item.obj
    inner = getattr(test.hypothesis.inner_test, "_anyio_original_func", test.hypothesis.inner_test)
    if not search.is_marked and (worlds := search.options["max_worlds"]):
        search.options["max_worlds"] = max(1, worlds // _SHARE_OF_EXAMPLE)
    sampled: list[str] = []
    rejected: list[HappysimError] = []

    def check_example(*args: Any, **given: Any) -> None:
        try:
            if any(isinstance(each, DataObject) for each in (*args, *given.values())):
                raise ProgramError(
                    f"{search.item.name} calls data().draw() while it runs; "
                    "draw the values in @given"
                )
            if not rejected:
                sampled.append(_check(search, partial(inner, *args), given))
        except HappysimError as error:  # Hypothesis would shrink it as a failure of the test.
            rejected.append(error)

    function, name = getattr(test, "__func__", test), "_hypothesis_internal_use_settings"
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(test.hypothesis, "inner_test", check_example)
        patch.setattr(function, name, settings(getattr(function, name), deadline=None))
        test(**fixtures)
    if rejected:
        raise rejected[0]
    return next(filter(None, sampled), "")


def _check(search: _Search, test: Callable[..., Any], given: dict[str, Any]) -> str:
    """Check one call of `test`. Return why it was only sampled, or "" if it was exhaustive."""
    item, asked = search.item, list[SetUpInEachRun]()
    if own_loop := other_loops.of_plugins(item):
        asked.append(SetUpInEachRun("event loop", own_loop, {}, number=-1))
    factory: Any = item.funcargs.get("tmp_path_factory")
    if factory:
        factory.getbasetemp()  # It is created on first use, which must not be in a run.
        asked.append(SetUpInEachRun("counters", isolate_counters, {"factory": factory}, number=-1))
    while True:
        calls = calls_of(test, given, [*asked, *item.funcargs.values()])
        main = main_of(calls, is_anyio="anyio_backend" in item.funcargs)
        main.__module__ = item.module.__name__  # Makes an installed test's package the user's.
        try:
            with ExitStack() as ends:
                return _search(search, main, ends)
        except FixtureNeeded as needed:
            if any(each.name == needed.name for each in asked):
                raise
            # As an argument of a call its value is isolated, and is found by its name.
            value = {"value": item._request.getfixturevalue(needed.name)}
            last = value["value"].number if type(value["value"]) is SetUpInEachRun else -1
            asked.append(SetUpInEachRun(needed.name, _given, value, number=last + 0.5))


def _given(value: Any) -> Any:
    return value


def _search(search: _Search, main: Callable[[], Any], ends: ExitStack) -> str:
    item = search.item
    options = {"folder": item.funcargs.get("tmp_path"), "real_clocks": True, **search.options}
    own = {name: options.pop(name) for name in order_options.OF_PROGRAM if name in options}
    world = {name: options.pop(name) for name in order_options.OF_WORLD if name in options}
    # Once, so that every run and the counterexample start at the same time.
    made = program(item.originalname, main, **own)
    programs = made, *real_servers.servers_of(options)

    def scenario() -> World:
        first = World.of(*programs, **world)
        # Its paused runs end while the fixtures of the test still exist.
        assert first.tables.programs is not None
        ends.callback(first.tables.programs.close)
        return first

    ended = ENDED.runs
    verdict, report = until_raised(scenario, **options)
    is_simple = not (world or own.get("cancels") or own.get("cuts"))  # Only a world has faults.
    if isinstance(verdict, Broken) and ENDED.runs == ended and is_simple and not search.is_marked:
        _reject_outside_server(programs, options.get("seconds"))
    if isinstance(verdict, Broken) and is_simple:
        _raise_if_expected(item, programs, options.get("seconds"))
    _raise_outcome(item, verdict, report)
    if isinstance(verdict, Holds):
        gaps = [each for each in verdict.notes if each.kind.is_gap]
        return "; ".join(gaps)
    assert isinstance(verdict, Unknown)
    if verdict.is_sampled and ENDED.runs > ended:
        return verdict.reason
    if search.is_marked:
        _fail(f"{item.name}: {verdict}")
    # A breadth-first search that is cut short may not have reached the end of a long test.
    if not is_simple:
        runs: Any = simulated(seed=1, runs=_RUNS, until=_UNTIL_S, workers=1)
        if programs[1:]:  # A real server cannot be simulated.
            runs = uniform(seed=1, runs=_RUNS, steps=_STEPS)
        _raise_outcome(item, *until_raised(scenario, by=runs, seconds=options.get("seconds")))
    else:
        _run_at_random(item, programs, options.get("seconds"))
    if ENDED.runs == ended:
        raise ProgramError(f"no run of {item.name} reached its end: {verdict.reason}")
    return verdict.reason


def _run_at_random(item: pytest.Function, made: _Programs, seconds: float | None) -> None:
    """Fail the test if a random run raises. These runs are fast, because they hash no states."""
    with Watch(seconds, None) as watch:
        try:
            seed, error = next(
                ((n, e) for n in range(_RUNS) if (e := _error_of(made, n))), (0, None)
            )
            if error is not None and type(_error_of(made, seed)) is not type(error):
                raise DeterminismError(f"{error!r} was raised in only one of two identical runs")
        except OutOfBudget:
            if watch.ended is None:
                raise
            return
    if error is not None:
        item.stash[FAILURE] = error
        _fail(f"a random run failed:\n{error_as_text(error)}")


def _reject_outside_server(made: _Programs, seconds: float | None) -> None:
    """Raise `ProgramError` if every random run fails because it finds no server."""
    with suppress(OutOfBudget), Watch(seconds, None):
        if all(_finds_no_server(_error_of(made, seed)) for seed in range(_RUNS)):
            raise ProgramError(
                f"{made[0].name} connects to a server that it does not start, and a run has no "
                "real network; start the server in a fixture, or set the option redis=True or "
                "postgres=True"
            )


def _raise_if_expected(item: pytest.Function, made: _Programs, seconds: float | None) -> None:
    """Raise a random run's exception if `xfail(raises=...)` is set, which looks at its class."""
    if any(mark.kwargs.get("raises") for mark in item.iter_markers("xfail")):
        with suppress(OutOfBudget), Watch(seconds, None):
            errors = (_error_of(made, seed) for seed in range(_RUNS))
            if (error := next(filter(None, errors), None)) is not None:
                raise error


def _finds_no_server(error: BaseException | None) -> bool:
    if error is None or isinstance(error, ConnectionRefusedError | socket.gaierror):
        return error is not None
    inner = error.exceptions if isinstance(error, BaseExceptionGroup) else ()
    return any(map(_finds_no_server, (*inner, error.__cause__ or error.__context__)))


def _error_of(made: _Programs, seed: int) -> Exception | None:
    try:
        run_programs(*made, seed=seed, seconds=_UNTIL_S)
    except HappysimError:
        raise
    except Exception as error:
        return error
    return None


def _raise_outcome(item: pytest.Function, verdict: Verdict, report: Report) -> None:
    """Fail, skip or end the session, if a search has found a reason to."""
    if isinstance(verdict, Broken):
        shrunk = item.stash[FAILURE] = shrink_and_prove(verdict)
        _fail(show(shrunk))
    if report.stopped == "interrupt":
        pytest.exit(f"{item.name}: {verdict}", pytest.ExitCode.INTERRUPTED)
    for note in verdict.notes:
        if note.kind is NoteKind.NEVER_ENDS:
            _fail(f"{note}\nIf that is intended, write {MARK}(daemon=True)")
    for note in verdict.notes:
        if note.kind is NoteKind.PYTEST_OUTCOME:
            function, reason = note.detail
            getattr(pytest, function)(reason)
