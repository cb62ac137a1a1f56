"""Does a history keep a contract that is weaker than linearizability? Also as a property."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property, partial
from typing import Any

from happysim.spec.contracts.contract import Contract, Finding, contract_of, overlapping
from happysim.spec.contracts.sequential import judge_sequential
from happysim.spec.contracts.sessions import judge_sessions
from happysim.spec.contracts.sources import Sources, obstacle
from happysim.spec.linearizability import events_in, witness_within
from happysim.spec.linearizability.commands import as_commands
from happysim.spec.linearizability.dead_ends import call_text
from happysim.spec.linearizability.frontier import Frontiers
from happysim.spec.linearizability.limits import LimitReached, Limits
from happysim.spec.nondeterministic import determinized
from happysim.spec.objects import Get, Read, SequentialObject, as_object
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import scenario_of
from happysim.worlds.events import Events, HistoryError, without_collecting
from happysim.worlds.history import Call, History
from happysim.worlds.world import World

_TRIES_A_CALL = 10  # configurations, to find that a history is linearizable, which implies all
_SHOWN = 12


@dataclass(frozen=True)
class Consistency:
    """What `consistency` found. It `holds`, is `broken`, or `unknown`; `explanation` says why."""

    explanation: str
    finding: Finding = field(repr=False)
    history: History = field(repr=False)

    @property
    def holds(self) -> bool:
        return self.finding.holds is True

    @property
    def broken(self) -> bool:
        return self.finding.holds is False

    @property
    def unknown(self) -> bool:
        return self.finding.holds is None

    @cached_property
    def order(self) -> tuple[Call, ...]:
        """Where it holds, a witness: an order of the calls; for session guarantees, of writes."""
        return self._calls(self.finding.order)

    @cached_property
    def calls(self) -> tuple[Call, ...]:
        """Where it is broken, the calls that the explanation is about."""
        return self._calls(self.finding.calls)

    def _calls(self, rows: Sequence[int]) -> tuple[Call, ...]:
        spans = self.history.spans()
        return tuple(spans[row].call for row in rows)

    def __bool__(self) -> bool:
        raise TypeError(
            "a Consistency is one of three things, not true or false; ask it `.holds`, `.broken` "
            "or `.unknown`"
        )


def consistency(
    history: History,
    object: SequentialObject,
    contract: str = "sequential",
    budget: int | None = None,
    *,
    seconds: float | None = None,
    memory_mib: float | None = None,
) -> Consistency:
    """Judge whether the calls of `history` on `object` keep a contract.

    "sequential": one copy gives the same results in some order that keeps each client's own.
    "read your writes", "monotonic reads", "monotonic writes" and "writes follow reads" are for
    registers and maps; name several with commas between, or all four as "session".

    Limits and errors are those of `linearize`; HistoryError also for a contract that does not fit.
    """
    limits, promised = Limits(budget, seconds, memory_mib), contract_of(contract)
    object = as_object(object)
    with without_collecting():
        events = events_in(history)
        if commands := as_commands(events, object, drop_rejected=bool(promised.guarantees)):
            history, object = commands
            events = history.events
        _check_fit(events, object, promised)
        try:
            found = _judge(*determinized(events, object), promised, limits)
        except LimitReached:
            found = Finding(None)
    return Consistency("\n".join(_lines(events, promised, found, limits)), found, history)


def _check_fit(events: Events, object: SequentialObject, contract: Contract) -> None:
    if contract.guarantees and (what := obstacle(events, object)):
        raise HistoryError(
            "session guarantees are about the reads and writes of a Register or a KeyValue, and "
            f"say nothing of {what}; take the contract 'sequential'"
        )


def _judge(events: Events, object: SequentialObject, contract: Contract, limits: Limits) -> Finding:
    order = witness_within(events, object, limits, _TRIES_A_CALL * len(events.clients))
    if not contract.guarantees:
        return judge_sequential(events, object, limits) if order is None else Finding(True, order)
    if order is None:
        return judge_sessions(Sources(events, object, limits), contract.guarantees)
    return Finding(True, [at for at in order if not isinstance(events.operations[at], Read | Get)])


def _lines(events: Events, contract: Contract, found: Finding, limits: Limits) -> Iterator[str]:
    if found.holds is None:
        got = f"the longest order found has {len(found.order)} of {len(events.clients)} calls"
        hint = "it takes least where no value is written twice"
        yield f"unknown: {limits.over()}; {got if found.order else hint}"
    elif found.holds:
        count = overlapping(events)
        unordered = f", with no order between calls of one client that overlap or touch: {count:,}"
        yield contract.verdict(True) + (unordered if count else "")
    else:
        yield f"{contract.verdict(False)}:"
        named = {row for reason in found.reasons for row in reason.rows}
        if not named and len(found.calls) > _SHOWN:
            yield "  ..."
        yield from (f"  {call_text(events, row)}" for row in sorted(named) or found.calls[-_SHOWN:])
        yield from (reason.said(partial(_name, events)) for reason in found.reasons)


def _name(events: Events, row: int) -> str:
    return f"{events.clients[row]}[{events.indexes[row]}]"


def consistent(
    scenario: Any,
    object: SequentialObject,
    contract: str = "sequential",
    name: str = "",
    **arguments: Any,
) -> Property:
    """The history of the scenario's clients keeps a contract of `consistency`.

    `own_writes_are_seen = consistent(two_replicas, Register(), "read your writes")`.
    """
    promised, object = contract_of(contract), as_object(object)
    _check_fit(History().events, object, promised)
    frontiers = Frontiers(object)

    def holds(world: World) -> bool | str:
        history = world.history
        if frontiers.fit(history):
            return True
        found = consistency(history, object, contract)
        return True if found.holds else found.explanation

    holds.__name__ = name or promised.name.replace(" ", "_")
    holds.__doc__ = f"Every history keeps {promised.name}."
    holds.__module__ = getattr(scenario, "__module__", "")
    return Property(Sort.CONSISTENT, scenario_of(scenario, arguments), holds)
