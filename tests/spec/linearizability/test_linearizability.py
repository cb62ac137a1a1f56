"""The checker agrees with brute force and with recorded histories, and explains violations."""

from __future__ import annotations

import json
from collections.abc import Sequence
from itertools import chain, combinations, permutations
from typing import Any

import pytest

from benchmarks.models.histories import RECORDED
from happysim.content.freeze import freeze
from happysim.histories.check.models import model_of
from happysim.histories.files import read_history
from happysim.spec.linearizability import Outcome, linearize
from happysim.spec.objects import (
    Append,
    Cas,
    CasRegister,
    Get,
    KeyValue,
    ObjectError,
    Put,
    Read,
    Register,
    SequentialObject,
    Write,
)
from happysim.worlds.client_history.history import Call, History, HistoryError
from properties.support.sizes import sized
from tests.support.histories import KINDS, Bare, compare


def is_prefix(history: History, object: SequentialObject, order: Sequence[Call]) -> bool:
    """Return whether `order` can start a linearization, straight from the definition."""
    state, taken = object.initial, dict.fromkeys(dict(history.lanes), 0)
    for call in order:
        index = taken[call.client]
        if history.of(call.client)[index : index + 1] != (call,):
            return False
        if any(taken[other] <= last for other, last in call.after):
            return False
        state, result = object.apply(state, call.operation)
        if call.done and freeze(result) != freeze(call.result):
            return False
        taken[call.client] += 1
    return True


def is_witness(history: History, object: SequentialObject, order: Sequence[Call]) -> bool:
    return completed(order) == len(history.completed) and is_prefix(history, object, order)


def brute_force(history: History, object: SequentialObject) -> bool:
    """Return whether any permutation of the completed calls and some open ones is a witness."""
    opened = [call for call in history.calls if not call.done]
    chosen = chain.from_iterable(combinations(opened, n) for n in range(len(opened) + 1))
    orders = chain.from_iterable(permutations((*history.completed, *some)) for some in chosen)
    return any(is_witness(history, object, order) for order in orders)


def completed(order: Sequence[Call]) -> int:
    return sum(call.done for call in order)


def record(*events: tuple[str, Any]) -> History:
    """Build a history from `events`, in which each client alternates operations and results."""
    history = History()
    for client, value in events:
        step = history.complete if client in history.open else history.invoke
        history = step(client, value)
    return history


def case(title: str, outcome: Outcome, object: SequentialObject, *events: tuple[str, Any]) -> Any:
    return pytest.param(outcome, object, record(*events), id=title)


class Queue(SequentialObject):
    """Defined as a user would: operations are ("put", value) and ("take",)."""

    initial = ()

    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        if operation[0] == "put":
            return (*state, operation[1]), None
        return state[1:], state[0] if state else None


