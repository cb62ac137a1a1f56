"""Measures proofs for any number of retries, against the sample that a check gives without them.

    python -m benchmarks.proofs.retries

Checks each design of `benchmarks/models/retrying.py` with the default strategy and one worker, each
time in a new process. The baseline is the same check without the lowering for retries. Exits with 1
if a correct design is not proved, or a bug is not found.
"""

from __future__ import annotations

import argparse
import sys

from benchmarks.harness.arguments import parse
from benchmarks.harness.lowerings import compare

_OFF = ["happysim.search.state_sets.provers.Provers._can_try_retries"]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--budget", type=float, default=10, help="the budget of each check")
    parser.add_argument("--designs", type=int, help="how many to check; by default all")
    options = parse(parser, small="--budget 2 --designs 1")
    return compare(options, "benchmarks.models.retrying", _OFF)


if __name__ == "__main__":
    sys.exit(main())
