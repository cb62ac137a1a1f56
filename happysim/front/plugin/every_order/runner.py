"""Model-checks a test over all schedules: one with the `every_order` mark, or under the flag.

This module turns a test and its fixtures into programs; `search.py` checks them.
"""

from __future__ import annotations

import warnings
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from typing import Any
from unittest import TestCase

import pytest

from happysim._lazy import imported
from happysim.errors import DeterminismError, HappysimError, NotReproduced
from happysim.front.plugin.every_order import event_loops, order_options
from happysim.front.plugin.every_order.async_fixtures import (
    SetUpInEachRun,
    calls_of,
    checks_in_teardown,
    declared_function,
    given_value,
    move_outside,
    wider_fixtures,
)
from happysim.front.plugin.every_order.inside_runs import (
    RETURNED,
    FixtureNeeded,
    isolate_counters,
    main_of,
    run_case,
)
from happysim.front.plugin.every_order.lost_effects import Loss
from happysim.front.plugin.every_order.missed_effects import (
    doubt_of,
    report_losses,
    teardowns_that_miss,
)
from happysim.front.plugin.every_order.replay_host import ReplayHost, host_of
from happysim.front.plugin.every_order.search import CheckedTest, DiffersFromStock, Search
from happysim.front.plugin.every_order.summary import Extent, Result, conclude
from happysim.front.plugin.keys import FAILURE, MARK
from happysim.front.plugin.settings import search_settings, unused_limits
from happysim.front.policy_options import policy_text
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.front.reporting.rows import doubt_lines
from happysim.model.note import Note, answered, doubt, unexplored
from happysim.programs.errors import ProgramError
from happysim.search.stages.option_notes import ignored

_SKIPS = (pytest.skip.Exception, pytest.xfail.Exception)
_UNSUPPORTED = (ProgramError, DeterminismError, NotReproduced)
# Each example of a Hypothesis test gets the state budget of `--every-order` divided by this.
_SHARE_OF_EXAMPLE = 10
# It imports Hypothesis, which is slow.
_OF_HYPOTHESIS = "happysim.front.plugin.every_order.hypothesis_example"
_EXAMPLES_LEFT = Result(Extent.SAMPLED, "the time ran out before its last example")


def check_test(item: pytest.Function) -> None:
    """Search all schedules of the test `item`, and fail it with the shortest that raises."""
    mark = item.get_closest_marker(MARK)
    chosen, budgets = search_settings(item.config)
    if mark is None:
        unused = [*chosen.flags, *(["by"] if chosen.by else [])]
        test = CheckedTest(item, order_options.of_flag(item.config), is_marked=False)
    else:
        options = budgets | order_options.of_mark(mark)
        policy, unused = chosen.for_default(options.get("by")), chosen.unused(options.get("by"))
        if policy is not None and policy is not options.get("by"):
            item.user_properties.append(("policy", f"{item.name}: by={policy_text(policy)}"))
        test = CheckedTest(item, {**options, "by": policy}, is_marked=True)
    if host := host_of(item.config):
        with host.replaying():
            _replay(test, host)
        return
    error = None
    try:
        result = _check(test)
    except HappysimError as raised:
        error = item.stash[FAILURE] = raised
    if error is not None and not isinstance(error, _UNSUPPORTED):
        pytest.fail(error_as_text(error), pytrace=False)
    if error is not None:
        result = Result(Extent.UNSUPPORTED, error_as_text(error))
    if RETURNED in result.notes and not _has_examples(item):
        # pytest 8.4.0 lacks this class.
        kind = getattr(pytest, "PytestReturnNotNoneWarning", pytest.PytestWarning)
        text = f"Test functions should return None, but {item.nodeid} returned a value"
        warnings.warn(text, kind, stacklevel=1)
    notes = (*result.notes, *map(ignored, unused + unused_limits(budgets, test.options)))
    try:
        conclude(item, result._replace(notes=notes), test.is_marked)
    except pytest.fail.Exception as failed:
        if isinstance(error, DiffersFromStock):
            error.failure.attach_to(failed)
        raise


