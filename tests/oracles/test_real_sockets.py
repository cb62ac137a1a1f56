"""`tcp()` against plain sockets on loopback. The benchmark `real_tcp.py` has a larger sample."""

import sys

import pytest

from benchmarks.quality.sockets.real_sockets import Ends, Match, compare, has_overtaken_message
from benchmarks.quality.sockets.recorded_events import ordered_allows
from properties.support.sizes import sized
from tests.support.kernels import one_kernel

pytestmark = [one_kernel, pytest.mark.skipif(sys.platform != "linux", reason="binds a port twice")]


@pytest.fixture(scope="module")
def ends():
    with Ends() as started:
        yield started


def read(ends, name, reply=""):
    """Let `name` read until it has seen something."""
    count = len(ends.events)
    while len(ends.events) == count:
        ends.call(name, "read", 0, reply)


def read_second(ends, name):
    """Let `name` read from the newer of two sockets."""
    ends.call(name, "wait", 2)
    ends.call(name, "read", 0.5, "")


def match_of(events, style="one dials"):
    return compare(events, style)[0]


def test_tcp_allows_each_order_of_a_client_and_a_server(ends):
    for seed in range(sized(6, 20)):
        events = ends.random_run("one dials", seed)
        assert match_of(events) is not Match.FORBIDDEN, "; ".join(map(str, events))


def test_a_killed_writer_is_overtaken_on_real_sockets_and_on_tcp_but_not_on_ordered(ends):
    ends.begin("one dials")
    ends.send("a")
    ends.kill("a")
    ends.restart("a")
    ends.send("a")
    read_second(ends, "b")
    assert ordered_allows(ends.events)
    read(ends, "b")
    assert has_overtaken_message(ends.events)
    assert match_of(ends.events) is Match.EXACT
    assert not ordered_allows(ends.events)


def test_a_planted_hole_copy_or_read_after_the_end_is_forbidden(ends):
    ends.begin("one dials")
    ends.send("a")
    ends.send("a")
    ends.kill("a")
    for _ in range(3):
        read(ends, "b")
    *before, first, second, end = ends.events
    assert match_of(ends.events) is Match.EXACT
    for planted in ([second], [first, first], [first, end, second]):
        assert match_of([*before, *planted]) is Match.FORBIDDEN


def test_known_limit_writing_to_a_closed_socket_takes_a_reset(ends):
    ends.begin("one dials")
    ends.send("a")
    ends.call("a", "close")
    read(ends, "b")
    while ends.events[-1].kind != "lost":
        ends.send("b")
    assert match_of(ends.events) is Match.MORE_RESETS


def test_known_limit_a_connect_does_not_wait_through_a_crash_of_its_peer(ends):
    ends.begin("dials until accepted")
    ends.kill("b")
    ends.send("a")
    ends.restart("b")
    ends.kill("b")
    ends.restart("b")
    ends.call("a", "poll")
    read(ends, "b")
    assert match_of(ends.events) is Match.FORBIDDEN


def test_known_limit_an_end_does_not_lose_a_connection_that_it_has_only_accepted(ends):
    ends.begin("uses unread sockets")
    ends.send("a")
    ends.call("b", "wait", 1)
    ends.call("b", "reset", 0)
    assert match_of(ends.events) is Match.FORBIDDEN


@pytest.mark.slow
def test_known_limit_two_ends_do_not_keep_two_connections_open(ends):
    ends.begin("both dial")
    ends.send("a")
    ends.send("b")
    read(ends, "a")
    read(ends, "b", reply="answer")
    ends.call("a", "close")
    read(ends, "a")
    assert match_of(ends.events, "both dial") is Match.FORBIDDEN
