"""With `late_effects=False`, a timed-out call takes effect before the next call, or never."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import combinations, permutations
from typing import Any

import pytest

from happysim import (
    CasRegister,
    Host,
    Node,
    Read,
    Register,
    Script,
    World,
    Write,
    call,
    check,
    linearizable,
    linearize,
    on,
)
from happysim.content.prng import Random
from happysim.spec.linearizability.timeouts import Deadlines
from happysim.worlds.client_history.history import History
from properties.support.sizes import sized


def test_a_write_may_come_late_or_not() -> None:
    """The write times out, one read misses it, and a later read sees it."""
    history = History.timed(
        [("a", Write(1), 0, None, None), ("a", Read(), 5, 6, None), ("b", Read(), 7, 8, 1)]
    )
    assert linearize(history, Register()).holds
    strict = linearize(history, Register(), late_effects=False)
    assert strict.broken
    assert "b[0] Read() -> 1: expected None, got 1" in strict.explanation


@pytest.mark.parametrize("seen", [None, 1])
def test_before_the_next_call_or_never(seen: int | None) -> None:
    calls = [("a", Write(1), 0, None, None), ("a", Read(), 5, 6, seen), ("b", Read(), 7, 8, seen)]
    assert linearize(History.timed(calls), Register(), late_effects=False).holds


class Late(Node):
    """Applies a write later, possibly after its client has moved on."""

    value: int = 0
    asked: int = 0

    @on(Write)
    def write(self, host: Host, sender: str, request: Write) -> None:
        self.asked = request.value
        host.set_timer("write")

    @on.timer("write")
    def store(self, host: Host) -> None:
        self.value = self.asked

    @on(Read)
    def read(self, host: Host, sender: str, request: Read) -> None:
        host.respond(self.value)


def writer() -> Iterator[Any]:
    yield call("s", Write(1), timeout=1.0)
    yield call("s", Read())
    yield call("s", Read())


def late() -> World:
    return World.of(Late("s"), Script("c", writer))


def test_a_search_finds_a_late_effect() -> None:
    assert check(linearizable(late, Register(0))).holds
    assert check(linearizable(late, Register(0), late_effects=False)).broken


def some_history(random: Random) -> History:
    """Return a history whose clients invoke, return and time out at random, with random results."""
    history, operations = History(), (Read(), Write(1), Write(2))
    for _ in range(4 + random.below(5)):
        client = random.choice(("a", "b", "c"))
        if client not in history.open:
            if len(history.calls) < 5:
                history = history.invoke(client, random.choice(operations))
        elif random.below(3):
            is_read = history.of(client)[-1].operation == Read()
            history = history.complete(client, random.below(3) if is_read else None)
        else:
            history = history.abandon(client)
    return history


def has_order(history: History) -> bool:
    """Check `history` by trying all orders of all subsets that hold every completed call."""
    ends, spans = Deadlines(history), history.spans()
    later = [
        {
            j
            for j, other in enumerate(spans)
            if (span.returned is not None and span.returned < other.invoked)
            or (not span.call.done and j in ends.too_late(span, spans))
        }
        for span in spans
    ]
    done = [i for i, span in enumerate(spans) if span.call.done]
    opened = [i for i, span in enumerate(spans) if not span.call.done]
    for count in range(len(opened) + 1):
        for used in combinations(opened, count):
            for order in permutations([*done, *used]):
                if _fits(order, spans, later):
                    return True
    return False


def _fits(order: tuple[int, ...], spans: Any, later: list[set[int]]) -> bool:
    state: Any = 0
    for at, i in enumerate(order):
        if any(i in later[j] for j in order[at + 1 :]):
            return False
        state, result = CasRegister().apply(state, spans[i].call.operation)
        if spans[i].call.done and result != spans[i].call.result:
            return False
    return True


def test_the_search_finds_an_order_if_one_exists() -> None:
    random = Random(7, "histories")
    found = {True: 0, False: 0}
    for _ in range(sized(300, 1000)):
        history = some_history(random)
        if not Deadlines(history):
            continue
        holds = has_order(history)
        assert linearize(history, CasRegister(0), late_effects=False).holds is holds, str(history)
        found[holds] += 1
    assert min(found.values()) > sized(0, 5)
