"""FailureGroup: one report for the violations of a suite or a scenario, which one bug may explain.

The shortest counterexample is shrunk and drawn. Each other property is then evaluated on that run,
and gets a line that points to it if it fails there too. The rest are drawn while the report has
room, but not in a suite, where one bug breaks many invariants on many runs. A program's deadlock
violates both `no_deadlock` and `no_handler_raises`, and is reported once.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import accumulate
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple, TypeVar

from happysim.content.plain_text import unescaped
from happysim.content.styled_text import clip
from happysim.front.reporting.counterexamples import DIAGRAM_LINES_MAX
from happysim.front.reporting.reporter import SHRINKING, Reporter, Shown
from happysim.front.reporting.results import error_behind
from happysim.front.reporting.rows import first_line_of, headline_of
from happysim.front.reporting.trace_commands import Origin
from happysim.model.raised import is_deadlock, raised_in
from happysim.spec.failure_kinds import kind_of_verdict
from happysim.spec.property import Property, Sort
from happysim.spec.suite import invariant_of, is_of_suite
from happysim.spec.verdict import Broken, Verdict
from happysim.trace.same_run import violation_on

if TYPE_CHECKING:
    from happysim.front.reporting.drawn_findings import DrawnFindings

_Key = TypeVar("_Key", bound=Hashable)

# The most lines of a scenario's report, and how many of them a failure takes beside its diagram.
LINES_MAX, _LINES_EACH = 94, 4
# With less room than this, no further counterexample is shrunk.
_DIAGRAM_LINES_MIN = 15
# The most lines that list a suite's other failures, and the most characters of a reason in one.
_LISTED_MAX, _REASON_MAX = 6, 100
# The lines of a suite's diagram, and of the rows in its summary for the violated invariants.
_SUITE_LINES = 68
# While a suite's best counterexample has more than `SHORT_STEPS`, one of another scenario is
# shrunk, up to `_SHRUNK_MAX` in all.
SHORT_STEPS, _SHRUNK_MAX = 30, 3
# A suite draws another run if it has less than this part of the steps of those drawn.
_SHORTER = 2 / 3


class Failure(NamedTuple):
    """A counterexample as it was found, its property's `place`, and the `seconds` for shrinking."""

    verdict: Broken
    place: str = ""
    seconds: float | None = None
    origin: Origin | None = None


def group_key(prop: Property, home: Path | str) -> Hashable:
    """Return a key that the properties of one suite in the module `home`, or a scenario, share."""
    if prop.is_in_suite:
        return home, invariant_of(prop.name).rpartition(".")[0]
    return prop.scenario.function, str(prop.scenario)