YES, NO = Outcome.LINEARIZABLE, Outcome.NOT_LINEARIZABLE
A, B, C, D = "abcd"
WROTE_1 = ((A, Write(1)), (A, None))
TEXTBOOK = [
    case("nothing happened", YES, Register()),
    case("a read of the last write", YES, Register(), *WROTE_1, (B, Read()), (B, 1)),
    case("a read of what was never written", NO, Register(), *WROTE_1, (B, Read()), (B, 2)),
    case("a stale read", NO, Register(), *WROTE_1, (B, Read()), (B, None)),
    case("a stale read of its own write", NO, Register(), *WROTE_1, (A, Read()), (A, None)),
    case("an answer of another type", NO, Register(), *WROTE_1, (B, Read()), (B, True)),
    case(
        "an answer of another type inside",
        NO,
        Register(),
        *((A, Write((1,))), (A, None), (B, Read()), (B, (1.0,))),
    ),
    case(
        "a read while a write is on its way sees the old value",
        YES,
        Register(0),
        *((A, Write(1)), (B, Read()), (B, 0), (A, None)),
    ),
    case(
        "a read while a write is on its way sees the new value",
        YES,
        Register(0),
        *((A, Write(1)), (B, Read()), (B, 1), (A, None)),
    ),
    case(
        "new, then old: the inversion that regular registers allow",
        NO,
        Register(0),
        *((A, Write(1)), (B, Read()), (B, 1), (C, Read()), (C, 0), (A, None)),
    ),
    case(
        "new and old by reads that overlap",
        YES,
        Register(0),
        *((A, Write(1)), (B, Read()), (C, Read()), (B, 1), (C, 0), (A, None)),
    ),
    case(
        "each of two writers reads the other's value: sequentially consistent at most",
        NO,
        Register(),
        *((A, Write(1)), (B, Write(2)), (A, None), (B, None)),
        *((A, Read()), (A, 2), (B, Read()), (B, 1)),
    ),
    case("an open write takes effect", YES, Register(0), (A, Write(1)), (B, Read()), (B, 1)),
    case("an open write takes none", YES, Register(0), (A, Write(1)), (B, Read()), (B, 0)),
    case(
        "an open write takes effect long after its invocation",
        YES,
        Register(0),
        *((A, Write(1)), (B, Read()), (B, 0), (B, Write(2)), (B, None), (B, Read()), (B, 1)),
    ),
    case(
        "an open write takes effect before its invocation",
        NO,
        Register(0),
        *((B, Read()), (B, 1), (A, Write(1))),
    ),
    case(
        "an open write takes effect twice",
        NO,
        Register(0),
        *((A, Write(1)), (B, Read()), (B, 1), (B, Write(2)), (B, None), (B, Read()), (B, 1)),
    ),
    case(
        "two open writes of one value take effect one after the other",
        YES,
        Register(0),
        *((A, Write(1)), (C, Write(1))),
        *((B, Read()), (B, 1), (B, Write(2)), (B, None), (B, Read()), (B, 1)),
    ),
    case(
        "the result of an open call is anything",
        YES,
        CasRegister(0),
        *((A, Cas(5, 6)), (B, Cas(0, 1)), (C, Read()), (C, 1)),
    ),
    case(
        "two compare-and-sets both win from one value",
        NO,
        CasRegister(0),
        *((A, Cas(0, 1)), (B, Cas(0, 2)), (A, True), (B, True)),
    ),
    case(
        "a compare-and-set fails where the value was never another",
        NO,
        CasRegister(0),
        *((A, Cas(0, 1)), (A, False)),
    ),
    case(
        "a compare-and-set fails since an open write came first",
        YES,
        CasRegister(0),
        *((B, Write(5)), (A, Cas(0, 1)), (A, False)),
    ),
    case(
        "keys are independent: each right, in orders that differ",
        YES,
        KeyValue(""),
        *((A, Append("x", "1")), (B, Append("y", "2")), (A, None), (B, None)),
        *((A, Get("y")), (A, "2"), (B, Get("x")), (B, "1")),
    ),
    case(
        "one key of two is stale",
        NO,
        KeyValue(""),
        *((A, Append("x", "1")), (B, Append("y", "2")), (A, None), (B, None)),
        *((A, Get("y")), (A, "2"), (B, Get("x")), (B, "")),
    ),
    case(
        "a queue is first in, first out",
        YES,
        Queue(),
        *((A, ("put", 1)), (B, ("put", 2)), (A, None), (B, None)),
        *((C, ("take",)), (D, ("take",)), (C, 2), (D, 1)),
    ),
    case(
        "a queue gives one element twice",
        NO,
        Queue(),
        *((A, ("put", 1)), (A, None), (B, ("take",)), (C, ("take",)), (B, 1), (C, 1)),
    ),
]


@pytest.mark.parametrize(("outcome", "object", "history"), TEXTBOOK)
def test_textbook_histories(outcome: Outcome, object: SequentialObject, history: History) -> None:
    found = linearize(history, object)

    assert found.outcome is outcome
    assert (found.holds, found.broken, found.unknown) == (outcome is YES, outcome is NO, False)
    assert brute_force(history, object) is (outcome is YES)
    if outcome is YES:
        assert is_witness(history, object, found.order)


