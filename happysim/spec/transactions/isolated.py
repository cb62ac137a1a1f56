"""`Transact` requests for scenarios, and `isolated`, the property of an isolation level."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from happysim.content.wrong_calls import explained
from happysim.model.client_role import CallAll
from happysim.model.commands import NoResult, Rejected
from happysim.model.waiting.requests import RemoteRequest
from happysim.spec.property import Property, Sort
from happysim.spec.property_marks import READS_CALLS, ReadsCalls
from happysim.spec.remote_operations import unbracketed
from happysim.spec.scenario import scenario_of
from happysim.spec.transactions.isolation import isolation
from happysim.spec.transactions.level import level_of
from happysim.spec.transactions.transaction import ABORTED, COMMITTED, UNKNOWN, Transaction
from happysim.worlds.client_history.events import HistoryError
from happysim.worlds.client_history.history import History, Span
from happysim.worlds.world import World


@dataclass(frozen=True)
class Transact:
    """A request to run `operations` as one atomic transaction.

    The response is a tuple of the same operations, with the result filled into each read, or
    `Aborted()`.

    Attributes:
        operations: `("r", key, None)`, `("append", key, value)` and `("w", key, value)`, as in
            `Transaction`.
    """

    operations: tuple[tuple[str, Any, Any], ...]


@dataclass(frozen=True)
class Aborted:
    """The response to a `Transact` that was aborted and had no effect."""


def transactions_of(history: History) -> list[Transaction]:
    """Return the `Transact` calls of `history`. Raises `HistoryError` if it has only others.

    The call of a remote method `transact(operations)` counts as one too.
    """
    spans = history.spans()
    found = [_transaction(span) for span in spans if _is_transaction(span.call.operation)]
    if spans and not found:
        raise HistoryError(
            f"{spans[0].call.operation!r:.60} is not a transaction; let clients call Transact("
            '(("r", "x", None), ("append", "x", 1))), or say how to find the transactions: '
            "isolated(..., transactions=function)"
        )
    return found


def _is_transaction(operation: Any) -> bool:
    if type(operation) is CallAll and operation.request.lower() == "transact":
        raise unbracketed(operation)
    if isinstance(operation, RemoteRequest):
        return type(operation).__name__ == "transact" and len(vars(operation)) == 1
    return isinstance(operation, Transact)


def _transaction(span: Span) -> Transaction:
    call = span.call
    if isinstance(call.operation, Transact):
        operations = call.operation.operations
    else:
        (operations,) = vars(call.operation).values()
    status = COMMITTED if call.done else UNKNOWN
    if isinstance(call.result, NoResult):
        status = UNKNOWN
    elif isinstance(call.result, Aborted | Rejected):
        status = ABORTED
    elif call.done:
        asked = [(kind, key) for kind, key, *_ in operations]
        operations = call.result
        if not isinstance(operations, tuple) or [each[:2] for each in operations] != asked:
            raise HistoryError(
                f"{span} was not answered with its operations; respond with all of "
                "them, with the result in each read, or with Aborted()"
            )
    return Transaction(call.client, operations, span.invoked, span.returned, status)


@explained
def isolated(
    scenario: Any,
    level: str = "serializable",
    name: str = "",
    *,
    transactions: Callable[[World], Iterable[Transaction]] | None = None,
    **arguments: Any,
) -> Property:
    """Return the property that the clients' transactions satisfy an isolation level in every state.

    For example::

        transfers_are_isolated = isolated(two_transfers, "snapshot isolation")

    Args:
        scenario: The function that returns the initial state.
        level: An isolation level that `isolation` can always decide.
        name: The name of the property. By default it is derived from `level`.
        transactions: A function from a state to its transactions, for protocols in which one
            transaction is several calls. By default each call of `Transact` is one.
        **arguments: Arguments for `scenario`.
    """
    promised = level_of(level).name

    def holds(world: World) -> bool | str:
        given = transactions_of(world.history) if transactions is None else transactions(world)
        found = isolation(given, promised, budget=None)
        return True if found.holds else found.explanation

    holds.__name__ = name or f"isolated_{promised.replace(' ', '_')}"
    holds.__doc__ = f"Transactions are isolated: {promised}."
    holds.__module__ = getattr(scenario, "__module__", "")
    if transactions is None:
        READS_CALLS.put(holds, ReadsCalls({"transact": Transact}))
    return Property(Sort.ISOLATED, scenario_of(scenario, arguments), holds)
