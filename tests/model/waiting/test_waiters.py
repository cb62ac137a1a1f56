"""`waiters_in` says which handlers wait, and `no_deadlock` which of them are blocked forever."""

import linecache

import pytest

from happysim import Node, World, bfs, check, no_deadlock, remote, simulated
from happysim.model.waiting.waiters import Call, WaitsFor, waiters_in
from tests.support.waiting import Store, promptly


class Front(Node):
    log: list = []

    async def on_start(self, host):
        log = self.log
        async with host.lock("all"):
            await host.gather(self.read(host, "k"), host.sleep(1))
        log.append(1)

    async def read(self, host, key):
        answers = await host.call_all("st", Store.echo(key), resend=1)
        return key, answers


def test_a_waiter_has_its_place_its_locals_and_what_it_waits_for():
    world = promptly(World.of(Front("n", [0]), Store("s"), Store("t")), "n -> s", "s -> n")
    caller, sleep, read = waiters_in(world["n"])
    assert (caller.method, caller.waits_for, caller.holds) == (
        "on_start",
        WaitsFor.GATHER,
        ("all",),
    )
    assert caller.place.locals["log"] == [0]
    assert "host.gather(" in linecache.getline(caller.place.file, caller.place.line)
    assert (sleep.waits_for, sleep.caller, sleep.place.line) == ("sleep", 0, caller.place.line)
    assert (read.method, read.place.locals, read.caller) == ("read", {"key": "k"}, 0)
    assert read.call == Call(
        1, "echo", ("t",), {"s": "k"}, needed=2, resends=True, has_timeout=False
    )
    assert waiters_in(world["s"]) == []


class Peer(Node):
    """Holds its lock while it calls its `friend`, who needs its own lock to answer."""

    friend: str = ""

    async def on_start(self, host):
        if self.friend:
            async with host.lock():
                await host.call(self.friend, Peer.poke())

    @remote
    async def poke(self, host):
        async with host.lock():
            return


class Idle(Node):
    async def on_start(self, host):
        await host.gather(host.until(lambda: False))


def accepts(world):
    return True


@pytest.mark.parametrize("by", [bfs(), simulated(runs=1, until=5)])
@pytest.mark.parametrize(
    ("nodes", "done", "reason"),
    [
        ([Peer("a", "b"), Peer("b")], None, None),
        ([Peer("a", "b"), Peer("b", "a")], None, "a waits in on_start for b to answer poke"),
        ([Peer("a", "b"), Peer("b", "a")], accepts, "b waits in poke for its lock"),
        ([Idle("n")], None, "deadlock: n waits in on_start for its condition"),
        ([Idle("n")], accepts, None),
        ([Peer("a")], lambda world: False, "done(world) is false"),
    ],
)
def test_a_deadlock_is_a_handler_that_waits_forever(nodes, done, reason, by):
    found = check(no_deadlock(lambda: World.of(*nodes), done=done), by=by, workers=1)
    assert found.broken == (reason is not None)
    assert reason is None or reason in found.reason
