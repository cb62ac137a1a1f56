"""The messages that a Raft server sends in one step, and the timers that it sets."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import ClientRequest, Get, KeyValue, RaftNode
from happysim.model.script import Operation
from happysim.protocols.raft import Configuration, Log, Role, reads
from happysim.protocols.raft.messages import (
    AppendEntries,
    AppendEntriesRefusal,
    AppendEntriesReply,
    Entry,
    InstallSnapshot,
    NewerTerm,
    ProbeReply,
    RequestVote,
    Snapshot,
    Vote,
)
from happysim.protocols.raft.transfer import Transfer
from happysim.protocols.requests import Forwarded
from tests.support.handlers import NAMES, SECOND, host_of, sent

ASKED = Operation("c", 1)


def follower(*entries: Entry, **settings: Any) -> Any:
    server = RaftNode("n1", current_term=1, log=Log(list(entries)), pre_vote=False, **settings)
    server.on_start(host_of())
    return server


def leader(*entries: Entry, **settings: Any) -> Any:
    """Return the leader of term 2, whose log has `entries` and then its no-op."""
    server, host = follower(*entries, **settings), host_of()
    server.miss_leader(host)
    server.take_vote(host, "n2", Vote(2))
    return server


@pytest.mark.parametrize(
    ("handler", "kind", "rest"),
    [
        ("take_reply", AppendEntriesReply, [0]),
        ("take_refusal", AppendEntriesRefusal, [0, 0, 1]),
        ("take_confirmation", ProbeReply, [1]),
    ],
)
def test_any_answer_counts_in_its_term_and_deposes_in_a_newer(
    handler: str, kind: Any, rest: list[int]
) -> None:
    server, host = leader(), host_of()
    getattr(server, handler)(host, "n2", kind(1, *rest))
    getattr(server, handler)(host, "n3", kind(2, *rest))
    assert (server.heard, sent(host)) == ({"n3"}, [])
    getattr(server, handler)(host, "n2", kind(3, *rest))
    assert server.role is Role.FOLLOWER
    host.cancel_timer.assert_any_call("round")


@pytest.mark.parametrize(
    ("handler", "message"),
    [("vote", RequestVote(0, 0, 0)), ("take_snapshot", InstallSnapshot(0, Snapshot(1)))],
)
def test_a_request_of_an_older_term_only_gets_newer_term(handler: str, message: Any) -> None:
    getattr(follower(), handler)(host := host_of(), "n2", message)
    assert sent(host) == [("n2", NewerTerm(1))]


@pytest.mark.parametrize("hears_leader", [False, True])
def test_a_server_votes_and_resets_its_timer_only_without_a_live_leader(hears_leader: bool) -> None:
    server, host = follower(), host_of()
    server.hears_leader = hears_leader
    server.vote(host, "n2", RequestVote(1, 0, 0))
    assert host.send.called is host.set_timer.called is not hears_leader


def test_a_new_server_has_no_lease_to_respect() -> None:
    server = RaftNode("n1", lease_reads=True)
    server.on_start(host_of())
    assert not server.has_leader()


@pytest.mark.parametrize("make", [leader, follower])
def test_a_retry_in_the_log_is_answered_by_the_leader_and_not_applied(make: Any) -> None:
    server = make(Entry(1, "x", ASKED, 1), Entry(1, "x", Operation("c", 2), 1))
    server.commit(host := host_of(), 2)
    assert (server.state, host.respond.call_count) == (("x",), 2 * server.is_leader)


def test_a_duplicate_request_is_not_appended_again() -> None:
    server, host = leader(), host_of(operation=ASKED)
    for _ in range(2):
        server.serve(host, "c", ClientRequest("x"))
    assert server.log.last_index == 2


def test_an_entry_of_an_earlier_term_is_not_committed_by_counting() -> None:
    server = leader(Entry(1))
    server.take_reply(host_of(), "n2", AppendEntriesReply(2, 1))
    assert server.commit_index == 0


def test_a_request_held_during_a_transfer_goes_to_the_next_leader_once() -> None:
    server, host = leader(patient=True), host_of(operation=ASKED)
    server.transfer = Transfer("n2", Operation("admin", 1), told=True)
    server.serve(host, "c", ClientRequest("x"))
    for _ in range(2):
        server.take_entries(host, "n2", AppendEntries(3, 0, 0, (), 0))
        assert [to for to, _ in sent(host, Forwarded)] == ["n2"]


@pytest.mark.parametrize(("now", "has_lease"), [(0, True), (SECOND, False)])
def test_a_read_is_answered_at_once_while_the_lease_lasts(now: int, has_lease: bool) -> None:
    server, host = leader(lease_reads=True, machine=KeyValue()), host_of()
    server.take_reply(host, "n2", AppendEntriesReply(2, 1))
    server.beat(host)
    server.take_confirmation(host, "n2", ProbeReply(2, 1))
    reads.start_read(server, host := host_of(now=now), ASKED, Get("k"))
    assert (host.respond.called, not sent(host)) == (has_lease, has_lease)


def test_a_reply_triggers_sending_the_last_unsent_entry() -> None:
    server, host = leader(Entry(1), max_entries=1), host_of()
    server.next_index["n2"] = 2
    server.take_reply(host, "n2", AppendEntriesReply(2, 1))
    assert [each.entries for _, each in sent(host)] == [(Entry(2),)]


@pytest.mark.parametrize(
    ("held", "following", "is_near"), [(1, 3, True), (1, 2, False), (0, 3, False)]
)
def test_a_learner_keeps_up_if_one_message_brings_it_the_rest(
    held: int, following: int, is_near: bool
) -> None:
    server = leader(Entry(1), max_entries=1)
    server.append(host_of(), Entry(2, Configuration(frozenset(NAMES), frozenset({"n4"}))))
    assert server.match_index["n4"] == 0
    server.commit_index, server.heard = 2, {"n4"}
    server.match_index["n4"], server.next_index["n4"] = held, following
    assert server.has_caught_up("n4") is is_near


def test_without_pipelining_a_rejection_does_not_start_probing() -> None:
    server = leader(Entry(1), pipeline=False)
    server.take_refusal(host_of(), "n2", AppendEntriesRefusal(2, 1, 0, 1))
    assert (server.next_index["n2"], server.probing) == (1, set())


def test_a_follower_leaves_it_to_the_leader_to_end_a_joint_configuration() -> None:
    joint = Configuration(frozenset(NAMES)).step_to(Configuration(frozenset({"n1"})))
    server = follower(Entry(1, joint, ASKED, 1))
    server.commit(host_of(), 1)
    assert server.configuration.is_joint
