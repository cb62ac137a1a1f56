"""How long does each protocol's suite take? python benchmarks/suites.py [--effort thorough] [NAME]

Runs `check(suite)` on the shipped classes, and exits with 1 if one is violated. Times are CPU
seconds, with those of worker processes.
"""

from __future__ import annotations

import argparse
import os
import sys

from happysim import check, suites

NAMES = [each for each in suites.__all__ if each not in ("Case", "Suite", "op_crdt", "state_crdt")]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--effort", choices=["quick", "thorough"], default="quick")
    parser.add_argument("names", nargs="*", metavar="NAME", help=", ".join(NAMES))
    options = parser.parse_args()
    for name in set(options.names) - set(NAMES):
        parser.error(f"there is no suite {name}; choose from {', '.join(NAMES)}")
    is_broken = False
    for name in options.names or NAMES:
        started = sum(os.times()[:4])
        verdict = check(getattr(suites, name)(effort=options.effort))
        seconds = sum(os.times()[:4]) - started
        print(f"{name:15} {seconds:6.1f} s  {verdict if verdict.broken else 'no violation'}")
        is_broken |= verdict.broken
    return int(is_broken)


if __name__ == "__main__":
    sys.exit(main())
