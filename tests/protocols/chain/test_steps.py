"""The messages that a chain server or a backup sends in one step."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import ChainMaster, ChainServer, PrimaryBackupServer
from happysim.model.script import Operation
from happysim.protocols import primary_backup
from happysim.protocols.chain.messages import (
    Ack,
    Chain,
    CurrentChain,
    Entry,
    Failed,
    Forward,
    Hello,
    Joined,
    Query,
    Reads,
    Snapshot,
    Version,
    first_chain,
)
from happysim.protocols.primary_backup import CurrentView, Retired, View, first_view
from happysim.protocols.sessions import Session
from tests.support.handlers import NAMES, host_of, sent

FIRST, JOINING = first_chain(*NAMES), Chain(2, NAMES, (("n3", 2),))
ASKED = Operation("c", 1)
UPDATE = (Entry(1, "x", ASKED),)


def test_a_second_report_makes_no_new_chain() -> None:
    master = ChainMaster("master", NAMES)
    for _ in range(2):
        master.take_report(host_of(), "dog", Failed("n3"))
    assert master.chain.epoch == 2


@pytest.mark.parametrize(("name", "passed", "answers"), [("n2", 1, 0), ("n3", 0, 1)])
def test_an_update_is_forwarded_once_and_answered_once(
    name: str, passed: int, answers: int
) -> None:
    server, host = ChainServer(name, FIRST, acked=0), host_of(name)
    for _ in range(2):
        server.take_updates(host, str(FIRST.before(name)), Forward(1, 0, UPDATE))
        server.take_ack(host, "n3", Ack(1, 1, 1))
    assert (len(sent(host, Forward)), host.respond.call_count) == (passed, answers)


@pytest.mark.parametrize(("stable", "asks"), [(0, 1), (1, 0)])
def test_an_up_to_date_successor_is_polled_until_the_tail_has_the_update(
    stable: int, asks: int
) -> None:
    ChainServer("n1", FIRST, last=1, acked=1, stable=stable).resend(host := host_of())
    assert len(sent(host, Forward)) == asks


def test_a_successor_that_lacks_committed_updates_gets_a_snapshot() -> None:
    ChainServer("n1", FIRST, last=1, acked=0, stable=1).resend(host := host_of())
    assert sent(host, Snapshot)


def test_a_restarted_server_repeats_hello_until_it_is_answered() -> None:
    tail, host = ChainServer("n3", FIRST, life=1), host_of("n3")
    tail.on_start(host)
    tail.resend(host)
    assert sent(host) == [("master", Hello(2))] * 2
    tail.take_chain(host, "master", CurrentChain(FIRST, 2))
    assert (tail.may_answer, tail.is_resending) == (True, False)


def test_a_joining_server_syncs_the_state_and_repeats_joined() -> None:
    tail, host = ChainServer("n3", JOINING), host_of("n3")
    tail.take_updates(host_of(), "n2", Forward(2, 0, UPDATE))
    assert tail.last == 0
    tail.take_snapshot(host, "n2", Snapshot(2, 1, 1, ("x",), ()))
    assert host.mock_calls[0][0] == "sync"
    tail.take_chain(host, "master", CurrentChain(JOINING))
    assert [each for _, each in sent(host, Joined | Ack)] == [Joined(2), Ack(2, 1, 1), Joined(2)]


@pytest.mark.parametrize("kept", [1, 2, 3])
def test_a_client_is_redirected_only_if_its_update_is_lost(kept: int) -> None:
    server, host = ChainServer("n3", JOINING, sessions={"c": Session(2, 1, None)}), host_of()
    server.refuse_undone(host, {"c": Session(kept, 1, None)})
    assert host.respond.called is (kept < 2)


def test_the_resend_timer_runs_only_while_a_query_waits() -> None:
    tail, host = ChainServer("n3", FIRST, Reads.ANY, has_leases=True), host_of(operation=ASKED)
    tail.query(host, "c", Query("x"))
    assert tail.is_resending
    tail.lease_until = 1
    tail.answer_version(host, "n3", Version(0, "x", ASKED))
    assert not tail.is_resending


# -- primary-backup -------------------------------------------------------------------------------


def primary_with_a_command() -> Any:
    primary, host = PrimaryBackupServer("n1", first_view(*NAMES)), host_of()
    primary.on_start(host)
    primary.take(host, ASKED, "x")
    return primary


def test_only_a_backup_that_lags_is_sent_anything_again() -> None:
    primary = primary_with_a_command()
    primary.take_confirm(host_of(), "n2", primary_backup.Confirm(1, (1, 1), True))
    primary.resend(host := host_of())
    assert [to for to, _ in sent(host)] == ["n3"]


def test_a_snapshot_replaces_the_log() -> None:
    deposed = primary_with_a_command()
    deposed.take_snapshot(host_of(), "n2", primary_backup.Snapshot(2, (0, 0), (), ()))
    assert not deposed.holds((1, 1))


def test_a_newer_epoch_is_synced_and_older_views_are_ignored() -> None:
    primary, host = primary_with_a_command(), host_of()
    primary.retire(host, "n2", Retired(3))
    assert host.sync.called
    primary.take_view(host, "views", CurrentView(View(2, "n2"), True))
    assert primary.view.epoch == 1


def test_a_late_announcement_does_not_unsettle_a_view() -> None:
    primary = primary_with_a_command()
    primary.take_view(host_of(), "views", CurrentView(primary.view, False))
    assert primary.is_settled
