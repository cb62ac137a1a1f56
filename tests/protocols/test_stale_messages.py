"""Late messages and stale state have no effect, tested one handler at a time."""

from __future__ import annotations

from typing import Any
from unittest.mock import Mock

import pytest

from happysim import ChainServer, Host, MultiPaxosNode, PrimaryBackupServer, RaftNode, ViewService
from happysim.model.script import Operation
from happysim.protocols import multi_paxos, primary_backup, raft
from happysim.protocols.ballot import Ballot
from happysim.protocols.chain import first_chain
from happysim.protocols.primary_backup import CurrentView, Mode, Sealed, View, first_view
from happysim.protocols.raft import reads

NAMES = ("n1", "n2", "n3")
ASKED = Operation("c", 1)


@pytest.fixture
def host() -> Any:
    made = Mock(spec=Host, now=0, peers=NAMES[1:])
    made.name = "n1"
    return made


def raft_in_term_2(host: Host, *entries: raft.Entry) -> RaftNode:
    server = RaftNode("n1", current_term=2, log=raft.Log(list(entries)))
    server.on_start(host)
    return server


def test_a_longer_log_of_an_older_term_gets_no_vote(host: Any) -> None:
    server = raft_in_term_2(host, raft.Entry(2))
    server.vote(host, "n2", raft.RequestVote(3, last_index=5, last_term=1))
    server.vote(host, "n3", raft.RequestVote(3, last_index=1, last_term=2))
    assert server.voted_for == "n3"


@pytest.mark.parametrize("term", [2, 3])
def test_a_pre_vote_counts_for_the_term_that_it_was_asked_for(host: Any, term: int) -> None:
    server = raft_in_term_2(host)
    server.miss_leader(host)
    server.take_pre_vote(host, "n2", raft.PreVoteGranted(term))
    assert server.current_term == term


def test_a_follower_commits_only_entries_known_to_match_the_leader(host: Any) -> None:
    server = raft_in_term_2(host, raft.Entry(1, "shared"), raft.Entry(1, "of a deposed leader"))
    server.take_entries(host, "n2", raft.AppendEntries(2, 1, 1, (), commit_index=2))
    assert server.state == ("shared",)


def test_a_snapshot_has_the_term_of_its_last_entry(host: Any) -> None:
    server = raft_in_term_2(host, raft.Entry(1))
    server.commit(host, 1)
    assert server.make_snapshot(host).term == 1


def test_an_overwritten_operation_may_be_retried(host: Any) -> None:
    server = raft_in_term_2(host, raft.Entry(1, "lost", ASKED, 1))
    assert ASKED in server.pending
    server.take_entries(host, "n2", raft.AppendEntries(2, 0, 0, (raft.Entry(2),), 0))
    assert not server.pending


def test_a_lease_counts_from_the_round_that_was_answered(host: Any) -> None:
    server = raft_in_term_2(host)
    server.leases, server.round, server.asked_at = True, 2, {1: 0, 2: 10**9}
    reads.handle_probe_reply(server, host, "n2", 1)
    assert server.lease_until == int(server.lease_seconds() * 10**9)


def test_a_leader_steps_down_for_the_highest_ballot_among_chosen_entries(host: Any) -> None:
    server = MultiPaxosNode("n1", ballot=Ballot(2, "n1"), role=multi_paxos.Role.LEADER)
    entries = tuple(multi_paxos.Entry(Ballot(number, "n2")) for number in (1, 3, 1))
    server.catch_up(host, "n2", multi_paxos.Chosen(1, entries))
    assert (server.is_leader, server.ballot) == (False, Ballot(3, "n2"))


def test_a_restart_applies_chosen_entries_but_not_accepted_ones(host: Any) -> None:
    log: Any = [multi_paxos.Entry(Ballot(1, "n2"), command) for command in ("chosen", "accepted")]
    server = MultiPaxosNode("n1", log=log, chosen=1)
    server.on_start(host)
    assert server.state == ("chosen",)


def test_a_head_answers_no_retry_before_the_tail_has_the_update(host: Any) -> None:
    head = ChainServer("n1", first_chain(*NAMES))
    for _ in range(2):
        head.put_in_order(host, ASKED, "x")
    assert (head.last, host.respond.called) == (1, False)


def test_a_seal_of_the_previous_epoch_is_ignored(host: Any) -> None:
    service = ViewService("views", NAMES, epoch=3, view=View(2, "n1", NAMES[1:]))
    service.take_seal(host, "n2", Sealed(2, 1, (0, 0), Mode.SYNC))
    service.take_seal(host, "n3", Sealed(3, 2, (2, 1), Mode.SYNC))
    assert list(service.sealed) == ["n3"]


def test_a_former_backup_does_not_settle_the_next_view(host: Any) -> None:
    primary = PrimaryBackupServer("n1", first_view("n1", "n2"))
    primary.on_start(host)
    primary.take_view(host, "views", CurrentView(View(2, "n1", ("n3",)), is_settled=False))
    sent = [type(each.args[1]).__name__ for each in host.send.mock_calls]
    assert sent == ["Here", "Replicate"]


def test_a_command_that_a_snapshot_undoes_loses_its_session(host: Any) -> None:
    deposed = PrimaryBackupServer("n1", first_view("n1", "n2"))
    deposed.take(host, ASKED, "x")
    deposed.take_snapshot(host, "n2", primary_backup.Snapshot(2, (0, 0), (), ()))
    assert (deposed.state, deposed.sessions) == ((), {})
