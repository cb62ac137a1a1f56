"""How far do a suite's counterexamples shrink?

    python -m benchmarks.quality.shrunk_servers MEMBER...

A member is named as in `my_raft:raft.logs_agree[3_nodes]`, and its module must be importable. For
each seed, it is checked until its first violation, which is then shrunk as `happysim check` does.
"""

from __future__ import annotations

import argparse
import importlib
import statistics
import sys
import time
from dataclasses import replace

from happysim import check
from happysim.spec.property import Property
from happysim.spec.suite import members_in
from happysim.trace.minimize import shrink_and_prove


def member_named(name: str) -> Property:
    """Import the member of a suite that `name` stands for, or exit."""
    module, _, wanted = name.partition(":")
    suite = wanted.partition(".")[0]
    found = members_in(suite, getattr(importlib.import_module(module), suite))
    members = {title: prop for title, prop, _ in found}
    if wanted not in members:
        sys.exit(f"{module} has no member {wanted}; it has {', '.join(members)}")
    return members[wanted]


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("members", nargs="+", metavar="MEMBER")
    parser.add_argument("--seeds", nargs="+", type=int, default=[1])
    options = parser.parse_args()
    shares = []
    for name in options.members:
        prop = member_named(name)
        for seed in options.seeds:
            found = check(prop, by=replace(prop.scenario.bounds.by, seed=seed))
            if not found.broken:
                print(f"{name}, seed {seed}: no violation", flush=True)
                continue
            start = time.process_time()
            before, after = len(found.schedule), len(shrink_and_prove(found).schedule)
            seconds = time.process_time() - start
            print(f"{name}, seed {seed}: {before} -> {after} steps, {seconds:.0f} s", flush=True)
            shares.append(after / before)
    if shares:
        print(f"the median keeps {statistics.median(shares):.0%} of its steps")


if __name__ == "__main__":
    main()
