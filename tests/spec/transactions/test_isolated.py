"""The transactions of a world's clients are extracted from its history, and checked."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    Aborted,
    History,
    HistoryError,
    Host,
    Node,
    Read,
    Script,
    Transact,
    Transaction,
    World,
    call,
    check,
    isolated,
    on,
    simulated,
)
from happysim.spec.transactions.isolated import transactions_of

ASKED = Transact((("r", "x", None), ("append", "x", 1)))
DONE = (("r", "x", ()), ("append", "x", 1))


def history(result: Any) -> History:
    return History().invoke("a", ASKED).complete("a", result).invoke("b", ASKED)


def test_a_transaction_has_its_answer_and_its_place() -> None:
    first, second = transactions_of(history(DONE))
    assert first == Transaction("a", DONE, 0, 1, "committed")
    assert second == Transaction("b", ASKED.operations, 2, None, "unknown")
    assert transactions_of(history(Aborted()))[0].status == "aborted"


@pytest.mark.parametrize("result", [None, DONE[:1], (("r", "y", ()), ("append", "x", 1))])
def test_an_invalid_response_is_rejected(result: Any) -> None:
    with pytest.raises(
        HistoryError, match="respond with all of them, with the result in each read"
    ):
        transactions_of(history(result))


def test_a_history_without_transactions_is_rejected() -> None:
    with pytest.raises(HistoryError, match=r"let clients call Transact\(\("):
        transactions_of(History().invoke("a", Read()))


class Store(Node):
    """Runs each transaction atomically. If it `forgets`, each client has its own list."""

    forgets: bool = False
    values: dict[str, tuple[int, ...]] = {}

    @on(Transact)
    def transact(self, host: Host, sender: str, request: Transact) -> None:
        done = []
        for kind, key, value in request.operations:
            at = f"{key} of {sender}" if self.forgets else key
            if kind == "append":
                self.values[at] = (*self.values.get(at, ()), value)
            done.append((kind, key, self.values.get(at, ()) if kind == "r" else value))
        host.respond(tuple(done))


def adding(value: int) -> Any:
    yield call("store", Transact((("r", "x", None), ("append", "x", value))))


def two_clients(forgets: bool = False) -> World:
    store = Store("store", forgets=forgets)
    return World.of(store, Script("a", adding, 1), Script("b", adding, 2))


def test_a_search_checks_the_transactions_of_scripts() -> None:
    assert check(isolated(two_clients, "strict")).holds
    verdict = check(isolated(two_clients, "snapshot", forgets=True))
    assert "not snapshot isolation: lost update (G-single)" in str(verdict)
    in_time = check(verdict.of, by=simulated(seed=1, runs=1, until=5))
    assert "lost update (G-single)" in str(in_time)


def test_transactions_may_be_found_elsewhere_in_a_world() -> None:
    def told(world: World) -> list[Transaction]:
        lists = world["store"].values
        return [Transaction("store", [("r", key, found)]) for key, found in lists.items()]

    verdict = check(isolated(two_clients, transactions=told))
    assert "garbage read" in str(verdict)
