"""Run TLC or another command in a child process, and measure its CPU time."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

from benchmarks.harness import ROOT

with suppress(ModuleNotFoundError):  # Windows has none, and its tests import this module.
    import resource


class Ended(NamedTuple):
    """A finished process. `seconds` is the CPU time of all its threads, start-up included."""

    output: str
    seconds: float
    status: int
    reached_limit: bool


def timed(command: Sequence[str], folder: Path, limit: int | None = None) -> Ended:
    """Run `command` in `folder`. The system kills it after `limit` CPU seconds."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    done = subprocess.run(
        command,
        cwd=folder,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
        preexec_fn=partial(resource.setrlimit, resource.RLIMIT_CPU, (limit, limit))
        if limit
        else None,
    )
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    seconds = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
    # The limit counts clock ticks, so under load the times differ, most for a short limit.
    # An earlier kill has another cause.
    is_late = limit is not None and seconds > 0.8 * limit - 1
    is_killed = -done.returncode in (signal.SIGKILL, signal.SIGXCPU)
    return Ended(done.stdout, seconds, done.returncode, is_killed and is_late)


def tlc(
    jar: Path, specification: Path, options: Sequence[str] = (), limit: int | None = None
) -> Ended:
    """Run TLC with one worker and no deadlock check, on a copy of the folder of `specification`."""
    with tempfile.TemporaryDirectory() as scratch:
        # With this file in its home folder, TLC sends no usage statistics.
        Path(scratch, ".tlaplus").mkdir()
        Path(scratch, ".tlaplus", "esc.txt").write_text("NO_STATISTICS\n")
        copy = Path(shutil.copytree(specification.parent, Path(scratch, "specification")))
        # Older versions do not know this keyword. The option -deadlock says the same.
        configuration = copy / f"{specification.stem}.cfg"
        configuration.write_text(re.sub(r"CHECK_DEADLOCK\s+FALSE", "", configuration.read_text()))
        homes = [f"-Duser.home={scratch}", f"-Djava.io.tmpdir={scratch}"]
        # A run that reaches its limit is known only by its last report of progress.
        settings = [*homes, "-Dtlc2.TLC.progressInterval=5"]
        java = ["java", "-XX:+UseParallelGC", *settings, "-cp", str(jar.resolve()), "tlc2.TLC"]
        arguments = [*options, "-workers", "1", "-deadlock", specification.stem]
        return timed([*java, *arguments], copy, limit)
