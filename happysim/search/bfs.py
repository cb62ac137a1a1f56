"""Breadth first: every world, nearest ones first; in memory or on disk, at once or in parts."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any, ClassVar

from happysim.cluster.executors import check_executor
from happysim.errors import CheckpointError, ScenarioError
from happysim.kernel.contract import BadCheckpoint, Plan
from happysim.kernel.switch import kernel
from happysim.search.checkpoint import (
    Checkpoint,
    Checkpointer,
    LacksCrashPoints,
    SearchIdentity,
    read,
)
from happysim.search.checkpoint_file import check_writable
from happysim.search.delegated import also_of_runs
from happysim.search.distributed import Distributed
from happysim.search.exhaustive import Exhaustive, Memory, check_memory, check_reduce
from happysim.spec.policy import register_policy
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.worlds.world_parts import HistoryNotKept, IgnoredNotUsedUp

# Seconds from one checkpoint to the next.
EVERY = 600.0
# Of the memory for a search, what is kept of worlds goes to the disk from here on, if there is one.
_SHARE_TO_SPILL = 0.5


@dataclass(frozen=True)
class Bfs:
    """Exhaustive, nearest worlds first; see `bfs`."""

    memory: Memory = "exact"
    disk: str | None = None
    spill_mib: float | None = None
    reduce: bool = False
    checkpoint: str | None = None
    every: float = EVERY
    resume: str | None = None
    executor: Any = field(default=None, compare=False, repr=False)

    judges_runs: ClassVar[bool] = False

    @also_of_runs
    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """See `Policy`."""
        if self.executor is not None:
            spread = Distributed(scenario, properties, bounds, progress, self.memory, self.reduce)
            disk = self.disk and _with_disk(spread.plan(), self.disk, None).disk
            with spread.on(self.executor, disk):
                return self._report(spread, None)
        saved = None if self.resume is None else read(self.resume)
        if self.checkpoint is not None:
            check_writable(self.checkpoint)
        kept = bounds
        if saved is not None:
            history = saved.history if bounds.history is None else bounds.history
            kept = replace(bounds, history=history, uses_up=saved.uses_up)
        checkpointed = self.checkpoint is not None
        search = Exhaustive(
            scenario, properties, kept, progress, self.memory, self.reduce, checkpointed
        )
        try:
            return self._report(search, saved)
        except IgnoredNotUsedUp:
            if saved is None:
                raise
            # What was saved leaves steps out that matter here, and so is of no use.
            return replace(self, resume=None).explore(scenario, properties, bounds, progress)
        except LacksCrashPoints:
            report = replace(self, resume=None).explore(scenario, properties, bounds, progress)
            note = f"{self.resume} lacks the crashes inside handlers, so the search started over"
            return replace(report, held_fixed=(*report.held_fixed, note))
        except HistoryNotKept:
            if saved is None or bounds.history is not None:
                raise
            # What was saved knows no histories, and so is of no use.
            anew, whole = replace(self, resume=None), replace(bounds, history=True)
            return anew.explore(scenario, properties, whole, progress)

    def _report(self, search: Exhaustive, saved: Checkpoint | None) -> Report:
        plan, warnings = search.plan(), list[str]()
        if search.tables.joint and (self.disk or self.checkpoint or self.executor):
            raise ScenarioError(
                "programs beside nodes are searched in the memory of one process; leave disk=, "
                "checkpoint= and executor= out"
            )
        if self.disk is not None:
            plan = _with_disk(plan, self.disk, self.spill_mib)
            if kernel().name != "native":
                warnings.append(
                    "bfs(disk=...): the reference kernel keeps all worlds in memory; "
                    "`happysim doctor` says why the native one is not in use"
                )
        checkpointer = (
            None if self.checkpoint is None else self._checkpointer(search, self.checkpoint)
        )
        resume = None
        if saved is not None and checkpointer is not None:
            saved.restore(checkpointer)
            resume = saved.path, saved.start
        try:
            exploration = search.visit(replace(plan, checkpointer=checkpointer, resume=resume))
        except BadCheckpoint:
            raise CheckpointError(f"{self.resume}: its parts do not fit together") from None
        if checkpointer is not None and checkpointer.trouble:
            warnings.append(f"no checkpoint could be written: {checkpointer.trouble}")
        verdicts = search.verdicts(exploration, plan, nearest=search.settled)
        return search.report(exploration, verdicts, warnings)

    def _checkpointer(self, search: Exhaustive, path: str) -> Checkpointer:
        """Who writes checkpoints of a search. Raises `ScenarioError` where there are none of it."""
        if search.symmetry is not None:
            raise ScenarioError(
                "bfs(checkpoint=...): a search up to symmetry writes no checkpoints; write "
                "symmetry=False, or leave symmetric=... out of World.of"
            )
        if kernel().name != "native":
            raise ScenarioError(
                "bfs(checkpoint=...): only the native kernel writes and reads checkpoints; "
                "`happysim doctor` says why it is not in use"
            )
        of = SearchIdentity(
            search.scenario,
            search.properties,
            search.bounds.within,
            search.bounds.max_depth,
            self.memory,
            search.history,
        )
        return Checkpointer(str(Path(path).resolve()), self.every, of, search.judge, search.tables)


def _with_disk(plan: Plan, disk: str, spill_mib: float | None) -> Plan:
    """The plan with a folder for worlds. Raises `ScenarioError` where none can be made there."""
    try:
        Path(disk).mkdir(parents=True, exist_ok=True)
        with TemporaryFile(dir=disk):
            pass
    except OSError as error:
        raise ScenarioError(
            f"bfs(disk={disk!r}): no file can be made there ({error.strerror}); "
            "name a folder on a disk with room"
        ) from None
    if spill_mib is None:
        assert plan.memory_mib is not None
        spill_mib = min(_SHARE_TO_SPILL * plan.memory_mib, 2.0**40)
    return replace(plan, disk=str(Path(disk).resolve()), spill_bytes=int(spill_mib * 2**20))


@register_policy
def bfs(  # noqa: PLR0913 - each is a keyword that a user sets alone
    memory: Memory = "exact",
    disk: str | Path | None = None,
    spill_mib: float | None = None,
    checkpoint: str | Path | None = None,
    every: float = EVERY,
    resume: str | Path | None = None,
    *,
    reduce: bool = False,
    executor: Any = None,
) -> Bfs:
    """Search exhaustively, breadth first: a counterexample is as short as any.

    `memory` says what is kept of each world. "exact": all of it, so that nothing is left out.
    "fingerprint": 64 bits of hash and how it was met, at most 24 bytes a world. A world that
    shares its fingerprint with another is taken for that one, and a verdict names the probability
    that this happened: n^2 / 2^65 among n worlds. "fingerprint without traces": some 12 bytes a
    world; to show a counterexample the search runs a second time, up to it. The reference kernel
    is always exact. Raises `ScenarioError` for another word.

    With a folder `disk`, made where it is not there, worlds go to files in it once all that is kept
    of them takes more than `spill_mib` MiB: by default half of the memory budget. What is found is
    the same; it takes about twice as long, plus a pass over the files for each depth, or more, so
    this is for searches that are wide, not deep. The files have no names, so that nothing is left
    of them. A full disk ends the search as a memory budget does. The reference kernel keeps all in
    memory, and a warning says so. Source: Korf, "Best-first frontier search with delayed duplicate
    detection", AAAI 2004.

    With a file `checkpoint` the search writes its state there `every` so many seconds, and where
    Ctrl-C or a budget of time, memory or disk ends it; `bfs(resume=FILE)` goes on from there, with
    the same verdicts, counts and schedules as a search that was never interrupted. It keeps that
    file up to date, unless `checkpoint` names another. Where no file can be written there,
    `CheckpointError` says so before the search begins. Properties and bounds must be the same, and
    the code must do what it did; budgets, `disk` and threads need not be. Only the native kernel
    writes checkpoints.

    With `reduce`, messages that can never again do anything where they are going are left out of
    worlds, so that worlds which differ in nothing else are one. Verdicts and the lengths of
    counterexamples stay what they are, worlds and steps become fewer: often a fifth or less. It may
    take several searches, each of which learns from the one before. Properties may read local
    states, timers and the history; one that reads what is in flight or the faults left is refused
    with `PropertyError`, and so is a `step_always` where messages may be dropped or duplicated. An
    ordered network is refused with `ScenarioError`. See `happysim/search/dead_messages.py`.

    With an `executor` (a Client of Dask, "dask:ADDRESS", or a `concurrent.futures.Executor`) its
    workers hold the worlds, and `disk` is a folder that all of them see. What is found is the same,
    also where workers die; fingerprints have 96 bits. See `happysim/cluster/search.py`.
    """
    if checkpoint is None:
        checkpoint = resume
    check_executor(executor)
    if executor is not None and (checkpoint is not None or spill_mib is not None):
        raise ScenarioError(
            "bfs(executor=...) takes no checkpoint, resume or spill_mib; leave it out"
        )
    _check_positive(every=every)
    if spill_mib is not None:
        if disk is None:
            raise ScenarioError("bfs(spill_mib=...) is of searches with a disk; add disk='FOLDER'")
        _check_positive(spill_mib=spill_mib)
    if reduce and checkpoint is not None:
        raise ScenarioError(
            "bfs(reduce=True) learns from one search for the next, which no checkpoint keeps; "
            "write one of reduce=True and checkpoint='FILE'"
        )
    folder, to, since = (None if each is None else str(each) for each in (disk, checkpoint, resume))
    check_memory("bfs", memory)
    check_reduce("bfs", reduce)
    return Bfs(memory, folder, spill_mib, reduce, to, every, since, executor)


def _check_positive(**amounts: object) -> None:
    for name, amount in amounts.items():
        if isinstance(amount, bool) or not isinstance(amount, (int, float)) or not amount > 0:
            raise ScenarioError(f"bfs({name}={amount!r}): give a number above 0")
