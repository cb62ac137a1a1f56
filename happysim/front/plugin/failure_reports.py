"""The failure messages of properties under pytest: one report for each suite or scenario."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

import pytest

from happysim.content.plain_text import excerpt, plain
from happysim.front.plugin.property_host import origin_of
from happysim.front.plugin.terminal import exit_if_interrupted, has_terminal, reporter_of
from happysim.front.reporting.failure_group import Failure, FailureGroup, group_key, name_of
from happysim.front.reporting.property_locations import place_of
from happysim.front.reporting.reporter import Shown
from happysim.front.reporting.results import error_behind, raised_in, with_approximations
from happysim.front.reporting.suite_errors import error_of_property
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.verdict import Broken

if TYPE_CHECKING:
    from happysim.front.findings import Findings


class ReportedTest(Protocol):
    """What a report needs of the pytest item that checks a property."""

    name: str
    prop: Property
    path: Path

    @property
    def variant(self) -> frozenset[str]:
        """The fixtures that may change the property."""


# A test, and the report of its search if that has ended.
Searched = tuple[ReportedTest, Report | None]


class FailureReports:
    """Shrinks, draws and saves the counterexamples of a session, each once.

    `seconds` limits the shrinking of those whose scenario has no limit of its own. While
    `findings` is set, as in a long check, a diagram is printed at once and its test refers to it.
    """

    def __init__(self, config: pytest.Config, seconds: float | None) -> None:
        self.config, self.seconds = config, seconds
        self.findings: Findings | None = None
        self._groups: dict[Hashable, FailureGroup] = {}
        # By the `id` of a counterexample. The value holds it too, so that the `id` is not reused.
        self._shown: dict[int, tuple[Broken, Shown]] = {}
        # By the `id` of a counterexample: the test whose failure shows it.
        self._owners: dict[int, ReportedTest] = {}

    def shown(self, found: Broken, test: Searched, peers: Sequence[Searched] = ()) -> Shown:
        """Return the text and the trace of `found`, a counterexample for `test`.

        `peers` are the tests that share its report, and fail if their property is violated.
        """
        if id(found) not in self._shown:
            item, reporter = test[0], reporter_of(self.config)
            group = FailureGroup(reporter, item.prop.is_in_suite, len(peers), is_expected=not peers)
            if any(each is item for each, _ in peers):
                group = self._groups.setdefault(key_of(item), group)
            group.findings = self.findings.drawn[key_of(item)] if self.findings else None
            new = {id(found): (found, test)}
            new |= {id(each): (each, peer) for peer in peers for each in _violations(peer)}
            failures = {key: self._failure(*new[key]) for key in new if key not in self._shown}
            for key, shown in group.shown(failures):
                text, error = shown.text_and_command, error_behind(new[key][0])
                below = (
                    "" if error is None else f"\n{error_of_property(error, item.prop, item.path)}"
                )
                exit_if_interrupted(self.config, text + below)
                if self.findings is not None and shown.is_drawn:
                    if has_terminal(self.config):
                        reporter.write([text + below])
                    text = self._reference(shown, item)
                self._shown[key] = new[key][0], shown._replace(text=text + below)
        return self._shown[id(found)][1]

    def _reference(self, shown: Shown, item: ReportedTest) -> str:
        """Return the failure message of `item`, whose run is `shown` elsewhere in the output."""
        verdict = shown.verdict
        where = "above" if has_terminal(self.config) else "in the summary below"
        lines = [
            f"{name_of(verdict)} is violated; its run is drawn {where}",
            excerpt(verdict.reason),
        ]
        if shown.trace is not None:
            lines.append(origin_of(item).replay_line(shown.trace))
        return plain("\n".join(filter(None, lines)))

    def message(self, found: Broken, test: Searched, peers: Sequence[Searched]) -> str:
        """Return the failure message of `test`, whose counterexample is `found`; see `shown`.

        A handler that raises fails all properties of its scenario, but only the first shows it.
        """
        item, report = test
        raised = None if report is None else raised_in(report)
        texts = []
        for each in [found] if raised is None or raised is found else [found, raised]:
            shown = self.shown(each, test, peers)
            if shown.is_repeat:
                if each is found:
                    texts.append(shown.text)
                continue
            owner = self._owners.setdefault(id(each), item) if peers else item
            if owner is item or reporter_of(self.config).is_full:
                texts.append(shown.text)
            elif each is found:
                reason = getattr(shown.verdict, "reason", "").partition("\n")[0]
                texts.append(f"{name_of(found)} fails on the same run as in {owner.name}: {reason}")
        return "\n\n".join(texts)

    def _failure(self, found: Broken, test: Searched) -> Failure:
        item, report = test
        return Failure(
            found if report is None else with_approximations(found, report),
            "" if found.of.sort is Sort.NO_RAISE else place_of(item.prop, item.path),
            item.prop.scenario.bounds.seconds or self.seconds,
            origin_of(item),
        )


def key_of(item: ReportedTest) -> Hashable:
    """Return a key that the tests of one suite or scenario share."""
    return group_key(item.prop, item.path), item.variant


def _violations(test: Searched) -> Iterator[Broken]:
    item, report = test
    if report is None:
        return
    for verdict in (report.verdicts.get(item.prop), raised_in(report)):
        if isinstance(verdict, Broken) and verdict.schedule is not None:
            yield verdict
