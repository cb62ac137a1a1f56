"""Checks a history against a consistency model weaker than linearizability; also as a property."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property, partial
from typing import Any

from happysim.content.garbage_collection import without_collecting
from happysim.content.wrong_calls import explained
from happysim.spec.consistency.models import ConsistencyModel, Finding, contract_of, overlapping
from happysim.spec.consistency.read_sources import ReadSources, why_no_sessions
from happysim.spec.consistency.sequential import check_sequential
from happysim.spec.consistency.sessions import check_sessions
from happysim.spec.linearizability import in_terms_of, witness_within
from happysim.spec.linearizability.commands import as_commands
from happysim.spec.linearizability.explanation import call_name, call_text
from happysim.spec.linearizability.frontier import Frontiers
from happysim.spec.linearizability.limits import LimitReached, Limits
from happysim.spec.lock_owners import with_callers_as_owners
from happysim.spec.nondeterministic import determinized
from happysim.spec.objects import Get, Read, SequentialObject, as_object, kind_of
from happysim.spec.property import Property, Sort
from happysim.spec.property_marks import READS_CALLS, ReadsCalls
from happysim.spec.remote_operations import operations_of
from happysim.spec.scenario import scenario_of
from happysim.worlds.client_history.events import Events, HistoryError
from happysim.worlds.client_history.history import Call, History
from happysim.worlds.world import World

# The budget per call for trying linearizability first, which implies all of these models.
_TRIES_A_CALL = 10
_SHOWN = 12


@dataclass(frozen=True)
class Consistency:
    """The result of `consistency`. Exactly one of `holds`, `broken` and `unknown` is true.

    Attributes:
        explanation: The verdict in words, with the evidence for a violation.
        finding: The raw result, which refers to calls by their index in `history.spans()`.
        history: The history that was checked.
    """

    explanation: str
    finding: Finding = field(repr=False)
    history: History = field(repr=False)

    @property
    def holds(self) -> bool:
        """Whether the history satisfies the consistency model."""
        return self.finding.holds is True

    @property
    def broken(self) -> bool:
        """Whether the history violates the consistency model."""
        return self.finding.holds is False

    @property
    def unknown(self) -> bool:
        """Whether a limit was reached before the search could decide."""
        return self.finding.holds is None

    @cached_property
    def order(self) -> tuple[Call, ...]:
        """If the model holds, a witness order of all calls; for session guarantees, of writes."""
        return self._calls(self.finding.order)

    @cached_property
    def calls(self) -> tuple[Call, ...]:
        """If the model is violated, the calls that `explanation` refers to."""
        return self._calls(self.finding.calls)

    def _calls(self, rows: Sequence[int]) -> tuple[Call, ...]:
        spans = self.history.spans()
        return tuple(spans[row].call for row in rows)

    def __bool__(self) -> bool:
        raise TypeError(
            "a Consistency has three possible outcomes, so it is neither true nor false; "
            "use `.holds`, `.broken` or `.unknown`"
        )


@explained
def consistency(
    history: History,
    object: SequentialObject,
    contract: str = "sequential",
    budget: int | None = None,
    *,
    seconds: float | None = None,
    memory_mib: float | None = None,
) -> Consistency:
    """Check a recorded history for sequential consistency or session guarantees.

    A session is a client. Two calls of a client are ordered only if one returned before the other
    was invoked. An indeterminate call may take effect at any later time, or never.

    Sequential consistency applies to any object; all keys are checked together. Session guarantees
    apply to `Register` and `KeyValue` without compare-and-set. They assume one order of all writes;
    a read returns the outcome of some of the writes that were invoked before it returned. A read of
    a register shows only one write, so the two guarantees on writes can only be violated together
    with one on reads, or by appends.

    Both checks are fastest if each value is written to a key once. Otherwise a thousand calls can
    take very long, so set a limit.

    Args:
        history: The calls, for example from `History.read` or `History.timed`.
        object: The sequential specification (model), such as `Register()`.
        contract: The consistency model: "sequential", "session" for all four session guarantees,
            or a comma-separated list of "read your writes", "monotonic reads", "monotonic writes"
            and "writes follow reads".
        budget: How many search configurations to visit at most. None is no limit.
        seconds: A limit on wall-clock time.
        memory_mib: A limit on the memory of this process.

    Raises:
        HistoryError: If `contract` is unknown or does not apply to the operations. The other errors
            are those of `linearize`.
    """
    limits, promised = Limits(budget, seconds, memory_mib), contract_of(contract)
    object = as_object(object)
    with without_collecting():
        history, events = in_terms_of(history, object)
        if commands := as_commands(events, object, drop_rejected=bool(promised.guarantees)):
            history, object = commands
            events = history.events
        events = with_callers_as_owners(history, events, object)
        _check_fit(events, object, promised)
        try:
            found = _check(*determinized(events, object), promised, limits)
        except LimitReached:
            found = Finding(None)
    return Consistency("\n".join(_lines(events, promised, found, limits)), found, history)


def _check_fit(events: Events, object: SequentialObject, contract: ConsistencyModel) -> None:
    if contract.guarantees and (what := why_no_sessions(events, object)):
        raise HistoryError(
            "session guarantees apply to the reads and writes of a Register or a KeyValue, not "
            f"to {what}; check 'sequential' instead"
        )


def _check(
    events: Events, object: SequentialObject, contract: ConsistencyModel, limits: Limits
) -> Finding:
    order = witness_within(events, object, limits, _TRIES_A_CALL * len(events.clients))
    if not contract.guarantees:
        return check_sequential(events, object, limits) if order is None else Finding(True, order)
    if order is None:
        return check_sessions(ReadSources(events, object, limits), contract.guarantees)
    return Finding(True, [at for at in order if not isinstance(events.operations[at], Read | Get)])


def _lines(
    events: Events, contract: ConsistencyModel, found: Finding, limits: Limits
) -> Iterator[str]:
    if found.holds is None:
        got = f"the longest order found has {len(found.order)} of {len(events.clients)} calls"
        hint = "the check is fastest if no value is written twice"
        yield f"unknown: {limits.over()}; {got if found.order else hint}"
    elif found.holds:
        count = overlapping(events)
        unordered = f", leaving overlapping calls of one client unordered: {count:,}"
        yield contract.verdict(True) + (unordered if count else "")
    else:
        yield f"{contract.verdict(False)}:"
        named = {row for reason in found.reasons for row in reason.rows}
        if not named and len(found.calls) > _SHOWN:
            yield "  ..."
        yield from (f"  {call_text(events, row)}" for row in sorted(named) or found.calls[-_SHOWN:])
        yield from (reason.said(partial(call_name, events)) for reason in found.reasons)


@explained
def consistent(
    scenario: Any,
    object: SequentialObject,
    contract: str = "sequential",
    name: str = "",
    **arguments: Any,
) -> Property:
    """Return the property that the clients' history satisfies a weaker consistency model.

    A search checks it in every state, and a simulation at the end of each run::

        own_writes_are_seen = consistent(two_replicas, Register(), "read your writes")

    Args:
        scenario: The function that returns the initial state.
        object: The sequential specification (model).
        contract: The consistency model, as for `consistency`.
        name: The name of the property. By default it is derived from `contract`.
        **arguments: Arguments for `scenario`.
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
    holds.__doc__ = f"Every history satisfies {promised.name}."
    holds.__module__ = getattr(scenario, "__module__", "")
    READS_CALLS.put(holds, ReadsCalls(operations_of(object), kind_of(object), object))
    return Property(Sort.CONSISTENT, scenario_of(scenario, arguments), holds)