# --- brute force ---


@pytest.mark.slow
def test_random_histories_have_the_verdict_of_all_their_orders() -> None:
    found = compare(seed=1, count=sized(600, 2_000))

    assert min(found.values()) > sized(150, 500)


# --- histories recorded from real systems ---


def recorded() -> list[Any]:
    """Return each file with its known verdict, except those that hold transactions."""
    if RECORDED is None:
        reason = "there is no folder shared/data/histories beside this project"
        return [pytest.param("", True, marks=pytest.mark.skip(reason=reason), id="absent")]
    found = json.loads((RECORDED / "expected.json").read_text())
    more = json.loads((RECORDED / "knossos/expected.json").read_text())["expected"]
    found |= {f"knossos/{name}": verdict for name, verdict in more.items()}
    return [(name, verdict) for name, verdict in found.items() if "multi-register" not in name]


@pytest.mark.parametrize(("name", "linearizable"), [*recorded()][:: sized(6, 1)])
def test_recorded_histories_have_their_known_outcomes(name: str, linearizable: bool) -> None:
    assert RECORDED is not None
    file = read_history(RECORDED / name)
    object = model_of(None, file)

    # The bound is a tenth or less of what the search needs without the object's hints.
    found = linearize(file.history, object, budget=10_000)

    assert found.outcome is (YES if linearizable else NO)
    assert not linearizable or is_witness(file.history, object, found.order)


# --- budget, turns, size ---


def hard_key(key: str, writers: int) -> list[tuple[str, Any]]:
    """Overlapping puts of different values, then reads of two: refuted by trying every subset."""
    clients = [f"{key}{number:02}" for number in range(writers)]
    return [
        *((client, Put(key, client)) for client in clients),
        *((client, None) for client in clients),
        *((key, Get(key)), (key, clients[0]), (key, Get(key)), (key, clients[1])),
    ]


def test_a_budget_that_runs_out_leaves_the_outcome_unknown() -> None:
    history = record(*hard_key("x", 12))

    assert linearize(history, KeyValue()).outcome is NO
    for budget in (0, 1, 100):
        found = linearize(history, KeyValue(), budget)
        assert (found.outcome, found.configurations) == (Outcome.UNKNOWN, budget)
        assert f"budget of {budget} configurations" in found.explanation


@pytest.mark.parametrize("easy", ["a", "z"])
def test_a_part_that_is_soon_refuted_ends_the_search_of_the_others(easy: str) -> None:
    hard, refuted = [*hard_key("m", 30), *hard_key("n", 30)], hard_key(easy, 6)

    for events in ([*refuted, *hard], [*hard, *refuted]):
        found = linearize(record(*events), KeyValue(), budget=3_000)
        assert found.outcome is NO
        assert f"on key '{easy}'" in found.explanation


def test_a_long_history_needs_no_deep_stack() -> None:
    history = record(*[event for n in range(3_000) for event in ((A, Write(n)), (A, None))])

    assert len(linearize(history, Register()).order) == 3_000


def test_overlapping_calls_that_are_alike_are_not_tried_in_every_order() -> None:
    writers = [(f"w{n:02}", Write(n % 2)) for n in range(20)]
    returns = [(client, None) for client, _ in writers]
    history = record(*writers, *returns, (A, Read()), (A, 0), (A, Read()), (A, 1))

    # 11 counts of zeros x 11 of ones x the last written, two ways out of each. Without the rule,
    # every subset of the 20: a million.
    assert linearize(history, Bare(KINDS["cas"]), budget=11 * 11 * 2 * 2).outcome is NO


