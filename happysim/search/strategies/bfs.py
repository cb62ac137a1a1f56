"""The breadth-first strategy: exhaustive, in memory or on disk, optionally with checkpoints."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any

from happysim.cluster.executors import check_executor
from happysim.content.wrong_calls import explained_with
from happysim.errors import CheckpointError, ScenarioError
from happysim.kernel.contract import BadCheckpoint, Exploration, Plan
from happysim.kernel.switch import kernel
from happysim.search.checked_search import TablePolicy
from happysim.search.checkpoint import (
    Checkpoint,
    Checkpointer,
    LacksSteps,
    SearchIdentity,
    read,
)
from happysim.search.checkpoint.destination import Destination, destination_for
from happysim.search.exhaustive.search import Exhaustive, Memory, check_storage
from happysim.search.liveness.dispatch import explore_in_jobs, has_liveness
from happysim.spec.policy import LivenessSearch, register_policy
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.worlds.world_parts import HistoryNotKept, IgnoredNotUsedUp

_LOG = logging.getLogger("happysim")

# Seconds from one checkpoint to the next.
EVERY = 600.0
# With `disk`, states spill to it once they take this share of the memory limit.
_SHARE_TO_SPILL = 0.5
# A search raises these if its states, or those of its checkpoint, lack something that it needs.
TOO_COARSE = HistoryNotKept, IgnoredNotUsedUp, LacksSteps


@dataclass(frozen=True)
class Bfs(TablePolicy):
    """Exhaustive breadth-first search; see `bfs`."""

    memory: Memory = "exact"
    disk: str | None = None
    spill_mib: float | None = None
    reduce: bool = False
    checkpoint: str | None = None
    every: float = EVERY
    resume: str | None = None
    executor: Any = field(default=None, compare=False, repr=False)

    @property
    def liveness_search(self) -> LivenessSearch:
        """See `Capabilities`."""
        limitations = []
        if self.disk or self.checkpoint:
            limitations.append("in memory, and without checkpoints")
        if self.executor is not None:
            limitations.append("in this process, without the executor")
        return LivenessSearch(limitations=tuple(limitations))

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """See `Policy`."""
        if has_liveness(properties):
            return explore_in_jobs(self, scenario, properties, bounds, progress)
        try:
            with self._prepared(scenario, properties, bounds, progress) as (search, plan):
                return report_of(search, plan, search.visit(plan))
        except TOO_COARSE as error:
            return self._started_over(error, scenario, properties, bounds, progress)

    @contextmanager
    def _prepared(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None,
    ) -> Iterator[tuple[Exhaustive, Plan]]:
        """Set up the search with its workers, disk and checkpoints. Yield it and its plan."""
        if self.executor is not None:
            from happysim.search.exhaustive.distributed import Distributed  # noqa: PLC0415

            spread = Distributed(scenario, properties, bounds, progress, self.memory, self.reduce)
            disk = self.disk and _with_disk(spread.plan(), self.disk, None).disk
            with spread.on(self.executor, disk):
                yield spread, self._plan(spread, None, None)
            return
        saved = None if self.resume is None else read(self.resume)
        destination = None
        if self.checkpoint is not None:
            destination = destination_for(self.checkpoint, self.resume)
        if saved is not None:
            history = saved.history if bounds.history is None else bounds.history
            bounds = replace(
                bounds, history=history, uses_up=saved.uses_up, all_crashes=saved.all_crashes
            )
            bounds = replace(bounds, constrained=bounds.constrained | saved.constrained)
        checkpointed = self.checkpoint is not None
        has_more_crashes = bounds.all_crashes or bounds.constrained
        if checkpointed and has_more_crashes and scenario.tables.faults.crashes:
            # A resumed search could not repeat the numbering of the attempt without those crashes.
            scenario.renew()
        search = Exhaustive(
            scenario, properties, bounds, progress, self.memory, self.reduce, checkpointed
        )
        plan = self._plan(search, saved, destination)
        try:
            yield search, plan
        except BadCheckpoint:
            raise CheckpointError(f"{self.resume}: the checkpoint is inconsistent") from None

    def _started_over(
        self,
        error: BaseException,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None,
    ) -> Report:
        """Search again without the checkpoint, whose states lack what `error` asks for.

        If the search did not resume from one, raise `error`, for `run_job` to handle.
        """
        needs_history = isinstance(error, HistoryNotKept)
        if self.resume is None or (needs_history and bounds.history is not None):
            raise error
        whole = replace(bounds, history=True) if needs_history else bounds
        report = replace(self, resume=None).explore(scenario, properties, whole, progress)
        if not isinstance(error, LacksSteps):
            return report
        note = f"{self.resume} lacks {error}, so the search started over"
        return replace(report, held_fixed=(*report.held_fixed, note))

    def _plan(
        self, search: Exhaustive, saved: Checkpoint | None, destination: Destination | None
    ) -> Plan:
        """Return the plan of `search`, and restore the checkpoint `saved` if there is one."""
        plan = search.plan()
        if search.tables.joint and (self.disk or self.checkpoint or self.executor):
            raise ScenarioError(
                "a scenario with both programs and nodes is searched in one process; leave disk=, "
                "checkpoint= and executor= out"
            )
        if self.disk is not None:
            plan = _with_disk(plan, self.disk, self.spill_mib)
        checkpointer = None if destination is None else self._checkpointer(search, destination)
        resume = None
        if saved is not None and checkpointer is not None:
            saved.restore(checkpointer)
            resume = saved.path, saved.start
        return replace(plan, checkpointer=checkpointer, resume=resume)

    def _checkpointer(self, search: Exhaustive, destination: Destination) -> Checkpointer:
        """Return the checkpoint writer for `search`. Raises `ScenarioError` if unsupported."""
        if search.symmetry is not None:
            raise ScenarioError(
                "bfs(checkpoint=...): symmetry reduction does not support checkpoints; write "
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
        all_crashes = search.bounds.all_crashes
        return Checkpointer(destination, self.every, of, search.checker, search.tables, all_crashes)


def report_of(search: Exhaustive, plan: Plan, exploration: Exploration) -> Report:
    """Return the report of the breadth-first `search`, whose `plan` gave `exploration`."""
    if plan.disk is not None and kernel().name != "native":
        _LOG.warning(
            "bfs(disk=...): the reference kernel keeps all states in memory; "
            "`happysim doctor` says why the native one is not in use"
        )
    if isinstance(plan.checkpointer, Checkpointer) and plan.checkpointer.trouble:
        _LOG.warning("no checkpoint could be written: %s", plan.checkpointer.trouble)
    # A second search for a path must neither read nor write a checkpoint.
    again = replace(plan, checkpointer=None, resume=None)
    verdicts = search.verdicts(exploration, again, is_shortest=search.settled)
    # The depth counts the initial state, and a search that has stopped lacks a part of its last.
    levels = max(0, exploration.depth - (2 if exploration.stopped else 1))
    return replace(search.report(exploration, verdicts), levels=levels)


def _with_disk(plan: Plan, disk: str, spill_mib: float | None) -> Plan:
    """Return `plan` with the folder `disk` for states. Raises `ScenarioError` if unwritable."""
    try:
        Path(disk).mkdir(parents=True, exist_ok=True)
        with TemporaryFile(dir=disk):
            pass
    except OSError as error:
        raise ScenarioError(
            f"bfs(disk={disk!r}): no file can be made there ({error.strerror}); "
            "name a folder on a disk with free space"
        ) from None
    if spill_mib is None:
        assert plan.memory_mib is not None
        spill_mib = min(_SHARE_TO_SPILL * plan.memory_mib, 2.0**40)
    return replace(plan, disk=str(Path(disk).resolve()), spill_bytes=int(spill_mib * 2**20))


@register_policy
@explained_with(is_setup=True)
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
    """Return the exhaustive breadth-first search strategy, which finds shortest counterexamples.

    For liveness properties and monitors, the state graph is built in memory, without symmetry
    reduction, `reduce`, fingerprints or checkpoints.

    Args:
        memory: What is stored per state. `"exact"` stores all of it. `"fingerprint"` stores a
            64-bit hash and the predecessor, at most 24 bytes. A hash collision skips a state, and
            the verdict gives the probability of that: n^2 / 2^65 for n states. `"fingerprint
            without traces"` stores about 12 bytes, and searches a second time to show a
            counterexample. The reference (Python) kernel is always exact.
        disk: A folder, created if necessary, for the states that do not fit in memory. The results
            are the same. The search takes about twice as long, plus at least one pass over the
            files per depth, so this suits wide state spaces (delayed duplicate detection; Korf,
            AAAI 2004). The files are unnamed, so none is left behind. A full disk ends the search
            as a memory limit does. The reference kernel stays in memory and warns.
        spill_mib: The MiB of states above which they go to `disk`; by default half the memory
            limit.
        checkpoint: A new file to which the search saves its progress periodically, and when a limit
            or a signal stops it; see `Report.checkpoint`. This needs the native kernel and no
            symmetry reduction.
        every: The seconds between checkpoints.
        resume: A checkpoint to continue from, with the same verdicts, counts and schedules as an
            uninterrupted search. It is kept up to date unless `checkpoint` names another file. The
            properties, the bounds and the code's behaviour must be unchanged; limits, `disk` and
            threads may differ, and `max_depth` may grow.
        reduce: Whether to drop dead messages, which can never again affect their receiver, from
            states. Verdicts and counterexample lengths stay the same, often with a fifth of the
            states or fewer. It may take several searches. Properties may read fields, timers and
            the history. It cannot be combined with checkpoints. It turns symmetry reduction off,
            and is ignored for a `converges` whose replicas have timers or actions; a note says so.
        executor: A Dask `Client`, `"dask:ADDRESS"` or a `concurrent.futures.Executor` whose workers
            hold the states. `disk` must then be a folder that all of them see. The results are the
            same even if workers die. Fingerprints have 96 bits. This needs the native kernel and no
            symmetry reduction.

    With an `executor`, give each worker one thread, and shut it down yourself. There are no
    checkpoints, so the search ends if the calling process dies. Liveness properties and monitors
    are searched in the calling process, with a warning. Each depth takes several round trips, so a
    deep and narrow search gains nothing. The calling process checks quiescent states, and every
    state if a property reads all of it. A whole depth is expanded before it is checked, so a
    `ProtocolError` may be raised where one process would have stopped at a counterexample first.
    Only Dask keeps a partition of the states on one worker; in a process pool each holds them all.

    Raises:
        ScenarioError: If an argument or a combination is invalid. The search raises it if `reduce`
            is used with an ordered network.
        CheckpointError: From the search, before it starts, if the checkpoint cannot be written,
            does not match, or would replace a file other than `resume`.
        PropertyError: From the search with `reduce`, if a property reads messages in flight or the
            remaining fault budget, or is a `step_always` while messages may be dropped or
            duplicated.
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
            raise ScenarioError(
                "bfs(spill_mib=...) applies only to a search on disk; add disk='FOLDER'"
            )
        _check_positive(spill_mib=spill_mib)
    if reduce and checkpoint is not None:
        raise ScenarioError(
            "bfs(reduce=True) repeats its search, which a checkpoint cannot record; "
            "use either reduce=True or checkpoint='FILE'"
        )
    folder, to, since = (None if each is None else str(each) for each in (disk, checkpoint, resume))
    check_storage("bfs", memory, reduce)
    return Bfs(memory, folder, spill_mib, reduce, to, every, since, executor)


def _check_positive(**amounts: object) -> None:
    for name, amount in amounts.items():
        if isinstance(amount, bool) or not isinstance(amount, (int, float)) or not amount > 0:
            raise ScenarioError(f"bfs({name}={amount!r}): give a number above 0")
