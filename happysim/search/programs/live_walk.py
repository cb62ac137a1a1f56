"""Random runs of a world that has only programs, which keep running and are never hashed.

Such a *live* run takes the same steps as the state search, but with a cache of its own, and a
violation that it finds is only a `Suspect`. That run is repeated in the search's own states, and
counts only if it fails there too. So a counterexample is an ordinary schedule, and a bug in the
live run cannot raise a false alarm. The repetition does not hash large states either.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable
from contextlib import nullcontext
from typing import Any, NamedTuple

from happysim.content.prng import Random
from happysim.kernel.contract import DONE, OUTSIDE
from happysim.model.choice import Choice, Kind
from happysim.model.note import Note, doubt, unexplored
from happysim.model.program_node import RunPhase
from happysim.model.program_runs import Decisions, Guide, GuidedRun, Offer, OfferKind
from happysim.model.uncaught import UNCAUGHT
from happysim.sandbox.cpython import names_in
from happysim.sandbox.watchdog import interruptible
from happysim.search.checked_search import CheckedSearch
from happysim.search.programs.run_script import RunScript, ScriptRecorder
from happysim.search.property_checker import Finding, PropertyChecker, is_decided
from happysim.search.runs.held_in_run import LONG_RUN
from happysim.search.runs.lazy_walk import events_in, moves_of
from happysim.search.runs.walk import Enabled
from happysim.spec.constraint import parts_of
from happysim.spec.evidence import RunObserver, Seen, sometimes_of
from happysim.spec.suite import is_of_suite
from happysim.spec.witness import is_companion
from happysim.worlds.tables.rows import Move
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# Seconds by which a step may overrun the time limit.
PATIENCE_SECONDS = 0.5
# The tables keep every state, so they are replaced after this many steps.
_STEPS_PER_TABLE = 4096
_OWN_STEP = Offer(OfferKind.EVENT, "step", "", "step")
_NOT_REPEATED = doubt(
    unexplored(
        "a program raised an exception in a random run, but not when that run was repeated",
        "a failure did not repeat",
    ),
    "look for code that depends on an address, on a __del__, or on state in a C library",
    waiver="unrepeated-exception",
)
# By the `strand` of its offer: the kind of a fault.
_FAULTS: dict[Hashable, Kind] = {**{each.value: each for each in Kind}, "crash_client": Kind.CRASH}


class Suspect(NamedTuple):
    """A random run of programs that violated or reached properties, but is not yet replayed.

    `found` has the messages by the index of the property. `faults` has the crashes and restarts of
    a program that is a node, by the number of their step. If it `is_cut`, the properties were only
    false at the horizon, and the replay shows whether the daemons repeat their states there.
    `has_only_daemons` says that all other programs have ended.
    """

    script: RunScript
    decisions: Decisions
    faults: dict[int, Choice]
    found: dict[int, str]
    has_raised: bool
    is_cut: bool = False
    has_only_daemons: bool = False


class RunResult(NamedTuple):
    """The result of one random run of programs. `has_ended` is False if a limit cut it short."""

    steps: int
    has_ended: bool
    had_choice: bool
    suspect: Suspect | None
    seen: Seen = frozenset()


def has_live_runs(tables: Tables) -> bool:
    """Return whether the world of `tables` consists of programs and their servers."""
    return tables.programs is not None and len(tables.processes) == 1 and not tables.joint


class _Walk:
    """Takes the steps of one run of programs from `world`, and passes each to `checker`."""

    def __init__(self, checker: PropertyChecker, world: World, run: GuidedRun) -> None:
        self.checker, self.run = checker, run
        self.world = checker.world_of(world.numbers)
        self.schedule: list[Choice] = []
        self.has_raised = False
        self.is_over = bool(checker.world(0, self.world.numbers) & (OUTSIDE | DONE))

    def enabled(self) -> list[Enabled]:
        """Return the enabled steps: the programs' next event, and faults of the node they run in.

        If only faults are enabled, also check the `quiescent` properties.
        """
        found = [*events_in(self.world)]
        if self.checker.judges_quiescence and not any(_is_own(each[0]) for each in found):
            self.is_over |= bool(self.checker.quiescent(0, self.world.numbers) & DONE)
        self.is_over |= not found
        return found

    def take(self, event: Enabled) -> None:
        checker, before = self.checker, self.world
        with self.run.stepping():
            move: Move = moves_of(event)[0]
        self.schedule.append(move.choice)
        if move.raised is not None:
            self.has_raised = self.is_over = True
            checker.raised(0, 0, move)
            return
        self.world = before.take(move.choice, 0, move)
        bits = checker.world(0, self.world.numbers)
        if checker.judges_steps and not bits & OUTSIDE:
            bits |= checker.step(0, before.numbers, self.world.numbers)
        self.is_over = bool(bits & (OUTSIDE | DONE))


class LiveWalker:
    """Makes random runs of programs without hashing their states, and replays each violation.

    The replay, in the states of `search`, confirms the violation.
    """

    def __init__(self, search: CheckedSearch) -> None:
        assert search.tables.programs is not None
        self.search, self.programs = search, search.tables.programs
        self.warnings: tuple[Note, ...] = ()
        self._steps = 0
        self._own: list[World] = []
        functions: list[Any] = [*parts_of(search.bounds.within)]
        functions += [prop.function for prop in search.properties]
        codes = [each.__code__ for each in functions if hasattr(each, "__code__")]
        self._shows_tasks = any("tasks" in names_in(each) for each in codes)
        self._has_stabilized = False

    def beginning(self, random: Random) -> tuple[int, int]:
        """Draw the index of a run's initial state, and a `sample` number.

        That selects the values of the programs' random draws that have too many outcomes to
        enumerate. In half of the runs it is 0, which means that such draws are not sampled.
        """
        samples = self.search.bounds.samples != 0 and random.below(2)
        return random.below(len(self.search.starts)), 1 + random.below(1 << 32) if samples else 0

    def walk(
        self,
        guide: Guide,
        start: int,
        sample: int,
        should_continue: Callable[[int], bool],
        skip: Collection[int],
    ) -> RunResult:
        """Make one run from initial state `start`, scheduled by `guide`, while `should_continue`.

        That gets the number of steps so far. `sample` selects the values of random draws that are
        too large to enumerate. The properties whose indexes are in `skip` are not checked.
        """
        search, starts = self.search, self._starts()
        look = getattr(guide, "look", None)  # A guide may want to see each state.
        note_shared = getattr(guide, "note_shared", None)
        guide, properties = (recorder := ScriptRecorder(guide)), search.properties
        # A checker's cache refers to earlier states, and those of a live run end with the run.
        checker = PropertyChecker(
            starts[0].tables, properties, search.bounds.within, search.history
        )
        checker.unsettled = {}
        stabilizes, self._has_stabilized = not self._has_stabilized, True
        faults: dict[int, Choice] = {}
        had_choice = len(starts) > 1
        checker.reopen({properties[at]: Finding(0, "") for at in skip})
        running = self.programs.running(guide, sample, stabilizes, self._shows_tasks)
        with running as run, interruptible(PATIENCE_SECONDS):
            observer = RunObserver(sometimes_of(search.scenario) or ())
            UNCAUGHT.begin()
            walk = _Walk(checker, starts[start], run)
            while not walk.is_over:
                enabled = walk.enabled()
                if walk.is_over or not should_continue(len(walk.schedule)):
                    break
                if look is not None:
                    look(walk.world)
                event = enabled[0]
                if enabled[1:] or not _is_own(event[0]):
                    had_choice = True
                    event = enabled[guide.event([_offer(each[0]) for each in enabled])]
                if not _is_own(event[0]):
                    faults[len(walk.schedule)] = event[0]
                self._take(walk, event)
                if not walk.has_raised:
                    observer.step(walk.world)
            has_only_daemons = walk.world.happysim_phase() is not RunPhase.AWAITING
            seen = self._uncaught_in(walk)
            if not walk.has_raised:
                struck = (_FAULTS.get(each.offer.strand) for each in recorder.turns if each.offer)
                seen |= observer.finish(walk.world, filter(None, struck))
        if note_shared is not None:
            note_shared(run.shared_lines)
        self._steps += len(walk.schedule)
        findings = enumerate(map(checker.findings.get, properties))
        found = {at: each.reason for at, each in findings if each and at not in skip}
        script = RunScript(start, sample, (*recorder.turns,))
        is_cut = not found
        if is_cut:
            found = {properties.index(prop): text for prop, text in checker.unsettled.items()}
        suspect = None
        if found:
            suspect = Suspect(
                script, run.decisions, faults, found, walk.has_raised, is_cut, has_only_daemons
            )
        had_choice |= bool(run.decisions.picks) or any(each.choosing for each in walk.schedule)
        return RunResult(len(walk.schedule), walk.is_over, had_choice, suspect, seen)

    def _take(self, walk: _Walk, event: Enabled) -> None:
        has_tail = self.programs.stops_daemons
        is_before_tail = has_tail and walk.world.happysim_phase() is RunPhase.AWAITING
        walk.take(event)
        if is_before_tail:
            UNCAUGHT.begin_tail()

    def _uncaught_in(self, walk: _Walk) -> Seen:
        """Return the exceptions that the programs have lost in `walk`, which has stopped."""
        is_long = not self.programs.stops_daemons and len(walk.schedule) >= LONG_RUN
        if (walk.is_over or is_long) and not walk.has_raised:
            UNCAUGHT.note_held()
        return UNCAUGHT.take()

    def confirm(self, suspect: Suspect, note: Callable[[int, list[Choice]], None]) -> None:
        """Replay the failing random run `suspect` with the search's own states and checker.

        After each new finding, call `note` with the index of the initial state and the schedule.
        """
        search, checker = self.search, self.search.checker
        wanted = [search.properties[at] for at in suspect.found]
        if suspect.is_cut and checker.unsettled.keys() >= {*wanted}:
            return
        run, count = self.programs.repeating(suspect.decisions), len(checker.findings)
        needs_hashes = search.bounds.needs_hashes or suspect.has_only_daemons
        hashing = nullcontext() if needs_hashes else self.programs.single_run()
        with interruptible(PATIENCE_SECONDS), search.setting_uses_up(), hashing:
            walk = _Walk(checker, [*search.starts.values()][suspect.script.start], run)
            while True:
                enabled = [] if walk.is_over else walk.enabled()
                if len(checker.findings) > count:
                    count = len(checker.findings)
                    if not needs_hashes:
                        self.programs.audit_reads()
                    note(suspect.script.start, walk.schedule)
                fault = suspect.faults.get(len(walk.schedule))
                events = [e for e in enabled if (e[0] == fault if fault else _is_own(e[0]))]
                if (
                    walk.is_over
                    or run.is_over
                    or not events
                    or checker.findings.keys() >= {*wanted}
                ):
                    break
                walk.take(events[0])
        if suspect.has_raised and not walk.has_raised and not checker.findings.keys() >= {*wanted}:
            self.warnings = (_NOT_REPEATED,)

    def _starts(self) -> list[World]:
        """Return the initial states, on a separate step cache that is renewed to bound memory."""
        if not self._own or self._steps > _STEPS_PER_TABLE:
            self._own, self._steps = [*self.search.scenario.with_new_tables().worlds.values()], 0
        return self._own


class LiveWalks:
    """Makes the runs of `pct` and `delays` for a world of only programs. It implements `Walks`."""

    calls = 0
    seen: Seen | None = None

    def __init__(
        self, search: CheckedSearch, note: Callable[[int, list[Choice]], None], seed: int
    ) -> None:
        self.walker, self.note, self.seed = LiveWalker(search), note, seed
        self.worlds = self.steps = self.depth = 0
        self.stopped: str | None = None

    @property
    def warnings(self) -> tuple[Note, ...]:
        """Warnings from the runs, such as that a failure did not repeat."""
        return self.walker.warnings

    def run(self, number: int, policy: Any) -> None:
        """See `Walks.run`."""
        search, random = self.walker.search, Random(self.seed, f"run {number}")
        most, checker = search.bounds.max_worlds, search.checker
        limit = policy.steps if most is None else min(policy.steps, most - self.worlds - 1)
        skip = [at for at, each in enumerate(search.properties) if each in checker.findings]
        start, sample = self.walker.beginning(random)
        guide = policy.guide(random)

        def should_continue(steps: int) -> bool:
            # A guide that follows a plan may end its run.
            return steps < limit and not getattr(guide, "is_done", False)

        walked = self.walker.walk(guide, start, sample, should_continue, skip)
        self.worlds, self.steps = self.worlds + walked.steps + 1, self.steps + walked.steps
        self.depth, self.seen = max(self.depth, walked.steps + 1), walked.seen
        if walked.suspect is not None and not self._takes_as_evidence(walked.suspect):
            self.walker.confirm(walked.suspect, self.note)
        asked = search.properties[:-1]
        if asked and is_decided(asked, checker.findings, search.tables):
            self.stopped = "done"
        elif self.worlds == most:
            self.stopped = "worlds"

    def _takes_as_evidence(self, suspect: Suspect) -> bool:
        """Note the findings of `suspect` if all are only a suite's evidence. Return whether so.

        Those accuse nobody and need no schedule, and a replay can cost more than all runs together.
        """
        search = self.walker.search
        found = [search.properties[at] for at in suspect.found]
        are_reached = all(map(is_companion, found)) and not any(suspect.found.values())
        if not (are_reached and is_of_suite(search.scenario)):
            return False
        search.checker.findings.update(dict.fromkeys(found, Finding(0, "")))
        self.note(suspect.script.start, [])
        return True


def _is_own(choice: Choice) -> bool:
    """Return whether `choice` is a step of the programs, and not a fault of their node."""
    return choice.kind is Kind.FIRE


def _offer(choice: Choice) -> Offer:
    if _is_own(choice):
        return _OWN_STEP
    kind = OfferKind.REPAIR if choice.kind is Kind.RESTART else OfferKind.FAULT
    return Offer(kind, choice, choice.node, choice.kind.value)