def _check(test: CheckedTest) -> Result:
    """Check `test`. If it is marked and passes, keep the effects of one run if possible."""
    try:
        if _has_examples(test.item):
            result = _check_examples(test)
        else:
            result = _call(test, {}, partial(Search.result, keeps_effects=test.is_marked))
    except BaseException as error:
        # After another failure the session is red anyway.
        if test.is_marked and (isinstance(error, _SKIPS) or test.item.get_closest_marker("xfail")):
            report_losses(test.item, _open_losses(test, is_kept=False)[0])
        raise
    if not test.is_marked or result.extent is Extent.UNKNOWN:
        return result
    losses, accepted = _open_losses(test, result.has_kept_effects)
    report_losses(test.item, losses)
    notes = [*accepted, *_teardown_doubts(test, result, losses)]
    line = order_options.allows_line(is_marked=True)
    if lines := [text for note in notes if note.waiver for text in doubt_lines(note, line)]:
        return Result(Extent.UNKNOWN, "\n".join(lines))
    return result._replace(notes=(*result.notes, *notes))


def _open_losses(test: CheckedTest, is_kept: bool) -> tuple[list[Loss], list[Note]]:
    """Return the lost changes of `test` that it does not accept, and notes on the others.

    Its seed of `random` is never among them, because this keeps it.
    """
    if not _has_examples(test.item):  # Hypothesis restores the generator.
        test.left_behind.keep_seed()
    losses = test.left_behind.losses(is_kept)
    allows = test.options.get("allows") or ()
    notes = {loss.name: answered(doubt_of(loss), allows) for loss in losses}
    accepted = [note for note in notes.values() if not note.waiver]
    return [loss for loss in losses if notes[loss.name].waiver], accepted


def _teardown_doubts(test: CheckedTest, result: Result, losses: list[Loss]) -> list[Note]:
    """Return a doubt for each teardown of a wider scope that misses effects of `test`."""
    texts = {}
    for name, loss in teardowns_that_miss(test.item, losses):
        texts[name] = f"the teardown of `{name}` misses the changes of this test to `{loss.name}`"
    is_all_seen = result.has_kept_effects and result.extent is Extent.ONE_SCHEDULE
    for definition in wider_fixtures(test.item, test.item._request._fixture_defs.values()):
        name = definition.argname
        if checks_in_teardown(declared_function(definition)) and not is_all_seen:
            check = f"the check in the teardown of the fixture `{name}`"
            texts[name] = f"{check} misses effects of this test"
    notes = []
    for name, text in texts.items():
        answer = "move that to a fixture with the scope of a function"
        note = doubt(unexplored(text), answer, waiver=f"teardown:{name}", place=MARK)
        notes.append(answered(note, test.options.get("allows") or ()))
    return notes


def _replay(test: CheckedTest, host: ReplayHost) -> None:
    """Replay the trace of `host` on `test`."""
    example = host.example_for(test.item.obj)

    def replay(search: Search) -> None:
        host.replay(search.prop)

    if not _has_examples(test.item):
        _call(test, example, replay)
        return
    hypothesis_example = imported(_OF_HYPOTHESIS)

    call = partial(_call, test, example, replay, begin_run=hypothesis_example.begin_run)
    hypothesis_example.call_as_example(test.item.obj, call)


def _has_examples(item: pytest.Function) -> bool:
    if hasattr(item.obj, "hypothesis") and isinstance(item.instance, TestCase):
        raise ProgramError(
            f"{item.name} uses Hypothesis in a unittest class; move it to a function"
        )
    return hasattr(item.obj, "hypothesis")


def _fixtures_of(item: pytest.Function) -> dict[str, Any]:
    return {name: item.funcargs[name] for name in item._fixtureinfo.argnames}


def _function_of(item: pytest.Function) -> Callable[..., Any]:
    """Return the test function of `item`, unwrapped from Hypothesis and unittest."""
    if _has_examples(item):
        inner = item.obj.hypothesis.inner_test
        inner = getattr(inner, "_anyio_original_func", inner)
        return partial(inner, item.obj.__self__) if hasattr(item.obj, "__self__") else inner
    if isinstance(case := item.instance, TestCase):
        if hasattr(case, "_asyncioTestContext"):
            case._asyncioTestContext = None  # Each run makes its own.
        return partial(run_case, case)
    function: Callable[..., Any] = item.obj
    return function


