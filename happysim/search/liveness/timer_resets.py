"""Finds the timers that a step resets. States do not show this: the timer is set in both.

Only liveness needs this, so the tables do not store it, and the handler is run once more.
"""

from __future__ import annotations

from collections.abc import Iterator

from happysim.model.choice import Choice, Kind
from happysim.model.timer import name_of
from happysim.step.local_step import Event, NodeState, Outcome
from happysim.worlds.tables.rows import Move
from happysim.worlds.tables.tables import Tables

_OF_HANDLERS = (Kind.DELIVER, Kind.FIRE, Kind.ACT)


class TimerResets:
    """Finds and caches the timers that each step resets.

    Replacing a timer by another of the same name counts as a reset.
    """

    def __init__(self, tables: Tables) -> None:
        self.tables = tables
        # For each local state and event: the timers reset, by the handler's picks.
        self._known: dict[tuple[int, int, Kind, str, str], dict[str, tuple[Choice, ...]]] = {}

    def of(self, slot: int, cell: int, move: Move) -> tuple[Choice, ...]:
        """Return the timers that the step `move` of process `slot` resets, as choices to fire them.

        `cell` numbers the local state and inbox of the process before the step.
        """
        tables, choice = self.tables, move.choice
        state = tables.state(slot, cell)
        before = tables.states[slot].values[state]
        timers = before.timers if isinstance(before, NodeState) else ()
        fired = choice.what if choice.kind is Kind.FIRE else None
        if timers in ((), (fired,)) or choice.kind not in _OF_HANDLERS or move.raised is not None:
            return ()
        if choice.crashing:
            return ()
        key = slot, state, choice.kind, choice.source, choice.what
        if key not in self._known:
            pending = [timer for timer in timers if timer != fired]
            self._known[key] = {
                outcome.choosing: tuple(_reset_timers(choice.node, pending, outcome))
                for outcome in tables.processes[slot].run(before, self._event(slot, choice))
                if outcome.raised is None
            }
        return self._known[key][choice.choosing]

    def _event(self, slot: int, choice: Choice) -> Event:
        if choice.kind is not Kind.DELIVER:
            return Event(choice.kind.value, choice.what)
        envelopes, source = self.tables.envelopes, self.tables.slot_of[choice.source]
        envelope = envelopes.values[envelopes.with_text(source, slot, choice.what)]
        return Event("deliver", envelope.message, choice.source, envelope.operation)


def _reset_timers(node: str, pending: list[str], outcome: Outcome) -> Iterator[Choice]:
    untouched = {*outcome.state.timers} - {timer for timer, *_ in outcome.delays}
    names = {*map(name_of, outcome.state.timers)}
    for timer in pending:
        if timer not in untouched and name_of(timer) in names:
            yield Choice(Kind.FIRE, node, "", str(timer))
