"""A stub behaves as its container does, on random uses."""

from __future__ import annotations

import operator
from copy import copy
from random import Random

import pytest

from happysim.content.value_table import ValueTable, value_table
from happysim.step.element_stub import DICT, SET, Stub


def new_table():
    values = value_table(trusts_frozen=True)
    if isinstance(values, ValueTable):
        pytest.skip("stubs need the native table")
    return values


def in_place(operation):
    def keeps_its_identity(held, key):
        result = operation(held, {key, 3})
        return result is held or result is real(held)

    return keeps_its_identity


def combined(operation, kind):
    return lambda held, key: real(operation(held, kind([key, 3])))


def real(held):
    return held.thawed() if isinstance(held, Stub) else held


def put(held, key):
    held[key] = 7 + key


def length(held, key):
    return len(held)


OF_SETS = [
    operator.contains,
    length,
    lambda held, key: held.issuperset({key, 1}),
    lambda held, key: held.issuperset([key, 1]),
    combined(operator.or_, set),
    combined(operator.sub, frozenset),
    combined(operator.or_, list),
]
EDITS_OF_SETS = [
    lambda held, key: held.add(key),
    lambda held, key: held.discard(key),
    lambda held, key: held.remove(key),
    in_place(operator.ior),
    in_place(operator.isub),
]
OF_DICTS = [operator.contains, operator.getitem, operator.delitem, put, length]
CASES = [
    ({0: 5, 2: 6, 1: None}, [*OF_DICTS, lambda held, key: held.get(key, "none")]),
    ([5, 6], [operator.getitem, put, length, lambda held, key: held.append(key)]),
    ((5, 6), [operator.getitem, length]),
    ({0, 1}, OF_SETS + EDITS_OF_SETS),
    (frozenset({0, 1}), OF_SETS),
]


def outcome(use, held, key):
    try:
        return use(held, key)
    except (LookupError, TypeError) as error:
        return type(error)


@pytest.mark.parametrize(("first", "uses"), CASES, ids=[type(case[0]).__name__ for case in CASES])
def test_a_stub_gives_the_results_and_the_content_of_its_container(first, uses):
    values, draw, were_thawed = new_table(), Random(1), set()
    number = values.number(first)
    for _ in range(250):
        reads = {}
        stub, plain = Stub(values, reads, 0, number), copy(first)
        for _ in range(draw.randrange(1, 5)):
            use, key = draw.choice(uses), draw.choice((-3, -2, -1, 0, 0, 1, 1, 1, 2, 2))
            assert outcome(use, stub, key) == outcome(use, plain, key)
        were_thawed.add(0 in reads)
        assert stub.thawed() == plain
        assert not isinstance(plain, dict) or list(stub.thawed()) == list(plain)
        assert stub.edits() == [(0, plain, number)]
        assert reads[0] == number
    assert were_thawed == {False, True}


def test_uses_of_single_elements_do_not_read_the_whole_column():
    values, reads = new_table(), {}
    stub = Stub(values, reads, 0, values.number({"a": 1, "b": 2, "c": 3}))
    assert stub.loaded(DICT) is stub
    assert len(stub) == 3
    stub["a"] += 10
    del stub["b"]
    stub["d"] = 4
    assert ("b" in stub, "c" in stub, stub.get("e")) == (False, True, None)
    assert [edit[1:] for edit in stub.edits()] == [(11, values.number(1)), (None, None), (4, None)]
    assert 0 not in reads
    assert stub.loaded(SET) == {"a": 11, "c": 3, "d": 4}
    assert stub.loaded(DICT) is stub.thawed()
