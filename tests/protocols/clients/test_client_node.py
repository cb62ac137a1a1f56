"""`ClientNode`, one message at a time."""

from __future__ import annotations

from typing import Any
from unittest.mock import Mock, call

from happysim import ClientNode, ClientRequest, Host
from happysim.protocols.requests import Answered


class Till(ClientNode):
    told: list[Any] = []

    def take_result(self, host: Host, command: Any, result: Any) -> None:
        self.told.append((command, result))


def test_commands_are_submitted_in_order_and_each_gets_its_result() -> None:
    till, host = Till("till", ("n1",)), Mock(spec=Host)
    till.ask(host, "first")
    till.ask(host, "second")
    till.take_answer(host, "n1", Answered(1, "done"))
    assert till.told == [("first", "done")]
    assert host.send.mock_calls == [
        call("n1", ClientRequest("first", 1)),
        call("n1", ClientRequest("second", 2)),
    ]


def test_a_late_answer_is_not_the_result_of_the_next_command() -> None:
    till = Till("till", ("n1",), commands=["second"], serial=2)
    till.take_answer(Mock(spec=Host), "n1", Answered(1, "done"))
    assert (till.told, till.commands) == ([], ["second"])


def test_a_command_is_on_disk_before_it_is_sent() -> None:
    """Otherwise its serial could be reused for another command after a crash."""
    host = Mock(spec=Host)
    Till("till", ("n1",)).ask(host, "first")
    assert host.mock_calls[:2] == [call.sync(), call.send("n1", ClientRequest("first", 1))]


def test_every_request_has_a_timeout() -> None:
    host = Mock(spec=Host)
    Till("till", ("n1",), answer_seconds=2.0).ask(host, "first")
    host.set_timer.assert_called_once_with("no answer", 2.0)
