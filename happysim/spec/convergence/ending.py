"""The last steps of a counterexample: its continuation, shrunk, and one more round.

Only whole turns are deleted, so the network stays prompt. The last round shows the gossip that
fails to repair the difference.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from happysim.model.choice import Choice
from happysim.spec.convergence.agreement import Agreement, Outcome, unless_given_up
from happysim.spec.convergence.answers import Answer
from happysim.spec.convergence.prompt_run import PromptRun, Turn
from happysim.spec.convergence.replicas import Point

# The most work for shrinking, about two seconds. Each candidate may need long timed runs.
_WORK_MAX = 2_000_000


class Ending:
    """The continuation from `first`, whose outcome is `failure`."""

    def __init__(self, agreement: Agreement, first: Point, failure: Outcome) -> None:
        self._agreement = agreement
        self._first = first
        self._failure = failure

    def steps(self, shrinks: bool) -> list[Choice]:
        """Return its steps. If it `shrinks`, that is without needless turns, and with the round."""
        turns = list(self._failure.turns)
        if not shrinks:
            return self._run(turns).schedule
        turns = self._shrunk(turns)
        run = self._run(turns)
        last_round = [Turn(*turn, draws) for draws, turn in enumerate(run.next_round(), run.draws)]
        if self._fails_alike([*turns, *last_round]):
            return self._run([*turns, *last_round]).schedule
        return run.schedule

    def _shrunk(self, turns: list[Turn]) -> list[Turn]:
        replicas = self._agreement.replicas
        work_max = replicas.work + _WORK_MAX
        size = len(turns)
        while size:
            count = len(turns)
            for start in reversed(range(0, count, size)):
                fewer = turns[:start] + turns[start + size :]
                if replicas.work < work_max and self._fails_alike(fewer):
                    turns = fewer
            if size > 1 or len(turns) == count:
                size //= 2
        return turns

    def _run(self, turns: Sequence[Turn]) -> PromptRun:
        run = PromptRun(self._agreement.replicas, self._first)
        run.drain()
        run.watch_values()
        for turn in turns:
            run.draws = turn.draws
            run.take_turn(turn.slot, turn.event)
        return run

    def _fails_alike(self, turns: Sequence[Turn]) -> bool:
        """Return whether `turns` end in a dead state, with the same values and certainty."""
        found = unless_given_up(partial(self._outcome_after, turns))
        if found.answer is not Answer.FAILS:
            return False
        failure = self._failure
        return found.is_steady == failure.is_steady and found.is_proved >= failure.is_proved

    def _outcome_after(self, turns: Sequence[Turn]) -> Outcome:
        failure = self._failure
        end = self._run(turns).point
        if end == failure.end:
            return failure
        values = self._agreement.replicas.values
        if failure.is_steady and values(end.states) != values(failure.end.states):
            return Outcome(Answer.NOT_YET)
        # A state is dead as soon as the writes that spoil it are certain, but they must be shown.
        if not failure.is_steady and self._run(turns).writes < self._run(failure.turns).writes:
            return Outcome(Answer.NOT_YET)
        return self._agreement.outcome_in_place(end)
