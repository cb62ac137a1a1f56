"""The tasks of a distributed search. Each one reads and writes files, so it can be retried.

    facts.AT             the coordinator's journal, from offset AT
    requests.ROUND.CHUNK by partition: the successors of the chunk's states   } deleted after
    granted.ROUND.PART   by chunk: which successors are new                   } the round
    keys.ROUND.PART      the keys that a partition added, for a worker that takes it over
    worlds.ROUND.CHUNK.* the new states in sections, each with the index of its parent

A worker's memory is only a cache of these files. Workers run no user code.
"""

from __future__ import annotations

import marshal
import threading
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from happysim.cluster import files
from happysim.cluster.errors import ClusterError
from happysim.kernel.memory import used_mib
from happysim.kernel.switch import native


@dataclass(frozen=True)
class Job:
    """The parameters that all tasks of one distributed search share."""

    folder: Path
    slots: int
    partitions: int
    fingerprints: bool
    piece_worlds: int
    judges_steps: bool
    judges_quiescence: bool
    judges_bounds: bool

    def path(self, *parts: object) -> Path:
        return self.folder / ".".join(map(str, parts))


@dataclass(frozen=True)
class Chunk:
    """One task's share of the frontier: `worlds` consecutive states, starting at index `first`.

    They are stored in `pieces`, which are (file, section) pairs.
    """

    round: int
    number: int
    pieces: tuple[tuple[str, int], ...]
    first: int
    worlds: int
    are_starts: bool = False
    at_limit: bool = False

    def loaded(self, job: Job) -> dict[str, Any]:
        """Read the chunk's states from disk. Return them with `job`'s settings, for Rust."""
        records = b"".join(files.read(job.path(name), at) for name, at in self.pieces)
        return {**vars(job), **vars(self), "records": records}

    def granted(self, job: Job) -> bytes:
        paths = (job.path("granted", self.round, each) for each in range(job.partitions))
        return b"".join(files.read(each, self.number) for each in paths)


@dataclass(frozen=True)
class Gathered:
    """The `file` with the new successors of one frontier slice, and counts of states and steps."""

    file: str
    worlds: int
    steps: int
    expanded: int
    depth_limited: bool
    stopped: str | None

    @classmethod
    def written(cls, job: Job, chunk: Chunk, attempt: str, made: dict[str, Any]) -> Gathered:
        """Write the new states in `made` to a file; return its name and `chunk`'s statistics.

        Each `attempt` has its own file, because attempts may keep different states.
        """
        path = job.path("worlds", chunk.round, chunk.number, attempt)
        files.write(path, made.pop("pieces"))
        return cls(path.name, **made)


@dataclass
class _Cache:
    replica: Any
    # By number: a partition, and how many rounds of keys it contains.
    partitions: dict[int, tuple[Any, int]] = field(default_factory=dict)


_CACHES: dict[Path, _Cache] = {}
_LOCK = threading.Lock()


def _cache(job: Job, facts: int = 0) -> _Cache:
    """Return this worker's cache for `job`, loading the coordinator's log up to offset `facts`."""
    with _LOCK:
        if job.folder not in _CACHES:
            built, why_not = native()
            if built is None:
                raise ClusterError(f"on a worker {why_not}")
            if not job.folder.is_dir():
                raise ClusterError(
                    f"a worker cannot access {job.folder}; use bfs(disk=FOLDER) with a folder "
                    "that all machines share, under the same path and user"
                )
            for ended in [each for each in list(_CACHES) if not each.is_dir()]:
                forget(ended)
            _CACHES[job.folder] = _Cache(built.Replica(job.slots))
        cache = _CACHES[job.folder]
        while (length := cache.replica.length()) < facts:
            cache.replica.extend(files.read(job.path("facts", length)))
        return cache


def forget(folder: Path) -> None:
    """Drop this worker's cache for the finished search whose files are in `folder`."""
    _CACHES.pop(folder, None)


def expand(job: Job, chunk: Chunk, facts: int) -> bytes:
    """Write the successors of `chunk`'s states, grouped by the hash partition that owns each.

    Return the keys of the transitions that are not cached yet. If there are any, nothing is
    written. They are marshalled, because Dask would pickle the items of a list one by one. `facts`
    is the length of the coordinator's log to load first.
    """
    return marshal.dumps(expand_by(_cache(job, facts).replica, job, chunk))


def expand_by(knower: Any, job: Job, chunk: Chunk) -> list[Any]:
    """Write the successors of `chunk`'s states, or return the keys of uncached transitions.

    `knower` has the transition cache: it is the coordinator, or a worker's replica of it.
    """
    missing, requests = knower.expand(chunk.loaded(job), job.partitions, job.fingerprints)
    if not missing:
        files.write(job.path("requests", chunk.round, chunk.number), requests)
    return list(missing)


def take(job: Job, round_: int, number: int, chunks: int) -> float:
    """Insert the successors found in `round_` into partition `number` of the visited set.

    Writes which of them are new, for each of the `chunks` slices of the frontier. Returns this
    worker's memory use in MiB.
    """
    cache = _cache(job)
    # Remove it from the cache while it changes, so that a failure leaves no partial round there.
    partition, rounds = cache.partitions.pop(number, (None, 0))
    if partition is None or rounds > round_:
        partition, rounds = native()[0].Partition(), 0
    for earlier in range(rounds, round_):
        partition.restore(files.read(job.path("keys", earlier, number)))
    requests = (files.read(job.path("requests", round_, at), number) for at in range(chunks))
    granted, keys = zip(*map(partition.take, requests), strict=True)
    files.write(job.path("keys", round_, number), [b"".join(keys)])
    files.write(job.path("granted", round_, number), granted)
    cache.partitions[number] = partition, round_ + 1
    return used_mib()


def gather(job: Job, chunk: Chunk, facts: int, attempt: str) -> tuple[Gathered, bytes]:
    """Write the new successors of `chunk`'s states, assuming that they satisfy the properties.

    Returns the file with its counts of states and steps, and the property checks that the
    coordinator must still make.
    """
    made, questions = _cache(job, facts).replica.gather(chunk.loaded(job), chunk.granted(job))
    return Gathered.written(job, chunk, attempt, made), questions
