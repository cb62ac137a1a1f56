"""`Replayed`: the result of a replay, and whether its pass shows that the bug is fixed."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import NamedTuple

from happysim.model.choice import Choice
from happysim.model.note import Note
from happysim.model.program_form import ONLY_SAMPLED
from happysim.search.schedule import Run
from happysim.spec.failure_kinds import reason_at_deadline
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.message_kinds import without_calls
from happysim.spec.property import NO_RAISE, Property, Sort
from happysim.spec.search_size import SearchSize
from happysim.trace.bug_search import BugSearchResult
from happysim.trace.equal_search import smaller_search
from happysim.trace.file.format import Trace, one_line
from happysim.trace.file.list_items import ITEM
from happysim.trace.file.setup import changed_parts, setup_of
from happysim.trace.saved_failure import is_saved_failure
from happysim.trace.weaker_scenario import changed_numbers, changed_settings


class EarlierPass(NamedTuple):
    """Those attributes of a passing `Replayed` with which a later replay needs no search."""

    exact: bool
    missing: tuple[str, ...]
    searched: BugSearchResult
    hash_seed_doubt: str
    cut_off: str
    untested: str
    doubts: tuple[Note, ...]


@dataclass(frozen=True)
class Replayed:
    """The result of replaying a trace on the current code.

    Attributes:
        trace: The trace that was replayed.
        prop: Its property, or `no_handler_raises` if a search found that a handler raises first.
        run: The saved schedule as far as the property held, or a violation that a search found.
        drift: Where the replay first differs from the recorded run, or "".
        missing: A description of each saved step that could not be taken.
        stale: The first line that names something that no longer exists, or "".
        searched: What was tried beyond the saved schedule.
        stuttering: A step of the saved cycle that changes nothing, if that makes the cycle unfair.
        hash_seed_doubt: Why the hash seed of this process may have hidden the bug, or "".
        cut_off: Set if the property is still false when the horizon of daemons cuts the run.
        is_cached: Whether `searched` comes from an earlier replay on the same code.
        untested: Why the replay could not have failed, or "".
        doubts: Those that it has met, and that would also keep a check from passing.
        is_hidden: Whether another failure ends the saved steps, behind which theirs may remain.
        other_failure: The reason of another failure that has turned up beside the saved one.
        is_claim_outdated: Whether the header `found` does not apply to the current code.
    """

    trace: Trace
    prop: Property
    run: Run
    drift: str = ""
    missing: tuple[str, ...] = ()
    stale: str = ""
    searched: BugSearchResult = field(default_factory=BugSearchResult)
    stuttering: Choice | None = None
    hash_seed_doubt: str = ""
    cut_off: str = ""
    is_cached: bool = False
    untested: str = ""
    doubts: tuple[Note, ...] = ()
    is_hidden: bool = False
    other_failure: str | None = None
    is_claim_outdated: bool = False

    def as_earlier_pass(self) -> EarlierPass:
        """For the engine: return what `with_earlier_pass` needs of this passing replay."""
        searched = replace(self.searched, course=None, closest=())  # Only an update needs them.
        doubts = self.hash_seed_doubt, self.cut_off, self.untested, self.doubts
        return EarlierPass(self.exact, self.missing, searched, *doubts)

    def with_earlier_pass(self, earlier: EarlierPass) -> Replayed | None:
        """For the engine: add the search of `earlier`, or return None if its run was another."""
        passed = self.with_search(earlier.searched)
        if passed.broken or self.exact != earlier.exact or self.missing != earlier.missing:
            return None
        return replace(
            passed,
            hash_seed_doubt=earlier.hash_seed_doubt,
            cut_off=earlier.cut_off,
            untested=earlier.untested,
            doubts=earlier.doubts,
            is_cached=True,
        )

    def with_search(self, searched: BugSearchResult) -> Replayed:
        """For the engine: return this replay with the violation that a search has found, if any."""
        prop, run = self.prop, self.run
        if searched.found is not None:
            prop, run = searched.found
        elif searched.is_impossible:  # The saved steps are a violation, but no clock allows them.
            run = replace(run, wrong=None)
        elif searched.missed_goal:
            run = replace(run, wrong=reason_at_deadline(prop, run.wrong, searched.missed_goal))
        return replace(self, prop=prop, run=run, searched=searched)

    @property
    def broken(self) -> bool:
        """True if `run` ends in a violation, or for a `reachable` property in its goal."""
        return self.run.wrong is not None

    @property
    def exact(self) -> bool:
        """True if the run matches the recorded one in every state."""
        return not self.drift and not self.missing

    @property
    def as_recorded(self) -> bool:
        """Whether `run` is the recorded run, and not one that a search found."""
        return self.exact and self.searched.found is None

    @property
    def is_minimal(self) -> bool:
        """Whether `run` is the recorded violation, and no single step can be removed from it."""
        if self.trace.found not in ("shortest", "1-minimal") or self.is_claim_outdated:
            return False
        return self.broken and self.as_recorded and not self.finds_other_failure

    @cached_property
    def finds_other_failure(self) -> bool:
        """Whether `run` ends in a failure that is not the saved one."""
        wrong = self.run.wrong
        if wrong is None or self.prop.sort is Sort.REACHABLE:
            return False
        if NO_RAISE in self.trace.prop and not self.trace.reason:
            return False  # It was saved without a failure.
        # The steps to a stuck state do not show what follows it. But an older trace of a simulation
        # has only the goal's message after its steps.
        is_same_run = self.as_recorded and not self.trace.is_stuck
        if is_same_run and self.searched.missed_goal:
            message = one_line(self.prop.judge(self.run.world) or "")
            is_same_run = self.trace.reason in (message, without_calls(message))
        return not is_saved_failure(self.trace, self.prop, wrong, is_same_run)

    @property
    def is_gone(self) -> bool:
        """Whether the saved failure was not found, and no other one may hide it."""
        return not self.is_hidden and (not self.broken or self.finds_other_failure)

    @property
    def followed(self) -> int:
        """The most saved steps that one run could take, with their saved values."""
        steps = len(self.trace.steps)
        return min(steps, max(steps - len(self.missing), self.searched.matched_steps))

    @property
    def looks_ahead(self) -> bool:
        """Whether a violation depends on what can follow a run, which a trace does not record."""
        prop = self.prop
        return prop.is_of_liveness or prop.sort is Sort.QUIESCENT or any(recoveries_in(prop))

    @property
    def is_doubtful(self) -> bool:
        """Whether it is no pass, although it has found no violation."""
        return self.may_hide_bug or (self._seems_fixed and bool(self.doubts))

    @property
    def may_hide_bug(self) -> bool:
        """Whether an edit may only have hidden the bug. An update of the trace answers that."""
        if not self._seems_fixed:
            return False
        if self.untested or (self.cut_off and self.trace.accepted is None):
            return True
        if self._do_steps_suffice or not self.changed_setup:
            return False
        if self._has_missed_steps or self.searched.is_impossible:
            return True
        # The scenario may give the same steps other amounts. The initial state does not show the
        # arguments of a program.
        world = self.run.worlds[0]
        return world.tables.has_programs or bool(changed_numbers(self.trace, world))

    @property
    def is_exhaustive(self) -> bool:
        """Whether its search has left out no run, within the bounds that it names."""
        if not ONLY_SAMPLED.isdisjoint(self.trace.finer_options):
            return False
        is_sample = self.hash_seed_doubt or self.smaller_search
        return self.searched.scenario.is_complete and not is_sample

    @property
    def _seems_fixed(self) -> bool:
        return not self.broken and self.prop.sort is not Sort.REACHABLE

    @cached_property
    def changed_setup(self) -> list[str]:
        """The parts of the scenario that have changed since the trace was saved."""
        scenario = self.prop.scenario
        world = self.run.worlds[0]
        if self.trace.setup.keys() - {ITEM}:
            changed = changed_parts(self.trace.setup, setup_of(scenario, world))
            if changed or "settings" in self.trace.setup:
                return changed
        return [*changed_settings(self.trace, scenario, world)]

    @property
    def smaller_search(self) -> SearchSize | None:
        """The size of its search, if a larger one has found the bug and is still needed."""
        wanted = self.trace.search_size
        if wanted is None or not self._seems_fixed or not self._needs_search:
            return None
        # The search that found the bug has not finished its last level either. Of the runs of that
        # length, a replay that takes all saved steps has tried the failing one and those near it.
        if self.searched.scenario.skips_last_level and self.followed == len(self.trace.steps):
            return None
        return smaller_search(wanted, self.prop, self.searched.scenario, self.searched.nearby_runs)

    @property
    def _has_missed_steps(self) -> bool:
        """Whether it has taken fewer steps than the trace has, or than the user has accepted."""
        steps = len(self.trace.steps)
        accepted = self.trace.accepted
        return self.followed < (steps if accepted is None else min(accepted, steps))

    @property
    def _do_steps_suffice(self) -> bool:
        """Whether taking the saved steps shows a fix, or the user has accepted that it does.

        They are not enough if they have led through other states, or if the failure lies outside
        those states: in their future, or in their times.
        """
        if self._has_missed_steps:
            return False
        if self.trace.accepted is not None:
            return True
        return self.exact and not (self.looks_ahead or self.searched.is_impossible)

    @property
    def _needs_search(self) -> bool:
        """Whether only a search as large as the one that found the bug can show a fix."""
        if self._do_steps_suffice:
            return False
        return self._has_missed_steps or not self.searched.scenario.is_complete

    @property
    def start(self) -> str:
        """The name of the initial state of `run`."""
        found = self.searched.scenario.found
        return self.trace.start if found is None else found.start
