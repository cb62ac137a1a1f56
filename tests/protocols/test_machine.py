"""`execute` and `deduplicate`: the next state, the sessions, and the responses that are due."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

import pytest

from happysim import (
    KeyValue,
    MultiPaxosNode,
    ProtocolError,
    RaftNode,
    Register,
    ScenarioError,
    World,
    Write,
)
from happysim.model.script import Operation
from happysim.protocols.machine import (
    Addressed,
    Journal,
    Unanswered,
    check_machine,
    deduplicate,
    execute,
    is_service,
)

ONE, TWO, NEXT = Operation("c1", 1), Operation("c2", 1), Operation("c1", 2)


@dataclass(frozen=True)
class Bell:
    """A service that responds to waiting clients when it rings."""

    initial: tuple[Operation, ...] = ()
    round_seconds: float = 1.0

    def apply(self, state: Any, command: Any) -> tuple[Any, Any]:
        if isinstance(command, Addressed) and command.command == "wait":
            return (*state, command.operation), ()
        if isinstance(command, Addressed):
            return state, ((command.operation, command.command),)
        return (), tuple((each, "rang") for each in state)

    def round_over(self, state: Any) -> Any:
        return "ring" if state else None


def test_a_plain_machine_responds_at_once_and_sees_no_client_names() -> None:
    sessions: dict[str, tuple[int, Any]] = {}
    state, answers = execute(Register(), None, sessions, Write(1), ONE, 1)
    assert (state, answers) == (1, ((ONE, None),))
    assert sessions == {"c1": (1, None)}
    assert execute(Register(), None, sessions, Write(2))[1] == ()
    assert not is_service(Register())


def test_a_service_responds_later_and_the_sessions_cache_the_result() -> None:
    sessions: dict[str, tuple[int, Any]] = {}
    state, answers = execute(Bell(), (), sessions, "wait", ONE, 1)
    assert (state, answers) == ((ONE,), ())
    assert sessions == {"c1": (1, Unanswered(ONE))}
    state, _ = execute(Bell(), state, sessions, "wait", TWO, 1)
    state, answers = execute(Bell(), state, sessions, Bell().round_over(state))
    assert answers == ((ONE, "rang"), (TWO, "rang"))
    assert sessions == {"c1": (1, "rang"), "c2": (1, "rang")}


def test_a_late_answer_is_not_that_of_a_later_command() -> None:
    sessions: dict[str, tuple[int, Any]] = {}
    state, _ = execute(Bell(), (), sessions, "wait", ONE, 1)
    state, _ = execute(Bell(), state, sessions, "else", NEXT, 2)
    execute(Bell(), state, sessions, "ring")
    assert sessions == {"c1": (2, "else")}


def test_a_deferred_response_goes_to_the_latest_retry() -> None:
    """The machine sees the command once. A late duplicate of the first request changes nothing."""
    sessions: dict[str, tuple[int, Any]] = {}
    state, _ = execute(Bell(), (), sessions, "wait", ONE, 1)
    assert deduplicate(sessions, NEXT, 1) == (True, ())
    assert execute(Bell(), state, sessions, "wait", NEXT, 1) == ((ONE,), ())
    assert deduplicate(sessions, ONE, 1) == deduplicate(sessions, NEXT, 1) == (False, ())
    assert execute(Bell(), state, sessions, "ring")[1] == ((NEXT, "rang"),)
    assert sessions == {"c1": (1, "rang")}


def test_only_a_clients_last_command_is_answered_again_and_only_once_it_has_an_answer() -> None:
    assert deduplicate({}, ONE, 1) == (True, ())
    assert deduplicate({"c1": (1, "done")}, NEXT, 2) == (True, ())
    assert deduplicate({"c1": (2, "done")}, NEXT, 2) == (False, ((NEXT, "done"),))
    assert deduplicate({"c1": (2, Unanswered(NEXT))}, NEXT, 2) == (False, ())
    assert deduplicate({"c1": (2, "done")}, ONE, 1) == (False, ())


@pytest.mark.parametrize("value", [Journal(), Addressed("x", ONE), Unanswered(ONE)])
def test_machine_records_are_hashable_values(value: Any) -> None:
    assert hash(value) == hash(replace(value))


class Stateless:
    """Has `apply`, but no `initial` state."""

    def apply(self, state: Any, command: Any) -> tuple[Any, Any]:
        return state, command


@pytest.mark.parametrize("wrong", ["map", Journal, Stateless()])
def test_an_invalid_machine_is_rejected(wrong: object) -> None:
    with pytest.raises(ProtocolError, match="is not a state machine; give an instance"):
        check_machine("n1", wrong)


def test_a_machine_with_a_mutable_initial_state_is_rejected() -> None:
    class Words(Journal):
        initial: Any = []

    with pytest.raises(ProtocolError, match="n1: the initial state of its machine is a mutable"):
        check_machine("n1", Words())


@pytest.mark.parametrize("kind", [RaftNode, MultiPaxosNode])
def test_two_clusters_in_one_world_need_their_peers(kind: type[RaftNode | MultiPaxosNode]) -> None:
    """All servers without `peers` are one cluster, which has one machine."""

    def servers(names: tuple[str, ...], machine: Any, is_apart: bool) -> list[Any]:
        others = {name: tuple(each for each in names if each != name) for name in names}
        return [kind(n, machine=machine, peers=others[n] if is_apart else None) for n in names]

    def both(is_apart: bool) -> World:
        keys = servers(("k1", "k2"), KeyValue(), is_apart)
        return World.of(*keys, *servers(("l1", "l2"), Journal(), is_apart))

    with pytest.raises(ScenarioError, match=r"k1 and l1 are in one cluster.*give each.*peers="):
        both(is_apart=False)
    assert len(both(is_apart=True).nodes(kind)) == 4


@pytest.mark.parametrize("kind", [RaftNode, MultiPaxosNode])
def test_a_cluster_without_peers_does_not_take_in_one_that_has_some(kind: Any) -> None:
    """Two clusters have the same machine, and the second implicitly includes every server."""
    first = [kind("k1", peers=("k2",)), kind("k2", peers=("k1",))]
    with pytest.raises(
        ScenarioError, match=r"l1 and k1 are in one cluster according to l1, but not to k1"
    ):
        World.of(*first, kind("l1"), kind("l2"))
    World.of(*first, kind("l1", peers=("l2",)), kind("l2", peers=("l1",)))
