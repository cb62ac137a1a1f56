"""Sequential consistency and session guarantees: of recorded calls, and of a scenario."""

from __future__ import annotations

from typing import Any

import pytest

from benchmarks.models.histories import lagging_reads
from happysim import (
    Append,
    Cas,
    CasRegister,
    Get,
    History,
    HistoryError,
    Host,
    KeyValue,
    Node,
    Put,
    Queue,
    Read,
    Register,
    Script,
    World,
    Write,
    call,
    check,
    consistency,
    consistent,
    linearizable,
    linearize,
    message,
    on,
    simulated,
)
from happysim.spec.consistency.models import GUARANTEES
from properties.support.sizes import sized
from tests.spec.consistency.brute_force import compare
from tests.support.tables import slow_case


def calls(text: str, start: int = 0) -> list[Any]:
    """Parse sequential calls from `text`: `a x=1` writes, and `b x?1` reads."""
    made = []
    for at, each in enumerate(text.split(", ")):
        client, (key, how, value) = each.split()
        asked, result = (Put(key, int(value)), None) if how == "=" else (Get(key), int(value))
        made.append((client, asked, start + 2 * at, start + 2 * at + 1, result))
    return made


def checked(text: str, contract: str = "sequential", **limits: Any) -> Any:
    return consistency(History.timed(calls(text)), KeyValue(0), contract, **limits)


BREAKS = {
    "read your writes": "a x=1, a x?0",
    "monotonic reads": "a x=1, b x?1, b x?0",
    "monotonic writes": "a x=1, a x=2, a y=1, b y?1, b x?1",
    "writes follow reads": "a x=1, b x?1, b y=1, c y?1, c x?0",
}
STORE_BUFFER = "a x=1, b y=1, a y?0, b x?0"


def test_brute_force_agrees() -> None:
    found = compare(seed=3, count=140)
    for model in ("sequential, ", "read your writes", "monotonic reads", "several guarantees"):
        assert {holds for kind, holds in found if kind.startswith(model)} == {True, False}


def test_brute_force_agrees_on_many() -> None:
    found = compare(seed=1, count=sized(800, 2_000))
    assert len(found) == 2 * 16
    assert min(found.values()) > sized(1, 5)


@pytest.mark.parametrize("guarantee", GUARANTEES)
def test_each_guarantee_forbids_a_history_that_the_other_three_allow(guarantee: str) -> None:
    text = BREAKS[guarantee]
    assert checked(text, ",".join({*GUARANTEES} - {guarantee})).holds
    assert f"({guarantee})" in checked(text, "session").explanation
    assert checked(text).broken


def test_the_explanation_goes_from_the_read_to_the_write_that_it_misses() -> None:
    assert checked(BREAKS["writes follow reads"], "session").explanation.splitlines()[-4:] == [
        "  c[1] Get(key='x') -> 0",
        "c[1] must see b[1], as c[0] did (monotonic reads).",
        "b[1] depends on a[0], which b[0] saw (writes follow reads).",
        "But c[1] does not show a[0].",
    ]


def test_each_write_of_a_value_is_tried_as_the_one_that_was_read() -> None:
    assert checked("c x=1, a x=1, a x=2, b x?2, b x?1", "session").holds
    found = checked("a x=1, a x=1, a x=2, b x?2, b x?1", "session")
    assert found.explanation.endswith("they lead to a conflict too.")


def test_no_read_misses_an_append_of_nothing() -> None:
    asked = ("b", Put("x", "1"), None), ("a", Append("x", ""), None), ("a", Get("x"), "")
    history = History.timed((who, what, at, at, got) for at, (who, what, got) in enumerate(asked))
    assert consistency(history, KeyValue(""), "session").holds


def test_keys_that_are_sequentially_consistent_each_need_not_be_together() -> None:
    assert checked("a x=1, b x?0").holds
    assert checked(STORE_BUFFER, "session").holds
    assert len(checked(f"c z=1, {STORE_BUFFER}, c z?1").calls) == 4


def test_a_write_that_comes_too_early_is_taken_back_at_once() -> None:
    history = History.timed(lagging_reads(clients=20, keys=8, count=1_000))
    assert consistency(history, KeyValue(0), budget=60_000).holds


@pytest.mark.slow
def test_known_limit_a_long_history_of_few_values_may_stay_unknown() -> None:
    recorded = [
        (client, Put(asked.key, asked.value % 5) if got is None else asked, *times, got and got % 5)
        for client, asked, *times, got in lagging_reads(clients=5, keys=3, count=1_000)
    ]
    for contract in ("sequential", "session"):
        assert consistency(History.timed(recorded), KeyValue(0), contract, budget=20_000).unknown


