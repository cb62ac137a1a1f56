"""Checks published implementations of consensus and elections with the glue in `check_*.py`.

Each release is installed once, into a scratch folder outside the repository. The exit code is 1 if
a result differs from the one in docs/bugs-found.md.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

from benchmarks.harness import ROOT
from benchmarks.harness.arguments import parse

HERE = Path(__file__).resolve().parent
BROKEN, CLEAN = "broken", "no violation"
ELECTIONS = "suite.single_leader_per_term[3_nodes_elections]"
FIRST_ELECTIONS = "suite.single_leader_per_term[3_nodes_first_elections]"
LOGS = "suite.logs_agree[3_nodes_crashes]"
AGREEMENT = "suite.agreement[3_nodes_interrupted]"
MSGPACK = "msgpack==1.2.4"


class Check(NamedTuple):
    """`beside` replaces the dependencies that the release declares, which may no longer build."""

    package: str
    version: str
    member: str
    expected: str
    options: str = ""
    beside: str = ""


CHECKS = [
    Check("pysyncobj", "0.3.11", ELECTIONS, BROKEN),
    Check("pysyncobj", "0.3.17", LOGS, CLEAN),
    Check("composable-paxos", "1.0.0", AGREEMENT, BROKEN),
    Check("essential-paxos", "2.0", AGREEMENT, BROKEN),
    Check("oxidedb", "0.1.0", FIRST_ELECTIONS, BROKEN, beside=MSGPACK),
    Check("raftos", "0.2.6", FIRST_ELECTIONS, BROKEN, beside=MSGPACK),
    Check("raft-python", "0.1.3", LOGS, CLEAN, "--runs 200"),
    Check("simpleleader", "0.0.4", "suite.never_stuck", CLEAN, "--runs 4"),
    Check(
        "aioraft-ng",
        "0.1.5",
        "suite.single_leader_per_term",
        BROKEN,
        beside="grpcio protobuf typing_extensions",
    ),
]


def installed(scratch: Path, check: Check) -> Path:
    """Return a folder that holds the release. Its name marks the code in it as a library's."""
    home = scratch / f"{check.package}-{check.version}-{sys.implementation.cache_tag}"
    if not home.exists():
        scratch.mkdir(parents=True, exist_ok=True)
        partial = Path(tempfile.mkdtemp(dir=scratch))
        pip = [sys.executable, "-m", "pip", "--quiet", "--disable-pip-version-check", "install"]
        pins = [f"{check.package}=={check.version}", *check.beside.split()]
        subprocess.run([*pip, "--no-deps", "-t", partial / "site-packages", *pins], check=True)
        partial.rename(home)
    return home / "site-packages"


def result_of(check: Check, scratch: Path) -> str:
    """Run `check`, and keep its output and traces next to the release."""
    packages = installed(scratch, check)
    file = HERE / f"check_{check.package.replace('-', '_')}.py"
    command = [sys.executable, "-m", "happysim", "check", f"{file}::{check.member}"]
    command += ["--workers", "1", "--save", str(packages.parent), *check.options.split()]
    path = os.pathsep.join(map(str, (packages, HERE, ROOT)))
    with (packages.parent / "check.log").open("w") as log:
        code = subprocess.call(
            command,
            cwd=ROOT,
            env=os.environ | {"PYTHONPATH": path},
            stdout=log,
            stderr=log,
        )
    # Python also exits with 1 after a traceback, but then there is no verdict.
    is_broken = code == 1 and ": Broken" in Path(log.name).read_text()
    return BROKEN if is_broken else CLEAN if code == 0 else f"exit code {code}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="PACKAGE", help="default: all")
    default = Path(tempfile.gettempdir(), "happysim-corpus", "implementations")
    parser.add_argument("--scratch", type=lambda path: Path(path).resolve(), default=default)
    options = parse(parser, small="essential-paxos")
    if unknown := set(options.names) - {each.package for each in CHECKS}:
        parser.error(f"no package {min(unknown)}; see CHECKS in {Path(__file__).name}")
    differs = False
    for check in CHECKS:
        if check.package in options.names or not options.names:
            result = result_of(check, options.scratch)
            differs |= result != check.expected
            note = f"; expected: {check.expected}" if result != check.expected else ""
            print(f"{check.package:<18}{check.version:<8}{result}{note}", flush=True)
    print(f"the logs and traces are in {options.scratch}")
    return differs


if __name__ == "__main__":
    sys.exit(main())
