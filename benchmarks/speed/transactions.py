"""Measures the cost of checking transactions, by isolation level and by the type of their keys.

    python -m benchmarks.speed.transactions [TRANSACTIONS]

It prints CPU seconds, and the process's peak memory so far. The history comes from a store that
executes transactions serially, for ten clients whose calls overlap.
"""

from __future__ import annotations

import argparse
import resource
import time

from benchmarks.harness.arguments import parse
from benchmarks.models.transactions import served
from happysim import isolation

KINDS = {"lists": "append", "registers": "w"}
LEVELS = ("read committed", "snapshot isolation", "serializable", "strict serializable")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("transactions", nargs="?", type=int, default=100_000)
    count = parse(parser, small="2000").transactions
    print(f"{count:,} transactions{'':<17}{'s':>6}{'MiB':>7}")
    for what, kind in KINDS.items():
        history = served(count, kind)
        for level in LEVELS:
            began = time.process_time()
            assert isolation(history, level).holds
            took = time.process_time() - began
            memory = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024
            print(f"{what:<11}{level:<24}{took:>6.1f}{memory:>7}")


if __name__ == "__main__":
    main()