@dataclass
class FailureGroup:
    """Presents the failures of a suite, or of a scenario that has this many `properties`.

    If it `announces`, a line is printed before each counterexample is shrunk. Otherwise that
    happens once shrinking takes long, unless the failure `is_expected`. In a long check, it draws
    a failure if and only if its kind is not among the `findings` yet.
    """

    reporter: Reporter
    is_suite: bool
    properties: int
    announces: bool = False
    is_expected: bool = False
    findings: DrawnFindings | None = None
    _drawn: list[Shown] = field(default_factory=list)
    # The shrunk candidates of a suite.
    _tried: list[Broken] = field(default_factory=list)
    # The deadlocks of programs that `no_deadlock` properties have reported, by `_deadlock_key`.
    _deadlocks: dict[Hashable, Shown] = field(default_factory=dict)
    _failures: int = 0
    _invariants: set[str] = field(default_factory=set)

    def shown(self, failures: Mapping[_Key, Failure]) -> Iterator[tuple[_Key, Shown]]:
        """Yield the text and the saved trace for each of `failures`, shortest first.

        They may point to the diagrams of earlier calls.
        """
        verdicts = [failure.verdict for failure in failures.values()]
        deadlocks = {_deadlock_key(verdict) for verdict in verdicts if _is_own_deadlock(verdict)}
        deadlocks.update(self._deadlocks)
        repeats = {
            key: failure.verdict
            for key, failure in failures.items()
            if _has_raised(failure.verdict) and _deadlock_key(failure.verdict) in deadlocks
        }
        distinct = {key: failure for key, failure in failures.items() if key not in repeats}
        for key, shown in self._shortest_first(distinct):
            if _is_own_deadlock(distinct[key].verdict):
                self._deadlocks[_deadlock_key(distinct[key].verdict)] = shown
            yield key, shown
        for key, verdict in repeats.items():
            yield key, self._repeat(verdict)

    def _repeat(self, verdict: Broken) -> Shown:
        """Return a pointer to the report of the deadlock that `verdict` has found again."""
        first = self._deadlocks[_deadlock_key(verdict)]
        assert isinstance(first.verdict, Broken)
        text = with_reason(f"see the failure of {name_of(first.verdict)}", first.verdict)
        same_run = replace(first.verdict, of=verdict.of)
        return Shown(same_run, text, first.trace, first.unsaved, is_drawn=False, is_repeat=True)

    def _shortest_first(self, failures: Mapping[_Key, Failure]) -> Iterator[tuple[_Key, Shown]]:
        self._failures += len(failures)
        self._invariants |= {invariant_of(each.verdict.of.name) for each in failures.values()}
        order = sorted(failures, key=lambda key: len(failures[key].verdict.schedule))
        new = {
            key: failures[key] for key in order if not self._drawn_as_short(failures[key].verdict)
        }
        shrunk = self._candidates(new) if self.is_suite else {}
        order.sort(key=lambda key: len(shrunk.get(key, failures[key].verdict).schedule))
        for key in order:
            yield key, self._shown(failures[key], shrunk.get(key))

    def _candidates(self, failures: Mapping[_Key, Failure]) -> dict[_Key, Broken]:
        """Shrink those of a suite's `failures`, shortest first, that may be the one to draw."""
        found: dict[_Key, Broken] = {}
        waiting, tried = [*failures], self._tried
        while len(tried) < _SHRUNK_MAX:
            for best in tried:
                if len(best.schedule) <= SHORT_STEPS or best.of.scenario.tables.has_programs:
                    return found  # Programs take too long to shrink more than one run.
                waiting = [key for key in waiting if not _is_beside(failures[key].verdict, best)]
                # An untimed run needs no steps that only pass the time.
                waiting.sort(key=lambda key: failures[key].verdict.rules.kind.has_times)
            if not waiting:
                break
            found[waiting[0]] = self._shrunk(failures[waiting[0]])
            tried.append(found[waiting[0]])
        return found

    def _shown(self, failure: Failure, shrunk: Broken | None) -> Shown:
        """Point to an earlier diagram for `failure`, or draw it, or else describe it in a line."""
        found, is_full = failure.verdict if shrunk is None else shrunk, self.reporter.is_full
        if earlier := self._drawn_as_short(found):
            return earlier
        # A shorter run of a later search replaces a random run that came first.
        self._drawn = [each for each in self._drawn if name_of(each.verdict) != name_of(found)]
        if not is_full and (pointer := self._pointer(found, failure.origin)):
            return pointer
        room = LINES_MAX - self.properties - _LINES_EACH * self._failures
        room -= sum(len(each.text.splitlines()) for each in self._drawn)
        is_due = is_full or not self._drawn
        if self.is_suite:
            # A slow suite has drawn its first failure, and so has a worker of pytest-xdist.
            drawn = (len(each.verdict.schedule) for each in self._drawn)
            is_due |= all(len(found.schedule) < _SHORTER * steps for steps in drawn)
            # An exception and a violation are two bugs.
            is_due |= all(_has_raised(e.verdict) != _has_raised(found) for e in self._drawn)
        if self.findings is not None:
            if found in self.findings and not is_full:
                return self._line(found, with_reason("on another run", found), failure.origin)
            is_due = True
        if is_due or (not self.is_suite and room >= _DIAGRAM_LINES_MIN):
            found = self._shrunk(failure) if shrunk is None else shrunk
            lines = _SUITE_LINES - len(self._invariants) if self.is_suite else room - _LINES_EACH
            lines = min(max(lines, _SUITE_LINES - _DIAGRAM_LINES_MIN), DIAGRAM_LINES_MAX)
            spare = 0 if self.is_suite else max(room - _LINES_EACH - lines, 0)
            # Callers print an error, with its place, below the diagram.
            reason = "see below" if error_behind(found) else ""
            shown = self.reporter.shown(
                found, failure.place, failure.origin, lines=lines, spare=spare, reason=reason
            )
            if is_due or len(shown.text.splitlines()) <= room:
                self._drawn.append(shown)
                if self.findings is not None:
                    self.findings.add(found, shown.text)
                return shown
        return self._line(found, with_reason("on another run", found), failure.origin)

    def _drawn_as_short(self, found: Broken) -> Shown | None:
        """Return the diagram of the failure of `found`, if there is one whose run is no longer."""
        if self.findings is not None:  # They know what a long check has drawn.
            return None
        for shown in self._drawn:
            drawn = shown.verdict
            assert isinstance(drawn, Broken)
            if _is_same_failure(drawn, found) and _length(drawn) <= _length(found):
                is_alike = _length(drawn) == _length(found) and drawn.rules.kind is found.rules.kind
                if is_alike and found.shortest:
                    return shown._replace(verdict=replace(drawn, shortest=True))
                return shown
        return None

    def _pointer(self, found: Broken, origin: Origin | None) -> Shown | None:
        """Return a line that points to a drawn run on which the property of `found` fails too."""
        for drawn in (each.verdict for each in self._drawn if error_behind(found) is None):
            assert isinstance(drawn, Broken)
            if not _is_beside(found, drawn):
                continue
            is_known = run_key(found) == run_key(drawn)
            evaluate = partial(violation_on, drawn, found.of)
            same = found if is_known else self.reporter.limits.attempt(evaluate, found)
            if same is None or len(same.schedule) > len(found.schedule):
                continue
            # In a suite, one bug breaks an invariant in many ways.
            if self.is_suite or kind_of_verdict(same) == kind_of_verdict(found):
                same = replace(same, shortest=found.shortest)
                line = self._line(same, f"on the same run as {name_of(drawn)}", origin)
                return line._replace(command="")
        return None

    def _line(self, verdict: Broken, where: str, origin: Origin | None) -> Shown:
        text = f"{name_of(verdict)}: {headline_of(verdict)} {where}"
        return self.reporter.line(verdict, text, origin)

    def _shrunk(self, failure: Failure) -> Broken:
        shrinks = not (failure.verdict.shortest or self.reporter.limits.is_interrupted)
        is_awaited = shrinks and self.is_suite and self.reporter.is_slow and not self.is_expected
        if is_awaited and failure.verdict.of.scenario.tables.has_programs:
            self.reporter.announce_before_keeping(failure.verdict, failure.origin)
        self.reporter.keep(failure.verdict, failure.origin)
        if self.announces and failure.verdict.schedule and shrinks:
            self.reporter.announce(failure.verdict, SHRINKING, failure.origin)
        return self.reporter.shrunk(
            failure.verdict, failure.seconds, announces=not self.is_expected
        )


