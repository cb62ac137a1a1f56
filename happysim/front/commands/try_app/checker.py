"""Runs the trials of `happysim try`: by random runs, and by exhaustive searches."""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from happysim.front.commands.try_app.database_setup import (
    SetUpFile,
    missing_table,
    serve_with_files,
)
from happysim.front.commands.try_app.failure_text import FailureText, steps_of, story
from happysim.front.commands.try_app.sampler import Draw, Sample, Sampler
from happysim.front.commands.try_app.trials import Kind, Rounds, Status, Trial, in_turn
from happysim.front.commands.try_app.volatile_fields import Answers, VolatileFields
from happysim.model.faults import Faults
from happysim.model.note import Note, NoteKind, answered, as_notes, assumption
from happysim.model.program_form import PREEMPTIONS, Untried, finer_steps
from happysim.programs.config import RealClocks
from happysim.programs.errors import ProgramError
from happysim.programs.http_clients import APP, NO_ANSWER, Answer, Request, clients, send_rounds
from happysim.programs.program import Program, program
from happysim.programs.threads.switching import NO_PREEMPTION
from happysim.sandbox.watchdog import OutOfBudget, Watchdog, interruptible
from happysim.search.check import check
from happysim.search.shrinking.shrink import shrink
from happysim.search.stages.finer_search import FIRST_IS_COMPLETE
from happysim.spec.property_decorators import always
from happysim.spec.verdict import Broken, Unknown, Verdict, without_doubts
from happysim.trace.divergence.nearby_search import violation_along
from happysim.trace.file.format import Trace
from happysim.worlds.world import World

# A sequential order is run this many times before a concurrent run fails for differing from it.
_ORACLE_RUNS = 6
_ALL_RUNS = (_ORACLE_RUNS, _ORACLE_RUNS)
# A search tries this many values of a random draw that is too large to enumerate.
_SAMPLES = 4
_SHRINK_SECONDS = 3
# The first random runs of a trial have no preemption, so that a plain race is found early.
_PLAIN_RUNS = 4
# A random run is aborted this long after the deadline.
_RUN_PATIENCE_SECONDS = 3
# Notes about these options of `program` are hidden, because they concern the trial's setup and not
# the app.
_OWN_OPTIONS = ("latency", "daemon", "cuts", "cancels")
_NO_PREEMPTION = "threads did not switch between lines; pass --preemptions 1 to check that"
ALLOWS_LINE = "pass --allow {}"
_CRASH = Faults(crashes=1, crashable=(APP,), unsynced_loss=True)
_Sequence = tuple[tuple[Request, ...], tuple[Request, ...]]


class Failed(Exception):
    """Raised if a test of the app fails. `story` describes the failing run for the user.

    `counterexample` is set if an exhaustive search found the failure, and not a random run.
    """

    def __init__(self, story: FailureText, counterexample: Broken | None = None) -> None:
        self.story, self.counterexample = story, counterexample


class OutOfTime(Exception):
    """A run or a search has used up its time."""


class Undecided(Exception):
    """A search has ended without a verdict, and more time would not help.

    If it `covers_runs`, it has tried all that a random run can do.
    """

    def __init__(self, covers_runs: bool = False) -> None:
        self.covers_runs = covers_runs


