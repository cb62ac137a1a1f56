"""ReplayGroups: one report for the failing traces of a suite or a scenario.

It follows the rules of `failure_group.py`, but traces fail one by one, and nothing is shrunk.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from happysim.errors import HappysimError
from happysim.front.reporting.errors_as_text import short_path
from happysim.front.reporting.failure_group import (
    LINES_MAX,
    SHORT_STEPS,
    group_key,
    run_key,
    with_reason,
)
from happysim.spec.suite import invariant_of
from happysim.spec.verdict import Broken
from happysim.trace.file.format import Trace
from happysim.trace.file.storage import read


class ReplayText(NamedTuple):
    """The diagram of a failure if it `is_drawn`, and else a line that stands for it."""

    text: str
    is_drawn: bool


class _Drawn(NamedTuple):
    path: Path
    verdict: Broken
    lines: int


class ReplayGroups:
    """Decides which of the failing traces of a command or a pytest run get a diagram."""

    def __init__(self) -> None:
        self._drawn: dict[Hashable, list[_Drawn]] = {}

    def text(
        self, path: Path, trace: Trace, verdict: Broken, draw: Callable[[], str]
    ) -> ReplayText:
        """Return the text for `verdict`, the failure of the `trace` at `path`.

        That is `draw()`, unless an earlier diagram has the same run or the report is full.
        """
        suite = _suite_of(trace)
        drawn = self._drawn.setdefault(suite or group_key(verdict.of, ""), [])
        others = [each for each in drawn if each.path != path]
        if same := next((each for each in others if _is_part(verdict, each.verdict)), None):
            return _line(verdict, f"on the same run as {short_path(same.path)}")
        # A suite saves the runs that it has not drawn without shrinking them.
        shortest = min((len(each.verdict.schedule) for each in others), default=0)
        is_due = not others or shortest > max(SHORT_STEPS, 2 * len(verdict.schedule))
        room = LINES_MAX - sum(each.lines for each in others)
        if is_due or (not suite and len(verdict.schedule) < room):
            lines = len((text := draw()).splitlines())
            if is_due or lines <= room:
                drawn.append(_Drawn(path, verdict, lines))
                return ReplayText(text, is_drawn=True)
        return _line(verdict, "on another run, which a replay of this trace alone draws")


def replay_order(paths: Sequence[Path]) -> list[int]:
    """Return the indexes of the trace files `paths`, with those of each suite sorted by length.

    The first one that fails is drawn. Other traces keep their places.
    """
    order, suites = [*range(len(paths))], dict[str, list[tuple[int, int]]]()
    for index, path in enumerate(paths):
        with suppress(HappysimError):  # Its own replay reports the error.
            if suite := _suite_of(trace := read(path)):
                suites.setdefault(suite, []).append((len(trace.steps), index))
    for members in suites.values():
        for (_, place), (_, index) in zip(members, sorted(members), strict=True):
            order[place] = index
    return order


def _suite_of(trace: Trace) -> str:
    """Return `module:suite` if the property of `trace` is the member of a suite, and else ""."""
    module, _, name = trace.prop.partition(":")
    suite = invariant_of(name).rpartition(".")[0]
    return suite and f"{module}:{suite}"


def _line(verdict: Broken, where: str) -> ReplayText:
    return ReplayText(with_reason(where, verdict), is_drawn=False)


def _is_part(verdict: Broken, drawn: Broken) -> bool:
    """Return whether the run of `drawn` is that of `verdict`, or continues it."""
    is_beside = verdict.of.scenario.function is drawn.of.scenario.function
    steps = None if verdict.cycle is not None else len(verdict.schedule)
    return is_beside and run_key(verdict, steps) == run_key(drawn, steps)
