"""Copies of a checkout, in which the core is changed and pytest is run."""

from __future__ import annotations

import contextlib
import os
import resource
import shutil
import signal
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

_NOT_COPIED = shutil.ignore_patterns(".git", ".venv", "build", "target", "__pycache__", ".*_cache")
_PLUGIN = Path(__file__).with_name("reach_plugin.py")


@dataclass(frozen=True)
class Copy:
    """A copy in the folder `root`, whose tests run with the interpreter `python`."""

    root: Path
    python: Path

    @classmethod
    def of(cls, checkout: Path, root: Path) -> Copy:
        """Copy `checkout`, which must have been set up by `make`, to `root`."""
        python = checkout / ".venv" / "bin" / "python"
        if not python.exists():
            raise SystemExit(f"{python} is missing; run `make quick` in {checkout}")
        shutil.rmtree(root, ignore_errors=True)
        shutil.copytree(checkout, root, ignore=_NOT_COPIED)
        shutil.copy(_PLUGIN, root)
        return cls(root, python)

    def pytest(self, *arguments: object, cpu_limit: int | None = None) -> int:
        """Run pytest with small samples, and return its exit code, which is negative at a limit.

        `cpu_limit` is in seconds for each process. Ten times as much wall-clock time ends it too.
        """
        command = [self.python, "-m", "pytest", "-q", "-p", "reach_plugin", *arguments]
        environment = os.environ | {"PYTHONPATH": str(self.root), "HAPPYSIM_SAMPLES": "small"}
        environment.pop("PYTHONDONTWRITEBYTECODE", None)
        with self.root.with_suffix(".log").open("w") as log:
            process = subprocess.Popen(
                [str(word) for word in command],
                cwd=self.root,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        try:
            if cpu_limit is None:
                return process.wait()
            resource.prlimit(process.pid, resource.RLIMIT_CPU, (cpu_limit, cpu_limit))
            return process.wait(timeout=10 * cpu_limit)
        except subprocess.TimeoutExpired:
            return -signal.SIGKILL
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    def failures(self, tests: Sequence[str], *options: str, cpu_limit: int | None) -> list[str]:
        """Run `tests` in order, and return those that fail, hang or crash the interpreter.

        A file that cannot be collected is returned by its path, and so is a failure to start.
        """
        listed = self.root.with_suffix(".tests")
        started = self.root.with_suffix(".started")
        failed = self.root.with_suffix(".failed")
        files = list(dict.fromkeys(test.partition("::")[0] for test in tests))
        listed.write_text("\n".join(tests))
        started.write_text(files[0])
        failed.write_text("")
        logs = (f"--only-tests={listed}", f"--started={started}", f"--failed={failed}")
        exit_code = self.pytest(*logs, "--tb=line", *options, *files, cpu_limit=cpu_limit)
        if exit_code == 0:
            return []
        return list(dict.fromkeys(failed.read_text().splitlines())) or [started.read_text()]
