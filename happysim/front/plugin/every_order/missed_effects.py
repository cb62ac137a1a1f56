"""Gives a doubt to each test and teardown that can reach a change which a marked test has lost.

Its outcome may differ from that under plain pytest, so it must not pass.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Generator, Iterator
from typing import Any

import pytest

from happysim.front.plugin.every_order import order_options
from happysim.front.plugin.every_order.async_fixtures import (
    SetUpInEachRun,
    checks_in_teardown,
    declared_function,
    may_tear_down,
    wider_fixtures,
)
from happysim.front.plugin.every_order.lost_effects import Loss
from happysim.front.plugin.every_order.reach import Reach, Variable
from happysim.front.plugin.every_order.resets import Reset, resets_of
from happysim.front.plugin.every_order.summary import Extent, Result, record
from happysim.front.plugin.keys import MARK, ROW, WIDER_FIXTURES
from happysim.front.reporting.rows import doubt_lines
from happysim.model.note import Note, doubt, unexplored

_PLUGIN = "happysim_missed_effects"
# pytest calls these attributes of a class or module after its last test.
_TEARDOWNS = ("teardown_class", "tearDownClass", "teardown_module", "tearDownModule")
# A doubt names at most this many tests.
_NAMED_MAX = 5


def doubt_of(loss: Loss, tests: str = "this test") -> Note:
    """Return the doubt for the `loss` of some changes of `tests`."""
    text = f"the changes of {tests} to `{loss.name}` could not be kept for later tests"
    return doubt(unexplored(text), loss.answer, waiver=f"state:{loss.name}", place=MARK)


def teardowns_that_miss(item: pytest.Function, losses: list[Loss]) -> Iterator[tuple[str, Loss]]:
    """Yield the name of each teardown of a wider scope that can reach one of `losses`, and that."""
    if not losses:
        return
    teardowns: dict[str, list[Any]] = defaultdict(list)
    known = item.config.stash.get(WIDER_FIXTURES, {})
    for definition in wider_fixtures(item, known):
        function = declared_function(definition)
        # One that only earlier tests have used is less likely to read all that its value holds.
        is_used = definition in item._request._fixture_defs.values()
        if not (is_used or checks_in_teardown(function)):
            continue
        if may_tear_down(definition, function, item._request):
            value = definition.cached_result[0]
            teardowns[definition.argname] += function, value, *definition._finalizers
    for name in _TEARDOWNS:
        function = getattr(item.cls, name, None) or getattr(item.module, name, None)
        if function and function.__module__ != "unittest.case":
            teardowns[name] = [function]
    for name, roots in teardowns.items():
        reach = Reach(roots, _other_tests(item))
        # A session has no fixtures, of which a teardown outside the runs gets no value either.
        session: Any = item.session
        yield from [(name, loss) for loss in losses if loss.is_missed(session, reach)][:1]


def report_losses(item: pytest.Function, losses: list[Loss]) -> None:
    """Give a doubt to each test after `item` that can reach one of its `losses`."""
    plugins = item.config.pluginmanager
    if losses and not plugins.has_plugin(_PLUGIN):
        plugins.register(_MissedEffects(), _PLUGIN)
    for loss in losses:
        plugin: Any = plugins.get_plugin(_PLUGIN)
        plugin.losses.append((item, loss))


class _MissedEffects:
    """A plugin of pytest. `losses` has each lost change so far, with the test that has made it."""

    def __init__(self) -> None:
        self.losses: list[tuple[pytest.Function, Loss]] = []
        # The test that is running, and the numbers of the losses that it can reach.
        self._item: pytest.Item | None = None
        self._missed: set[int] = set()
        # The numbers of the losses that its fixtures erase, and of those that are erased for good.
        self._cleared: set[int] = set()
        self._erased: set[int] = set()
        # The globals to which its fixtures assign new values.
        self._assigned: set[Variable] = set()

    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        """Look at a test that no mark skips, before it or a fixture can drop what it has read."""
        self._item = item
        self._missed = set()
        self._cleared = set()
        self._assigned = set()
        for reset, earlier in _resets_in_fixtures(item):
            if reset.variable and not earlier.has_variable(reset.variable):
                self._assigned.add(reset.variable)
            for number, (_, loss) in enumerate(self.losses):
                is_emptied = reset.container is not None and reset.container is loss.changed
                is_assigned = loss.variable in self._assigned
                if is_assigned or (is_emptied and not loss.is_missed(item, earlier)):
                    self._cleared.add(number)
        self._look()

    def _look(self) -> None:
        item = self._item
        earlier = {at: loss for at, (test, loss) in enumerate(self.losses) if test is not item}
        for at in self._cleared | self._erased:
            earlier.pop(at, None)
        if item is None or hasattr(item, "prop") or earlier.keys() <= self._missed:
            return
        if roots := _roots_of(item):
            reach = Reach(roots, _other_tests(item), self._assigned)
            self._missed.update(at for at, loss in earlier.items() if loss.is_missed(item, reach))

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[Any]
    ) -> Generator[None, Any, Any]:
        """Fail a test with its doubts. If it has failed anyway, add them as a possible cause."""
        has_ended = call.when == "call" or (call.when == "setup" and call.excinfo is not None)
        if item is not self._item or not has_ended:
            return (yield)
        self._look()  # It may have imported a module, or asked for a fixture.
        self._item = None
        if call.when == "call":
            self._erased |= self._cleared
        text = "\n".join(self._doubt_lines())
        if text and ROW in item.stash and call.excinfo is None:
            record(item, Result(Extent.UNKNOWN, text))
        report = yield
        if text and report.failed:
            report.sections.append((MARK, text))
        elif text:
            report.outcome = "failed"
            report.longrepr = text
            vars(report).pop("wasxfail", None)
        return report

    def _doubt_lines(self) -> Iterator[str]:
        tests_by_name: dict[str, dict[str, None]] = {}
        loss_by_name = {}
        for at in sorted(self._missed):
            test, loss = self.losses[at]
            tests_by_name.setdefault(loss.name, {})[test.originalname] = None
            loss_by_name[loss.name] = loss
        for name, tests in tests_by_name.items():
            listed = ", ".join(list(tests)[:_NAMED_MAX])
            if len(tests) > _NAMED_MAX:
                listed += f" and {len(tests) - _NAMED_MAX} more"
            line = f"{order_options.allows_line(is_marked=True)} of {listed}"
            yield from doubt_lines(doubt_of(loss_by_name[name], listed), line)


def _resets_in_fixtures(item: pytest.Item) -> Iterator[tuple[Reset, Reach]]:
    """Yield each reset that precedes the test `item`, with what code may read before that."""
    if not isinstance(item, pytest.Function):
        return
    for at, name in enumerate(item.fixturenames):
        for definition in item._fixtureinfo.name2fixturedefs.get(name, ())[-1:]:
            is_set_up = definition.scope != "function" and definition.cached_result is not None
            resets = [] if is_set_up else list(resets_of(declared_function(definition)))
            if resets:
                roots = _fixture_roots(item, [*item.fixturenames[:at], *definition.argnames])
                roots += (kind for reset in resets for kind in reset.classes)
                earlier = Reach(roots, _other_tests(item))
                yield from ((reset, earlier) for reset in resets)


def _roots_of(item: pytest.Item) -> list[Any]:
    """Return the code of the test `item` and of its fixtures, and their values so far."""
    if not isinstance(item, pytest.Function):
        return [item.dtest.globs] if hasattr(item, "dtest") else []
    roots = [item.obj, item.cls, *getattr(getattr(item, "callspec", None), "params", {}).values()]
    return roots + _fixture_roots(item, [*item.fixturenames, *item._request._fixture_defs])


def _fixture_roots(item: pytest.Function, names: list[str]) -> list[Any]:
    """Return the code and the values of the fixtures `names`, and of those that they request."""
    roots = []
    waiting = list(dict.fromkeys(names))
    for name in waiting:
        definitions = [*item._fixtureinfo.name2fixturedefs.get(name, ())]
        if name in item._request._fixture_defs:
            definitions.append(item._request._fixture_defs[name])
        for definition in definitions:
            waiting += [each for each in definition.argnames if each not in waiting]
            value = (definition.cached_result or [None])[0]
            roots.append(declared_function(definition))
            roots.append(value.outside if type(value) is SetUpInEachRun else value)
    return roots


def _other_tests(item: pytest.Item) -> dict[str, Any]:
    """Return the test methods in the class of `item`, which it does not run unless it names one."""
    node = item.getparent(pytest.Class)
    if node is None:
        return {}
    members = (pair for base in reversed(node.obj.__mro__) for pair in vars(base).items())
    return {name: member for name, member in members if node.funcnamefilter(name)}