def _check_examples(test: CheckedTest) -> Result:
    """Check `test` on each example that Hypothesis generates. Return the least thorough result."""
    from hypothesis import settings  # noqa: PLC0415 - it is slow to import
    from hypothesis.strategies import DataObject  # noqa: PLC0415

    hypothesis_example = imported(_OF_HYPOTHESIS)

    item, fixtures, inner = test.item, _fixtures_of(test.item), _function_of(test.item)
    if not test.is_marked and (worlds := test.options["max_worlds"]):
        test.options["max_worlds"] = max(1, worlds // _SHARE_OF_EXAMPLE)
    results: list[Result] = []
    rejected: list[HappysimError] = []

    def is_cut_short() -> bool:
        return bool(results) and test.is_out_of_time and not test.is_marked

    def check_example(*_: Any, **given: Any) -> str | None:
        if item.stash[FAILURE] is not None:
            test.restart_clock()  # Hypothesis has to see the failure again.
        example = {name: each for name, each in given.items() if name not in fixtures}
        try:
            if any(isinstance(each, DataObject) for each in example.values()):
                raise ProgramError(
                    f"{item.name} calls data().draw() while it runs; draw the values in @given"
                )
            if is_cut_short():
                results.append(_EXAMPLES_LEFT)
            elif not rejected:
                with hypothesis_example.shared_with_runs():
                    begin_run = hypothesis_example.begin_run
                    results.append(_call(test, example, Search.result, inner, begin_run))
                if RETURNED in results[-1].notes:
                    return "a value"  # A health check of Hypothesis fails the test for that.
        except HappysimError as error:  # Hypothesis would shrink it as a failure of the test.
            if is_cut_short():
                results.append(_EXAMPLES_LEFT)
            else:
                rejected.append(error)
        return None

    function, name = getattr(item.obj, "__func__", item.obj), "_hypothesis_internal_use_settings"
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(item.obj.hypothesis, "inner_test", check_example)
        patch.setattr(function, name, settings(getattr(function, name), deadline=None))
        item.obj(**fixtures)
    if rejected:
        raise rejected[0]
    return Result.of_all(results)


def _call(
    test: CheckedTest,
    example: dict[str, Any],
    use: Callable[[Search], Any],
    function: Callable[..., Any] | None = None,
    begin_run: Callable[[], Any] | None = None,
) -> Any:
    """Build the `Search` for `test` with the Hypothesis `example`, and return `use(search)`.

    `function` is the test's body, by default that of its pytest item. Each run first calls
    `begin_run`. The search starts again if a run asks for a fixture by `getfixturevalue`, or if a
    movable fixture may be the cause of an error or a doubt.
    """
    item, asked = test.item, list[SetUpInEachRun]()
    function = function or _function_of(item)
    given = {} if isinstance(item.instance, TestCase) else _fixtures_of(item) | example
    if begin_run is not None:
        asked.append(SetUpInEachRun("example of Hypothesis", begin_run, {}, number=-1))
    if own_loop := event_loops.of_plugins(item):
        asked.append(SetUpInEachRun("event loop", own_loop, {}, number=-1))
    factory: Any = item.funcargs.get("tmp_path_factory")
    if factory:
        factory.getbasetemp()  # It is created on first use, which must not be in a run.
        asked.append(SetUpInEachRun("counters", isolate_counters, {"factory": factory}, number=-1))
    while True:
        fixtures = [*asked, *item.funcargs.values()]
        calls = calls_of(function, given, fixtures)
        main = main_of(calls, is_anyio="anyio_backend" in item.funcargs)
        main.__module__ = item.module.__name__  # Makes an installed test's package the user's.
        try:
            with ExitStack() as ends:
                found = use(Search(test, main, example, ends))
        except FixtureNeeded as needed:
            if any(each.name == needed.name for each in asked):
                raise
            # Passing the value as an argument isolates it in each run, and lets the run find it by
            # name.
            value = {"value": item._request.getfixturevalue(needed.name)}
            last = value["value"].number if type(value["value"]) is SetUpInEachRun else -1
            asked.append(SetUpInEachRun(needed.name, given_value, value, number=last + 0.5))
        except _UNSUPPORTED:
            if not move_outside(item, fixtures, most=1):
                raise
        else:
            has_doubt = isinstance(found, Result) and found.extent is Extent.UNKNOWN
            if not (has_doubt and move_outside(item, fixtures)):
                return found