@dataclass
class Checker:
    """Runs trials against `app`, by random runs and by exhaustive searches.

    Each run begins with the requests in `before`. `deadline` is a value of `time.perf_counter`.
    """

    app: Any
    before: tuple[Request, ...]
    headers: tuple[str, ...]
    folder: str | None
    slow: float
    overlaps: int
    preemptions: int | None
    deadline: float
    servers: tuple[Program, ...] = ()
    has_setup: bool = False
    allows: tuple[str, ...] = ()
    files: tuple[SetUpFile, ...] = ()
    notes: set[str] = field(default_factory=set)
    volatile: VolatileFields = field(default_factory=VolatileFields)
    # By setup requests and sequential order: the responses in its random runs, and in all its runs.
    _sampled: dict[_Sequence, list[Answers]] = field(default_factory=lambda: defaultdict(list))
    _searched: dict[_Sequence, set[Answers]] = field(default_factory=dict)

    @property
    def seconds_left(self) -> float:
        return self.deadline - time.perf_counter()

    @property
    def is_durable(self) -> bool:
        """Whether anything survives a crash of the app."""
        return self.folder is not None or bool(self.servers)

    @property
    def doubts(self) -> list[Note]:
        """The doubts about the app that its runs and searches have raised so far."""
        return [note for note in as_notes(sorted(self.notes), NoteKind.ASSUMPTION) if note.is_doubt]

    @cached_property
    def _clocks(self) -> RealClocks | None:
        """The real time at which all runs start if the user has given headers, and else None.

        A token in a header is not valid before the time at which it was issued.
        """
        return program(APP, self.app, real_clocks=bool(self.headers)).happysim_config.real_clocks

    def _app(self, **options: Any) -> Program:
        made = program(
            APP,
            self.app,
            daemon=True,
            folder=self.folder,
            slow=self.slow,
            allows=self.allows,
            **{"preemptions": self.preemptions, **options},
        )
        start = replace(made.happysim_config, real_clocks=self._clocks, allows_line=ALLOWS_LINE)
        if self.files:
            arguments = self.app, tuple(map(tuple, self.files))
            start = replace(start, main=serve_with_files, arguments=arguments)
        vars(made)["happysim_config"] = start
        return made

    def _clients(self, rounds: Rounds) -> Program:
        return program("clients", clients, rounds, self.headers, latency=0, overlaps=0, cuts=0)

    def _add_notes(self, notes: Any) -> None:
        for note in as_notes(notes, NoteKind.ASSUMPTION):
            is_first_search = note.detail == "preemptions" and note.brief == NO_PREEMPTION
            if isinstance(note.detail, Untried) or (is_first_search and self.preemptions is None):
                continue  # The last search of a trial tries it.
            if is_first_search:
                self.notes.add(assumption(_NO_PREEMPTION, note.brief))
            elif note.detail not in _OWN_OPTIONS:
                self.notes.add(answered(note, self.allows))

    # -- random runs -----------------------------------------------------------------------------

    @cached_property
    def _sampler(self) -> Sampler:
        return Sampler(self._app(), self._clients(()), Faults(), self.servers)

    @cached_property
    def _crash_sampler(self) -> Sampler:
        return Sampler(self._app(), self._clients(()), _CRASH, self.servers)

    @cached_property
    def _finer_sampler(self) -> Sampler:
        with finer_steps((PREEMPTIONS,)):
            return Sampler(self._app(), self._clients(()), Faults(), self.servers)

    def _run(self, main: Any, rounds: Rounds, draw: Draw, records: bool = False) -> Sample:
        if self.seconds_left <= 0:
            raise OutOfTime
        # The pause between requests varies with the entropy, so that timestamps show up as
        # volatile.
        arguments = (*in_turn(self.before), *rounds), self.headers, 1 + draw.entropy / 2
        sampler = self._crash_sampler if draw.crashes else self._sampler
        if draw.is_finer:
            sampler = self._finer_sampler
        with Watchdog(self.seconds_left, None) as watch:
            try:
                with interruptible(_RUN_PATIENCE_SECONDS):
                    sample = sampler.run(main, arguments, draw, records)
            except OutOfBudget:
                limit = "memory" if watch.ended == "memory" else "time"
                self.notes.add(f"a random run was stopped at the {limit} limit")
                raise OutOfTime from None
        self._add_notes(sampler.notes)
        return sample

    def send(self, requests: tuple[Request, ...]) -> Answer | None:
        """Send `requests` one by one in a new run. Return the last response; None on an error."""
        answers = self._run(send_rounds, in_turn(requests), Draw()).result
        return answers[-1] if answers else None

    def databases(self, request: Request) -> list[str]:
        """Return the SQLite files that the app opens if it starts and serves `request`."""
        return self._run(send_rounds, in_turn([request]), Draw(), records=True).databases

    def _answers(self, scene: Sequence[Request], rounds: Rounds, draw: Draw) -> Sample:
        """Run the app on the setup requests `scene`, then on `rounds` of concurrent requests.

        `draw` determines the schedule. Raises `Failed` if the app raises.
        """
        sample = self._run(clients, (*in_turn(scene), *rounds), draw)
        is_sequential = draw.interrupted is None and all(len(each) == 1 for each in rounds)
        if is_sequential and (missing := missing_table(sample.error, self.has_setup)):
            raise missing
        if sample.raised is not None:
            raise self._failure(scene, rounds, draw, sample)
        return sample

    def _failure(
        self, scene: Sequence[Request], rounds: Rounds, draw: Draw, first: Sample, why: str = ""
    ) -> Failed:
        """Repeat the failed run `first` to confirm it, and return a `Failed` with its steps.

        `scene`, `rounds` and `draw` are its setup requests, its other requests and its schedule.
        `why` is the reason to give if the app raised nothing.
        """
        again = self._run(clients, (*in_turn(scene), *rounds), draw, records=True)
        outcomes = [each.result or (each.raised and each.raised.where) for each in (first, again)]
        if outcomes[0] != outcomes[1]:
            one, other = (each.raised or each.result for each in (first, again))
            raise ProgramError(
                f"the app is not deterministic: of two equal runs, one ended with {one} and the "
                f"other with {other}; it may keep state that happysim cannot reset"
            )
        reason = again.raised.reason if again.raised else why
        return Failed(story((*self.before, *scene), again.steps, reason, len(rounds[0])))

    def _oracle(self, trial: Trial, runs: Sequence[int]) -> list[set[Answers]]:
        """Return the known responses to each sequential order of the requests of `trial`.

        `runs` says for each order how many random runs to make at least.
        """
        found = []
        for order, wanted in zip(trial.orders, runs, strict=False):
            sampled = self._sampled[trial.scene, order]
            while len(sampled) < wanted:
                draw = Draw(len(sampled), entropy=len(sampled))
                sample = self._answers(trial.scene, in_turn(order), draw)
                sampled.append(sample.result[-len(order) :])
                if len(sampled) == _ORACLE_RUNS:
                    self.volatile.learn(order, sampled)
            found.append({*sampled, *self._searched.get((trial.scene, order), ())})
        return found

    def sample(self, trial: Trial) -> None:
        """Make the next random run of `trial`, check the app's responses, and update `trial`.

        Raises `Failed` and `OutOfTime`.
        """
        skipped, draw = len(self.before) + len(trial.scene), Draw(trial.runs)
        if trial.is_interrupted:
            draw = Draw(interrupted=skipped, crashes=trial.kind is Kind.CRASH, at=trial.runs)
        sample = self._answers(trial.scene, trial.rounds, draw)
        trial.is_sampled_out = trial.is_interrupted and not sample.was_interrupted
        why = "" if trial.is_sampled_out else self._mismatch(trial, sample.result[skipped:])
        if not why and self._wants_preemption(trial):
            draw = draw._replace(is_finer=True)
            sample = self._answers(trial.scene, trial.rounds, draw)
            why = self._mismatch(trial, sample.result[skipped:])
        if not why:
            trial.runs, trial.status = trial.runs + 1, Status.SAMPLED
        elif any(self._vary(trial.scene, order) for order in trial.orders):
            # Answers that vary at random may have more values than the runs have shown.
            trial.status, trial.is_sampled_out = Status.UNKNOWN, True
            self.notes.add(f"only a search can decide {trial.title}, because its responses vary")
        else:
            raise self._failure(trial.scene, trial.rounds, draw, sample, why)

    def _wants_preemption(self, trial: Trial) -> bool:
        """Return whether the current random run of `trial` is repeated with a preemption."""
        if trial.is_interrupted or not trial.is_concurrent or trial.runs < _PLAIN_RUNS:
            return False
        return self._may_preempt

    @property
    def _may_preempt(self) -> bool:
        """Whether a random run has started a thread that a later one could preempt."""
        notes = as_notes(self._sampler.notes, NoteKind.ASSUMPTION)
        return any(note.detail == Untried(PREEMPTIONS) for note in notes)

    def _mismatch(self, trial: Trial, answers: Answers) -> str:
        """Say why no sequential order of the requests of `trial` gets the responses `answers`.

        Returns "" if one does. Sequential runs are made only as needed.
        """
        for runs in ((1, 0), (1, 1), _ALL_RUNS):
            if not (why := trial.mismatch(answers, self._oracle(trial, runs), self.volatile)):
                break
        return why

    def _vary(self, scene: tuple[Request, ...], order: tuple[Request, ...]) -> bool:
        return len({self.volatile.masked(order, each) for each in self._sampled[scene, order]}) > 1

    # -- searches --------------------------------------------------------------------------------

    def search(
        self, trial: Trial, overlaps: int, seconds: float, saved: Trace | None = None
    ) -> None:
        """Search all runs of `trial` for `seconds`. Raises `Failed`, `OutOfTime` or `Undecided`.

        At most `overlaps` events reach the app while it is busy with another. With `saved`, only
        the runs nearest to that trace are tried.
        """
        deadline = min(self.deadline, time.perf_counter() + seconds)
        for order in trial.orders:
            if (trial.scene, order) not in self._searched:
                found: set[Answers] = set()
                self._search(trial.scene, in_turn(order), found.add, deadline)
                self._searched[trial.scene, order] = found
        options: dict[str, Any] = {"overlaps": overlaps, "cancels": int(trial.kind is Kind.CANCEL)}
        # Only the last search of a trial goes on with finer steps.
        if overlaps == self.overlaps or not trial.is_concurrent:
            options |= {"cuts": None, "preemptions": self.preemptions}
        if trial.kind is Kind.CRASH:
            options["faults"] = _CRASH
        # The search cannot run the app itself, so more sequential runs are made only afterwards.
        for runs in ((0, 0), _ALL_RUNS):
            oracle = self._oracle(trial, runs)

            def mismatch_in(answers: Answers, oracle: Any = oracle) -> str:
                # Without a disk, a crash is expected to lose all data.
                if trial.kind is Kind.CRASH and not self.is_durable:
                    return ""
                return trial.mismatch(answers, oracle, self.volatile)

            try:
                self._search(trial.scene, trial.rounds, mismatch_in, deadline, saved, **options)
            except Failed:
                known = self.volatile.count
                self._oracle(trial, _ALL_RUNS)
                if self.volatile.count == known:
                    raise
            else:
                return

    def _search(
        self,
        scene: Sequence[Request],
        rounds: Rounds,
        mismatch_in: Callable[[Answers], str | None],
        deadline: float,
        saved: Trace | None = None,
        faults: Faults | None = None,
        **options: Any,
    ) -> None:
        scene = (*self.before, *scene)
        app = self._app(
            **{"overlaps": 0, "cuts": 0, "preemptions": self.preemptions or 0, **options}
        )

        def trial() -> World:
            requests = self._clients((*in_turn(scene), *rounds))
            return World.of(app, requests, *self.servers, faults=faults)

        @always(trial)
        def answers_are_explained(world: World) -> bool | str:
            answers = world["clients"].result
            if answers and NO_ANSWER not in answers[: len(scene)]:
                return mismatch_in(answers[len(scene) :]) or True
            return True

        if (seconds := deadline - time.perf_counter()) <= 0:
            raise OutOfTime
        verdict: Verdict | None
        if saved is not None:
            verdict = violation_along(saved, answers_are_explained)
        else:
            verdict = check(answers_are_explained, seconds=seconds, samples=_SAMPLES)
            if isinstance(verdict, Broken) and not verdict.shortest:
                verdict = shrink(verdict, prove_worlds=0, seconds=_SHRINK_SECONDS)
        if isinstance(verdict, Broken):
            raise Failed(story(scene, steps_of(verdict), verdict.reason, len(rounds[0])), verdict)
        if verdict is None:
            return
        self._add_notes(verdict.notes)
        verdict = without_doubts(verdict)  # They concern all trials, and are among the notes.
        if isinstance(verdict, Unknown):
            if time.perf_counter() < deadline:
                self.notes.add(f"a search was inconclusive: {verdict.reason}")
                is_complete = getattr(verdict.reason, "detail", None) == FIRST_IS_COMPLETE
                is_last = "cuts" in options
                raise Undecided(covers_runs=is_complete and is_last and not self._may_preempt)
            raise OutOfTime
