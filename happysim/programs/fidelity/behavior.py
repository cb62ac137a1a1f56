"""`Behavior`: a row that says how faithfully something is emulated, and `Table`, a list of rows."""

from __future__ import annotations

import enum
from dataclasses import dataclass

from happysim.model.note import Note, approximation


class Status(enum.Enum):
    """How the emulation of a behavior relates to the real thing."""

    EXACT = "exact"
    APPROXIMATED = "approximated"
    REJECTED = "rejected"
    # The call is real, and neither changes nor depends on anything that differs between runs.
    HARMLESS = "harmless"


@dataclass(frozen=True)
class Behavior:
    """How faithfully a group of commands or calls, or one aspect of a system, is emulated.

    Attributes:
        status: Whether it is exact, approximated, rejected or harmless.
        title: What it covers, in words.
        names: The commands, functions or options that it covers, if the emulation looks them up.
        test: If it is exact: the differential test that shows it, as a pytest node ID.
        text: If it is approximated: what a run did instead. If it is rejected: why, or what to do.
        brief: If it is approximated: its name in a verdict. `{}` here and in `text` is the name
            of the command or call that the run used.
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
    allows: tuple[str, ...] = ()

    def note(self, name: object = "") -> Note:
        """Return the verdict's note for this approximation. `name` is the command or call used."""
        return approximation(self.text.format(name), self.brief.format(name))


class Table(list[Behavior]):
    """The emulated behaviors of one system, such as Redis, with methods that add a row."""

    def exact(self, title: str, test: str, names: str = "") -> Behavior:
        return self._add(Behavior(Status.EXACT, title, tuple(names.split()), test))

    def approximated(self, title: str, brief: str, text: str, names: str = "") -> Behavior:
        made = Behavior(Status.APPROXIMATED, title, tuple(names.split()), text=text, brief=brief)
        return self._add(made)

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
