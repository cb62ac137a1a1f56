"""Checks scenarios for public bugs against the buggy and the fixed release of each library.

FOLDER holds one file for each bug. Its first property must be broken on the buggy release, and not
on the fixed one. Each release is installed once, into a scratch folder outside the repository.
"""

from __future__ import annotations

import argparse
import re
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

BROKEN, HOLDS, UNKNOWN, ERROR = "broken", "holds", "unknown", "error"
# By the exit code of `happysim check`.
RESULTS = {0: HOLDS, 1: BROKEN, 3: UNKNOWN}


class Bug(NamedTuple):
    """`buggy` is "" if that release no longer runs, and `fixed` if no release has a fix.

    `other_bug` is what still breaks the scenario on the fixed release, on stock asyncio too.
    """

    file: str
    package: str
    buggy: str
    fixed: str
    beside: str = ""
    other_bug: str = ""


BUGS = [
    Bug("aiohttp_8680", "aiohttp", "3.10.3", "3.10.4"),
    Bug("aiohttp_9670", "aiohttp", "3.10.10", ""),
    Bug("aiosqlite_259", "aiosqlite", "0.20.0", "0.21.0"),
    Bug(
        "anyio_728",
        "anyio",
        "4.3.0",
        "4.4.0",
        other_bug="Task.cancel() after the hand-over loses the item",
    ),
    Bug("async_lru_503", "async-lru", "2.0.2", "2.0.4"),
    Bug("asyncpg_pool", "asyncpg", "", "0.32.0"),
    Bug("cachetools_294", "cachetools", "5.5.2", "8.0.5"),
    Bug("filelock_640", "filelock", "3.20.0", "4.7.0"),
    Bug(
        "httpcore_pool",
        "httpcore",
        "1.0.2",
        "1.0.3",
        "httpx==0.26.0 anyio==4.16.0",
        other_bug="two requests that are cancelled together leak a slot",
    ),
    Bug("nats_624", "nats-py", "2.9.0", "2.17.0"),
    Bug(
        "psycopg_pool_509",
        "psycopg-pool",
        "3.1.6",
        "3.1.7",
        "psycopg==3.1.18 psycopg-binary==3.1.18",
        other_bug="a cancellation at the hand-over is swallowed",
    ),
    Bug("redis_2624", "redis", "4.5.1", "4.5.5"),
    Bug("websockets_recv", "websockets", "", "13.0"),
    Bug("websockets_recv", "websockets", "", "17.4"),
]
# The site-packages of the release comes first, whatever the caller's environment has installed.
LAUNCH = (
    "import sys; sys.path.insert(0, sys.argv.pop(1)); "
    "from happysim.front.cli import main; sys.exit(main())"
)


def installed(scratch: Path, bug: Bug, version: str) -> Path:
    """Return a folder that holds the release. Its name marks the code in it as a library's."""
    home = scratch / str(sys.implementation.cache_tag) / f"{bug.package}-{version}"
    if not home.exists():
        partial = home.with_name(f"{home.name}.partial")
        shutil.rmtree(partial, ignore_errors=True)
        pip = [sys.executable, "-m", "pip", "--quiet", "--disable-pip-version-check", "install"]
        pins = [f"{bug.package}=={version}", *bug.beside.split()]
        subprocess.run([*pip, "--target", partial / "site-packages", *pins], check=True)
        partial.rename(home)
    return home / "site-packages"


def result_on(bug: Bug, version: str, options: argparse.Namespace) -> str:
    """Check the first property of the file, and keep the output in the scratch folder."""
    packages, work = installed(options.scratch, bug, version), options.scratch / "scenarios"
    source = (work / f"{bug.file}.py").read_text()
    first = re.findall(r"(?m)^@always\(.*\ndef (\w+)", source)[0]
    command = [sys.executable, "-c", LAUNCH, packages, "check", f"{bug.file}.py::{first}"]
    command += ["--max-worlds", str(options.max_worlds), "--seconds", str(options.seconds)]
    log, began = options.scratch / f"{bug.file}-{version}.log", time.perf_counter()
    with log.open("w") as output:
        try:
            code = subprocess.call(
                command, cwd=work, stdout=output, stderr=output, timeout=60 + 2 * options.seconds
            )
        except subprocess.TimeoutExpired:
            code = -1
    result = RESULTS.get(code, ERROR)
    # A counterexample indents the tracebacks of the program.
    if re.search(r"(?m)^Traceback ", log.read_text()):
        result = ERROR
    if options.verbose:
        print(f"{bug.file:<18}{version:<9}{result:<9}{time.perf_counter() - began:5.1f} s  {log}")
    return result


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("names", nargs="*", metavar="FILE", help="without .py; default: all")
    default = Path(tempfile.gettempdir(), "happysim-corpus", "releases")
    parser.add_argument("--scratch", type=lambda path: Path(path).resolve(), default=default)
    parser.add_argument("--max-worlds", type=int, default=5000, help="states for each check")
    parser.add_argument("--seconds", type=float, default=60, help="for each check")
    parser.add_argument("--verbose", action="store_true", help="print a line for each release")
    options = parser.parse_args()
    if not options.folder.is_dir():
        print(f"releases: skipped, because there is no folder {options.folder}")
        return 0
    work = options.scratch / "scenarios"
    shutil.rmtree(work, ignore_errors=True)
    shutil.copytree(options.folder, work)
    (work / "data").mkdir(exist_ok=True)
    bugs = [each for each in BUGS if each.file in options.names or not options.names]
    buggy = [(each.file, result_on(each, each.buggy, options)) for each in bugs if each.buggy]
    fixed = [(each, result_on(each, each.fixed, options)) for each in bugs if each.fixed]
    missed = [f"{name} ({result})" for name, result in buggy if result != BROKEN]
    known = [each for each, result in fixed if result == BROKEN and each.other_bug]
    alarms = [
        f"{each.file} ({result})"
        for each, result in fixed
        if result in (BROKEN, ERROR) and each not in known
    ]
    exhaustive = sum(result == HOLDS for _, result in fixed)
    print(
        f"releases: {len(buggy) - len(missed)} of {len(buggy)} bugs found; "
        f"{len(fixed) - len(alarms)} of {len(fixed)} fixed releases without a false alarm, "
        f"of which {exhaustive} hold exhaustively and {len(known)} have another bug"
    )
    for each in known:
        print(f"  {each.package} {each.fixed}: {each.other_bug}")
    for title, names in ("missed", missed), ("false alarms and errors", alarms):
        if names:
            print(f"  {title}: {', '.join(names)}; the logs are in {options.scratch}")
    return bool(alarms)


if __name__ == "__main__":
    sys.exit(main())
