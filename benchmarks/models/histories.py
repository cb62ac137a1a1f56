"""Histories of calls: the recorded ones, and long ones that are not linearizable."""

from pathlib import Path
from typing import Any

from happysim import Get, Put
from happysim.content.prng import Random

# Histories recorded from real systems, with their verdicts, if they are available.
RECORDED = next(
    (
        folder / "shared/data/histories"
        for folder in Path(__file__).resolve().parents
        if (folder / "shared/data/histories").is_dir()
    ),
    None,
)
# client, operation, invoked, returned, result
Timed = tuple[str, Any, int, int | None, Any]


def lagging_reads(clients: int, keys: int, count: int) -> list[Timed]:
    """Return calls on a map with totally ordered writes. Each client reads a lagging replica."""
    random, states = Random(1, "lagging"), [(0,) * keys]
    seen, free, times, calls = [0] * clients, [0] * clients, [], list[Timed]()
    for at in range(count):
        begin = free[at % clients] + 1 + random.below(1000)
        end = free[at % clients] = begin + 1 + random.below(3000)
        times.append((begin + random.below(end - begin), at % clients, begin, end))
    for _, client, begin, end in sorted(times):
        key = random.below(keys)
        if random.below(2):
            seen[client] = max(seen[client], len(states) - 1 - random.below(4 * clients))
            calls.append((f"c{client}", Get(key), begin, end, states[seen[client]][key]))
        else:
            value = seen[client] = len(states)
            states.append((*states[-1][:key], value, *states[-1][key + 1 :]))
            calls.append((f"c{client}", Put(key, value), begin, end, None))
    return calls
