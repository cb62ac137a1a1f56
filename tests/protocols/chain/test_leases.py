"""A chain's leases and reports of cut links, one message at a time."""

from __future__ import annotations

from typing import Any
from unittest.mock import Mock

import pytest

from happysim import ChainMaster, ChainServer, Get, Host
from happysim.model.script import Operation
from happysim.protocols.chain.messages import (
    Alive,
    AskVersion,
    Hello,
    Here,
    Lease,
    Query,
    first_chain,
)
from happysim.protocols.links import Unreachable

NAMES = ("n1", "n2", "n3")
SECOND = 10**9


def host_at(seconds: int) -> Any:
    return Mock(spec=Host, now=seconds * SECOND)


@pytest.mark.parametrize(
    ("handler", "sign"), [("hear", Here()), ("greet", Hello(2)), ("grant", Alive(0))]
)
def test_a_server_reported_as_unreachable_is_removed_although_it_responds(
    handler: str, sign: Any
) -> None:
    master, host = ChainMaster("master", NAMES, check_seconds=1.0), host_at(0)
    master.hear_complaint(host, "n1", Unreachable("n2"))
    for name in NAMES:
        getattr(master, handler)(host, name, sign)
    master.check(host)
    assert master.chain.servers == ("n1", "n3")


@pytest.mark.parametrize("gets_a_lease", [True, False])
def test_a_pending_query_resumes_on_a_lease_and_on_the_resend_timer(gets_a_lease: bool) -> None:
    asked, host = Operation("c", 1), host_at(0)
    tail = ChainServer("n3", first_chain(*NAMES), has_leases=True, asking={asked: Get("x")})
    if gets_a_lease:
        tail.take_lease(host, "master", Lease(1, SECOND))
    else:
        tail.resend(host)
    host.send.assert_called_once_with("n3", AskVersion(Get("x"), asked))


@pytest.mark.parametrize("is_told", [False, True])
def test_known_limit_before_its_first_ping_a_server_needs_has_leases(is_told: bool) -> None:
    host = Mock(spec=Host, now=0, operation=Operation("c", 1))
    ChainServer("n3", first_chain(*NAMES), has_leases=is_told).query(host, "c", Query(Get("x")))
    assert host.respond.called is not is_told


@pytest.mark.parametrize(("server", "leases"), [("n1", 1), ("spare", 0)])
def test_only_servers_in_the_chain_get_a_lease(server: str, leases: int) -> None:
    master, host = ChainMaster("master", NAMES, ("spare",), check_seconds=1.0), host_at(0)
    master.grant(host, server, Alive(0))
    assert [type(each.args[0]) for each in host.reply.mock_calls] == [Lease] * leases