def name_of(verdict: Verdict) -> str:
    """Return the name of the property of `verdict`; in a suite, always with its scenario."""
    prop = verdict.of
    is_ambiguous = prop.sort is Sort.NO_RAISE and is_of_suite(prop.scenario)
    return f"{prop.name}[{prop.scenario.function.__name__}]" if is_ambiguous else prop.name


def with_reason(text: str, verdict: Broken) -> str:
    """Return `text`, followed by the beginning of the reason of `verdict` if it has one."""
    reason = clip(unescaped(first_line_of(verdict.reason)), _REASON_MAX, "...")
    return f"{text}: {reason}" if reason else text


def run_key(verdict: Broken, length: int | None = None) -> tuple[object, ...]:
    """Identify the run of `verdict` within its scenario, or its first `length` steps."""
    steps = [(choice, choice.at) for choice in verdict.schedule[:length]]
    cycle = verdict.cycle if length is None else None
    return verdict.of.scenario.arguments, verdict.start, steps, cycle


def _is_same_failure(one: Broken, other: Broken) -> bool:
    """Return whether two verdicts of a group are of one property, and show one kind of failure."""
    is_same_property = (
        name_of(one) == name_of(other)
        and one.of.module == other.of.module
        and one.of.function is other.of.function
    )
    return is_same_property and kind_of_verdict(one) == kind_of_verdict(other)


def _length(verdict: Broken) -> int:
    """Return the number of steps that the heading of `verdict` gives."""
    return len(verdict.schedule) - verdict.continuation


def _has_raised(verdict: Verdict) -> bool:
    return verdict.of.sort is Sort.NO_RAISE


def _is_own_deadlock(verdict: Broken) -> bool:
    """Return whether `verdict` is a program's deadlock, as a violation of `no_deadlock`."""
    return is_deadlock(verdict.reason) and not _has_raised(verdict)


def _deadlock_key(verdict: Broken) -> Hashable:
    """Identify the deadlock of `verdict` by its scenario and its place; None if it is not one."""
    raised = raised_in(verdict.reason)
    if raised is None or not raised.is_deadlock:
        return None
    scenario = verdict.of.scenario
    return scenario.function, str(scenario), raised.where


def _is_beside(one: Broken, other: Broken) -> bool:
    return one.of.scenario.function is other.of.scenario.function


def suite_listing(others: Sequence[Shown]) -> Iterator[str]:
    """Yield the lines of a suite's failures that are not drawn, and how to draw them.

    If there are too many, each invariant is listed before any is listed twice.
    """
    seen: dict[str, int] = {}
    turns = []
    for each in others:
        invariant = invariant_of(each.verdict.of.name)
        turns.append(seen.setdefault(invariant, 0))
        seen[invariant] += 1
    order = sorted(range(len(others)), key=lambda at: (turns[at], bool(others[at].command)))
    sizes = accumulate(len(others[at].text.splitlines()) for at in order)
    listed = [at for at, size in zip(order, sizes, strict=True) if size <= _LISTED_MAX]
    yield from (others[at].text for at in sorted(listed, key=lambda at: bool(others[at].command)))
    if len(listed) < len(others):
        yield f"and {len(others) - len(listed)} more, which the summary counts and -v lists"
    if command := next((each.command for each in others if each.command), ""):
        yield f"--full draws them all; to draw one: {command}"
