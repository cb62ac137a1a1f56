"""A node that records its own calls may complete one twice, but only if a response is repeated."""

from __future__ import annotations

import pytest

from happysim import Host, Node, World, always, bfs, check, duplicating, message, on, unordered
from happysim.proofs import state_sets
from tests.oracles.state_sets_modes import FREE, limited


@message
class Ping:
    pass


class Caller(Node):
    def on_start(self, host: Host) -> None:
        host.invoke("ping")
        host.send("server", Ping())

    @on(Ping)
    def complete(self, host: Host, sender: str, ping: Ping) -> None:
        host.complete("pong")


class Server(Node):
    @on(Ping)
    def answer(self, host: Host, sender: str, ping: Ping) -> None:
        host.send(sender, ping)


def call(network=unordered) -> World:
    return World.of(Caller("caller"), Server("server"), network=network())


@always(call)
def answered_at_most_once(world: World) -> bool:
    return len(world.history.completed) <= 1


def test_a_response_that_only_the_loose_mode_repeats_is_not_an_error() -> None:
    assert check(answered_at_most_once, by=state_sets()).holds


@pytest.mark.parametrize("by", [state_sets(), bfs(), None])
def test_a_response_that_the_network_repeats_is_a_violation(by) -> None:
    verdict = check(answered_at_most_once.over(call, network=duplicating), by=by)
    assert verdict.broken
    assert "has no open call" in verdict.reason


def test_a_response_that_only_a_free_message_repeats_is_not_an_error() -> None:
    for seed in range(12):
        with limited(FREE, seed=seed):
            assert check(answered_at_most_once, by=state_sets()).holds
