"""What is known about the order of the events of a log, and which order is likely.

Only the lines of one stream of one container are certainly in order. Tools print containers one
after another or in chunks, a runtime takes the time when it reads a line, and clocks differ.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from itertools import groupby, pairwise

from happysim.conformance.containers import Writer
from happysim.conformance.mapping import Entry, Log, LogError, LogMapping
from happysim.conformance.verdict import LogVerdict

_ADD_TIMESTAMPS = "pass --timestamps to `docker compose logs` or `kubectl logs`"
_MAY_BE_JOINED = (
    "the lines name no container, so they may be those of several, whose clocks differ; pass "
    '--prefix to `kubectl logs`, or to trust an order, order="timestamps" or "file" to log_mapping'
)
# The interleavings of more pieces are not searched: each state has a successor for each piece.
_PIECES_MAX = 32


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
    pieces = [piece for chain in chains for piece in _split_where_time_goes_back(chain)]
    if mapping.order == "timestamps":
        return decide([_by_timestamps(pieces, logs)])
    if mapping.order == "containers":
        return decide(pieces)
    if len(pieces) > len(chains) and is_timed(pieces):
        verdict = _decide_joined(pieces, chains, files, decide)
    else:
        verdict = _decide_containers(chains, files, decide)
    if not verdict.broken:
        return verdict
    # If there are several files, then nobody has sorted their lines into one.
    if len(logs) == 1:
        pieces = [part for piece in pieces for part in _split_by_node(piece)]
    if len(pieces) == len(chains):
        return verdict
    if len(pieces) > _PIECES_MAX or not decide(pieces).broken:
        verdict.kind = "unknown"
        verdict.notes.append(_MAY_BE_JOINED)
    return verdict


def _decide_joined(
    pieces: list[Chain], chains: list[Chain], files: list[Chain], decide: Decide
) -> LogVerdict:
    """Decide on `chains` in which the time goes back, between their `pieces`.

    There another container's lines begin, or else a clock was set back.
    """
    logs = [file.logs[0] for file in files]
    by_time = decide([_by_timestamps(pieces, logs)])
    if by_time.holds:
        by_time.notes.append("the events were checked in the order of the timestamps")
    if not by_time.broken or by_time.violated is not None:
        return by_time
    as_written = _decide_containers(chains, files, decide)
    if not as_written.holds:
        return by_time
    place = f"{by_time.file}, line {by_time.line}"
    order = "file" if len(chains) == len(files) else "containers"
    as_written.kind = "unknown"
    as_written.reason = (
        f"the events fit only if a clock was set back: see {place}; if one was, pass "
        f'order="{order}" to log_mapping'
    )
    return as_written


def _decide_containers(chains: list[Chain], files: list[Chain], decide: Decide) -> LogVerdict:
    """Decide on `files`, given that each of `chains` is one stream of one container."""
    logs = [file.logs[0] for file in files]
    if len(chains) == 1:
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

    Then the time goes back, and a new node speaks. For the same node, see `_decide_joined`.
    """
    last = earlier[-1].time
    if entry.writer.container or entry.time is None or last is None or entry.time >= last:
        return False
    return all(each.node != entry.node for each in earlier)


def _split_where_time_goes_back(chain: Chain) -> list[Chain]:
    """Return the parts of `chain` in which the time does not go back, if it names no container."""
    if not _may_be_joined(chain):
        return [chain]
    pieces = [chain.entries[:1]]
    for earlier, entry in pairwise(chain.entries):
        if (entry.time or 0) < (earlier.time or 0):
            pieces.append([])
        pieces[-1].append(entry)
    return [Chain(entries, chain.logs) for entries in pieces]


def _split_by_node(chain: Chain) -> list[Chain]:
    """Return a chain for each node of `chain`, if it names no container."""
    if not _may_be_joined(chain):
        return [chain]
    of_node: dict[str, list[Entry]] = {}
    for entry in chain.entries:
        of_node.setdefault(entry.node, []).append(entry)
    return [Chain(entries, chain.logs) for entries in of_node.values()]


def _may_be_joined(chain: Chain) -> bool:
    """Return whether a container runtime has written `chain`, without a container's name."""
    return bool(chain.entries) and not chain.entries[0].writer.container and is_timed([chain])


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
