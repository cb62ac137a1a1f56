"""The incremental checker agrees with the checker of whole histories."""

from __future__ import annotations

import random
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from happysim.content.freeze import freeze
from happysim.spec.linearizability import Outcome, linearize
from happysim.spec.linearizability.frontier import Frontiers
from happysim.spec.objects import Cas, CasRegister, Get, KeyValue, Put, Read, Register, Write
from happysim.spec.queue_and_lock import Acquire, Dequeue, Enqueue, Lock, Queue
from happysim.worlds.client_history.history import History
from happysim.worlds.client_history.history_table import HistoryTable
from happysim.worlds.tables.rows import Numbering
from properties.support.sizes import sized
from tests.support.tables import slow_case

_value = st.sampled_from([0, 1, True])
_registers = st.builds(Read) | st.builds(Write, _value)
_maps = st.builds(Get, st.sampled_from("xy")) | st.builds(Put, st.sampled_from("xy"), _value)
OBJECTS = [
    pytest.param(Register(0), _registers, id="Register"),
    slow_case(CasRegister(0), _registers | st.builds(Cas, _value, _value), id="CasRegister"),
    slow_case(KeyValue(0), _maps, id="KeyValue"),
]


def is_linearizable(history: History, object: Any) -> bool:
    return linearize(history, object).outcome is Outcome.LINEARIZABLE


@pytest.mark.parametrize(("object", "operations"), OBJECTS)
@settings(max_examples=sized(20, 60))
@given(data=st.data())
def test_every_prefix_gets_the_same_verdict_as_from_the_checker(object, operations, data) -> None:
    frontiers, history = Frontiers(object), History()
    # The same history as a search builds it, with a link to its predecessor.
    batches = Numbering()
    as_searched, table, number = Frontiers(object), HistoryTable(batches), 0
    for client in data.draw(st.lists(st.sampled_from("abc"), max_size=12)):
        if client not in history.open:
            history = history.invoke(client, data.draw(operations))
            event = "invoke", client, freeze(history.of(client)[-1].operation)
        elif data.draw(st.integers(0, 7)) == 0:
            history = history.abandon(client)
            event = "abandon", client, None
        else:
            # Mostly an answer that can be right, so that histories stay linearizable for a while.
            given_back = data.draw(st.permutations([None, 0, 1, True, False]))
            made = [history.complete(client, result) for result in given_back]
            right = [each for each in made if is_linearizable(each, object)]
            history = right[0] if right and data.draw(st.integers(0, 5)) else made[0]
            event = "complete", client, freeze(history.of(client)[-1].result)
        before = table.values[number], client if event[0] == "complete" else ""
        number = table.after(number, batches.number((event,)))
        grown = table.values[number]
        assert grown == history
        assert grown.before == (None if event[0] == "abandon" else before)
        assert frontiers.fit(history) is is_linearizable(history, object)
        assert as_searched.fit(grown) is frontiers.fit(history)
    assert Frontiers(object).fit(history) is is_linearizable(history, object)


def test_a_history_that_is_too_long_is_left_to_the_checker() -> None:
    history = History()
    for value in range(40):
        history = history.invoke("a", Write(value)).complete("a", None)

    assert not Frontiers(Register(0)).fit(history)
    assert is_linearizable(history, Register(0))


def test_a_frontier_that_is_too_wide_is_left_to_the_checker() -> None:
    history = History()
    for number in range(8):
        history = history.invoke(f"w{number}", Write(number))
    history = history.invoke("r", Read()).complete("r", 3)

    assert not Frontiers(Register(0)).fit(history)
    assert is_linearizable(history, Register(0))


def test_histories_that_share_lanes_and_frontiers_stay_distinct_and_get_the_right_verdict() -> None:
    draw, batches, register = random.Random(1), Numbering(), Register(0)
    table, frontiers = HistoryTable(batches), Frontiers(register)
    numbers, verdicts = {History(): 0}, []
    for _ in range(sized(100, 400)):
        history, number = History(), 0
        for client in draw.choices("abc", k=10):
            if draw.random() < 0.1:
                what, value, history = "abandon", None, history.abandon(client)
            elif client in history.open:
                value = draw.randrange(2) if history.of(client)[-1].operation == Read() else None
                what, history = "complete", history.complete(client, value)
            else:
                value = draw.choice([Read(), Write(0), Write(1)])
                what, history = "invoke", history.invoke(client, value)
            if draw.random() < 0.1:
                table.number(history)  # as a search with symmetry reduction does for some
            number = table.after(number, batches.number(((what, client, freeze(value)),)))
            assert table.values[number] == history
            assert number == numbers.setdefault(history, len(numbers))
        verdicts.append(is_linearizable(history, register))
        assert frontiers.fit(table.values[number]) is verdicts[-1], history
    assert 1 / 8 < sum(verdicts) / len(verdicts) < 7 / 8


@pytest.mark.parametrize(
    ("model", "first", "second", "result", "wrong"),
    [
        (Queue(), (Enqueue(1, "x"), None), Dequeue("y"), None, 1),
        (Queue(), (Enqueue(1, "x"), None), Dequeue("x"), 1, None),
        (Lock(), (Acquire("x"), True), Acquire("y"), True, False),
        (Lock(), (Acquire("x"), True), Acquire("x"), False, True),
    ],
)
def test_each_key_has_its_own_state(model, first, second, result, wrong) -> None:
    history = History().invoke("c", first[0]).complete("c", first[1]).invoke("c", second)
    assert Frontiers(model).fit(history.complete("c", result))
    assert not Frontiers(model).fit(history.complete("c", wrong))


def test_operations_with_and_without_a_key_are_left_to_the_checker() -> None:
    history = History().invoke("c", Acquire("x")).complete("c", True).invoke("c", Acquire())
    assert not any(Frontiers(Lock()).fit(history.complete("c", it)) for it in (True, False))
