"""`linearize` checks the commands inside requests, with their retries and rejections."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    Append,
    ClientRequest,
    ClusterClient,
    Get,
    History,
    KeyValue,
    NotLeader,
    Put,
    RaftNode,
    Read,
    ReadRequest,
    Register,
    Script,
    World,
    consistency,
    linearizable,
    linearize,
    simulate,
)
from happysim.content.prng import Random
from happysim.model.commands import InvalidRequest, Rejected
from happysim.spec.objects import Delete, UnknownOperation

NO = Rejected("Error", "in other words than the model's")
TEXT = KeyValue(default="")
ADD = ClientRequest(Append("k", "x"), 1)


def get(start: int, result: Any) -> tuple[Any, ...]:
    return "reader", ReadRequest(Get("k")), start, start + 1, result


@pytest.mark.parametrize(
    ("calls", "holds"),
    [
        ([("c", ADD, 0, None, None), ("c", ADD, 2, 3, None), get(4, "x")], True),
        ([("c", ADD, 0, None, None), ("c", ADD, 2, 3, None), get(4, "xx")], False),
        ([("c", ADD, 0, None, None), get(1, "x"), ("c", ADD, 3, 4, None)], True),
        ([("c", ADD, 0, 1, NotLeader(None)), ("c", ADD, 2, 3, None), get(4, "")], False),
        ([("c", ADD, 0, 1, NotLeader(None)), get(2, "")], True),
        ([("c", ADD, 0, 1, None), ("c", ADD, 2, 3, "another result")], False),
        ([("c", ADD, 0, 1, None), ("d", ADD, 2, 3, None), get(4, "xx")], True),
        ([("c", ClientRequest(Read()), 0, 1, NO), get(2, "")], True),
        ([("c", ClientRequest(Append("k", 1)), 0, None, None), get(2, "")], True),
        ([("c", ADD, 0, 1, NO)], False),
        ([("c", ReadRequest(Put("k", "v")), 0, 1, InvalidRequest("", "")), get(2, "")], True),
        ([("c", ReadRequest(Put("k", "v")), 0, 1, InvalidRequest("", "")), get(2, "v")], False),
        ([("c", Put("k", 1), 0, 1, None), ("c", Append("k", "x"), 2, 3, NO), get(4, 1)], True),
        ([("c", Put("k", 1), 0, 1, None), ("c", ADD, 2, 3, None)], False),
        ([("d", Put("k", 1), 0, 5, None), ("c", ADD, 2, 3, None), get(6, 1)], True),
    ],
)
def test_the_verdict_is_that_of_the_commands(calls: list[Any], holds: bool) -> None:
    found = linearize(History.timed(calls), TEXT)
    assert (found.holds, found.broken) == (holds, not holds)


@pytest.mark.parametrize("contract", ["sequential", "read your writes"])
def test_a_rejected_write_is_not_a_write_for_weaker_models(contract: str) -> None:
    def holds(result: Any) -> bool:
        writes = [("c", Put("k", "a"), 0, 1, None), ("c", Append("k", 1), 2, 3, NO)]
        history = History.timed([*writes, ("c", ClientRequest(Get("k")), 4, 5, result)])
        return bool(consistency(history, TEXT, contract).holds)

    assert holds("a")
    assert not holds("")


def test_the_wrong_model_is_an_error_and_not_a_verdict() -> None:
    with pytest.raises(UnknownOperation, match="Register does not take Put"):
        linearize(History.timed([("c", ClientRequest(Put("k", 1)), 0, 1, None)]), Register())


def test_a_model_that_was_written_for_requests_still_gets_them() -> None:
    class Serials:
        initial = 0

        def apply(self, state: int, request: Any) -> tuple[int, int]:
            return state, request.serial

    assert linearize(History.timed([("c", ADD, 0, 1, 1)]), Serials()).holds  # type: ignore[arg-type]


def test_the_property_checks_the_history_of_a_cluster_client() -> None:
    def user() -> Any:
        yield from ClusterClient(["n1"]).ask(Put("k", "v"))

    def scenario() -> World:
        return World.of(RaftNode("n1", machine=TEXT), Script("c", user))

    run = simulate(scenario, linearizable(scenario, TEXT), until=1)
    assert not run.broken
    assert run.world.history.of("c")[-1].result is None


def test_a_large_map_agrees_with_a_dict_and_its_state_is_canonical() -> None:
    random, state, expected = Random(1, "keys"), KeyValue.initial, {}
    keys = [*range(60), *map(str, range(60)), *((each,) for each in range(60))]
    for number in range(600):
        key = random.choice(keys)
        assert KeyValue().apply(state, Get(key))[1] == expected.get(key)
        expected[key] = number if random.below(4) else None
        state, _ = KeyValue().apply(
            state, Put(key, number) if expected[key] == number else Delete(key)
        )
    again = KeyValue.initial
    for key in reversed(expected):
        again, _ = KeyValue().apply(again, Put(key, expected[key]))
    assert len(state) > 100
    assert state == again
