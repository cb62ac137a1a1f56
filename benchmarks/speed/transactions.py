"""Measures the cost of checking transactions, by isolation level and by the type of their keys.

    python -m benchmarks.speed.transactions [TRANSACTIONS]

It prints CPU seconds, and the process's peak memory so far. The history comes from a store that
executes transactions serially, for ten clients whose calls overlap.
"""

from __future__ import annotations

import resource
import sys
import time

from benchmarks.models.transactions import served
from happysim import isolation

COUNT = int(sys.argv[1]) if len(sys.argv) > 1 else 100_000
KINDS = {"lists": "append", "registers": "w"}
LEVELS = ("read committed", "snapshot isolation", "serializable", "strict serializable")


def main() -> None:
    print(f"{COUNT:,} transactions{'':<17}{'s':>6}{'MiB':>7}")
    for what, kind in KINDS.items():
        history = served(COUNT, kind)
        for level in LEVELS:
            began = time.process_time()
            assert isolation(history, level).holds
            took = time.process_time() - began
            memory = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024
            print(f"{what:<11}{level:<24}{took:>6.1f}{memory:>7}")


if __name__ == "__main__":
    main()
