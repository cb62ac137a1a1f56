"""A primary that cannot reach a backup, one message at a time."""

from __future__ import annotations

from typing import Any
from unittest.mock import Mock

from happysim import Host, PrimaryBackupServer, ViewService
from happysim.model.host_ping import HostPing, HostPong
from happysim.protocols.links import Reached, TryLink, Unreachable
from happysim.protocols.primary_backup import Confirm, first_view

NAMES = ("n1", "n2", "n3")


def primary_and_host() -> tuple[PrimaryBackupServer, Any]:
    return PrimaryBackupServer("n1", first_view(*NAMES), is_watched=True), Mock(spec=Host)


def test_a_primary_reports_a_backup_after_four_resends() -> None:
    primary, host = primary_and_host()
    for resend in range(5):
        assert not host.send.called
        host.now = int((7 + resend * primary.resend_seconds) * 10**9)
        primary.lose_patience(host, "n2")
    host.send.assert_called_once_with("views", Unreachable("n2"))


def test_a_primary_behind_its_backup_triggers_a_view_change() -> None:
    primary, host = primary_and_host()
    primary.take_confirm(host, "n2", Confirm(1, (1, 1), True))
    host.send.assert_called_once_with("views", Unreachable("n2"))


def test_a_link_is_tried_until_it_works_again() -> None:
    primary, host = primary_and_host()
    service = ViewService("views", NAMES, heard=set(NAMES), apart=[("n1", "n2"), ("n1", "n3")])
    service.check(host)
    host.send.assert_any_call("n1", TryLink("n2"))
    primary.try_link(host, "views", TryLink("n2"))
    host.send.assert_called_with("n2", HostPing(1, "n1"))
    primary.tell_of_link(host, "n2", HostPong(1, "n1"))
    host.send.assert_called_with("views", Reached("n2"))
    service.hear_of_link(host, "n1", Reached("n2"))
    assert service.present() == {"n1", "n2"}