def test_a_few_wrong_calls_are_found_among_many() -> None:
    recorded = lagging_reads(clients=4, keys=3, count=600)
    assert linearize(History.timed(recorded), KeyValue(0)).broken
    for contract in ("sequential", "session"):
        assert consistency(History.timed(recorded), KeyValue(0), contract).holds
    wrong = calls("c0 x=1, c1 y=1, c0 y?0, c1 x?0", start=10**9)
    found = consistency(History.timed(recorded + wrong), KeyValue(0), budget=50_000)
    assert {each.operation for each in found.calls} == {each[1] for each in wrong}


@pytest.mark.parametrize("contract", ["sequential", "read your writes"])
def test_a_session_continues_after_a_timed_out_call(contract: str) -> None:
    def holds(read: int) -> bool:
        grown = History().invoke("a", Write(1)).complete("a", None).invoke("a", Write(2))
        grown = grown.abandon("a").invoke("a", Read()).complete("a", read)
        timed = [
            ("a", Write(1), 0, 1, None),
            ("a", Write(2), 2, None, None),
            ("a", Read(), 3, 4, read),
        ]
        (same,) = {
            consistency(each, Register(0), contract).holds for each in (grown, History.timed(timed))
        }
        return same

    assert [holds(read) for read in range(3)] == [False, True, True]


def test_clients_whose_names_look_like_lanes_are_not_one() -> None:
    assert checked("rack/1 x=1, rack/2 x?0").holds


def test_the_verdict_counts_a_client_s_unordered_calls() -> None:
    touching = History.timed([("a", Write(1), 0, 1, None), ("a", Read(), 1, 2, 0)])
    assert "one client unordered: 1" in consistency(touching, Register(0), "session").explanation


@pytest.mark.parametrize("contract", ["sequential", "session"])
@pytest.mark.parametrize("limit", [{"budget": 1}, {"seconds": 0}, {"memory_mib": 1}])
def test_a_limit_leaves_it_unknown(contract: str, limit: Any) -> None:
    found = checked(BREAKS["writes follow reads"], contract, **limit)
    assert found.unknown
    with pytest.raises(TypeError, match="three possible outcomes"):
        bool(found)


def test_an_inapplicable_model_is_rejected() -> None:
    with pytest.raises(HistoryError, match="'causal' is not a consistency model for calls"):
        checked("a x=1", "causal")
    with pytest.raises(HistoryError, match=r"not to Cas\(expect=0"):
        consistency(History.timed([("a", Cas(0, 1), 0, 1, True)]), CasRegister(0), "session")
    with pytest.raises(HistoryError, match="not to a Queue; check 'sequential'"):
        consistent(replicated, Queue(), "session")


@message
class Copy:
    value: int


class Replica(Node):
    value: int = 0

    @on(Write)
    def write(self, host: Host, sender: str, request: Write) -> None:
        self.value = request.value
        host.set_timer("copy", seconds=1)
        host.respond(None)

    @on.timer("copy")
    def send_copy(self, host: Host) -> None:
        host.send("backup", Copy(self.value))

    @on(Copy)
    def copy(self, host: Host, sender: str, copy: Copy) -> None:
        self.value = copy.value

    @on(Read)
    def read(self, host: Host, sender: str, request: Read) -> None:
        host.respond(self.value)


def writing(reads_at: str) -> Any:
    yield call("primary", Write(1))
    yield call(reads_at, Read())


def reading() -> Any:
    yield call("backup", Read())
    yield call("backup", Read())


def replicated(reads_at: str = "primary") -> World:
    clients = Script("a", writing, reads_at), Script("b", reading)
    return World.of(Replica("primary"), Replica("backup"), *clients)


@pytest.mark.parametrize("contract", ["sequential", slow_case("session")])
def test_a_backup_that_lags_will_do_for_clients_that_stay_with_one_replica(contract: str) -> None:
    assert check(linearizable(replicated, Register(0))).broken
    assert check(consistent(replicated, Register(0), contract)).holds
    moving = consistent(replicated, Register(0), contract, reads_at="backup")
    assert "a[1] Read() -> 0" in str(check(moving))
    assert "a[1] Read() -> 0" in str(check(moving, by=simulated(seed=1, runs=1, until=5)))


def test_the_property_is_named_after_its_model_unless_it_has_a_name() -> None:
    prop = consistent(replicated, Register(0), "read your writes")
    assert prop.name == "read_your_writes"
    assert prop.function.__module__ == __name__
    assert consistent(replicated, Register(0), name="in_order").name == "in_order"