def test_open_calls_that_are_alike_are_not_tried_in_every_order() -> None:
    opened = [(f"open{n:02}", Write(n % 4)) for n in range(40)]
    late = [(f"z{n}", Write(n)) for n in range(4)]
    reads = [event for n in (1, 0, 3, 2) for event in ((A, Read()), (A, n))]
    ended = [(client, None) for client, _ in late]
    found = linearize(record(*opened, *late, *reads, *ended, (A, Read()), (A, 9)), CasRegister(0))

    # Without the preference for a completed call over the open ones like it: 9,824.
    assert found.outcome is NO
    assert found.configurations < 500


# --- explanations ---


def test_a_violation_shows_the_longest_order_and_why_no_call_can_follow() -> None:
    history = record(
        *((A, Write(1)), (A, None), (D, Write(3)), (B, Write(2)), (C, Read()), (C, 2)),
        *((A, Read()), (A, 1), (B, None), (B, Read()), (B, 2)),
    )
    found = linearize(history, Register(0))

    assert [str(call) for call in found.order] == [
        "Write(value=1) -> None",
        "Write(value=2) -> None",
        "Read() -> 2",
    ]
    assert found.explanation == (
        "not linearizable: no order of the 5 completed calls gives their results; "
        "the longest found has 3:\n"
        "  a[0] Write(value=1) -> None\n"
        "  b[0] Write(value=2) -> None\n"
        "  c[0] Read() -> 2\n"
        "The state is then 2. Real-time order allows these calls next:\n"
        "  a[1] Read() -> 1: expected 2, got 1; no concurrent call explains this\n"
        "  d[0] Write(value=3) (indeterminate), which may take effect here but does not enable "
        "another call\n"
        "The remaining calls (1) were invoked after one of these had returned."
    )


def test_a_linearization_is_not_a_bool() -> None:
    with pytest.raises(TypeError, match=r"use `.holds`"):
        bool(linearize(History(), Register()))


class NoStart(SequentialObject):
    def apply(self, state: Any, operation: Any) -> tuple[Any, Any]:
        return state, None


class Forgetful(Queue):
    """A queue model that wrongly declares a take read-only."""

    def observes(self, operation: Any, result: Any) -> bool:
        return True


class Silent(Queue):
    def apply(self, state: Any, operation: Any) -> Any:
        return state


class HalfKeyed(Queue):
    def key(self, operation: Any) -> Any:
        return operation[1] if operation[0] == "put" else None


@pytest.mark.parametrize(
    ("object", "message"),
    [
        (NoStart(), r"NoStart has no initial state; set its class attribute `initial`"),
        (Forgetful(), r"Forgetful.observes\(\) is true for \('put', 1\) -> None, but that changes"),
        (Queue, r"Queue is a class; give an instance, Queue\(\)"),
        ("queue", r"str is not a sequential specification; give one such as Register\(\)"),
        (Silent(), r"Silent.apply\(\) returned \(\) for \('put', 1\); return the next state and"),
        (HalfKeyed(), r"HalfKeyed.key\(\) gives None for \('take',\) but a key for other"),
    ],
)
def test_an_invalid_model_is_an_error(object, message) -> None:
    history = record((A, ("put", 1)), (A, None), (A, ("take",)), (A, 1))

    with pytest.raises(ObjectError, match=message):
        linearize(history, object)


def test_a_state_machine_that_was_written_to_be_replicated_is_an_object_too() -> None:
    class Total:
        initial = 0

        def apply(self, state: int, command: int) -> tuple[int, int]:
            return state + command, state + command

    asked = (A, 1), (B, 2), (B, 3)
    assert linearize(record(*asked, (A, 1)), Total()).outcome is YES
    assert linearize(record(*asked, (A, 2)), Total()).outcome is NO


def test_a_non_history_is_an_error_with_advice() -> None:
    with pytest.raises(HistoryError, match=r"a list is not a History; .*History.timed\("):
        linearize([(A, Read(), 1, 2, None)], Register())  # type: ignore[arg-type]


def test_a_negative_budget_is_an_error() -> None:
    with pytest.raises(ValueError, match="a budget is a number of configurations, not -1"):
        linearize(History(), Register(), budget=-1)
