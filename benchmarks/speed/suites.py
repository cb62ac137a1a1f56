"""How long does each protocol's suite take?

    python -m benchmarks.speed.suites [--effort thorough] [NAME]

Runs `check(suite)` on the shipped classes, and exits with 1 if one is violated. Times are CPU
seconds, with those of worker processes. With `--stuck 60`, it runs only the searches for dead
states (`never_stuck`), without their state budgets, for 60 CPU seconds per protocol.
"""

from __future__ import annotations

import argparse
import os
import sys
import time
from itertools import count

from benchmarks.harness.arguments import parse
from happysim import Property, Verdict, check, portfolio, suites

NAMES = [e for e in suites.__all__ if ".suites.protocols." in getattr(suites, e).__module__]


def search_for(prop: Property, cpu_seconds: float) -> Verdict:
    """Search `prop` for `cpu_seconds`, and return a violation, or else the first verdict.

    A time limit is in wall-clock seconds, so on a busy machine further seeds use up the rest.
    """
    end, verdicts = time.process_time() + cpu_seconds, []
    for seed in count(1):
        left = end - time.process_time()
        if verdicts and (left <= 0 or not verdicts[-1].unknown):
            break
        by = portfolio(seed=seed, workers=1)
        verdicts.append(check(prop, by=by, seconds=max(left, 1.0), max_worlds=10**9))
    return verdicts[-1] if verdicts[-1].broken else verdicts[0]


def is_ever_stuck(name: str, suite: suites.Suite, cpu_seconds: float) -> bool:
    """Share `cpu_seconds` among the members `never_stuck` of `suite`, and print a line for each."""
    members = list(suite.never_stuck) if "never_stuck" in suite.invariants else []
    is_broken = False
    for prop in members:
        started = time.process_time()
        verdict = search_for(prop, cpu_seconds / len(members))
        seconds = time.process_time() - started
        print(f"{name:15} {seconds:6.1f} s  {prop.name}: {verdict}", flush=True)
        is_broken |= verdict.broken
    return is_broken


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--effort", choices=["quick", "thorough"], default="quick")
    parser.add_argument("--stuck", type=float, metavar="SECONDS", help="CPU seconds per protocol")
    parser.add_argument("names", nargs="*", metavar="NAME", help=", ".join(NAMES))
    options = parse(parser, small="phi_accrual")
    for name in set(options.names) - set(NAMES):
        parser.error(f"there is no suite {name}; choose from {', '.join(NAMES)}")
    is_broken = False
    for name in options.names or NAMES:
        started = sum(os.times()[:4])
        suite = getattr(suites, name)(effort=options.effort)
        if options.stuck is not None:
            is_broken |= is_ever_stuck(name, suite, options.stuck)
            continue
        verdict = check(suite)
        seconds = sum(os.times()[:4]) - started
        print(f"{name:15} {seconds:6.1f} s  {verdict if verdict.broken else 'no violation'}")
        is_broken |= verdict.broken
    return int(is_broken)


if __name__ == "__main__":
    sys.exit(main())
