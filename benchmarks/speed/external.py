"""Measures the check of etcd's Raft as three external nodes. It needs Go.

    python -m benchmarks.speed.external

CPU time is that of the checker plus its child processes, and includes the audit of the state keys.
The exit code is 1 if a verdict is wrong.
"""

from __future__ import annotations

import argparse
import os
import runpy
import shutil
import subprocess
import sys

from benchmarks.harness import ROOT
from benchmarks.harness.arguments import parse
from happysim import Property, Verdict, bfs, explore

EXAMPLES = ROOT / "examples" / "external"


def measure(title: str, prop: Property) -> Verdict:
    """Check `prop` breadth first, print one line, and return the verdict."""
    before = os.times()
    report = explore(prop.scenario, prop, by=bfs())
    spent = [now - then for now, then in zip(os.times(), before, strict=True)]
    own, children = sum(spent[:2]), sum(spent[2:4])
    print(
        f"{title}: {report[prop]}\n  {report.worlds:,} states, {own + children:.2f} CPU s "
        f"({own:.2f} in the checker, {children:.2f} in its children)"
    )
    return report[prop]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--terms", type=int, default=2)
    terms = parse(parser, small="--terms 1").terms
    if shutil.which("go") is None:
        print("skipped: this needs Go, to build the adapter for etcd's Raft")
        return 0
    subprocess.run(["go", "build", "-buildvcs=false"], cwd=EXAMPLES / "etcd_raft", check=True)
    example = runpy.run_path(str(EXAMPLES / "check_etcd_raft.py"))
    bug = measure("send before persist, one crash", example["votes_twice"])
    correct = example["one_leader_per_term"].over(example["cluster"], terms=terms, crashes=0)
    safe = measure(f"three servers, up to term {terms}", correct)
    return int(not (safe.holds and bug.broken and bug.shortest))


if __name__ == "__main__":
    sys.exit(main())
