"""`Behavior`: a row that says how faithfully something is emulated, and `Table`, a list of rows."""

from __future__ import annotations

import enum
from dataclasses import dataclass

from happysim.model.note import (
    FEWER_ORDERS,
    MAY_ACCUSE,
    Note,
    approximation,
    assumption,
    doubt,
    sampled,
)


class Status(enum.Enum):
    """How the emulation of a behavior relates to the real thing."""

    EXACT = "exact"
    APPROXIMATED = "approximated"
    # Approximated only in that fewer orders or outcomes are tried, so a pass is a sample.
    SAMPLED = "sampled"
    # Approximated in a way that seldom matters, so only a failure names it.
    IGNORED = "ignored"
    REJECTED = "rejected"
    # The call is real, and neither changes nor depends on anything that differs between runs.
    HARMLESS = "harmless"


@dataclass(frozen=True)
class Behavior:
    """How faithfully a group of commands or calls, or one aspect of a system, is emulated.

    Attributes:
        status: How it relates to the real thing.
        title: What it covers, in words.
        names: The commands, functions or options that it covers, if the emulation looks them up.
        test: If it is exact: the differential test that shows it, as a pytest node ID.
        text: If it is approximated: what a run did instead. If it is rejected: why, or what to do.
        brief: If it is approximated: its name in a verdict. `{}` here and in `text` is the name
            of the command or call that the run used.
        waiver: If it is approximated: the word of `allows=` that accepts that. It may have `{}`.
        pattern: If it is rejected SQL: the regular expression that finds it.
        allows: If it is rejected: the values of a world's `allows` that let it through.
    """

    status: Status
    title: str
    names: tuple[str, ...] = ()
    test: str = ""
    text: str = ""
    brief: str = ""
    pattern: str = ""
    waiver: str = ""
    allows: tuple[str, ...] = ()

    def note(self, name: object = "") -> Note:
        """Return the verdict's note for this approximation. `name` is the command or call used."""
        text = self.text.format(name)
        brief = self.brief.format(name)
        if self.status is Status.SAMPLED:
            return sampled(text, brief, detail=FEWER_ORDERS)
        if self.status is Status.IGNORED:
            return assumption(text, brief, detail=MAY_ACCUSE)
        waiver = self.waiver.format(str(name).removesuffix("()").replace(" ", "-"))
        return doubt(approximation(text, brief), waiver=waiver, place="program")


class Table(list[Behavior]):
    """The emulated behaviors of one system, such as Redis, with methods that add a row."""

    def exact(self, title: str, test: str, names: str = "") -> Behavior:
        return self._add(Behavior(Status.EXACT, title, tuple(names.split()), test))

    def approximated(
        self, title: str, waiver: str, brief: str, text: str, names: str = ""
    ) -> Behavior:
        calls = tuple(names.split())
        row = Behavior(Status.APPROXIMATED, title, calls, text=text, brief=brief, waiver=waiver)
        return self._add(row)

    def sampled(self, title: str, brief: str, text: str) -> Behavior:
        return self._add(Behavior(Status.SAMPLED, title, text=text, brief=brief))

    def ignored(self, title: str, brief: str, text: str, names: str) -> Behavior:
        row = Behavior(Status.IGNORED, title, tuple(names.split()), text=text, brief=brief)
        return self._add(row)

    def rejected(
        self, title: str, why: str, names: str = "", pattern: str = "", allows: str = ""
    ) -> Behavior:
        calls, kinds = tuple(names.split()), tuple(allows.split())
        row = Behavior(Status.REJECTED, title, calls, text=why, pattern=pattern, allows=kinds)
        return self._add(row)

    def harmless(self, title: str, names: str) -> Behavior:
        return self._add(Behavior(Status.HARMLESS, title, tuple(names.split())))

    def _add(self, row: Behavior) -> Behavior:
        self.append(row)
        return row

    def by_name(self, status: Status) -> dict[str, Behavior]:
        """Return the rows that have `status`, under each of their names."""
        return {name: row for row in self if row.status is status for name in row.names}
