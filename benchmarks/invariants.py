"""What does it cost to track each term's leader? python benchmarks/invariants.py

Compares `single_leader_per_term` with an invariant that sees only simultaneous leaders, on the same
scenarios of Raft. Times are the least CPU seconds of five searches.
"""

from __future__ import annotations

import sys
import time
from itertools import combinations
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from benchmarks.harness.table import table
from happysim import Property, RaftNode, World, always, bfs, explore
from happysim.invariants import single_leader_per_term
from properties.raft.safety import elections, elections_and_a_crash, four_servers


def simultaneous_leaders(world: World) -> bool:
    leaders = [each for each in world.nodes(RaftNode) if each.is_leader]
    return all(one.current_term != other.current_term for one, other in combinations(leaders, 2))


def measured(prop: Property) -> tuple[int, float]:
    """Return the states of the search for `prop`, and its CPU seconds."""
    seconds = []
    for _ in range(5):
        began = time.process_time()
        report = explore(prop.scenario, prop, by=bfs())
        seconds.append(time.process_time() - began)
        assert report[prop].holds
    return report.worlds, min(seconds)


def main() -> None:
    rows = [("scenario", "states", "with memory", "seconds", "with memory", "ratio")]
    for scenario in (elections, elections_and_a_crash, four_servers):
        states, seconds = measured(always(scenario)(simultaneous_leaders))
        more, longer = measured(single_leader_per_term(scenario))
        times = (f"{each:.2f}" for each in (seconds, longer, longer / seconds))
        rows.append((scenario.__name__, f"{states:,}", f"{more:,}", *times))
    print(table(rows))


if __name__ == "__main__":
    main()
