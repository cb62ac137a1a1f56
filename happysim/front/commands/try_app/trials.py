"""The checks of `happysim try`, which use the app as its own oracle.

Concurrent requests must get the responses of some sequential order, and an interrupted request must
take effect completely or not at all.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import combinations_with_replacement
from typing import Any

from happysim.model.choice import Faults
from happysim.programs.http_clients import APP, NO_ANSWER, Request, clients
from happysim.programs.program import program
from happysim.search.check import check
from happysim.spec.property import always
from happysim.spec.verdict import Verdict
from happysim.worlds.world import World

_Answers = tuple[str, ...]
_ANSWER_SHOWN_MAX = 70


class NotHeld(Exception):
    """A trial has ended with a verdict that is broken, or unknown."""

    def __init__(self, verdict: Verdict) -> None:
        self.verdict = verdict


@dataclass
class Trials:
    """Each trial begins with the requests `before`, and ends with all that only read."""

    app: Any
    requests: Sequence[Request]
    before: Sequence[Request]
    headers: tuple[str, ...]
    folder: str | None
    slow: float
    overlaps: int
    deadline: float
    notes: set[str] = field(default_factory=set)
    # What each was answered alone, if that went well.
    answered: dict[Request, str] = field(default_factory=dict)
    _in_turn: dict[tuple[Request, ...], set[_Answers]] = field(default_factory=dict)

    def __iter__(self) -> Iterator[tuple[str, Callable[[], None]]]:
        """Each with its title. To be run in this order; one that fails raises `NotHeld`."""
        for each in self.requests:
            yield f"{each}, alone", partial(self._alone, each)
        for one, other in combinations_with_replacement(self.answered, 2):
            if one == other:
                yield f"{one}, twice at once", partial(self._at_once, one, other)
            elif {one.method, other.method} != {"GET"}:
                yield f"{one} and {other}, at once", partial(self._at_once, one, other)
        for each in self.answered:
            yield f"{each}, cancelled", partial(self._cut_short, each, is_crash=False)
            if each.method != "GET":
                yield f"{each}, with a crash", partial(self._cut_short, each, is_crash=True)

    @property
    def _reads(self) -> list[Request]:
        return [each for each in self.answered if each.method == "GET"]

    def _alone(self, request: Request) -> None:
        self.answered[request] = min(self._one_by_one(request))[0]

    def _at_once(self, one: Request, other: Request) -> None:
        reads = self._reads
        turned = {(b, a, *rest) for a, b, *rest in self._one_by_one(other, one, *reads)}
        allowed = self._one_by_one(one, other, *reads) | turned
        why = "no order of the two, one after the other, is answered so"
        judge = partial(_compare, why, [one, other, *reads], allowed)
        # The search without overlaps is many times faster, and its runs read better.
        for overlaps in range(self.overlaps + 1):
            self._search([(one, other), *((each,) for each in reads)], judge, overlaps=overlaps)

    def _cut_short(self, request: Request, is_crash: bool) -> None:
        later = [*self._reads, request]
        done = {each[1:] for each in self._one_by_one(request, *later)}
        undone = self._one_by_one(*later)

        def judge(answers: _Answers) -> str:
            # Without a disk a crash takes all, as its author knows.
            if NO_ANSWER in answers[1:] or (is_crash and self.folder is None):
                return ""
            if answers[0] == NO_ANSWER:
                return _compare("it has taken effect in part", later, done | undone, answers[1:])
            return _compare("it was answered, and has not lasted", later, done, answers[1:])

        faults = Faults(crashes=1, crashable=(APP,), unsynced_loss=True) if is_crash else None
        self._search([(each,) for each in (request, *later)], judge, faults, int(not is_crash))

    def _one_by_one(self, *requests: Request) -> set[_Answers]:
        if requests not in self._in_turn:
            found: set[_Answers] = set()
            self._search([(each,) for each in requests], found.add)
            self._in_turn[requests] = found
        return self._in_turn[requests]

    def _search(
        self,
        rounds: list[tuple[Request, ...]],
        judge: Callable[[_Answers], str | None],
        faults: Faults | None = None,
        cancels: int = 0,
        overlaps: int = 0,
    ) -> None:
        count, all_rounds = len(self.before), (*((each,) for each in self.before), *rounds)

        def trial() -> World:
            app = program(
                APP,
                self.app,
                cancels=cancels,
                overlaps=overlaps,
                folder=self.folder,
                slow=self.slow,
                daemon=True,
            )
            asking = program("clients", clients, all_rounds, self.headers, latency=0, overlaps=0)
            return World.of(app, asking, faults=faults)

        @always(trial)
        def answers_are_explained(world: World) -> bool | str:
            answers = world["clients"].result
            if answers and NO_ANSWER not in answers[:count] and (why := judge(answers[count:])):
                return why
            return True

        verdict = check(
            answers_are_explained, seconds=max(self.deadline - time.perf_counter(), 0.01)
        )
        self.notes.update(
            each for each in verdict.notes if not any(word in each for word in _OF_OURS)
        )
        if not verdict.holds:
            raise NotHeld(verdict)


# Notes that are about how a trial is made, and not about the app.
_OF_OURS = ("program clients", "without waiting", "no segment", "on its way")


def _compare(why: str, requests: list[Request], allowed: set[_Answers], answers: _Answers) -> str:
    """Empty where the answers are allowed; else how they differ from the nearest that are."""
    if answers in allowed:
        return ""
    nearest = min(sorted(allowed), key=lambda each: sum(map(str.__ne__, each, answers)))
    most = _ANSWER_SHOWN_MAX
    lines = [
        f"{request} got {got:.{most}}, and not {expected:.{most}}"
        for request, got, expected in zip(requests, answers, nearest, strict=True)
        if got != expected
    ]
    return "\n".join([f"{why}:", *lines])
