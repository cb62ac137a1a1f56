"""Simplifies the scheduling decisions of a random run of programs, before delta debugging.

Most steps of a program cannot be deleted, because each thread has to get to its end. A random run
is hard to read because of needless faults, clients, calls, idle periods and switches between
*strands* (threads, tasks and connections). Each candidate without some of them is run on live
programs, and only the best is repeated in the state search.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import replace
from itertools import pairwise

from happysim.model.choice import Choice
from happysim.model.note import Note, origin
from happysim.model.program_runs import Offer, OfferKind, PickKind
from happysim.search.checked_search import CheckedSearch
from happysim.search.programs.live_walk import LiveWalker, Suspect
from happysim.search.programs.run_script import RunScript, ScriptPlayer, Turn
from happysim.search.shrinking.deadline import Deadline
from happysim.search.shrinking.same_failure import SameFailure
from happysim.spec.property import Sort
from happysim.spec.scenario import Bounds
from happysim.spec.verdict import Broken

# The steps of all candidates together.
_STEPS_MAX = 2000
# In quick shrinking, a pass ends after one run and this many steps without a gain. Each step that
# has been removed earns more, because such a run often has more to lose.
_PATIENCE, _PATIENCE_PER_GAIN = 60, 20
# The kinds of decisions whose outcome 0 is the ordinary one, such as "no fault".
_PLAIN_FIRST = PickKind.FAULT, PickKind.PREEMPTION, PickKind.OVERLAP, PickKind.CLOCK, PickKind.OTHER
_WINDOW_MIN = 3

Turns = tuple[Turn, ...]


def script_of(broken: Broken) -> RunScript | None:
    """Return the recorded scheduling decisions of the random run that found `broken`, or None."""
    return next((each.detail for each in broken.notes if type(each.detail) is RunScript), None)


def simplified(broken: Broken, deadline: Deadline) -> Broken:
    """Return `broken` with a simpler run, if it was found by a random run of programs."""
    script = script_of(broken)
    if script is None or broken.shortest:
        return broken
    prop = broken.of
    # The later stages of shrinking compare the states of the result.
    bounds = Bounds(within=broken.rules.constraint, history=True, needs_hashes=True)
    bounds = bounds.seeing_messages(prop.scenario.tables)
    search = CheckedSearch(prop.scenario, [] if prop.sort is Sort.NO_RAISE else [prop], bounds)
    walker, findings = LiveWalker(search), search.checker.findings
    failure = SameFailure(broken)
    best = _Simplifier(walker, script, failure, deadline).best()
    found: list[Broken] = []

    def note(start: int, schedule: list[Choice]) -> None:
        if (finding := findings.get(search.properties[0])) and not found:
            found.append(replace(broken, schedule=(*schedule,), reason=finding.reason))

    if best is not None:
        walker.confirm(best, note)
    is_same = found and failure.matches(found[0].reason)
    result = found[0] if is_same and len(found[0].schedule) <= len(broken.schedule) else broken
    # The script no longer describes the schedule once that has been shrunk.
    return replace(result, notes=tuple(_without_script(each) for each in result.notes))


def _without_script(note: Note) -> Note:
    return origin(note.text) if type(note.detail) is RunScript else note


class _Simplifier:
    """Simplifies `script`, the scheduling decisions of a failing run of programs.

    A simpler run must still violate the first property of `walker`, with the same `failure`.
    """

    def __init__(
        self, walker: LiveWalker, script: RunScript, failure: SameFailure, deadline: Deadline
    ) -> None:
        self._walker = walker
        self._script = script
        self._failure = failure
        self._deadline = deadline
        self._best: Suspect | None = None
        self._steps, self._tried = 0, {script.turns}

    def best(self) -> Suspect | None:
        """Return the simplest run that was found, or None if none is simpler than the script."""
        self._run(self._without_faults(), is_limited=False)
        length = None
        # A run that has lost steps may have gained others in their place, such as a client's.
        while length != len(self._script.turns):
            length = len(self._script.turns)
            self._run(self._without_groups(_programs_of))
            self._run(self._without_idle_periods())
        self._run(self._without_groups(lambda offer: [offer.strand]))
        self._run(self._with_fewer_switches())
        self._run(self._without_spans())
        return self._best

    def _run(self, edits: Iterator[Turns], is_limited: bool = True) -> None:
        """Attempt the candidates of one pass. If it `is_limited`, it ends once it is futile."""
        gained_at, length = self._steps, len(self._script.turns)
        for turns in (each for each in edits if each not in self._tried):
            gain = max(0, length - len(self._script.turns))
            patience = _PATIENCE + len(self._script.turns) + _PATIENCE_PER_GAIN * gain
            if self._steps > _STEPS_MAX or self._deadline.has_passed():
                return
            if is_limited and self._deadline.is_futile(self._steps - gained_at, patience):
                return
            if self._attempt(turns):
                gained_at = self._steps
            self._tried |= {turns, self._script.turns}

    # -- candidates, each made from the best script at that moment ---------------------------------

    def _without_faults(self) -> Iterator[Turns]:
        """Remove each fault, and then each kind of unusual choice."""
        for fault in reversed([each for each in self._script.turns if _is_fault(each)]):
            yield tuple(each for each in self._script.turns if each.offer != fault.offer)
        for kind in _PLAIN_FIRST:
            yield tuple(_plain(each, kind) for each in self._script.turns)

    def _without_groups(self, groups_of: Callable[[Offer], Sequence[Hashable]]) -> Iterator[Turns]:
        """Remove all turns of each group that `groups_of` names, except those of the last turn.

        The groups that end first come first, because they are the least likely to be needed.
        """
        offers = [each.offer for each in self._script.turns if each.offer]
        latest_first = dict.fromkeys(group for e in reversed(offers) for group in groups_of(e))
        for group in reversed(latest_first):
            if group not in groups_of(offers[-1]):
                turns = self._script.turns
                yield tuple(e for e in turns if not e.offer or group not in groups_of(e.offer))

    def _without_idle_periods(self) -> Iterator[Turns]:
        """Remove the rounds of polls and retries: the turns between two firings of one timer.

        Faults and repairs among them stay. The first round may differ, so it is removed last.
        """
        for timer in dict.fromkeys(filter(None, map(_timer_of, self._script.turns))):
            for rounds_kept in (0, 1):
                turns = self._script.turns
                places = [at for at, each in enumerate(turns) if _timer_of(each) == timer]
                if places[rounds_kept + 1 :]:
                    first, last = places[rounds_kept], places[-1]
                    yield *turns[:first], *filter(_is_of_fault, turns[first:last]), *turns[last:]

    def _with_fewer_switches(self) -> Iterator[Turns]:
        size = len(self._script.turns)
        while size >= _WINDOW_MIN:
            for first in range(1, len(self._script.turns), size):
                turns = self._script.turns
                yield *turns[:first], *_grouped(turns[first : first + size]), *turns[first + size :]
            size = 2 * size // 3

    def _without_spans(self) -> Iterator[Turns]:
        size = len(self._script.turns) // 2
        while size:
            for first in reversed(range(1, len(self._script.turns), size)):
                yield self._script.turns[:first] + self._script.turns[first + size :]
            size //= 2

    def _attempt(self, turns: Turns) -> bool:
        """Run `turns`, keep a simpler run, and return whether it has fewer faults or steps."""
        start, sample, old = self._script
        walked = self._walker.walk(ScriptPlayer(turns), start, sample, len(old).__gt__, ())
        self._steps += walked.steps
        suspect = walked.suspect
        is_same = suspect and 0 in suspect.found and self._failure.matches(suspect.found[0])
        if suspect and is_same and _measure(suspect.script.turns) < _measure(old):
            self._best, self._script = suspect, suspect.script
        return _measure(self._script.turns)[:2] < _measure(old)[:2]


def _is_fault(turn: Turn) -> bool:
    return turn.offer is not None and turn.offer.kind is OfferKind.FAULT


def _is_of_fault(turn: Turn) -> bool:
    return turn.offer is not None and turn.offer.kind in (OfferKind.FAULT, OfferKind.REPAIR)


def _programs_of(offer: Offer) -> Sequence[Hashable]:
    """Return the program of `offer`, and the sender if it is a datagram."""
    match offer.strand:
        case _, "from", sender:
            return offer.program, sender
    return (offer.program,)


def _timer_of(turn: Turn) -> Hashable:
    """Return the program and the line that wait for `turn` if it is a timer, or else None."""
    offer = turn.offer
    return (offer.program, offer.site) if offer and offer.kind is OfferKind.TIMER else None


def _plain(turn: Turn, kind: PickKind) -> Turn:
    return Turn(turn.offer, tuple((each, 0 if each is kind else n) for each, n in turn.picks))


def _grouped(turns: Sequence[Turn]) -> list[Turn]:
    """Return the scheduling decisions `turns` grouped by thread, task or connection.

    The groups are in the order of their first decisions.
    """
    by_strand: dict[Hashable, list[Turn]] = {}
    for each in turns:
        by_strand.setdefault(each.offer and each.offer.strand, []).append(each)
    return [each for group in by_strand.values() for each in group]


def _measure(turns: Sequence[Turn]) -> tuple[int, ...]:
    """Return the complexity of a run's scheduling decisions `turns`, for shrinking to minimize.

    It counts faults, steps, non-default choices such as preemptions, and switches between threads,
    tasks and connections.
    """
    strands = [each.offer.strand for each in turns if each.offer is not None]
    picks = sum(kind in _PLAIN_FIRST for each in turns for kind, n in each.picks if n)
    switches = sum(one != other for one, other in pairwise(strands))
    return sum(map(_is_fault, turns)), len(turns), picks, switches
