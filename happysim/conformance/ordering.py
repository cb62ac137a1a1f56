"""What is known about the order of the events of a log, and which order is likely.

Only the lines of one stream of one container are certainly in order. Tools print containers one
after another or in chunks, a runtime takes the time when it reads a line, and clocks differ.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from itertools import groupby

from happysim.conformance.containers import Writer
from happysim.conformance.mapping import Entry, Log, LogError, LogMapping
from happysim.conformance.verdict import LogVerdict

_ADD_TIMESTAMPS = "pass --timestamps to `docker compose logs` or `kubectl logs`"


@dataclass(frozen=True)
class Chain:
    """The `entries` that a search must explain in this order. They come from the files `logs`."""

    entries: list[Entry]
    logs: list[Log]
    is_in_file_order: bool = True


Decide = Callable[[list[Chain]], LogVerdict]


def decide_in_order(logs: list[Log], mapping: LogMapping, decide: Decide) -> LogVerdict:
    """Return the verdict on `logs`. `decide` gives that on all interleavings of some chains."""
    files = [Chain(log.entries, [log], not callable(mapping.order)) for log in logs]
    if callable(mapping.order) or mapping.order == "file":
        return decide(files)
    chains = [chain for log in logs for chain in _chains_of(log)]
    if mapping.order == "timestamps":
        return decide([_by_timestamps(chains, logs)])
    if mapping.order == "containers" or len(chains) == 1:
        return decide(chains)
    if is_timed(chains):
        likely = [_by_timestamps(chains, logs)]
        return _decide_likely_first(likely, chains, decide, "timestamps")
    if len(chains) == len(files):
        return decide(files)
    if any(map(_is_interleaved, logs)):
        verdict = _decide_likely_first(files, chains, decide, "file")
    else:
        verdict = decide(chains)
    if not verdict.broken:
        verdict.notes.append(f"only the order within each container is known; {_ADD_TIMESTAMPS}")
    return verdict


def _decide_likely_first(
    likely: list[Chain], chains: list[Chain], decide: Decide, order: str
) -> LogVerdict:
    """Decide in the `likely` order, whose name is `order`, and if that fails in any of `chains`."""
    first, in_order = decide(likely), f"in the order of the {order}"
    if first.holds:
        first.notes.append(f"the events of several containers were checked {in_order}")
        return first
    verdict = decide(chains)
    if verdict.broken:
        return verdict
    # It is usual that a delivery is logged before its sending. It is not usual that the steps of
    # one node are out of order.
    if verdict.holds and first.violated is None and first._node not in _shared_nodes(chains):
        place = f"{first.file}, line {first.line}"
        verdict.notes.append(f"the events fit, but not {in_order}: see {place}")
        return verdict
    if first.unknown and verdict.unknown:
        return verdict
    first.kind, first.reason = "unknown", f"{in_order}, {first.reason}"
    if verdict.holds:
        first.notes.append("in another order of the containers' lines, the log passes")
    else:
        first.notes.append(f"other orders of the containers' lines are undecided: {verdict.reason}")
    first.notes.append(
        f'to rely on this order, pass order="{order}" to log_mapping; to ignore it, "containers"'
    )
    return first


def _chains_of(log: Log) -> list[Chain]:
    """Return a chain for each stream of each container that has events in `log`."""
    chains: list[Chain] = []
    current: dict[Writer, list[Entry]] = {}
    for entry in log.entries:
        entries = current.get(entry.writer)
        if entries is None or _begins_container(entry, entries):
            entries = current[entry.writer] = []
            chains.append(Chain(entries, [log]))
        entries.append(entry)
    return chains or [Chain([], [log])]


def _begins_container(entry: Entry, earlier: list[Entry]) -> bool:
    """Return whether `entry` begins another container's lines, though no prefix says so.

    Then the time goes back, and a new node speaks. For the same node, a clock was set back.
    """
    last = earlier[-1].time
    if entry.writer.container or entry.time is None or last is None or entry.time >= last:
        return False
    return all(each.node != entry.node for each in earlier)


def is_timed(chains: list[Chain]) -> bool:
    """Return whether every event of `chains` has a timestamp."""
    return all(entry.time is not None for chain in chains for entry in chain.entries)


def _by_timestamps(chains: list[Chain], logs: list[Log]) -> Chain:
    """Merge the `chains` of `logs` by their timestamps. Raises `LogError` if one is missing."""
    for entry in (entry for chain in chains for entry in chain.entries):
        if entry.time is None:
            problem = f'{entry.place} has no timestamp, which order="timestamps" needs'
            raise LogError(f"{problem}; {_ADD_TIMESTAMPS}")
    merged = heapq.merge(*(chain.entries for chain in chains), key=lambda entry: entry.time or 0)
    return Chain([*merged], logs, is_in_file_order=False)


def _is_interleaved(log: Log) -> bool:
    """Return whether the containers of `log` take turns, as they do if it was written live."""
    turns = [writer for writer, _ in groupby(entry.writer for entry in log.entries)]
    return len(turns) > len(set(turns))


def _shared_nodes(chains: list[Chain]) -> set[str]:
    """Return the nodes that have events in more than one of `chains`."""
    counts = Counter(node for chain in chains for node in {entry.node for entry in chain.entries})
    return {node for node, count in counts.items() if count > 1}
