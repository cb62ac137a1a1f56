"""Runs each script that has a small size, and lists their CPU seconds. This is `make bench`."""

import argparse
import os
import subprocess
import sys

from benchmarks.harness import ROOT
from benchmarks.harness.table import table

GROUPS = ("speed", "bugs", "implementations", "proofs", "quality")


def scripts() -> dict[str, bool]:
    """Return for the module of each script whether it has the option `--small`."""
    found = {}
    for group in GROUPS:
        for path in sorted((ROOT / "benchmarks" / group).glob("*.py")):
            source = path.read_text(encoding="utf-8")
            if '\nif __name__ == "__main__":' in source:
                found[f"benchmarks.{group}.{path.stem}"] = "harness.arguments" in source
    return found


def cpu_seconds_of_children() -> float:
    times = os.times()
    return times.children_user + times.children_system


def run(modules: list[str]) -> list[str]:
    """Run each of `modules` with `--small`, and return those that have failed."""
    rows = [("script", "CPU seconds")]
    failed = []
    for module in modules:
        print(f"\n== python -m {module} --small", flush=True)
        began = cpu_seconds_of_children()
        if subprocess.call([sys.executable, "-m", module, "--small"], cwd=ROOT):
            failed.append(module)
        rows.append((module, f"{cpu_seconds_of_children() - began:.1f}"))
    print(f"\n{table(rows)}")
    return failed


def main() -> None:
    argparse.ArgumentParser(description=__doc__).parse_args()
    failed = run([module for module, has_small_size in scripts().items() if has_small_size])
    if failed:
        sys.exit(f"failed: {', '.join(failed)}")


if __name__ == "__main__":
    main()
