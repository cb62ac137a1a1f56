"""Replays a trace under other hash seeds, each in a new process.

The order of a set of strings depends on the hash seed, so unchanged code that loops over one may
not repeat its trace. The trace cannot store that seed: its bytes must not depend on it, and a seed
that Python drew cannot be set again. So this tests whether the replay depends on the hash seed.
If it does, but no seed shows the bug, the replay warns, as it does if the trace needs its test
and the project has sets.
A trace without the header `hash seeds` gets only a hint.
"""

from __future__ import annotations

import ast
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from happysim.content.plain_text import count_of
from happysim.sandbox.loaded_sources import loaded_sources
from happysim.trace.file.format import Trace, TraceError, dumps
from happysim.trace.file.hosted import is_hosted

# Its last line says whether the replay fails, or else names its steps and states. It needs the
# name of the trace's file, which shows whether that was edited.
_REPLAY = """
import pathlib, sys
from happysim.content.describe import digest
from happysim.trace.file.parser import loads
from happysim.trace.replay import replay
trace = loads(sys.stdin.buffer.read().decode(), source=sys.argv[2])
made = replay(trace, pathlib.Path(sys.argv[1]))
run = [*map(str, made.run.schedule), *(each.digest() for each in made.run.worlds)]
print("\\nfails" if made.broken else "\\n" + digest(repr(run)))
"""
_SECONDS_MAX = 300
_UNTRIED = "other hash seeds could not be tried"


def doubt_about(trace: Trace, root: Path, announce: Callable[[str], None] | None = None) -> str:
    """Return why the hash seed may hide the bug of `trace`, or "" if its replay is independent.

    The new processes take seconds, so `announce` gets a line about them first.

    Raises `TraceError` if the trace still fails under another hash seed.
    """
    if trace.hash_seeds and is_hosted(trace):
        if trace.search_size is not None and not _project_makes_sets():
            return ""
        return f"{_UNTRIED}, because the trace needs its test"
    if trace.hash_seeds and announce is not None:
        seeds = count_of(trace.hash_seeds, "other hash seed")
        announce(f"{trace.source}: the run has changed; trying {seeds}, each in a new process")
    runs = set[bytes]()
    for seed in range(1, trace.hash_seeds + 1):
        try:
            runs.add(run := _replayed(trace, root, seed))
        except (OSError, subprocess.SubprocessError):
            return f"{_UNTRIED}, because the replay did not work in a new process"
        if run == b"fails":
            raise TraceError(
                f"{trace.source}: the bug is still there, but this process's hash seed hides it, "
                f"as the order of a set can. Replay it with PYTHONHASHSEED={seed}"
            )
    return "it depends on the hash seed, as the order of a set does" if len(runs) > 1 else ""


def _project_makes_sets() -> bool:
    """Return whether a loaded module of the user has code that makes a set."""
    trees = (ast.parse(source.text) for source in loaded_sources().values())
    try:
        return any(_makes_set(node) for tree in trees for node in ast.walk(tree))
    except (SyntaxError, ValueError):  # A file has been edited since its import.
        return True


def _makes_set(node: ast.AST) -> bool:
    match node:
        case ast.Set() | ast.SetComp() | ast.Name(id="set" | "frozenset"):
            return True
        case ast.BinOp(left=left, right=right):
            return _is_dict_view(left) or _is_dict_view(right)
    return False


def _is_dict_view(node: ast.AST) -> bool:
    return isinstance(node, ast.Call) and getattr(node.func, "attr", "") in ("keys", "items")


def _replayed(trace: Trace, root: Path, seed: int) -> bytes:
    path = os.pathsep.join(map(os.path.abspath, sys.path))
    done = subprocess.run(
        [sys.executable, "-c", _REPLAY, str(root), trace.source],
        input=dumps(trace).encode(),
        capture_output=True,
        check=True,
        env={**os.environ, "PYTHONPATH": path, "PYTHONHASHSEED": str(seed)},
        timeout=_SECONDS_MAX,
    )
    return done.stdout.split()[-1]
