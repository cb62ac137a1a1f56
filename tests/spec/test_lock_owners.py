"""Only the client that has acquired a `Lock` can release it, unless it has `owners=False`."""

from contextlib import suppress

import pytest

from happysim import History, Node, World, check, linearizable, linearize, remote
from happysim.objects import Acquire, Lock, Release


def in_turn(*calls):
    rows = enumerate(calls)
    return History.timed([(who, what, 2 * at, 2 * at + 1, got) for at, (who, what, got) in rows])


@pytest.mark.parametrize("names", [("a", "b"), ("rack/1", "rack/2")])
@pytest.mark.parametrize("succeeds", [False, True])
def test_a_release_by_another_client_fails(names, succeeds):
    history = in_turn((names[0], Acquire(), True), (names[1], Release(), succeeds))
    assert linearize(history, Lock()).holds != succeeds
    assert linearize(history, Lock(owners=False)).holds == succeeds


def test_any_client_releases_a_lock_that_is_held_at_the_start():
    assert linearize(in_turn(("a", Release(), True)), Lock(initial=True)).holds


class Server(Node):
    asks_who: bool
    holder: str | None = None

    @remote
    def acquire(self, host):
        if self.holder is not None:
            return False
        self.holder = host.sender
        return True

    @remote
    def release(self, host):
        if self.holder is None or (self.asks_who and self.holder != host.sender):
            return False
        self.holder = None
        return True


class Worker(Node, client=True):
    timeout: float | None = None

    async def on_start(self, host):
        with suppress(TimeoutError):
            await host.call("s", Server.acquire(), timeout=self.timeout)
        await host.call("s", Server.release())


class Hurried(Node, client=True):
    async def on_start(self, host):
        await host.gather(host.call("s", Server.acquire()), host.call("s", Server.release()))


def service(asks_who, kind=Worker, **options):
    return World.of(Server("s", asks_who), kind("a", **options), Worker("b"))


@pytest.mark.parametrize("options", [{}, {"timeout": 1}, {"kind": Hurried}])
def test_a_server_must_ask_who_releases(options):
    assert check(linearizable(service, Lock(), asks_who=True, **options)).holds
    assert check(linearizable(service, Lock(), asks_who=False, **options)).broken
    assert check(linearizable(service, Lock(owners=False), asks_who=False, **options)).holds
