"""Replays a trace under other hash seeds, each in a new process.

The order of a set of strings depends on the hash seed, so unchanged code that loops over one may
not repeat its trace. The trace cannot store that seed: its bytes must not depend on it, and a seed
that Python drew cannot be set again.

So one other seed is tried. The rest follow if it gives another run, if no change of the code
explains the divergence, or if the user's code may see the order of a set. If the runs differ, but
none shows the bug, the replay is a sample. A trace without the header `hash seeds` gets a hint.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from happysim.content.describe import digest
from happysim.content.plain_text import count_of
from happysim.sandbox.loaded_sources import loaded_sources
from happysim.search.schedule import Run
from happysim.trace.divergence.set_uses import may_see_set_order
from happysim.trace.file.format import Trace, TraceError, dumps
from happysim.trace.file.hosted import is_hosted
from happysim.trace.file.source_digest import SOURCE, source_digest

# It needs the name of the trace's file, which shows whether that was edited.
_REPLAY = """
import pathlib, sys
from happysim.trace.divergence.other_hash_seeds import outcome_line
from happysim.trace.file.parser import loads
from happysim.trace.replay import replay
from happysim.trace.shared_search import SharedSearch
trace = loads(sys.stdin.buffer.read().decode(), source=sys.argv[2])
root = pathlib.Path(sys.argv[1])
shared = SharedSearch(root, share_max=float(sys.argv[3]))
print("\\n" + outcome_line(replay(trace, root, shared=shared).run))
"""
# It sets the outcome apart from what the user's code prints.
_PREFIX = "happysim outcome: "
_SECONDS_MAX = 300
# The first process is there for its run, so it gets only this part of the search near that.
_FIRST_SHARE = 0.2
_UNTRIED = "other hash seeds could not be tried"


class Outcome(NamedTuple):
    """The result of a replay in a new process, which has loaded only the code that it needs."""

    run_digest: str
    fails: bool = False
    may_see_set_order: bool = False


def outcome_line(run: Run) -> str:
    """Return the line with which a new process reports its `run`."""
    outcome = Outcome(digest_of(run), run.wrong is not None, _may_see_set_order(run))
    return _PREFIX + json.dumps(outcome)


def digest_of(run: Run) -> str:
    """Return a digest of the steps and the states of `run`."""
    return digest(repr([*map(str, run.schedule), *(world.digest() for world in run.worlds)]))


def doubt_about(
    trace: Trace, run: Run, root: Path, announce: Callable[[str], None] | None = None
) -> str:
    """Return why the hash seed may hide the bug of `trace`, whose steps now give `run`, or "".

    The new processes take seconds, so `announce` gets a line before several are started.

    Raises `TraceError` if the trace still fails under another hash seed.
    """
    if not trace.hash_seeds:
        return ""
    if is_hosted(trace):
        if trace.search_size is not None and not _may_see_set_order(run):
            return ""
        return f"{_UNTRIED}, because the trace needs its test"
    own_seed = os.environ.get("PYTHONHASHSEED")
    seeds = [seed for seed in range(1, trace.hash_seeds + 2) if str(seed) != own_seed]
    first_seed, *more_seeds = seeds[: trace.hash_seeds]
    try:
        first = _passing_outcome(trace, root, first_seed, _FIRST_SHARE)
        reason = _reason_for_more_seeds(trace, run, first)
        if not reason:
            return ""
        if more_seeds and announce is not None:
            count = count_of(len(more_seeds), "more hash seed")
            announce(f"{trace.source}: {reason}; trying {count}, each in a new process")
        others = [_passing_outcome(trace, root, seed, 1.0) for seed in more_seeds]
    except (OSError, subprocess.SubprocessError):
        return f"{_UNTRIED}, because the replay did not work in a new process"
    # `run` does not count here, because this process may differ in more than its seed.
    if any(other.run_digest != first.run_digest for other in others):
        return "it depends on the hash seed, as the order of a set does"
    return ""


def _reason_for_more_seeds(trace: Trace, run: Run, first: Outcome) -> str:
    if first.run_digest != digest_of(run):
        return "another hash seed gives another run"
    if trace.setup.get(SOURCE) == source_digest(trace):
        return "the run has changed, but its source files have not"
    if first.may_see_set_order:
        return "the run has changed, and the code may depend on the order of a set"
    return ""


def _may_see_set_order(run: Run) -> bool:
    """Return whether the user's source may see it, or a program of `run` may have, in a library."""
    if run.worlds and run.worlds[-1].tables.gap:
        return True
    return may_see_set_order(source.text for source in loaded_sources().values())


def _passing_outcome(trace: Trace, root: Path, seed: int, share: float) -> Outcome:
    outcome = _replayed(trace, root, seed, share)
    if outcome.fails:
        raise TraceError(
            f"{trace.source}: the bug is still there, but this process's hash seed hides it, "
            f"as the order of a set can. Replay it with PYTHONHASHSEED={seed}"
        )
    return outcome


def _replayed(trace: Trace, root: Path, seed: int, share: float) -> Outcome:
    path = os.pathsep.join(map(os.path.abspath, sys.path))
    done = subprocess.run(
        [sys.executable, "-c", _REPLAY, str(root), trace.source, str(share)],
        input=dumps(trace).encode(),
        capture_output=True,
        check=True,
        env={**os.environ, "PYTHONPATH": path, "PYTHONHASHSEED": str(seed)},
        timeout=_SECONDS_MAX,
    )
    _, prefix, rest = done.stdout.rpartition(_PREFIX.encode())
    if not prefix:
        raise subprocess.SubprocessError("the replay has printed no outcome")
    return Outcome(*json.loads(rest.splitlines()[0]))
