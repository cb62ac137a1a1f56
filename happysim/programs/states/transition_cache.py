"""The transition cache of one program: each step is computed once.

A coroutine cannot be copied, so a state is rebuilt by replaying its inputs, from the start or from
a paused instance (`instance_pool.py`). A step may call the scheduler, for example to read the
clock. So the cached steps for one state and input form a tree: each inner node is such a call (a
question), and has a branch for each answer.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any, NamedTuple

from happysim.errors import HappysimError
from happysim.model.note import NoteKind, doubt, kind_of, unexplored
from happysim.model.program_control import ProgramEffort, RunsDiffer, SimulatedCost, WrongMerge
from happysim.model.program_form import PREEMPTIONS
from happysim.programs.config import ProgramConfig
from happysim.programs.errors import StartAgain
from happysim.programs.heap.difference import first_difference
from happysim.programs.heap.fingerprint import Opaque, digest, hashed
from happysim.programs.scheduler import UNSCHEDULED, Scheduler
from happysim.programs.shims.files.virtual_disk import Disk
from happysim.programs.states.captions.task_text import task_texts
from happysim.programs.states.fingerprinter import Fingerprinter
from happysim.programs.states.instance import Instance
from happysim.programs.states.isolation import Isolation
from happysim.programs.states.live_steps import LiveLocal, LiveSteps
from happysim.programs.states.local_state import LocalState, Move
from happysim.programs.states.paused_instances import Mark, PausedInstances
from happysim.programs.states.recording_scheduler import Answer, Question, ask
from happysim.programs.states.replay import (
    Diverged,
    Recorded,
    Step,
    by_history,
    catch_up,
    happen,
    mark_threads,
    put_in_order,
    recorder,
    replay,
)
from happysim.programs.states.run_objects import RunWalks, objects_of
from happysim.programs.states.state_size import size_of_state
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.watchdog import end_if_late

# The maximum number of live instances. Other states are rebuilt by replay.
_LIVE_MAX = 500
# More instances are kept as long as no state's encoding exceeds _SMALL_BYTES.
_LIVE_SMALL_MAX, _SMALL_BYTES = 2000, 32_000
# A limit on their threads, because each is an OS thread.
_THREADS_MAX = 1200
# Determinism check: the path to the first final state is replayed and compared, as is the path to
# one new state in _CHECKED_EVERY.
_CHECKED_FIRST, _CHECKED_EVERY = 8, 61
# A merge is a step into a known state by a new path. The first merges are all audited, and then one
# in _AUDITED_EVERY; see `audit.py`. A second search does not repeat the audits of the first.
_AUDITED_FIRST, _AUDITED_EVERY = 8, 61
# Measuring a state is slower than hashing it. So after the first ones, one in _SIZED_EVERY is
# measured, and stands for those that follow.
_SIZED_FIRST, _SIZED_EVERY = 8, 61


class _QuestionNode(NamedTuple):
    question: Question
    by_answer: dict[Any, Any]


class TransitionCache:
    """The visited states of one program by name, and the cached steps between them."""

    def __init__(self, config: ProgramConfig, renumbers: bool = False) -> None:
        """Create an empty cache for the program `config`.

        If `renumbers` is set, connections get canonical numbers, and the caller of `step` must
        apply each step's `numbering` to the packets in flight.
        """
        self.config, self.renumbers = config, renumbers
        self.known: dict[str, LocalState] = {}
        # The reason why equal states were not merged, if there is one.
        self.why_unmerged = ""
        # The sampled merges that are still to be audited; and, while a counterexample is confirmed,
        # the moves that it takes.
        self.merges: list[Recorded] = []
        self.taken: list[Recorded] | None = None
        self._may_merge, self._has_ended = True, False
        self._named = self._merge_count = 0
        self.has_threads = False
        self.effort = ProgramEffort()
        self.simulated_costs: Counter[SimulatedCost] = Counter()
        self._hashed_count = self._latest_size = 0
        # The uncached steps of the latest random run, and the number of states in all such runs.
        self.live: LiveSteps | None = None
        self.live_count = 0
        # For `simulated_steps.py`: the simulations that have instances, and how many steps have
        # sent something.
        self.simulated: list[LiveSteps] = []
        self.sending_steps = 0
        # Whether a simulation takes its steps in this cache, instead of in `SimulatedSteps`.
        self.caches_simulations = config.orders_by_hash
        self.walks = RunWalks()
        # For `large_states.py`: whether only one run is followed, and the size of the largest
        # state that got no fingerprint for that reason.
        self.is_single_run = False
        self.unhashed_size = 0
        # Whether a search takes its steps, and not a simulation.
        self.is_searched = False
        # Whether code outside a check got a view. It may keep that for longer than the world.
        self.has_outside_views = False
        self._paused = PausedInstances(_LIVE_SMALL_MAX, _LIVE_MAX, self._mark)

    @cached_property
    def isolation(self) -> Isolation:
        return sandboxed(None, Isolation, self.config)

    def down(self, disk: Disk) -> LocalState:
        """Return the state of a program that is not running, and has the files in `disk`."""
        name = f"down {digest(disk)[0]}" if disk else "down"
        return self.known.setdefault(name, LocalState(name, disk=disk))

    def step(self, local: LocalState, step_input: tuple[Any, ...], scheduler: Scheduler) -> Step:
        """Return the step that `step_input` causes in the state `local`, computing it if new.

        `step_input` has the arguments of `Instance.happen`. `scheduler` answers the program's
        calls.
        """
        if type(local) is LiveLocal:
            return local.run.step(local, step_input, scheduler)
        answers: list[Answer] = []
        found = local.steps.get(step_input)
        while type(found) is _QuestionNode:
            answers.append((found.question, ask(scheduler, found.question)))
            found = found.by_answer.get(answers[-1][1])
        if found is None:
            found = sandboxed(None, self._compute, local, step_input, answers, scheduler)
            branches, key = local.steps, step_input
            for question, answer in answers:
                branches, key = (
                    branches.setdefault(key, _QuestionNode(question, {})).by_answer,
                    answer,
                )
            branches[key] = found
        step: Step = found
        if self.taken is not None and scheduler is not UNSCHEDULED:
            self.taken.append(step.move)
        return step

    def _compute(
        self, local: LocalState, step_input: tuple[Any, ...], answers: list[Answer], live: Scheduler
    ) -> Step:
        """Run an uncached step from the state `local`, and return it.

        The program's scheduler calls get the recorded `answers` first. Further calls go to the
        scheduler `live`, and are appended to `answers`.
        """
        while True:
            end_if_late()
            try:
                return self._attempt(local, step_input, answers, live)
            except StartAgain:
                continue
            except Diverged as error:
                raise self.divergence(error.args[0]) from None

    def _attempt(
        self, local: LocalState, step_input: tuple[Any, ...], answers: list[Answer], live: Scheduler
    ) -> Step:
        spare, path = self._nearest(local)
        count, is_kept = self._named, False
        with spare or Instance(self.isolation) as instance:
            try:
                replay(instance, path)
                keys = instance.keys
                scheduler = recorder(instance, answers, live)
                try:
                    error = happen(instance, step_input, scheduler)
                finally:
                    answers[:] = scheduler.answers
                scheduler.check_all_asked()
                mark_threads(instance, local, step_input, answers)
                if error is not None:
                    sandboxed(None, self.isolation.check)
                    move = Recorded(local, local, step_input, tuple(answers), [], {})
                    move.error = error
                    return Step(local, move, error=error)
                crash_points = instance.take_crash_points()
                move, is_kept = sandboxed(None, self._record, instance, local, step_input, answers)
                places = {key: at for at, key in enumerate(keys)}
                origins = tuple([places.get(key, -1) for key in instance.keys])
            finally:
                if not is_kept:
                    instance.close()
        after = move.after
        if is_kept:
            self._keep(after, instance)
        is_first_end = after.is_done and not self._has_ended
        self._has_ended |= after.is_done
        if is_first_end or (
            self._named > count and (self._named - _CHECKED_FIRST) % _CHECKED_EVERY == 0
        ):
            self._check(after)
        outputs = move.sent, move.records, None, instance.is_polling, move.numbering
        return Step(after, move, origins, *outputs, crash_points)

    def _nearest(self, local: LocalState) -> tuple[Instance | None, list[Move]]:
        """Return an instance for a step from `local`, or None, and the steps to replay first."""
        return self._paused.nearest(local)

    def _keep(self, local: LocalState, instance: Instance) -> None:
        self._paused.spare.keep(local, instance)

    def _record(
        self,
        instance: Instance,
        before: LocalState,
        step_input: tuple[Any, ...],
        answers: list[Answer],
    ) -> tuple[Recorded, bool]:
        """Fingerprint `instance` after a step from `before`, and store the state if it is new.

        Return the step as a move, and whether the instance may be kept for later steps.
        """
        self.isolation.check()
        fingerprinter = Fingerprinter(instance, self.renumbers)
        name = ""
        if self._is_worth_hashing(instance, before):
            name = self._name(fingerprinter, before, step_input, answers)
        return self._store(fingerprinter, name, before, step_input, answers)

    @staticmethod
    def _is_worth_hashing(instance: Instance, before: LocalState) -> bool:
        """Return False if an event has reached an idle program, and no callback has run yet.

        Few other paths lead to such a state.
        """
        return not instance.is_busy or instance.has_turned or before.is_busy

    def _store(
        self,
        fingerprinter: Fingerprinter,
        name: str,
        before: LocalState,
        step_input: tuple[Any, ...],
        answers: list[Answer],
    ) -> tuple[Recorded, bool]:
        """Finish `_record` for the state `name`, which is empty if it was not worth hashing."""
        instance = fingerprinter.instance
        if not name:
            after = LocalState(
                by_history(before, step_input[:2], answers), may_pause=before.may_pause
            )
            after = self.known.get(after.name, after)
        else:
            if not 0 < len(fingerprinter.encoding) <= _SMALL_BYTES or instance.loop.lists_tasks:
                self._paused.limit()
            if threads := len(instance.loop.threads.all):
                self.has_threads = True
                self._paused.limit(max(1, _THREADS_MAX // threads))
            if (folder := instance.sandbox.disk) and (most := folder.runs_max()):
                self._paused.limit(most)
            self._named += name not in self.known
            after = self.known.get(name) or LocalState(name, may_pause=fingerprinter.may_pause)
        move = self._move(fingerprinter, before, after, step_input, answers)
        if not after.incoming:
            fingerprinter.fill(after, None if instance.has_turned else before.tasks)
            self.known[after.name] = after
        elif after.is_done or fingerprinter.incidentals != after.incidentals:
            move.continues = False
            self._merge_count += self._may_merge and not after.is_done
            return move, False
        elif fingerprinter.encoding and self._may_merge:
            self._merge_count += 1
            is_due = self._merge_count <= _AUDITED_FIRST or self._merge_count % _AUDITED_EVERY == 0
            if is_due and not self._is_of_first_search(instance):
                self.merges.append(move)
        after.incoming.append(move)
        return move, after.is_up and after.may_pause

    def _is_of_first_search(self, instance: Instance) -> bool:
        """Return whether this is a second search, and the first has had the run of `instance`."""
        config = self.config
        if config.finer_options != (PREEMPTIONS,) or PREEMPTIONS not in config.left_out:
            return False
        return not (instance.loop.threads.preemptions or config.names[1:])

    def _move(
        self,
        fingerprinter: Fingerprinter,
        before: LocalState,
        after: LocalState,
        step_input: tuple[Any, ...],
        answers: list[Answer],
    ) -> Recorded:
        """Return the step that the instance of `fingerprinter` has taken, and sort its events."""
        instance = fingerprinter.instance
        self._count_effort(fingerprinter)
        order = list(map(instance.keys.index, fingerprinter.keys))
        move = Recorded(before, after, step_input, tuple(answers), order, fingerprinter.numbering)
        if instance.loop.network.sent or instance.sandbox.records:
            move.sent = (*instance.loop.network.sent,)
            move.records = (*instance.sandbox.records,)
        put_in_order(instance, move)
        return move

    def _count_effort(self, fingerprinter: Fingerprinter) -> None:
        """Add a step to `effort`. `fingerprinter` has the state after it, hashed or not."""
        self.effort.steps += 1
        self.effort.threads += len(fingerprinter.instance.loop.threads.all)
        if fingerprinter.encoding:
            self._hashed_count += 1
            if self._hashed_count <= _SIZED_FIRST or self._hashed_count % _SIZED_EVERY == 0:
                self._latest_size = size_of_state(fingerprinter)
            self.effort.state_size += self._latest_size

    def _name(
        self,
        fingerprinter: Fingerprinter,
        before: LocalState,
        step_input: tuple[Any, ...],
        answers: Sequence[Any],
    ) -> str:
        """Return the name of a state: its fingerprint, or failing that a hash of its inputs."""
        try:
            name = fingerprinter.name()
        except StartAgain:
            raise
        except Exception as error:  # `Opaque`, or an error from inspecting an object
            self.isolation.stabilize_sets(objects_of(fingerprinter.instance))
            cause = "; ".join([str(error), *task_texts(fingerprinter.instance.loop.tasks)])
            self._note_unmerged(f"holds an object that cannot be hashed ({cause})")
            return by_history(before, step_input, answers)
        fingerprinter.instance.mark = Mark.of(name, fingerprinter)
        return name if self._may_merge else by_history(before, step_input, answers)

    def _note_unmerged(self, why: str) -> None:
        if not self.why_unmerged:
            name = self.config.name
            self.why_unmerged = f"program {name} {why}, so states were compared by input history"
            self.config.notes.assumptions.add(self.why_unmerged)

    def keep_apart(self, why: str) -> None:
        """Stop merging states with equal fingerprints, which miss the state described by `why`.

        If any were merged already, clear all cached steps.
        """
        self.why_unmerged, self._may_merge = "", False
        self._note_unmerged(f"has state that its fingerprint misses ({why})")
        if kind_of(why) is NoteKind.UNEXPLORED:
            text = f"program {self.config.name} depends on state that is not restored: {why}"
            answer = "create that state inside the program, or keep it in a global that it names"
            unrepeated = doubt(unexplored(text), answer, waiver="unrepeated-exception")
            self.config.notes.assumptions.add(unrepeated)
        if self._merge_count:
            self._merge_count = 0
            self.merges.clear()
            for each in self.known.values():
                each.steps.clear()

    def divergence(self, how: str) -> HappysimError:
        """Return the error for a replay that diverged as `how` describes.

        If any states were merged, the error blames a fingerprint that missed a difference.
        Otherwise the program is nondeterministic.
        """
        if self._merge_count:
            return WrongMerge(self.config.name, how)
        cause = "an address, on a __del__, or on randomness or state in a C library"
        if self.isolation.unordered:
            names = " or ".join(sorted(self.isolation.unordered))
            cause = (
                f"the order of a set of {names}, which follows addresses. Use a list or a dict, "
                'or add a __hash__, or "__weakref__" to the __slots__'
            )
        return RunsDiffer(
            f"program {self.config.name} is not deterministic: two runs with the same inputs "
            f"differ: {how}. It may depend on {cause}"
        )

    def encodings(self, path: Sequence[Move], last: int = 1) -> list[bytes | None]:
        """Replay `path` on a new instance, and return the encodings of the final `last` states.

        An encoding is the bytes that a fingerprint hashes, or None if the state cannot be hashed.
        """
        while True:
            with suppress(StartAgain), Instance(self.isolation) as instance:
                try:
                    replay(instance, path[: len(path) - last])
                    found = []
                    for move in path[len(path) - last :]:
                        replay(instance, [move])
                        found.append(sandboxed(None, self.encoding, instance))
                    return found
                except Diverged as error:
                    raise self.divergence(error.args[0]) from None
                finally:
                    instance.close()

    def encoding(self, instance: Instance) -> bytes | None:
        """Return the bytes that the fingerprint of `instance` hashes, or None if it has none.

        Raises `StartAgain` if the run must be repeated.
        """
        self.isolation.check()
        fingerprinter = Fingerprinter(instance, self.renumbers)
        try:
            fingerprinter.name()
        except StartAgain:
            raise
        except Exception:  # `_name` has noted it.
            self.isolation.stabilize_sets(objects_of(instance))
            return None
        return fingerprinter.encoding

    def is_stable(self, path: Sequence[Move], encoding: bytes | None) -> bool:
        """Return whether a replay of `path` ends in a state that serializes to `encoding`.

        If not, stop merging states by fingerprint. A state that cannot be hashed counts as equal.
        """
        (again,) = self.encodings(path)
        if again == encoding or again is None or encoding is None:
            return True
        self._may_merge = False
        self._note_unmerged(
            f"differs between identical runs in {first_difference(encoding, again)}"
        )
        return False

    def _check(self, local: LocalState) -> None:
        """Check determinism by replaying the first path to `local`.

        One mismatch is not enough, because the first run may have filled a cache.
        """
        path = local.first_path()
        (encoding,) = self.encodings(path)
        if self._may_merge and encoding is not None and hashed(encoding) != local.name:
            self.is_stable(path, encoding)

    def instance_at(self, local: LocalState) -> Instance:
        """Return an instance in the state `local`, for a property to read."""
        if type(local) is LiveLocal:
            return local.run.instance_at(local)
        while (instance := self._paused.instance_at(local)) is None:
            spare, path = self._paused.nearest(local, is_for_read=True)
            instance = spare or Instance(self.isolation)
            is_there = spare is not None and not path and not instance.is_stale
            if is_there or catch_up(instance, path, self.divergence):
                self._paused.keep_for_read(local, instance)
        return instance

    def audit_reads(self) -> None:
        """Do nothing, because each instance that a property has read is hashed before its reuse."""

    def fingerprint_of(self, local: LocalState) -> str:
        """Return a fingerprint of `local`, also if it is of a live run, or "" if it has none."""
        if Mark not in local.results:
            mark = self._mark(self.instance_at(local))
            local.results[Mark] = mark.fingerprint[0] if mark is not None and mark.is_whole else ""
        return str(local.results[Mark])

    def _mark(self, instance: Instance) -> Mark | None:
        """Return a fingerprint that detects a property's changes to `instance`, or None."""
        with suppress(Exception), instance:  # `_name` notes such an error.
            fingerprinter = sandboxed(None, Fingerprinter, instance, self.renumbers)
            try:
                return Mark.of(sandboxed(None, fingerprinter.name), fingerprinter)
            except Opaque:
                return Mark.of(
                    sandboxed(None, fingerprinter.partial_name), fingerprinter, is_whole=False
                )
        return None

    def close(self) -> None:
        """Close all live instances."""
        self._paused.close()
        while self.simulated:
            self.simulated.pop().close_instances()
