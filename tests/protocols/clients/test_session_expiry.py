"""Sessions of generated clients expire, and no command is applied twice because of that."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    ClientRequest,
    ClusterClient,
    CRDTStore,
    MultiLeaderNode,
    ProtocolError,
    Put,
    Script,
    World,
    call,
    simulate,
    sleep,
)
from happysim.content.prng import Random
from happysim.model.client_names import GeneratedName
from happysim.model.commands import SessionExpired
from happysim.model.script import Operation
from happysim.protocols import session_expiry
from happysim.protocols.machine import Journal, deduplicate, execute
from happysim.protocols.session_expiry import in_order, is_expired, store_session
from tests.protocols.clients.test_rejected_commands import KINDS, servers


def name(slot: int, started: int) -> str:
    return str(GeneratedName(f"{slot + 1:016x}", started))


@pytest.fixture(autouse=True)
def few_sessions(monkeypatch: Any) -> None:
    monkeypatch.setattr(session_expiry, "SESSIONS_MAX", 6)


@pytest.mark.parametrize("seed", range(5))
def test_late_duplicates_never_count_twice_and_replicas_agree(seed: int) -> None:
    random, sent = Random(seed, "clients"), []
    state, table, other_state, other = (), {}, (), {}
    for time in range(400):
        if not sent or random.below(2):
            sent.append(name(random.below(20), time + random.below(30)))
        client = random.choice(sent[-random.choice([1, 5, 400]) :])
        operation, serial = Operation(client, time), 1 + random.below(2)
        if deduplicate(table, operation, serial)[0]:
            state, _ = execute(Journal(), state, table, (client, serial), operation, serial)
        if deduplicate(other, operation, serial)[0]:
            other_state, _ = execute(
                Journal(), other_state, other, (client, serial), operation, serial
            )
        other = in_order(other)  # as after a snapshot
        assert len(table) <= 7
    assert len(state) == len(set(state)) > 100
    assert state == other_state


def test_named_and_active_clients_stay_and_a_fast_clock_expires_no_others() -> None:
    table: dict[str, int] = {}
    for client in ("named", name(0, 0), name(1, 10**15)):
        store_session(table, client, 1)
    for time in range(2, 50):
        assert not is_expired(table, name(time, time))
        store_session(table, name(time, time), 1)
        store_session(table, name(0, 0), time)
    assert {"named", name(0, 0)} <= set(table)
    assert is_expired(table, name(2, 2))
    assert not is_expired(table, name(0, 0))


def test_a_newer_client_takes_the_place_of_the_one_in_its_slot() -> None:
    table: dict[str, int] = {}
    for client in (name(0, 1), name(1, 1), name(0, 2)):
        store_session(table, client, 1)
    assert list(table) == [name(1, 1), name(0, 2)]
    assert is_expired(table, name(0, 1))


def test_a_thousand_generated_clients_fit(monkeypatch: Any) -> None:
    monkeypatch.undo()
    table = {name(slot, slot): 1 for slot in range(999)}
    store_session(table, name(999, 999), 1)
    assert not is_expired(table, name(0, 0))
    store_session(table, name(1000, 1000), 1)
    assert is_expired(table, name(0, 0))


def late(seconds: float, request: Any) -> Any:
    yield sleep(seconds)
    yield call("n1", request)


@pytest.mark.parametrize("kind", [*KINDS, CRDTStore, MultiLeaderNode])
def test_each_protocol_rejects_a_client_whose_slot_was_taken_over(kind: Any) -> None:
    def asking() -> Any:
        yield from ClusterClient(["n1"]).ask(Put("k", "new"))

    nodes = servers(kind, Journal()) if kind in KINDS else [kind("n1")]
    request: Any = Put("k", "old") if kind is MultiLeaderNode else ClientRequest(Put("k", "old"), 1)
    new = (late, 0, Put("k", "new")) if kind is MultiLeaderNode else (asking,)
    scripts = Script(name(0, 2), *new), Script(name(0, 1), late, 2, request)
    run = simulate(World.of(*nodes, *scripts), until=2.5)
    assert [each.result for each in run.world.history.of(name(0, 1))] == [SessionExpired()]


def test_a_cluster_client_says_that_the_outcome_is_unknown() -> None:
    asking = ClusterClient(["n1"]).ask(Put("k", 1))
    next(asking)
    with pytest.raises(ProtocolError, match="may or may not have taken effect"):
        asking.send(SessionExpired())
