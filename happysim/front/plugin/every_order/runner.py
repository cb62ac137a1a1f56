"""Model-checks a test over all schedules: one with the `every_order` mark, or under the flag.

This module turns a test and its fixtures into programs; `search.py` checks them.
"""

from __future__ import annotations

import warnings
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from typing import Any
from unittest import TestCase

import pytest

from happysim._lazy import imported
from happysim.errors import DeterminismError, HappysimError, NotReproduced
from happysim.front.plugin.every_order import event_loops, order_options, real_fixtures
from happysim.front.plugin.every_order.async_fixtures import (
    SetUpInEachRun,
    calls_of,
    checks_in_teardown,
    declared_function,
    given_value,
    lacks_loop,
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
from happysim.front.plugin.every_order.lost_effects import Loss, loss_of_fixture
from happysim.front.plugin.every_order.real_run import (
    RealRun,
    earlier_real_runs,
    expect_no_failure,
    has_plain_run,
)
from happysim.front.plugin.every_order.replay_host import ReplayHost, host_of
from happysim.front.plugin.every_order.search import (
    CheckedTest,
    DiffersFromStock,
    FailsBesideRealFixtures,
    Search,
)
from happysim.front.plugin.every_order.summary import Extent, Result, conclude
from happysim.front.plugin.keys import FAILURE, MARK
from happysim.front.plugin.settings import search_settings, unused_limits
from happysim.front.policy_options import policy_text
from happysim.front.reporting.errors_as_text import error_as_text
from happysim.front.reporting.rows import doubt_lines
from happysim.model.note import Note, answered, doubt, unexplored
from happysim.programs.errors import ProgramError
from happysim.programs.shims.captures import listen, text_streams
from happysim.programs.shims.older_handlers import storing_handlers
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
        lines = [error_as_text(error), *earlier_real_runs(item.config)]
        result = Result(Extent.UNSUPPORTED, "\n".join(lines))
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
    """Check `test`. If it is marked and does not fail, leave its effects as plain pytest does."""
    if not test.is_marked:
        return _search(test)
    hidden = real_fixtures.hidden_from(test.item)
    try:
        result = _search_beside_real_fixtures(test)
    except (HappysimError, pytest.exit.Exception):
        raise
    except (Exception, *_SKIPS) as error:
        # After another failure the session is red anyway.
        if isinstance(error, _SKIPS) or test.item.get_closest_marker("xfail"):
            _leave_effects_without_pass(test, hidden)
        raise
    if result.extent is Extent.UNKNOWN:
        return result
    notes = [] if result.extent is Extent.ONE_SCHEDULE else _teardown_doubts(test)
    notes += _leave_effects(test, hidden)
    if text := _doubts_in(notes):
        return Result(Extent.UNKNOWN, text)
    return result._replace(notes=(*result.notes, *notes))


def _search(test: CheckedTest) -> Result:
    if _has_examples(test.item):
        return _check_examples(test)
    result: Result = _call(test, {}, partial(Search.result, keeps_effects=test.is_marked))
    return result


def _search_beside_real_fixtures(test: CheckedTest) -> Result:
    """Search `test`. If that may have failed for the real values of its fixtures, end those."""
    names = real_fixtures.hidden_from(test.item)
    if not names:
        return _search(test)
    test.has_real_fixtures = True
    with suppress(FailsBesideRealFixtures, *_UNSUPPORTED), real_fixtures.setups_undone(test.item):
        return _search(test)
    test.has_real_fixtures = False
    real_fixtures.tear_down(test.item)
    vars(test).pop("left_behind", None)
    test.left_behind.obstacle = f"its search needed the teardown of `{names[-1]}`"
    return _search(test)


def _leave_effects(test: CheckedTest, hidden: list[str]) -> list[Note]:
    """Give `test` a real run if it has lost a change. Return the notes on what stays lost.

    `hidden` are the fixtures of which its search has not seen the real values.
    """
    left = test.left_behind
    losses = sorted({*left.losses(), *map(loss_of_fixture, hidden)})
    if not has_plain_run(test.item):  # So it has no effects there either.
        losses = []
    if not (left.obstacle or left.has_last_run):
        left.obstacle = "its search has not ended"
    allows = test.options.get("allows") or ()
    notes = [answered(_doubt_of(loss, left.obstacle), allows) for loss in losses]
    if any(note.waiver for note in notes) and not left.obstacle:
        # The search has not seen the state of those fixtures, or what other examples leave.
        # Otherwise the test may be written for virtual time, so a failure is only a doubt.
        is_judged = bool(hidden) or _has_examples(test.item) or not left.uses_time
        real = RealRun(test.item, losses, test.options, is_judged)
        with _without_deadline(test.item):
            reason = real.run()
        if reason:
            return [answered(_doubt_of(loss, reason), allows) for loss in losses]
        return []
    if not _has_examples(test.item):  # Hypothesis restores the generator.
        left.keep_seed()
    return notes


def _leave_effects_without_pass(test: CheckedTest, hidden: list[str]) -> None:
    """Leave the effects of a `test` that skips or is expected to fail, or fail it with a doubt."""
    if text := _doubts_in(_leave_effects(test, hidden)):
        expect_no_failure(test.item)
        conclude(test.item, Result(Extent.UNKNOWN, text), is_marked=True)


def _doubt_of(loss: Loss, obstacle: str) -> Note:
    text = f"the changes to `{loss.name}` could not be kept for later tests"
    if obstacle:
        text += f", and this test has no real run because {obstacle}"
    return doubt(unexplored(text), loss.answer, waiver=loss.word, place=MARK)


def _doubts_in(notes: list[Note]) -> str:
    line = order_options.allows_line(is_marked=True)
    return "\n".join(text for note in notes if note.waiver for text in doubt_lines(note, line))


def _teardown_doubts(test: CheckedTest) -> list[Note]:
    """Return a doubt for each check in a wider teardown, which sees one schedule of `test`."""
    notes = []
    for definition in wider_fixtures(test.item, test.item._request._fixture_defs.values()):
        name = definition.argname
        if checks_in_teardown(declared_function(definition)):
            text = f"the check in the teardown of the fixture `{name}` misses effects of this test"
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
    from hypothesis.strategies import DataObject  # noqa: PLC0415 - it is slow to import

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

    with pytest.MonkeyPatch.context() as patch, _without_deadline(item):
        patch.setattr(item.obj.hypothesis, "inner_test", check_example)
        item.obj(**fixtures)
    if rejected:
        raise rejected[0]
    return Result.of_all(results)


@contextmanager
def _without_deadline(item: pytest.Function) -> Iterator[None]:
    """Lift the `deadline` of Hypothesis, if `item` uses that, until the block ends."""
    with pytest.MonkeyPatch.context() as patch:
        if _has_examples(item):
            from hypothesis import settings  # noqa: PLC0415 - it is slow to import

            function = getattr(item.obj, "__func__", item.obj)
            name = "_hypothesis_internal_use_settings"
            patch.setattr(function, name, settings(getattr(function, name), deadline=None))
        yield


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
    if test.is_marked and (handlers := storing_handlers()):
        stores = {"handlers": handlers, "streams": text_streams(handlers)}
        asked.append(SetUpInEachRun("log handlers", listen, stores, number=-1))
    factory: Any = item.funcargs.get("tmp_path_factory")
    if factory:
        factory.getbasetemp()  # It is created on first use, which must not be in a run.
        asked.append(SetUpInEachRun("counters", isolate_counters, {"factory": factory}, number=-1))
    while True:
        fixtures = [*asked, *item.funcargs.values()]
        calls = calls_of(function, given, fixtures)
        main = main_of(calls, "anyio_backend" in item.funcargs, lacks_loop(item))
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
