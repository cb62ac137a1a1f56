"""A handler that only lacks its turn is told apart from one that still waits."""

import pytest

from happysim import Node, ProtocolError, World, always, check, message, on, show

READY = "can go on, but has not had its turn:"


@message
class Commit:
    index: int


class Leader(Node):
    def on_start(self, host):
        host.send("follower", Commit(1))


class Follower(Node):
    batch: int
    commit: int = 0
    applied: int = 0

    async def on_start(self, host):
        while True:
            await host.until(lambda: self.commit - self.applied >= self.batch)
            self.applied = self.commit

    @on(Commit)
    def committed(self, host, sender, commit):
        self.commit = commit.index


class Gatherer(Follower):
    async def on_start(self, host):
        await host.gather(self.apply(host), host.until(lambda: self.commit > 5))

    async def apply(self, host):
        await host.until(lambda: self.commit >= self.batch)
        self.applied = self.commit


class Sleeper(Follower):
    async def on_start(self, host):
        await host.sleep(1)

    @on(Commit)
    def committed(self, host, sender, commit):
        self.commit = commit.index
        host.cancel(self.on_start)


def pair(kind, batch):
    return lambda: World.of(Leader("leader"), kind("follower", batch))


def all_is_applied(world):
    return world["follower"].applied == world["follower"].commit


def report(kind, batch):
    return str(show(check(always(pair(kind, batch))(all_is_applied), workers=1), width=200))


def test_a_woken_handler_is_not_still_waiting():
    text = report(Follower, batch=1)
    assert READY in text
    assert "world['follower'].can_go_on('on_start')" in text
    assert "still waiting" not in text


def test_a_handler_whose_condition_is_false_is_still_waiting():
    text = report(Follower, batch=2)
    assert "still waiting:" in text
    assert "go on" not in text


def test_a_cancelled_handler_is_not_shown_as_asleep():
    assert "cancelled" in report(Sleeper, batch=1).partition(READY)[2]


@pytest.mark.parametrize("kind", [Follower, Gatherer])
@pytest.mark.parametrize("batch", [1, 2])
def test_can_go_on_excuses_only_a_handler_that_was_woken(kind, batch):
    @always(pair(kind, batch))
    def is_applied_soon(world):
        return all_is_applied(world) or world["follower"].can_go_on("on_start")

    assert check(is_applied_soon, workers=1).broken == (batch == 2)


def test_can_go_on_rejects_a_misspelled_method():
    with pytest.raises(ProtocolError, match="has no such method"):
        pair(Follower, 1)()["follower"].can_go_on("on_strat")
