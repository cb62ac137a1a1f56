"""Reports how thoroughly each `every_order` test was checked, in its outcome and the summary."""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import pytest

from happysim.front.plugin.every_order import order_options
from happysim.front.plugin.keys import MARK, ROW
from happysim.front.plugin.terminal import reporter_of
from happysim.front.reporting.rows import Row
from happysim.front.reporting.totals import Outcome
from happysim.model.note import Note, NoteKind, assumption

_REASON = f"{MARK}_reason"
# Without -v, the reasons of at most this many unsupported tests are listed.
_LISTED_MAX = 5


class Extent(enum.Enum):
    """How thoroughly a test was checked. pytest's report has it as user property `every_order`."""

    ONE_SCHEDULE = "one schedule"
    EXHAUSTIVE = "exhaustive"
    SAMPLED = "sampled"
    UNKNOWN = "unknown"
    UNSUPPORTED = "unsupported"
    FAILED = "failed"
    NOT_CHECKED = "not checked"


_CHECKED = (Extent.ONE_SCHEDULE, Extent.EXHAUSTIVE, Extent.SAMPLED, Extent.FAILED)
# `FAILED` is missing because pytest's own totals count failures.
_ALWAYS_COUNTED = (Extent.EXHAUSTIVE, Extent.SAMPLED, Extent.UNSUPPORTED)
_COUNTED = {Extent.ONE_SCHEDULE: "with one schedule", Extent.NOT_CHECKED: "not checked"}
_OUTCOMES = {
    Extent.ONE_SCHEDULE: Outcome.PASSED,
    Extent.EXHAUSTIVE: Outcome.PASSED,
    Extent.SAMPLED: Outcome.SAMPLED,
    Extent.UNKNOWN: Outcome.INCONCLUSIVE,
    Extent.UNSUPPORTED: Outcome.SKIPPED,
    Extent.FAILED: Outcome.FAILED,
}


class Result(NamedTuple):
    """The result of an `every_order` test: how thoroughly it was checked (`extent`), and why.

    `headline`, if set, is printed instead of `extent`.
    """

    extent: Extent
    reason: str = ""
    notes: tuple[Note, ...] = ()
    headline: str = ""

    @classmethod
    def of_all(cls, results: Sequence[Result]) -> Result:
        """Return the least thorough of the `results` of a test's examples, with all notes."""
        if not results:
            return cls(Extent.UNSUPPORTED, "Hypothesis has generated no example")
        weakest = max(results, key=lambda each: [*Extent].index(each.extent))
        notes = dict.fromkeys(note for result in results for note in result.notes)
        return weakest._replace(notes=tuple(notes))


def conclude(item: pytest.Item, result: Result, is_marked: bool) -> None:
    """Record the `result` of the test `item`, and skip or fail it if it was not checked enough.

    A test with a doubt fails. An unsupported one fails if it has the `every_order` mark
    (`is_marked`), and is skipped otherwise. `--happysim-strict` fails it too, and also a sample.
    """
    is_strict = item.config.getoption("happysim_strict")
    is_unsupported = result.extent is Extent.UNSUPPORTED
    if result.extent is Extent.UNKNOWN or (is_unsupported and (is_marked or is_strict)):
        record(item, result, Outcome.INCONCLUSIVE)
        pytest.fail(result.reason, pytrace=False)
    if is_strict and result.extent is Extent.SAMPLED:
        record(item, result, Outcome.INCONCLUSIVE)
        pytest.fail(f"rejected by --happysim-strict: sampled: {result.reason}", pytrace=False)
    record(item, result)
    if is_unsupported:
        raise pytest.skip.Exception(f"unsupported: {result.reason}", _use_item_location=True)


def record(item: pytest.Item, result: Result, outcome: Outcome | None = None) -> None:
    """Put `result` into the report of `item`, which xdist and JUnit files pass on.

    `outcome` overrides the category in which the totals count the test.
    """
    item.user_properties[:] = [each for each in item.user_properties if each[0] != MARK]
    item.user_properties.append((MARK, result.extent.value))
    if result.reason and result.extent in (Extent.SAMPLED, Extent.UNSUPPORTED):
        item.user_properties.append((_REASON, str(result.reason)))
    home, _, name = item.nodeid.partition("::")
    headline = Outcome.SAMPLED.value if result.extent is Extent.SAMPLED else result.extent.value
    # The full text of an assumption names its test, so use the short form, which tests can share.
    assumed = [assumption(e.brief) for e in result.notes if e.kind is NoteKind.ASSUMPTION]
    item.stash[ROW] = Row(
        home,
        name,
        outcome or _OUTCOMES[result.extent],
        result.headline or headline,
        details=tuple(result.reason.splitlines()[:1]),
        own=tuple(e for e in result.notes if e.kind in (NoteKind.IGNORED, NoteKind.ACCEPTED)),
        shared=tuple(assumed),
    ).dumps()


def summary(reports: Iterable[Any], config: pytest.Config) -> Iterator[str]:
    """Yield the summary lines for `every_order`, from pytest's `reports` of the test calls.

    Without -v, marked tests that pass get none, because the totals count them.
    """
    said = {report.nodeid: dict(report.user_properties) for report in reports}
    counts = Counter(each.get(MARK) for each in said.values())
    is_verbose = reporter_of(config).is_verbose
    if is_verbose or config.getoption("every_order") or counts[Extent.UNSUPPORTED.value]:
        parts = [f"{counts[each.value]} {each.value}" for each in _ALWAYS_COUNTED]
        parts += [f"{counts[e.value]} {words}" for e, words in _COUNTED.items() if counts[e.value]]
        yield f"every order: {', '.join(parts)}"
    if is_verbose and counts[Extent.NOT_CHECKED.value]:
        yield f"tests that are not async are only checked with @pytest.mark.{MARK}"
    if is_verbose and config.getoption("every_order"):
        options = ", ".join(f"{k}={v!r}" for k, v in order_options.of_flag(config).items())
        yield f"tests without the mark assumed {options}; --every-order-option changes that"
    if config.getoption("every_order") and not any(counts[each.value] for each in _CHECKED):
        is_strict = config.getoption("happysim_strict")
        yield f"no test was checked{', and --happysim-strict is set' if is_strict else ''}"
    if not is_verbose:
        yield from _why_unsupported(said)


def _why_unsupported(said: Mapping[str, Mapping[str, str]]) -> Iterator[str]:
    """Yield a line for each unsupported test. `said` has the user properties of each test."""
    reasons = {
        name: properties[_REASON]
        for name, properties in said.items()
        if properties.get(MARK) == Extent.UNSUPPORTED.value and _REASON in properties
    }
    if len(reasons) > _LISTED_MAX:
        yield "-v says why tests are unsupported"
        return
    for name, reason in sorted(reasons.items()):
        yield f"{name}: {Extent.UNSUPPORTED.value}: {reason.splitlines()[0]}"


class StrictSession:
    """A plugin of pytest that fails a session in which no test was checked."""

    has_checked = False

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self.has_checked |= any((MARK, e.value) in report.user_properties for e in _CHECKED)

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if session.exitstatus == pytest.ExitCode.OK and not self.has_checked:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED
