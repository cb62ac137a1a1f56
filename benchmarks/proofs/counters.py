"""Measures proofs for all values of the counters, against the sample of a check without them.

    python -m benchmarks.proofs.counters

Checks each design of `benchmarks/models/counting.py` with the default strategy and one worker, each
time in a new process. The baseline is the same check without that proof. Exits with 1 if a correct
design is not proved, or a bug is not found.
"""

from __future__ import annotations

import argparse
import sys

from benchmarks.harness.arguments import parse
from benchmarks.harness.lowerings import compare

_OFF = [
    "happysim.search.state_sets.provers.Provers.may_prove_counters",
    "happysim.search.timing.any_clock.READS_CLOCK",
]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--budget", type=float, default=20, help="the budget of each check")
    parser.add_argument("--designs", type=int, help="how many to check; by default all")
    options = parse(parser, small="--budget 2 --designs 1")
    return compare(options, "benchmarks.models.counting", _OFF)


if __name__ == "__main__":
    sys.exit(main())
