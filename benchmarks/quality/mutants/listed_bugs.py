"""Explicitly listed mutants: bugs that no single change of an operator produces."""

from __future__ import annotations

import tomllib
from dataclasses import dataclass
from pathlib import Path

from happysim.front.commands.mutate.mutants import Mutant


@dataclass(frozen=True)
class ListedBug(Mutant):
    """A mutant that replaces any text by another, described by its `title`."""

    title: str = ""

    @property
    def name(self) -> str:
        """The description of the bug."""
        return f"listed bug: {self.title}"

    def source(self, original: str) -> str:
        """Return the `original` source with the replacement applied."""
        return original.replace(self.before, self.after)


def listed_bugs(listed: Path, root: Path) -> dict[str, list[ListedBug]]:
    """Read the mutants in `listed`, by file. Raises `ValueError` unless each text occurs once."""
    found: dict[str, list[ListedBug]] = {}
    for file, changes in tomllib.loads(listed.read_text()).items():
        source = (root / file).read_bytes()
        for title, (before, after) in changes.items():
            if (count := source.count(text := before.encode())) != 1:
                raise ValueError(
                    f"{listed}: {title}: {file} has {before!r} {count} times; "
                    "give a text that it has once"
                )
            start = source.index(text)
            line = source.count(b"\n", 0, start) + 1
            lines = range(line, line + before.count("\n") + 1)
            made = ListedBug("", before, after, start, start + len(text), lines, False, title=title)
            found.setdefault(file, []).append(made)
    return found
