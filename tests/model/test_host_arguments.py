"""The forms of a call of `set_timer`, and the checks of delays and of service requests."""

from __future__ import annotations

from math import inf, nan

import pytest

from happysim.errors import ProtocolError
from happysim.model.commands import Rejected, SessionExpired, attempt
from happysim.model.host_arguments import OMITTED, delay_beside_data, seconds_pair
from happysim.model.service_messages import HttpRequest, HttpResponse, TcpRequest


@pytest.mark.parametrize(("seconds", "pair"), [(0, (0, 0)), (0.5, (0.5, 0.5)), ((1, 2), (1, 2))])
def test_a_delay_is_a_number_or_a_range(seconds, pair):
    assert seconds_pair(seconds, "here") == pair


@pytest.mark.parametrize("seconds", [-0.5, inf, nan, (2, 1), (1,), (1, 2, 3), ("1", 2), (1, "2")])
def test_another_delay_is_rejected_and_only_a_timer_has_a_hint_on_data(seconds):
    text = (
        f"seconds={seconds!r} is not a delay; give a number, or a pair of numbers with "
        "0 <= low <= high"
    )
    hints = {"sleep": "", "set_timer": "; to pass data, write set_timer(name, data, seconds=...)"}
    for where, hint in hints.items():
        with pytest.raises(ProtocolError) as caught:
            seconds_pair(seconds, where)
        assert str(caught.value) == f"{where}: {text}{hint}"


def test_a_timer_with_data_takes_exactly_one_delay():
    assert delay_beside_data(2, OMITTED, "here") == delay_beside_data(OMITTED, 2, "here") == 2
    for delays in (OMITTED, OMITTED), (2, 2):
        with pytest.raises(ProtocolError, match="needs a delay, and only one"):
            delay_beside_data(*delays, "here")


@pytest.mark.parametrize(
    ("kind", "arguments"),
    [
        (HttpRequest, ("GET", "path")),
        (HttpRequest, (b"GET", "/")),
        (HttpRequest, ("GET", "/", b"body")),
        (HttpRequest, ("GET", "/", "", ["a: b"])),
        (HttpRequest, ("GET", "/", "", (("a", "b"),))),
        (TcpRequest, ("get",)),
        (TcpRequest, (b"get", "\n")),
    ],
)
def test_a_request_with_a_part_of_the_wrong_type_is_rejected(kind, arguments):
    with pytest.raises(ProtocolError, match=rf"^{kind.__name__}\(.*{kind.__name__}\("):
        kind(*arguments)


def test_a_request_names_no_port_by_default_and_a_response_parses_its_body():
    assert HttpRequest("GET", "/").port == TcpRequest(b"get").port == 0
    assert HttpResponse(200, '{"a": [1]}').json() == {"a": [1]}


def test_a_command_that_raises_gets_the_same_falsy_answer_on_every_replica():
    def fail(error):
        raise error

    assert attempt(divmod, 7, 2) == (3, 1)
    assert attempt(fail, ValueError(object())) == Rejected("ValueError", "<object object>")
    assert attempt(fail, SystemExit("x" * 1001)) == Rejected("SystemExit", "x" * 1000)
    assert not Rejected("ValueError", "")
    assert not SessionExpired()
    with pytest.raises(RecursionError):
        attempt(fail, RecursionError())
