"""What the workers of a search do. Each task reads files and writes files, so it can be repeated.

    facts.AT             the coordinator's journal, from that place on
    requests.ROUND.CHUNK by partition: the worlds that its steps lead to     } until the round
    granted.ROUND.PART   by chunk: which of these steps were the first       } is whole
    keys.ROUND.PART      what the partition has taken in, for a worker that inherits it
    worlds.ROUND.CHUNK.* the new worlds in pieces, each with the index of its parent

What a worker holds in memory is a cache of these. It runs no code of the user's.
"""

from __future__ import annotations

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
    """What is the same for all tasks of a search."""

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
    """So many `worlds` from the index `first` on, which lie in `pieces`: a file and a section."""

    round: int
    number: int
    pieces: tuple[tuple[str, int], ...]
    first: int
    worlds: int
    are_starts: bool = False
    at_limit: bool = False

    def loaded(self, job: Job) -> dict[str, Any]:
        """As the native library takes it."""
        records = b"".join(files.read(job.path(name), at) for name, at in self.pieces)
        return {**vars(job), **vars(self), "records": records}

    def granted(self, job: Job) -> bytes:
        paths = (job.path("granted", self.round, each) for each in range(job.partitions))
        return b"".join(files.read(each, self.number) for each in paths)


@dataclass(frozen=True)
class Gathered:
    """What came of a chunk: its new `worlds` are in `file`."""

    file: str
    worlds: int
    steps: int
    expanded: int
    depth_limited: bool
    stopped: str | None

    @classmethod
    def written(cls, job: Job, chunk: Chunk, attempt: str, made: dict[str, Any]) -> Gathered:
        """Attempts know different facts, so each has a file of its own."""
        path = job.path("worlds", chunk.round, chunk.number, attempt)
        files.write(path, made.pop("pieces"))
        return cls(path.name, **made)


@dataclass
class _Cache:
    replica: Any
    # By number: a partition, and of how many rounds it has the keys.
    partitions: dict[int, tuple[Any, int]] = field(default_factory=dict)


_CACHES: dict[Path, _Cache] = {}
_LOCK = threading.Lock()


def _cache(job: Job, facts: int = 0) -> _Cache:
    """What this worker holds of a search, with so much of the journal at least."""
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
    """Free the memory of a search that has ended."""
    _CACHES.pop(folder, None)


def expand(job: Job, chunk: Chunk, facts: int) -> list[Any]:
    """Write the requests of a chunk; or return the names of the facts that are missing for it."""
    return expand_by(_cache(job, facts).replica, job, chunk)


def expand_by(knower: Any, job: Job, chunk: Chunk) -> list[Any]:
    """The same, by the facts of a replica or of the coordinator."""
    missing, requests = knower.expand(chunk.loaded(job), job.partitions, job.fingerprints)
    if not missing:
        files.write(job.path("requests", chunk.round, chunk.number), requests)
    return list(missing)


def take(job: Job, round_: int, number: int, chunks: int) -> float:
    """Let a partition take the requests of a round in. Returns the MiB that this worker uses."""
    cache = _cache(job)
    # Out of the cache while it changes: half a round must not be taken for a whole one.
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
    """Write the new worlds of a chunk as if the judge objected to none; and its questions."""
    made, questions = _cache(job, facts).replica.gather(chunk.loaded(job), chunk.granted(job))
    return Gathered.written(job, chunk, attempt, made), questions
