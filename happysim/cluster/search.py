"""Distributed breadth-first search, which visits states in the same order as the reference kernel.

The states of one depth are processed in rounds, and each round is divided into chunks. A round has
three phases:

1. *Expand.* Each chunk looks up its transitions, and asks the partition that owns each successor
   whether it is new. If a transition is not cached yet, this process computes it and the chunk is
   retried.
2. *Take.* Each partition reads the requests in chunk order. The first request for a state wins.
3. *Gather.* Each chunk writes its new states, and lists those without a cached property result.
   This process evaluates them in order. If a state is outside the bounds, or the search ends, the
   affected chunks are gathered again.

So handlers and properties run only in this process, and no result depends on the workers.
"""

from __future__ import annotations

import errno
import marshal
import time
from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from pathlib import Path
from tempfile import mkdtemp

from happysim.cluster import files, tasks
from happysim.cluster.executor_workers import Workers
from happysim.cluster.tasks import Chunk, Gathered, Job
from happysim.kernel.contract import Checker, Exploration, Model, Numbers, Plan, Search
from happysim.kernel.memory import used_mib
from happysim.kernel.switch import native

# The states in one section of a file, and the most sections in a chunk.
PIECE_WORLDS = 1 << 14
_PIECES_MAX = 16
_CHUNKS_PER_WORKER = 2
_FINGERPRINT_BITS = 96
_NO_LIMIT = (1 << 64) - 1
_Progress = Callable[[Exploration], None] | None


@dataclass
class ClusterKernel:
    """A breadth-first search engine that runs on `workers`, each with `worker_mib` of memory.

    Paths to states are read from `folder`, so they are only available while it exists.
    """

    workers: Workers
    folder: Path
    worker_mib: float | None
    # The result of the current or the last search.
    found: Exploration | None = None

    def start(
        self,
        model: Model,
        starts: Sequence[Numbers],
        judge: Checker,
        plan: Plan,
        progress: _Progress,
    ) -> Search:
        """Run the whole search and return it finished: a distributed search cannot be paused."""
        search = _Search(self, model, len(starts[0]) - 2, judge, plan, progress)
        found = self.found = search.found
        try:
            search.run(starts)
        except KeyboardInterrupt:
            found.stopped = "interrupt"
        except MemoryError:
            found.stopped = "memory"
        except OSError as error:
            is_full = error.errno in (errno.ENOSPC, errno.EDQUOT)
            found.stopped, found.trouble = "disk full" if is_full else "disk", str(error)
        finally:
            self.workers.close()
            self.workers.everywhere(tasks.forget, search.job.folder)
        return _Ended(found)


@dataclass(frozen=True)
class _Ended:
    """Adapts the result of a finished search to the resumable `Search` interface."""

    found: Exploration

    def advance(self, expanded: int | None = None) -> Exploration:
        return self.found

    def finish(self) -> Exploration:
        return self.found


