"""Selects the slices that a diagram shows: those that give a reader new information.

A slice is what one task or thread (an "actor") does between two switches.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from happysim.content.value_diff import Edit, How
from happysim.model.program_step import Actor, Called, Ending, Role, Sent, Site, Slice, StepKind
from happysim.trace.render.folding import Observed

# If a row has more edits of library objects than this, only those with several writers are shown.
_FEW_EDITS = 6
# The most edits of library objects that one slice shows, the nearest to the user's variables first.
_LIBRARY_EDITS_MAX = 4
_ENDED = (Ending.RETURNS, Ending.RAISES, Ending.CANCELLED)


class SliceSelection:
    """Selects the slices of `steps` that a diagram shows. Call `of` with the steps in order.

    A slice is what one task or thread does between two switches. `sites` has the code location at
    which each has stopped. If it `folds`, loop variables are left out.
    """

    def __init__(self, steps: Sequence[Observed], folds: bool = False) -> None:
        self._folds = folds
        self.sites: dict[Actor, Site] = {}
        self._endings: dict[Actor, Ending] = {}
        slices = [each for step in steps for each in step.activity.slices]
        slices = [each for each in slices if each.actor.role is not Role.CALLBACK]
        self._writers: dict[tuple[str, int, str], set[Actor]] = defaultdict(set)
        for each in slices:
            if not each.actor.is_internal:
                for path, _ in each.library_edits:
                    self._writers[each.actor.program, each.actor.restarts, path].add(each.actor)
        causes = (each.activity.cause for each in steps if each.step.kind is StepKind.CANCEL)
        self._cancelled = {each.actor for each in causes if each}
        crashed = {each.step.program for each in steps if each.step.kind is StepKind.CRASH}
        self._interrupted = self._cancelled | {
            e.actor for e in slices if e.actor.program in crashed
        }
        # The shared state of these programs is in a server.
        self._clients = {each.actor.program for each in slices if _requests(each)}

    def of(self, group: Sequence[Observed]) -> list[Slice]:
        """Return the work of tasks and threads in the steps `group` that is worth showing.

        Consecutive slices of work by the same task or thread are merged.
        """
        parts = [part for each in group for part in each.activity.slices]
        unserved = [sent for each in group for sent in each.unserved]
        has_room = sum(len(each.library_edits) for each in parts) <= _FEW_EDITS
        last_of = {each.actor: each for each in parts}
        found: list[Slice] = []
        moved: set[Actor] = set()
        for part in parts:
            moved |= {part.actor} if self._moves(part) else set()
            is_news = part.actor in moved and (last_of[part.actor] is part or _is_thread(part))
            # At the end of a run many requests are in flight, so only those of interrupted actors
            # count as lost.
            lost = unserved if part.actor in self._interrupted else []
            awaits_reply = _awaits_answer(part)
            # A client's race is between its requests, not at the places where its library pauses.
            is_inside = part.ending is Ending.PREEMPTED and part.actor.program in self._clients
            edits = part.main_edits if self._folds else part.edits
            shown = part._replace(
                effects=tuple(each for each in part.effects if _is_shown(each, part, lost)),
                edits=(*edits, *self._library_edits(part, has_room)),
                site=Site() if awaits_reply or (is_inside and part.site.library) else part.site,
                returned=None,
                local_edits=(),
                loop_edits=(),
            )
            if found and found[-1].actor is part.actor:
                found[-1] = _joined(found[-1], shown)
            elif shown.effects or shown.edits or shown.holder or (is_news and not awaits_reply):
                found.append(shown)
            else:
                continue
            moved.discard(part.actor)
        return [e for e in found if e.effects or e.edits or e.ending in _ENDED or has_place(e.site)]

    def _moves(self, part: Slice) -> bool:
        """Record where a task or thread stopped after its work `part`.

        Returns whether that is news that the diagram should show.
        """
        actor, before = part.actor, (self.sites.get(part.actor), self._endings.get(part.actor))
        if part.ending in _ENDED:
            self.sites.pop(actor, None)
            is_known = actor.is_own or (before[0] is not None and not actor.is_internal)
            return is_known or (part.ending is Ending.RAISES and not actor.is_internal)
        if not has_place(part.site):
            return False
        self.sites[actor], self._endings[actor] = part.site, part.ending
        return before != (part.site, part.ending) and not actor.is_internal

    def _library_edits(self, part: Slice, has_room: bool) -> list[Edit]:
        actor = part.actor
        if part.ending is Ending.RAISES and actor.is_own:
            return []  # These edits are only its cleanup.
        if actor.program in self._clients and actor not in self._cancelled:
            return []
        return [
            edit
            for path, edit in part.library_edits
            if has_room or len(self._writers[actor.program, actor.restarts, path]) > 1
        ][:_LIBRARY_EDITS_MAX]


def has_place(site: Site) -> bool:
    """Return whether the call stack `site` has a line of the user's code or of a library."""
    return bool(site.own or site.library)


def _is_shown(effect: object, part: Slice, unserved: Sequence[Sent]) -> bool:
    if isinstance(effect, Called):
        return effect.line.is_own or part.actor.role is not Role.CALLBACK or bool(part.edits)
    return type(effect) is not Sent or effect in unserved


def _is_thread(part: Slice) -> bool:
    return part.actor.role is Role.THREAD


def _awaits_answer(part: Slice) -> bool:
    """Return whether a task's work `part` ends by waiting for the reply to a request that it sent.

    The diagram shows that code location in the row of the request instead.
    """
    sites = (each.site for each in part.effects if type(each) is Sent)
    is_in_call = any(each.library and each.own and each.own == part.site.own for each in sites)
    return part.ending not in _ENDED and (is_in_call or _requests(part))


def _requests(part: Slice) -> bool:
    return any(type(each) is Sent and each.commands for each in part.effects)


def _joined(first: Slice, second: Slice) -> Slice:
    """Merge two consecutive slices of work by one task or thread.

    A library function in which the thread was preempted between them is listed as a call.
    """
    line = first.site.library[-1] if first.site.library else None
    passed = (Called(line),) if line and first.ending is Ending.PREEMPTED else ()
    edits = [*first.edits]
    for edit in second.edits:
        earlier = next((each for each in edits if _is_followed_by(each, edit)), None)
        if earlier is None:
            edits.append(edit)
        else:
            edits[edits.index(earlier)] = earlier._replace(after=edit.after)
    kept = tuple(each for each in edits if each.before != each.after)
    return second._replace(effects=(*first.effects, *passed, *second.effects), edits=kept)


def _is_followed_by(one: Edit, other: Edit) -> bool:
    return other.how is How.REPLACED and (one.path, one.after) == (other.path, other.before)
