"""The states of changed runs, and what untimed and timed steps between them have in common."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import dataclass, replace
from functools import cache
from math import inf
from typing import Generic, TypeVar

from happysim.model.choice import Choice, Kind
from happysim.search.runs.work import RECOVERY_COST, call_cost
from happysim.spec.continuation_rule import ContinuationRule
from happysim.spec.liveness.recovery_search import recoveries_in
from happysim.spec.verdict import Broken
from happysim.trace.explanation.original import Key, identity_of
from happysim.trace.explanation.pending import Flight
from happysim.worlds.world import World

_T = TypeVar("_T")


class Refuted(Exception):
    """A nearest run fails, or cannot be shown to pass."""


class OutOfWork(Exception):
    """The limit on the work has ended a run."""


@dataclass(eq=False)
class State(Generic[_T]):
    """A state `at` which a run has arrived by the step `choice`, which has `sent` some messages.

    Attributes:
        key: Equal for states with the same future.
        offers: The timers, actions and requests that the processes could take next.
        is_wrong: Whether the step has raised an exception or violated the property.
    """

    at: _T
    key: Hashable
    offers: tuple[Key, ...]
    choice: Choice | None = None
    sent: Sequence[Flight] = ()
    is_wrong: bool = False


class Stepper:
    """Takes steps from `world` for the property of `verdict`, and counts their `work`."""

    def __init__(self, verdict: Broken, world: World) -> None:
        self.world = world
        self.tables = world.tables
        self.prop = verdict.of
        # `within` only bounds a search, and a run that goes well often gets further.
        self.rules = verdict.rules.beyond_bound()
        self.rule = ContinuationRule(world.tables, self.rules.assumption)
        # Such a property says nothing about the states on the way, only about where a run ends.
        self.is_of_the_end = bool(self.prop.divergence) or verdict.cycle is not None
        self.recoveries = len(recoveries_in(self.prop))
        self.work = 0
        self.work_max = inf
        self.call_cost = call_cost(world)
        self.check_cost = 1 + RECOVERY_COST * self.recoveries
        self._own_offers = cache(self._offers_of)
        self._identity = cache(self._identity_of)

    def offers(self, states: Sequence[int]) -> tuple[Key, ...]:
        """Return the timers, actions and requests of the processes in these local `states`."""
        return tuple(key for pair in enumerate(states) for key in self._own_offers(*pair))

    def flight(self, envelope: int, sent: int = 0) -> Flight:
        """Return the message with the number `envelope`, which was `sent` at that time."""
        return Flight(envelope, sent, self._identity(envelope))

    def _offers_of(self, slot: int, state: int) -> list[Key]:
        name = self.tables.names[slot]
        events = self.tables.events(slot, state)
        return [identity_of(Choice(Kind(one.kind), name, "", str(one.what))) for one in events]

    def _identity_of(self, number: int) -> Key:
        envelope = self.tables.envelopes.values[number]
        names = self.tables.names
        return Kind.DELIVER, names[envelope.source], names[envelope.target], envelope.text


def choice_for(identity: Key, like: Choice | None) -> Choice:
    """Return the step `identity`, with the picks, readings and crash of `like`."""
    kind, source, node, what = identity
    if like is None:
        return Choice(kind, node, source, what)
    if identity_of(like) == identity:
        return like
    made = Choice(kind, node, source, what, like.choosing, like.reading, crashing=like.crashing)
    return replace(made, in_outage=like.in_outage and kind is Kind.DROP)
