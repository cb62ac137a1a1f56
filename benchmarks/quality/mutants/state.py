"""The saved state of mutation testing: the trials, and the cost and coverage of each check."""

from __future__ import annotations

import hashlib
import json
import zlib
from dataclasses import asdict, dataclass
from functools import cache
from pathlib import Path
from typing import Any


@dataclass(frozen=True)
class Trial:
    """The outcome for one mutant: the check that it was caught `by`, if any, and `how`.

    `source` is the digest of its file, and `checks` that of all files of checks.
    """

    file: str
    mutant: str
    line: int
    by: str
    how: str
    source: str
    checks: str


@dataclass(frozen=True)
class Measure:
    """A check's CPU time without a mutant, and the `marks` of the lines that it runs, by file.

    If `is_cut` is set, the real check takes longer and may run more lines.
    """

    check: str
    seconds: float
    is_cut: bool
    marks: dict[str, list[int]]


class State:
    """Trials and measurements, each saved at once. Each `series` has its own trials."""

    def __init__(self, folder: Path, series: str = "all") -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self._trials = folder / f"trials-{series}.jsonl"
        self._measures = folder / "measures.jsonl"
        self.trials: dict[str, dict[str, Trial]] = {}
        self.measures: dict[str, Measure] = {}
        self.read()

    def read(self) -> None:
        """Load the records that other processes have written."""
        for each in _rows(self._trials):
            self.trials.setdefault(each["file"], {})[each["mutant"]] = Trial(**each)
        self.measures = {each["check"]: Measure(**each) for each in _rows(self._measures)}

    def trial(self, file: str, mutant: str) -> Trial | None:
        """Return the last trial of `mutant`, which may be of an older version of `file`."""
        return self.trials.get(file, {}).get(mutant)

    def add_trial(self, trial: Trial) -> None:
        """Save `trial`, replacing any earlier one of its mutant."""
        self.trials.setdefault(trial.file, {})[trial.mutant] = trial
        _append(self._trials, trial)

    def add_measure(self, measure: Measure) -> None:
        """Save `measure`, replacing any earlier one of its check."""
        self.measures[measure.check] = measure
        _append(self._measures, measure)


def _rows(path: Path) -> list[dict[str, Any]]:
    return [*map(json.loads, path.read_text().splitlines())] if path.exists() else []


def _append(path: Path, row: Trial | Measure) -> None:
    with path.open("a") as out:
        out.write(json.dumps(asdict(row)) + "\n")


def digest(*paths: Path) -> str:
    """Return a short hash of the files at `paths`."""
    return hashlib.sha256(b"\0".join(path.read_bytes() for path in paths)).hexdigest()[:12]


@cache
def marks_of(path: Path) -> list[int]:
    """Return a checksum of each line and its predecessor. Unlike a number, it survives edits."""
    lines = [b"", *path.read_bytes().splitlines()]
    return [zlib.crc32(lines[at - 1] + line) for at, line in enumerate(lines)]
