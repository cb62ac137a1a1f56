"""Measures the CPU time to check weaker consistency models on long, non-linearizable histories.

python -m benchmarks.speed.consistency [CALLS]
"""

from __future__ import annotations

import argparse
import time

from benchmarks.harness.arguments import parse
from benchmarks.models.histories import lagging_reads
from happysim import Get, History, KeyValue, consistency


def main(count: int) -> None:
    """Print one line for each history of `count` calls and each consistency model."""
    for clients, keys in ((5, 1), (5, 8), (20, 8)):
        right = lagging_reads(clients, keys, count)
        at = next(at for at in range(count * 3 // 4, count) if isinstance(right[at][1], Get))
        old = next(call[4] for call in right[count // 2 :] if call[1] == right[at][1])
        wrong = [*right[:at], (*right[at][:4], old), *right[at + 1 :]]
        for name, calls in (("reads lag", right), ("one goes back", wrong)):
            for contract in ("sequential", "session"):
                began = time.process_time()
                found = consistency(History.timed(calls), KeyValue(0), contract, 30 * count)
                print(
                    f"{clients:>2} clients, {keys} keys, {name:<14}"
                    f"{time.process_time() - began:>6.2f}  {found.explanation.split(':')[0]}"
                )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("calls", nargs="?", type=int, default=10_000)
    main(parse(parser, small="500").calls)
