"""Checks releases of etcd's Raft that have a known bug, and later ones without it. It needs Go.

    python -m benchmarks.implementations.etcd_releases [BUG ...] [--seeds 3] [--reproduce]

It builds the example's driver against each release, in `build/etcd`, and checks the example's
suite up to its first violation. CPU time includes the driver's processes. The exit code is 1 if
most seeds miss a bug that is not rare, or if a fixed release violates a property.
"""

from __future__ import annotations

import argparse
import os
import runpy
import shutil
import subprocess
import sys
from functools import cache
from pathlib import Path
from typing import NamedTuple

from benchmarks.harness import ROOT
from benchmarks.harness.arguments import parse
from happysim import check

HERE = Path(__file__).resolve().parent
EXAMPLES = ROOT / "examples" / "external"
DRIVER = EXAMPLES / "etcd_raft"


class Bug(NamedTuple):
    """The `suite` and the driver's `flags` that show a bug, and a release with and without it."""

    suite: str
    flags: list[str]
    buggy: str
    fixed: str
    # Whether the quick suite may miss it.
    is_rare: bool = False


# A number is that of an issue in etcd's tracker.
BUGS = {
    "7331": Bug("store", [], "v3.1.0", "v3.3.27"),
    # v3.3.27 has fixed this one, but its elections still have the next.
    "8243": Bug("election", ["-pre-vote"], "v3.1.0", "v3.6.0"),
    "ignored-pre-vote": Bug("election", ["-pre-vote"], "v3.3.27", "v3.6.0", is_rare=True),
    "20418": Bug("store", ["-repeat-reads"], "v3.6.0", "v3.7.0"),
}
# These have the library inside etcd's own module, which does not list its dependencies.
OLD_RELEASES = ("v3.1.0", "v3.3.27")
OLD_DEPENDENCIES = (
    "github.com/gogo/protobuf v1.3.2",
    "github.com/golang/protobuf v1.3.5",
    "golang.org/x/net v0.65.0",
)
OLD_SPELLINGS = {
    "go.etcd.io/raft/v3": "github.com/coreos/etcd/raft",
    "Voters:": "Nodes:",
    "NewRawNode(config)": "NewRawNode(config, nil)",
    "BasicStatus()": "Status()",
    "raft.ErrProposalDropped": "nil",
}


@cache
def build(release: str, name: str, *sources: Path) -> Path:
    """Build the program `name` from `sources` against `release`, and return its path."""
    folder = ROOT / "build" / "etcd" / release / name
    folder.mkdir(parents=True, exist_ok=True)
    texts = {source.name: source.read_text() for source in sources}
    modules = [f"go.etcd.io/raft/v3 {release}"]
    if release in OLD_RELEASES:
        modules = [f"github.com/coreos/etcd {release}+incompatible", *OLD_DEPENDENCIES]
        for new, old in OLD_SPELLINGS.items():
            texts = {file: text.replace(new, old) for file, text in texts.items()}
    elif release == "v3.7.0":
        texts["library.go"] = (HERE / "etcd_library.go").read_text()
    for file, text in texts.items():
        (folder / file).write_text(text)
    required = "".join(f"require {module}\n" for module in modules)
    (folder / "go.mod").write_text(f"module {name}\ngo 1.26.0\n{required}")
    command = ["go", "build", "-buildvcs=false", "-mod=mod", "-o", name, *texts]
    subprocess.run(command, cwd=folder, check=True)
    return folder / name


def reproduce(name: str, release: str) -> bool:
    """Return whether plain calls, without happysim, show the bug `name` in `release`."""
    script = HERE / "reproductions" / "etcd_raft.go"
    program = build(release, "reproduction", script, DRIVER / "types.go", DRIVER / "library.go")
    is_shown = name in subprocess.check_output([program], text=True).split()
    print(f"{name} in {release}, by plain calls: {'shown' if is_shown else 'not shown'}")
    return is_shown


def is_violated(name: str, release: str, seed: int) -> bool:
    """Check `release` with the suite of the bug `name`, and print the result."""
    bug = BUGS[name]
    driver = build(release, "driver", *sorted(DRIVER.glob("*.go")))
    example = runpy.run_path(str(EXAMPLES / "check_etcd_store.py"))
    example["COMMAND"][:] = [str(driver), *bug.flags]
    began = cpu_seconds()
    verdict = check(example[bug.suite], seed=seed, workers=1)
    seconds = cpu_seconds() - began
    result = f"violates {verdict.of.name}" if verdict.broken else str(verdict)
    print(f"{name} in {release}, seed {seed}: {seconds:.0f} CPU s, {result}", flush=True)
    return verdict.broken


def cpu_seconds() -> float:
    times = os.times()
    return times.user + times.system + times.children_user + times.children_system


def is_as_expected(name: str, options: argparse.Namespace) -> bool:
    bug = BUGS[name]
    if options.reproduce:
        return reproduce(name, bug.buggy) and not reproduce(name, bug.fixed)
    is_found = True
    if options.only != "fixed":
        finds = [is_violated(name, bug.buggy, seed) for seed in range(1, options.seeds + 1)]
        is_found = bug.is_rare or sum(finds) > options.seeds / 2
    if options.only != "buggy" and is_violated(name, bug.fixed, 1):
        return False
    return is_found


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bugs", nargs="*", metavar="BUG", help=f"some of {', '.join(BUGS)}")
    parser.add_argument("--seeds", type=int, default=3, help="for each buggy release")
    parser.add_argument("--only", choices=["buggy", "fixed"], help="check only these releases")
    parser.add_argument("--reproduce", action="store_true", help="use plain calls, not happysim")
    options = parse(parser, small="20418 --seeds 1 --only buggy")
    if unknown := set(options.bugs) - set(BUGS):
        parser.error(f"there is no bug {min(unknown)}; choose from {', '.join(BUGS)}")
    if shutil.which("go") is None:
        print("skipped: this needs Go, to build the driver for etcd's Raft")
        return 0
    results = [is_as_expected(name, options) for name in options.bugs or BUGS]
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
