"""`LongSummary`: all that a long check has found, and all that it has not checked.

The terminal, the JSON and the Markdown page are all drawn from it. It is plain data, so that the
workers of xdist can send their parts.
"""

from __future__ import annotations

import enum
import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from happysim.front.reporting.rows import Row
from happysim.front.reporting.totals import Outcome
from happysim.model.note import NoteKind


class Why(enum.StrEnum):
    """Why something was not checked, or only in part, the gravest first. JSON has the values."""

    ERROR = "error"
    INTERRUPTED = "interrupted"
    INCONCLUSIVE = "inconclusive"
    NO_TIME = "no time"
    VACUOUS = "vacuous"
    NOTE = "note"
    NO_JOBS = "no jobs"
    SKIPPED = "skipped"


class Unchecked(NamedTuple):
    """The property or search `name` in `file`, and `why` it was not checked in full.

    An error that belongs to no search has only a `text`.
    """

    why: Why
    file: str
    name: str
    text: str = ""


@dataclass(frozen=True)
class ListedFinding:
    """One kind of failure. `output.schema.json` describes the attributes that JSON has.

    Attributes:
        key: Identifies it in all processes of a session.
        headline: One line of the message of its trace.
        known: None if the saved traces were not replayed.
    """

    key: str
    name: str
    scenario: str
    outcome: str
    kind: str
    text: str
    headline: str
    known: bool | None = None
    count: int = 1
    job: int | None = None
    command: str | None = None
    trace: str | None = None
    steps: int | None = None
    lacks_message: bool = False

    @property
    def status(self) -> str:
        """Whether it is "new" or "known", or "" if that was not looked up."""
        return {True: "known", False: "new", None: ""}[self.known]

    def joined(self, other: ListedFinding) -> ListedFinding:
        """Return this finding together with `other`, which another search has made of its kind."""
        if self.trace == other.trace:
            # The later search has replayed the trace that the earlier one has just saved.
            best = min(self, other, key=lambda finding: bool(finding.known))
        else:
            best = min(self, other, key=_preference)
        return replace(best, count=self.count + other.count)


def _preference(finding: ListedFinding) -> tuple[bool, bool, int]:
    return not finding.known, finding.trace is None, finding.steps or 0


@dataclass
class LongSummary:
    """The results of a long check with `seed`, or of some of its searches.

    Attributes:
        jobs: A line on the jobs of each search that has had some.
        failures: A line on each failure that is not a finding, as of a state that is unreachable.
        gone: The traces from before the check that no longer fail.
        notes: Why the findings may be incomplete.
        diagrams: By the `key` of their finding, those that an xdist worker could not print.
    """

    seed: int
    findings: list[ListedFinding] = field(default_factory=list)
    unchecked: list[Unchecked] = field(default_factory=list)
    jobs: list[str] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)
    gone: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    diagrams: dict[str, str] = field(default_factory=dict)

    @property
    def title(self) -> str:
        """The numbers of new and of known findings."""
        if any(finding.known is None for finding in self.findings):
            return f"findings: {len(self.findings)}"
        known = sum(bool(finding.known) for finding in self.findings)
        return f"findings: {len(self.findings) - known} new, {known} known"

    def findings_in_order(self) -> list[ListedFinding]:
        """Return the findings, the new ones first."""
        return sorted(self.findings, key=lambda finding: bool(finding.known))

    def unchecked_in_order(self) -> list[Unchecked]:
        """Return what was not checked, each once and the gravest first."""
        return sorted(dict.fromkeys(self.unchecked), key=lambda item: [*Why].index(item.why))

    def add_rows(self, rows: Sequence[Row]) -> None:
        """Add what the verdicts `rows` say beyond the findings, which must be complete."""
        violated = {finding.name for finding in self.findings}
        for row in rows:
            if row.outcome not in (Outcome.FAILED, Outcome.XPASSED):
                self.unchecked += _unchecked_in(row)
            elif row.violated not in violated:
                text = "; ".join((row.headline, *row.details))
                self.failures.append(f"{row.home}::{row.name}: {text}")

    def add_part(self, part: LongSummary) -> None:
        """Add the results of other searches of the same check."""
        by_key = {finding.key: finding for finding in self.findings}
        for finding in part.findings:
            if finding.key in by_key:
                by_key[finding.key] = by_key[finding.key].joined(finding)
            else:
                by_key[finding.key] = finding
        self.findings = [*by_key.values()]
        self.unchecked += part.unchecked
        self.jobs += part.jobs
        self.failures += part.failures
        self.gone = [*dict.fromkeys(self.gone + part.gone)]
        self.notes = [*dict.fromkeys(self.notes + part.notes)]
        for key, diagram in part.diagrams.items():
            self.diagrams.setdefault(key, diagram)

    def dumps(self) -> str:
        """Return the summary as JSON, for `loads`."""
        findings = [vars(finding) for finding in self.findings]
        return json.dumps({**vars(self), "findings": findings})

    @classmethod
    def loads(cls, text: str) -> LongSummary:
        """Return the summary that `dumps` has written."""
        values = json.loads(text)
        values["findings"] = [ListedFinding(**fields) for fields in values["findings"]]
        values["unchecked"] = [Unchecked(Why(why), *rest) for why, *rest in values["unchecked"]]
        return cls(**values)


def _unchecked_in(row: Row) -> Iterator[Unchecked]:
    if row.search_without_time:
        yield Unchecked(Why.NO_TIME, row.home, row.search_without_time)
        return
    if row.outcome is Outcome.SKIPPED:
        yield Unchecked(Why.SKIPPED, row.home, row.name, row.headline)
    notes = (*row.own, *row.shared)
    caveats = [note for note in notes if note.is_caveat or note.kind is NoteKind.VACUOUS]
    if row.outcome is Outcome.INCONCLUSIVE or (row.outcome is Outcome.ALLOWED and not caveats):
        text = "; ".join((row.headline, *row.details[:1]))
        yield Unchecked(Why.INCONCLUSIVE, row.home, row.name, text)
    for note in caveats:
        why = Why.VACUOUS if note.kind is NoteKind.VACUOUS else Why.NOTE
        yield Unchecked(why, row.home, row.name, str(note))
