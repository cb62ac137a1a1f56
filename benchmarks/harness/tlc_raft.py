"""Runs TLC on `benchmarks/proofs/raft.tla`, and reads its output."""

from __future__ import annotations

import json
import re
import shutil
import sys
import tempfile
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from benchmarks.harness import ROOT
from benchmarks.harness.tlc_process import Ended, tlc

_INVARIANTS = (
    "SingleLeaderPerTerm",
    "LogMatching",
    "LeaderCompleteness",
    "StateMachineSafety",
    "CommittedOnMajority",
)
_NO_ERROR = "No error has been found"
_COUNTS = re.compile(r"([\d,]+) distinct states found.*?([\d,]+) states left on queue")
_DEPTH = re.compile(r"(?:Progress\(|state graph search is )(\d+)")
_AS_JSON = {"<<": "[", ">>": "]", "TRUE": "true", "FALSE": "false", '\\"': '"'}


class Size(NamedTuple):
    """The bounds of a Raft cluster. The first `writes` servers each have a client."""

    servers: int
    terms: int
    writes: int
    crashes: int

    def __str__(self) -> str:
        return ",".join(map(str, self))


class Searched(NamedTuple):
    """The counts of TLC's last report, and its CPU seconds. Its queue is empty if it has ended."""

    states: int
    depth: int
    queue: int
    seconds: float
    has_ended: bool


def search(jar: Path, size: Size, limit: int) -> Searched:
    """Check the invariants with symmetry reduction, for at most `limit` CPU seconds."""
    names = [f"n{number}" for number in range(1, size.servers + 1)]
    lines = [_constants(size, names, "Nobody"), "SYMMETRY Symmetry"]
    ended = _run(jar, "raft", lines, limit)
    has_ended = _NO_ERROR in ended.output
    if not (has_ended or ended.reached_limit):
        sys.exit(f"TLC failed on {size}:\n{ended.output[-2000:]}")
    states = queue = "0"
    if counts := _COUNTS.findall(ended.output):
        states, queue = (each.replace(",", "") for each in counts[-1])
    depth = max(map(int, _DEPTH.findall(ended.output)), default=0)
    return Searched(int(states), depth, int(queue), ended.seconds, has_ended)


def server_states(jar: Path, size: Size) -> set[tuple[Any, ...]]:
    """Return each reachable combination of the servers' states, as `Row` lists their fields."""
    ended = _run(jar, "raft_checks", [_numbered(size), "INVARIANT IsPrinted"])
    if _NO_ERROR not in ended.output:
        sys.exit(f"TLC failed on {size}:\n{ended.output[-2000:]}")
    return set(map(parsed, set(re.findall(r'^"state (.*)"$', ended.output, re.MULTILINE))))


def violated_invariant(jar: Path, size: Size, replacement: str) -> str | None:
    """Return the invariant that fails after `replacement`, such as "Old <- New", if one does."""
    ended = _run(jar, "raft_checks", [_numbered(size), f"CONSTANT {replacement}"])
    found = re.search(r"Invariant (\w+) is violated", ended.output)
    if not (found or _NO_ERROR in ended.output):
        sys.exit(f"TLC failed on {size}:\n{ended.output[-2000:]}")
    return found[1] if found else None


def parsed(text: str) -> Any:
    """Return the nested tuples of numbers, booleans and strings that TLC has printed as `text`."""
    for old, new in _AS_JSON.items():
        text = text.replace(old, new)
    return _as_tuples(json.loads(text))


def _as_tuples(value: Any) -> Any:
    return tuple(map(_as_tuples, value)) if isinstance(value, list) else value


def _numbered(size: Size) -> str:
    return _constants(size, [str(number) for number in range(1, size.servers + 1)], "0")


def _constants(size: Size, servers: Sequence[str], nobody: str) -> str:
    return (
        f"CONSTANTS Servers = {{{', '.join(servers)}}} "
        f"Writers = {{{', '.join(servers[: size.writes])}}} "
        f"Nobody = {nobody} MaxTerm = {size.terms} MaxCrashes = {size.crashes}"
    )


def _run(jar: Path, module: str, lines: Iterable[str], limit: int | None = None) -> Ended:
    """Run TLC on `module`, with all invariants and `lines` in its configuration."""
    every = ["INIT Init", "NEXT Next", f"INVARIANTS {' '.join(_INVARIANTS)}", *lines]
    with tempfile.TemporaryDirectory() as folder:
        for source in (ROOT / "benchmarks/proofs").glob("raft*.tla"):
            shutil.copy(source, folder)
        Path(folder, f"{module}.cfg").write_text("\n".join(every) + "\n", encoding="utf-8")
        return tlc(jar, Path(folder, f"{module}.tla"), limit=limit)
