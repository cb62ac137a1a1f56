"""CPU seconds of `suites.server_lock` until it finds each planted bug, or passes each correct lock.

    python -m benchmarks.bugs.server_locks [NAME ...] [--seeds 1 2 3]

The inputs are in `locks_on_servers`. The time includes the server's.
"""

import argparse
import importlib
import sys
from itertools import groupby, product

from benchmarks.harness.arguments import parse
from benchmarks.harness.cpu import cpu_seconds
from happysim import check
from happysim.programs.servers.machine import missing
from happysim.programs.servers.postgres.engine import Postgres
from happysim.programs.servers.redis.engine import Redis
from happysim.suites import Suite

MODULES = {"on_redis": Redis, "on_postgres": Postgres, "with_notifelect": Postgres}


def first_violation(suite: Suite) -> str:
    """Check the scenarios of `suite` in order, and describe the first violation, if any."""
    for _, members in groupby(suite, lambda each: each.scenario):
        if (verdict := check(Suite(suite.name, members))).broken:
            return f"{verdict.of.name}: {verdict}"
    return ""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*")
    parser.add_argument("--seeds", nargs="+", type=int, default=[1])
    options, wrong = parse(parser, small="blind_release"), 0
    for name, engine in MODULES.items():
        try:
            module = importlib.import_module(f"benchmarks.bugs.locks_on_servers.{name}")
            reason = missing(engine)
        except ModuleNotFoundError as error:
            reason = f"it needs the package {error.name}"
        if reason:
            print(f"skipped {name}: {reason}")
            continue
        for (lock, make), seed in product((module.CORRECT | module.BUGS).items(), options.seeds):
            if lock in (options.names or [lock]):
                began, found = cpu_seconds(), first_violation(make(seed=seed))
                wrong += bool(found) != (lock in module.BUGS)
                spent = cpu_seconds() - began
                print(f"{lock:24} seed {seed} {spent:5.1f} s  {found or 'passes'}", flush=True)
    sys.exit(f"{wrong} results are wrong" if wrong else 0)


if __name__ == "__main__":
    main()
