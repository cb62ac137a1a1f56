"""Test or lint the native kernel: `python .ci/rust.py test` or `python .ci/rust.py lint`.

A missing tool is reported and skipped, because happysim also works without Rust.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

CRATE = Path(__file__).resolve().parents[1] / "happysim" / "kernel" / "native"


def cargo(*arguments: str, capture: bool = False, **env: str) -> subprocess.CompletedProcess[str]:
    """Run cargo in the crate, with PyO3 configured for this interpreter."""
    environment = {**os.environ, "PYO3_PYTHON": sys.executable, **env}
    command = ["cargo", *arguments]
    return subprocess.run(
        command, cwd=CRATE, env=environment, capture_output=capture, text=True, check=False
    )


def test() -> int:
    """Run the unit tests, which link Python's shared library."""
    folder, name = (str(sysconfig.get_config_var(each)) for each in ("LIBDIR", "LDLIBRARY"))
    if not sysconfig.get_config_var("Py_ENABLE_SHARED") or not Path(folder, name).exists():
        print("skipped the Rust tests: they need Python's shared library (Debian: libpython3-dev)")
        return 0
    search = os.pathsep.join(filter(None, [folder, os.environ.get("LD_LIBRARY_PATH")]))
    return cargo("test", "--quiet", "--locked", LD_LIBRARY_PATH=search).returncode


def lint() -> int:
    """Run rustfmt and clippy on every source file that `unlinted.txt` does not list."""
    if any(cargo(tool, "--version", capture=True).returncode for tool in ("fmt", "clippy")):
        print("skipped the Rust linters: run `rustup component add rustfmt clippy`")
        return 0
    exempt = (CRATE / "unlinted.txt").read_text(encoding="utf-8").splitlines()
    found = (each.relative_to(CRATE).as_posix() for each in CRATE.glob("src/**/*.rs"))
    files = sorted(set(found).difference(exempt))
    problems = [*_unformatted(files), *_clippy_findings(files)]
    for problem in problems:
        print(problem)
    return int(bool(problems))


def _unformatted(files: list[str]) -> list[str]:
    problems = []
    for file in files:
        # From standard input, because rustfmt would otherwise follow `mod` into exempt files.
        text = (CRATE / file).read_bytes()
        command = ["rustfmt", "--edition", "2024"]
        done = subprocess.run(command, cwd=CRATE, input=text, stdout=subprocess.PIPE, check=True)
        if done.stdout != text:
            problems.append(f"{CRATE / file} is not formatted; run `rustfmt --edition 2024` on it")
    return problems


def _clippy_findings(files: list[str]) -> list[str]:
    options = ["--quiet", "--locked", "--all-targets", "--message-format=json"]
    done = cargo("clippy", *options, "--", "--cap-lints=warn", capture=True)
    messages = filter(None, (json.loads(line).get("message") for line in done.stdout.splitlines()))
    problems = [
        message["rendered"]
        for message in messages
        if message["level"] == "error"
        or any(span["is_primary"] and span["file_name"] in files for span in message["spans"])
    ]
    return [*dict.fromkeys(problems), *([done.stderr] if done.returncode else [])]


def main() -> int:
    """Run the command that the first argument names."""
    command = {"test": test, "lint": lint}.get(" ".join(sys.argv[1:]))
    if command is None:
        sys.exit(__doc__)
    if shutil.which("cargo") is None:
        print(f"skipped Rust's {command.__name__} step: cargo is not installed")
        return 0
    return command()


if __name__ == "__main__":
    sys.exit(main())
