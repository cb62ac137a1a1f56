"""The transition cache of one program: each step is computed once.

A coroutine cannot be copied, so a state is rebuilt by replaying its inputs, from the start or from
a paused instance (`instance_pool.py`). A step may depend on the scheduler's answers, such as the
time, so the steps for one state and input form a tree of questions.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from functools import cached_property, partial
from hashlib import blake2b
from typing import Any, NamedTuple, NoReturn

from happysim.errors import DeterminismError
from happysim.programs.config import Start
from happysim.programs.errors import StartAgain
from happysim.programs.heap.fingerprint import digest
from happysim.programs.net.connections import Numbering, renumber
from happysim.programs.packets import Packet
from happysim.programs.scheduler import Scheduler
from happysim.programs.shims.files import Disk
from happysim.programs.states.instance import DUE, Running
from happysim.programs.states.instance_pool import SpareRuns
from happysim.programs.states.isolation import Isolation
from happysim.programs.states.local_state import Content, Local, Move
from happysim.programs.states.questions import Answer, Question, Recorder, ask
from happysim.programs.states.task_text import task_texts
from happysim.sandbox.intercept import surrounded

# Runs kept alive, of which those with files hold descriptors; others are made again.
_LIVE_MAX, _LIVE_WITH_FILES_MAX = 500, 24
# Of small ones more are kept: while the content of no state has more bytes than these.
_LIVE_SMALL_MAX, _SMALL_BYTES = 2000, 32_000
# Each of their threads is one of the operating system.
_THREADS_MAX = 400
# The first states are all made twice and compared, then one in so many.
_CHECKED_FIRST, _CHECKED_EVERY = 8, 61


class Step(NamedTuple):
    """`origins` says of all that is pending after it which place it had before, or -1."""

    after: Local
    origins: tuple[int, ...] = ()
    sent: Sequence[Packet] = ()
    records: Sequence[tuple[str, str, Any]] = ()
    error: Exception | None = None
    is_polling: bool = False
    # For all that is on its way, with what was `sent`.
    numbering: Numbering | None = None


class _Asked(NamedTuple):
    question: Question
    by_answer: dict[Any, Any]


class States:
    """The states of a program that were met, by name."""

    def __init__(self, start: Start, renumbers: bool = False) -> None:
        """With `renumbers`, whoever takes a step heeds its `numbering`."""
        self.start, self.renumbers = start, renumbers
        self.known: dict[str, Local] = {}
        self.without_content = ""
        # How many of the states were named by their content, or would have been.
        self._told = 0
        most = _LIVE_WITH_FILES_MAX if start.folder else _LIVE_MAX
        self._spare = SpareRuns(most if start.folder else _LIVE_SMALL_MAX)
        self._shown = SpareRuns(most)

    @cached_property
    def isolation(self) -> Isolation:
        return surrounded(None, Isolation, self.start)

    def down(self, disk: Disk) -> Local:
        """The state of a program that does not run."""
        name = f"down {digest(disk)[0]}" if disk else "down"
        return self.known.setdefault(name, Local(name, disk=disk))

    def step(self, local: Local, happened: tuple[Any, ...], scheduler: Scheduler) -> Step:
        """What follows where something happens; see `Running.happen`."""
        answers: list[Answer] = []
        found = local.steps.get(happened)
        while type(found) is _Asked:
            answers.append((found.question, ask(scheduler, found.question)))
            found = found.by_answer.get(answers[-1][1])
        if found is None:
            found = surrounded(None, self._compute, local, happened, answers, scheduler)
            branches, key = local.steps, happened
            for question, answer in answers:
                branches, key = branches.setdefault(key, _Asked(question, {})).by_answer, answer
            branches[key] = found
        step: Step = found
        return step

    def _compute(
        self, local: Local, happened: tuple[Any, ...], answers: list[Answer], live: Scheduler
    ) -> Step:
        """Run a step that is not cached. Its further questions are added to `answers`."""
        while True:
            with suppress(StartAgain):
                return self._attempt(local, happened, answers, live)

    def _attempt(
        self, local: Local, happened: tuple[Any, ...], answers: list[Answer], live: Scheduler
    ) -> Step:
        spare, way = self._spare.nearest(local)
        count, is_kept = self._told, False
        with spare or Running(self.isolation) as running:
            try:
                self._replay(running, way)
                keys, network = running.keys, running.loop.network
                recorder = self._recorder(running, answers, live)
                try:
                    error = _happen(running, happened, recorder)
                finally:
                    answers[:] = recorder.answers
                _mark_threads(running, local, happened, answers)
                if error is not None:
                    surrounded(None, self.isolation.check)
                    return Step(local, error=error)
                move, is_kept = surrounded(None, self._arrive, running, local, happened, answers)
                places = {key: at for at, key in enumerate(keys)}
                origins = tuple([places.get(key, -1) for key in running.keys])
                sent, records = (*network.sent,), (*running.surroundings.records,)
            finally:
                if not is_kept:
                    running.close()
        if is_kept:
            self._spare.keep(move.after, running)
        if self._told > count and (count <= _CHECKED_FIRST or count % _CHECKED_EVERY == 0):
            self._check(move)
        return Step(move.after, origins, sent, records, None, running.is_polling, move.numbering)

    def _arrive(
        self, running: Running, before: Local, happened: tuple[Any, ...], answers: list[Answer]
    ) -> tuple[Move, bool]:
        """The move that a run has just made, and whether the run is of use for further ones."""
        self.isolation.check()
        content = Content(running, self.renumbers)
        # An event has come to a program at rest, and no callback has run yet. Hardly any other way
        # leads here, so the content is not worth its time.
        if running.is_busy and not running.has_turned and not before.is_busy:
            after = Local(_by_history(before, happened[:2], answers), may_pause=before.may_pause)
            after = self.known.get(after.name, after)
        else:
            name = self._name(content, before, happened, answers)
            if not 0 < content.size_bytes <= _SMALL_BYTES or running.loop.lists_tasks:
                self._spare.most = self._shown.most
            if threads := len(running.loop.threads.all):
                self._shown.most = min(self._shown.most, max(1, _THREADS_MAX // threads))
                self._spare.most = self._shown.most
            self._told += name not in self.known
            after = self.known.get(name) or Local(name, may_pause=content.may_pause)
        order = list(map(running.keys.index, content.keys))
        move = Move(before, after, happened, tuple(answers), order, content.numbering)
        _put_in_order(running, move)
        if not after.moves_here:
            content.fill(after, None if running.has_turned else before.tasks)
            self.known[after.name] = after
        elif after.is_done or content.accidents != after.accidents:
            return move, False
        after.moves_here.append(move)
        return move, after.is_up and after.may_pause

    def _name(
        self, content: Content, before: Local, happened: tuple[Any, ...], answers: Sequence[Any]
    ) -> str:
        """The name of a state: by its content, or else by how it came about."""
        try:
            return content.name()
        except Exception as error:  # `Opaque`, or what an object raises when it is asked
            running = content.running
            at = "; ".join(task_texts(running.loop.tasks))
            self.without_content = self.without_content or (
                f"program {self.start.name} holds an object without content ({error}; {at}), so "
                "its states were told apart by how they came about"
            )
            self.start.remarks.fixed.add(self.without_content)
        return _by_history(before, happened, answers)

    def _recorder(
        self, running: Running, known: Sequence[Answer], live: Scheduler | None = None
    ) -> Recorder:
        return Recorder(known, live, partial(self._differs, running))

    def _replay(self, running: Running, way: list[Move]) -> None:
        running.surroundings.is_replayed, never = True, self._recorder(running, ())
        for move in way:
            recorded = self._recorder(running, move.answers) if move.answers else never
            if (error := _happen(running, move.happened, recorded)) is not None:
                self._differs(running, [f"one raised {error!r}", vars(error)["happysim_place"]])
            _mark_threads(running, move.before, move.happened, move.answers)
            if len(running.keys) != len(move.order):
                self._differs(running, move.after.tasks)
            if move.numbering or move.order:
                _put_in_order(running, move)
        running.surroundings.is_replayed = False

    def _check(self, move: Move) -> None:
        """A new run has to come to the same state, whichever way the first one took."""
        with Running(self.isolation) as running:
            try:
                self._replay(running, move.after.first_way())
                content = surrounded(None, Content, running, self.renumbers)
                how = move.before, move.happened, move.answers
                if surrounded(None, self._name, content, *how) != move.after.name:
                    self._differs(running, move.after.tasks)
                del content
            finally:
                running.close()

    def _differs(self, running: Running, tasks: Sequence[str] = ()) -> NoReturn:
        where = f" ({'; '.join(tasks)})" if tasks else ""
        running.loop.refused = DeterminismError(
            f"program {self.start.name} is not deterministic: two equal runs of it differ{where}. "
            "It may loop over a set of objects, keep the repr() of one, wait for a __del__, or "
            "change the globals of a framework"
        )
        raise running.loop.refused

    def shown(self, local: Local) -> Running:
        """A run that stays in a state, for properties to look at."""
        running = self._shown.take(local)
        if running is None:
            spare, way = self._spare.nearest(local)
            running = spare or Running(self.isolation)
            try:
                with running:
                    self._replay(running, way)
            except StartAgain:
                with running:
                    running.close()
                return self.shown(local)
        self._shown.keep(local, running)
        return running

    def close(self) -> None:
        """Let go of the runs that are alive."""
        self._spare.close()
        self._shown.close()


def _happen(running: Running, happened: tuple[Any, ...], scheduler: Scheduler) -> Exception | None:
    """Returns what the program raises."""
    kind, what, may_ring, may_arrive, *may_cancel = happened
    loop, keys = running.loop, running.keys
    last = loop.expected
    what = keys[what] if kind == DUE else what
    running.happen(kind, what, may_ring, may_arrive, scheduler, *may_cancel)
    if loop.expected > last or len(keys) > len(loop.pending):
        keys = [*keys, *range(last + 1, loop.expected + 1)]
        running.keys = [key for key in keys if key in loop.pending]
    if keys and running.is_done:
        running.keys = []
    return running.error() if running.has_turned else None


def _mark_threads(
    running: Running, before: Local, happened: tuple[Any, ...], answers: Sequence[Any]
) -> None:
    for each in running.loop.threads.all:
        each.last_step = each.last_step or _by_history(before, happened, answers)


def _by_history(before: Local, happened: tuple[Any, ...], answers: Sequence[Any]) -> str:
    return blake2b(ascii((before.name, happened, *answers)).encode(), digest_size=16).hexdigest()


def _put_in_order(running: Running, move: Move) -> None:
    if len(move.order) > 1:
        running.keys = [running.keys[at] for at in move.order]
    if move.numbering:
        renumber(running.loop.network, move.numbering)
