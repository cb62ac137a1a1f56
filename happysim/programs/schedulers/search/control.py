"""The checker's interface to a world's programs: search modes, audits and step descriptions."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from dataclasses import replace
from importlib import import_module
from typing import Any, cast

from happysim.content.garbage_collection import no_collection
from happysim.content.overriding import overriding
from happysim.model.choice import Choice
from happysim.model.faults import Faults
from happysim.model.note import (
    FEWER_ORDERS,
    LATE_POLLS,
    LIKELY_BUG,
    SET_ASIDE,
    SHARED_DRAW,
    Note,
    NoteKind,
    kind_of,
)
from happysim.model.program_control import (
    NeedsHashes,
    ProgramControl,
    ProgramEffort,
    SimulatedCost,
    ValuesRead,
)
from happysim.model.program_form import Untried
from happysim.model.program_runs import Decisions, Guide, GuidedRun, PickKind
from happysim.model.program_step import Observation, ProgramStep
from happysim.programs.schedulers.search.journal import Journal, Recording, Repeating
from happysim.programs.schedulers.search.picks import Mode
from happysim.programs.states.audit import audit_merges, confirm
from happysim.programs.states.live_steps import LiveSteps
from happysim.programs.states.transition_cache import TransitionCache
from happysim.programs.states.views.read_log import LOG, ReadLog
from happysim.programs.threads.locks import SCHEDULED


class Control(ProgramControl):
    """Implements `ProgramControl` on the transition `caches` of the programs, by name."""

    def __init__(self, caches: dict[str, TransitionCache]) -> None:
        self.caches, self.mode = caches, Mode()
        self.unsettled: dict[Any, str] = {}

    @property
    def draws_by_site(self) -> bool:
        return any(each.config.draws.by_site for each in self.caches.values())

    @draws_by_site.setter
    def draws_by_site(self, by_site: bool) -> None:
        for cache in self.caches.values():
            cache.config.draws.by_site = by_site

    @property
    def has_servers(self) -> bool:
        return any(each.config.server is not None for each in self.caches.values())

    @property
    def has_preemptions(self) -> bool:
        return any(cache.config.preemptions for cache in self.caches.values())

    @property
    def stops_daemons(self) -> bool:
        return any(each.config.daemons for each in self.caches.values())

    @property
    def own_faults(self) -> Faults:
        return next(iter(self.caches.values())).config.faults

    @property
    def has_folders(self) -> bool:
        return any(cache.config.folder for cache in self.caches.values())

    @property
    def is_alone(self) -> bool:
        return len(self.caches) == 1

    @property
    def effort(self) -> ProgramEffort:
        every = [each.effort for each in self.caches.values()]
        return ProgramEffort(
            sum(each.steps for each in every),
            sum(each.threads for each in every),
            sum(each.state_size for each in every),
        )

    @property
    def simulated_costs(self) -> Counter[SimulatedCost]:
        return sum((cache.simulated_costs for cache in self.caches.values()), Counter())

    @property
    def changed_globals(self) -> set[str]:
        return next(iter(self.caches.values())).config.notes.changed

    def sampling(self, number: int) -> AbstractContextManager[None]:
        return self._in_mode(Mode(sample=number))

    def following(self, choosing: str) -> AbstractContextManager[None]:
        return self._in_mode(replace(self.mode, given=choosing))

    @contextmanager
    def narrowed(self) -> Iterator[set[PickKind]]:
        with self._in_mode(Mode(is_narrowed=True)):
            yield self.mode.left_out

    def drawing(
        self, below: Callable[[int], int], fault_rarity: int
    ) -> AbstractContextManager[None]:
        return self._in_mode(Mode(self.mode.sample, below=below, fault_rarity=fault_rarity))

    @contextmanager
    def running(
        self, guide: Guide, sample: int, stabilizes: bool, shows_tasks: bool
    ) -> Iterator[GuidedRun]:
        configs = {name: each.config for name, each in self.caches.items()}
        with no_collection(has_programs=True), SCHEDULED, ExitStack() as stack:
            for each in self.caches.values():
                if each.config.server is None:
                    each.live = stack.enter_context(
                        closing(LiveSteps(each, stabilizes, shows_tasks))
                    )
            yield Recording(guide, sample, configs, self._guided_by)

    def repeating(self, decisions: Decisions) -> GuidedRun:
        return Repeating(decisions, self._guided_by)

    @contextmanager
    def single_run(self) -> Iterator[None]:
        with ExitStack() as stack:
            for cache in self.caches.values():
                stack.enter_context(overriding(cache, "is_single_run", True))
            yield
        self.audit_reads()

    def audit_reads(self) -> None:
        for cache in self.caches.values():
            cache.audit_reads()

    @property
    def unhashed_size(self) -> int:
        return max(cache.unhashed_size for cache in self.caches.values())

    def _hash_from_here(self) -> None:
        """End the effect of `single_run`. Raise `NeedsHashes` if it has had one."""
        for cache in self.caches.values():
            if cache.is_single_run and cache.unhashed_size:
                raise NeedsHashes
            cache.is_single_run = False

    def _guided_by(self, journal: Journal) -> AbstractContextManager[None]:
        return self._in_mode(Mode(journal.decisions.sample, journal=journal))

    def _note_sets(self) -> list[set[Any]]:
        """Return the mutable sets of assumptions, gaps and facts that a verdict's notes report."""
        notes = next(iter(self.caches.values())).config.notes
        return [notes.assumptions, notes.gaps, notes.facts, notes.changed]

    def patching_locks(self) -> AbstractContextManager[None]:
        return SCHEDULED

    def approximations(self) -> list[Note]:
        notes = sorted(each for each in self._note_sets()[0] if isinstance(each, Note))
        return [
            note
            for note in notes
            if note.may_accuse
            or note.is_doubt
            or note.kind is NoteKind.ACCEPTED
            or isinstance(note.detail, Untried)
            or note.detail in (SET_ASIDE, LIKELY_BUG, SHARED_DRAW, LATE_POLLS)
        ]

    @property
    def has_large_draws(self) -> bool:
        gaps = (gap for gap in self._note_sets()[1] if kind_of(gap) is NoteKind.SAMPLED)
        return any(gap.detail != FEWER_ORDERS for gap in gaps)

    def learned(self) -> object:
        return [set(each) for each in self._note_sets()]

    def learn(self, learned: Any) -> None:
        for mine, theirs in zip(self._note_sets(), learned, strict=True):
            mine.update(theirs)

    def _in_mode(self, mode: Mode) -> overriding:
        return overriding(self, "mode", mode)

    @contextmanager
    def confirming(self) -> Iterator[None]:
        for each in self.caches.values():
            each.taken = []
        try:
            yield
            for each in self.caches.values():
                confirm(each, each.taken or [])
        finally:
            for each in self.caches.values():
                each.taken = None

    @contextmanager
    def caching_steps(self) -> Iterator[None]:
        with ExitStack() as stack:
            for cache in self.caches.values():
                stack.enter_context(overriding(cache, "caches_simulations", True))
            yield

    @contextmanager
    def reading(self) -> Iterator[ValuesRead]:
        token = LOG.set(log := ReadLog())
        try:
            yield log.values
        finally:
            LOG.reset(token)

    def audit(self) -> None:
        for each in self.caches.values():
            audit_merges(each)

    def keep_apart(self, reasons: Mapping[str, str]) -> None:
        for name in reasons.keys() & self.caches.keys():
            self.caches[name].keep_apart(reasons[name])

    def why_unmerged(self) -> str:
        return "; ".join(filter(None, (each.why_unmerged for each in self.caches.values())))

    # Only a diagram needs these modules, and `step_captions` imports the subclasses of this class.

    def step_of(self, choice: Choice, node: Any, moved: Any, message: Any) -> ProgramStep:
        steps = import_module("happysim.programs.schedulers.search.step_captions")
        return cast("ProgramStep", steps.step_of(self, choice, node, moved, message))

    def observing(self) -> AbstractContextManager[Observation]:
        module = import_module("happysim.programs.observing.observation")
        return cast("AbstractContextManager[Observation]", module.observing(self.caches.values()))
