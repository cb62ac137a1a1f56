"""The hints of the built-in objects are exact: they prune all that they can, and nothing else."""

from itertools import combinations, permutations, product

import pytest

from happysim import Append, Cas, CasRegister, Delete, Get, KeyValue, Put, Read, Register, Write
from happysim.spec.queue_and_lock import Dequeue, Enqueue, Queue


def results_after(model, state, operation, others):
    """Return the results of `operation` after each sequence of some of the `others`."""
    results = set()
    for size in range(len(others) + 1):
        for sequence in permutations(others, size):
            reached = state
            for other in sequence:
                reached, _ = model.apply(reached, other)
            results.add(model.apply(reached, operation)[1])
    return results


@pytest.mark.parametrize(
    ("model", "states", "operation", "results", "changes"),
    [
        (Register(0), [0, 1], Read(), [0, 1, 2, 3], [Write(1), Write(2), Read()]),
        (CasRegister(0), [0], Cas(1, 2), [True], [Write(1), Write(2), Cas(0, 1)]),
        (
            KeyValue(""),
            [(), (("x", "a"),), (("y", "b"),)],
            Get("x"),
            ["", "a", "b"],
            [Put("x", "b"), Delete("x"), Get("x")],
        ),
        (
            Queue(),
            [(), (1,), (1, 2)],
            Dequeue(),
            [None, 1, 2, 3],
            [Enqueue(3), Dequeue(), Dequeue()],
        ),
    ],
    ids=["register", "compare and swap", "map", "queue"],
)
def test_a_result_is_unreachable_if_no_sequence_gives_it(
    model, states, operation, results, changes
):
    for state, result, size in product(states, results, range(4)):
        for others in combinations(changes, size):
            expected = result not in results_after(model, state, operation, others)
            assert model.unreachable(state, operation, result, others) is expected, (
                state,
                result,
                others,
            )


@pytest.mark.parametrize(("result", "is_unreachable"), [("ab", False), ("cb", False), ("b", True)])
def test_appends_only_extend_the_current_value_or_a_written_one(result, is_unreachable):
    others = [Append("x", "b"), Put("x", "c")]
    assert KeyValue("").unreachable((("x", "a"),), Get("x"), result, others) is is_unreachable