class _Search:
    def __init__(
        self,
        on: ClusterKernel,
        model: Model,
        slots: int,
        judge: Checker,
        plan: Plan,
        progress: _Progress,
    ) -> None:
        self.workers, self.worker_mib = on.workers, on.worker_mib
        self.plan, self.progress, self.began = plan, progress, time.perf_counter()
        self.limit = min(plan.worlds or _NO_LIMIT, _NO_LIMIT)
        self.job = Job(
            Path(mkdtemp(dir=on.folder)),
            slots,
            on.workers.count(),
            plan.fingerprints,
            PIECE_WORLDS,
            judge.judges_steps,
            judge.judges_quiescence,
            judge.judges_bounds,
        )
        self.coordinator = native()[0].Coordinator(
            model, judge, slots, plan.partitions, plan.histories
        )
        bits = _FINGERPRINT_BITS if plan.fingerprints else None
        self.found = Exploration(path=self.path, fingerprint_bits=bits)
        # All files of states in order, each with the index of its first state.
        self.stored: list[tuple[int, Gathered]] = []
        self.rounds = self.published = 0

    def run(self, starts: Sequence[Numbers]) -> None:
        worlds = [(*each[:-1], each[-1] if self.plan.histories else 0) for each in starts]
        files.write(self.job.path("starts"), [self.coordinator.records(worlds)])
        self.found.waiting = len(worlds)
        self.round([Chunk(0, 0, (("starts", 0),), 0, len(worlds), are_starts=True)], depth=0)
        done, width = 0, self.job.partitions * _CHUNKS_PER_WORKER
        while done < len(self.stored):
            level, done, depth = self.stored[done:], len(self.stored), self.found.depth
            chunks = self.chunks(level, width, depth == self.plan.depth)
            while self.found.stopped is None and (some := list(islice(chunks, width))):
                self.round([replace(each, number=at) for at, each in enumerate(some)], depth)

    def chunks(
        self, level: list[tuple[int, Gathered]], width: int, at_limit: bool
    ) -> Iterator[Chunk]:
        size, first = self.job.piece_worlds, level[0][0]
        wanted = min(max(size, -(-self.found.waiting // width)), _PIECES_MAX * size)
        pieces, worlds = [], 0
        for _, stored in level:
            for at in range(0, stored.worlds, size):
                pieces.append((stored.file, at // size))
                worlds += min(size, stored.worlds - at)
                if worlds >= wanted:
                    yield Chunk(self.rounds, 0, tuple(pieces), first, worlds, at_limit=at_limit)
                    pieces, first, worlds = [], first + worlds, 0
        if pieces:
            yield Chunk(self.rounds, 0, tuple(pieces), first, worlds, at_limit=at_limit)

    def round(self, chunks: list[Chunk], depth: int) -> None:
        job, found, workers = self.job, self.found, self.workers
        self.expand(chunks)
        parts = range(job.partitions)
        taking = [
            workers.submit(tasks.take, job, self.rounds, at, len(chunks), home=at) for at in parts
        ]
        worker_mib = max(map(workers.result, taking))
        for each in self.gather(chunks):
            if each.worlds:
                self.stored.append((found.worlds, each))
                found.depth = depth + 1
            found.worlds += each.worlds
            found.steps += each.steps
            found.waiting += each.worlds - each.expanded
            found.depth_limited |= each.depth_limited
            found.stopped = each.stopped
        found.outside = bool(self.coordinator.surprises)
        for kind, count in (("requests", len(chunks)), ("granted", job.partitions)):
            for at in range(count):
                job.path(kind, self.rounds, at).unlink()
        self.rounds += 1
        if found.stopped is None and found.waiting:
            self.tick(worker_mib)

    def publish(self) -> int:
        """Write the newly cached transitions and property results to the log that workers read.

        Return the log's new length.
        """
        length, news = self.coordinator.journal(self.published)
        if news:
            files.write(self.job.path("facts", self.published), [news])
        self.published = length
        return self.published

    def expand(self, chunks: list[Chunk]) -> None:
        while len(chunks) > 1:
            facts = self.publish()
            given = [
                (one, self.workers.submit(tasks.expand, self.job, one, facts)) for one in chunks
            ]
            chunks = []
            for chunk, task in given:
                if missing := marshal.loads(self.workers.result(task)):
                    self.coordinator.supply(missing)
                    chunks.append(chunk)
        # A single chunk is not worth sending to a worker.
        while chunks and (missing := tasks.expand_by(self.coordinator, self.job, chunks[0])):
            self.coordinator.supply(missing)

    def gather(self, chunks: list[Chunk]) -> list[Gathered]:
        """Store the new successors of the frontier slices `chunks`, and check their properties.

        Returns a result for each chunk, up to the one in which the search ends.
        """
        visited, surprises = self.found.worlds, self.coordinator.surprises
        if len(chunks) == 1:
            return [self.gather_locally(chunks[0], visited)]
        found, again = [], []
        for chunk, (guess, questions) in zip(
            chunks, self.gather_on_workers(chunks, "first"), strict=True
        ):
            if visited + guess.worlds > self.limit:
                found.append(self.gather_locally(chunk, visited))
            else:
                outside, expanded = self.coordinator.answer(questions, chunk.first, visited)
                stopped = "done" if expanded else None
                found.append(replace(guess, worlds=guess.worlds - outside, stopped=stopped))
                if stopped or self.coordinator.surprises > surprises:
                    again.append(replace(chunk, worlds=expanded or chunk.worlds))
            visited += found[-1].worlds
            if found[-1].stopped:
                break
        for chunk, (exact, _) in zip(again, self.gather_on_workers(again, "again"), strict=True):
            self.job.path(found[chunk.number].file).unlink()
            found[chunk.number] = replace(exact, stopped=found[chunk.number].stopped)
        return found

    def gather_on_workers(
        self, chunks: list[Chunk], attempt: str
    ) -> Iterator[tuple[Gathered, bytes]]:
        facts = self.publish()
        given = [self.workers.submit(tasks.gather, self.job, one, facts, attempt) for one in chunks]
        return map(self.workers.result, given)

    def gather_locally(self, chunk: Chunk, visited: int) -> Gathered:
        job = self.job
        made = self.coordinator.gather(
            chunk.loaded(job), chunk.granted(job), visited, self.limit - visited
        )
        return Gathered.written(job, chunk, "here", made)

    def tick(self, worker_mib: float) -> None:
        plan, found = self.plan, self.found
        if plan.seconds is not None and time.perf_counter() - self.began > plan.seconds:
            found.stopped = "seconds"
        if self.worker_mib is not None and worker_mib > self.worker_mib:
            found.stopped, found.trouble = "memory", f"a worker uses {worker_mib:,.0f} MiB"
        elif plan.memory_mib is not None and used_mib() > plan.memory_mib:
            found.stopped = "memory"
        if self.progress is not None:
            self.progress(found)

    def path(self, index: int) -> list[Numbers]:
        """Return the states from an initial one to the one at `index`, inclusive."""
        worlds = []
        while index >= 0:
            at = bisect_right(self.stored, index, key=lambda each: each[0]) - 1
            first, stored = self.stored[at]
            piece, place = divmod(index - first, self.job.piece_worlds)
            parent, world = self.coordinator.record(
                files.read(self.job.path(stored.file), piece), place
            )
            worlds.append(world)
            index = parent if at else -1
        return worlds[::-1]
