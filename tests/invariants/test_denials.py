"""`fencing_monotonic(grant=)` takes no denial for a grant, and loses no grant in silence."""

import pytest

from happysim import HappysimError, Node, World, bfs, check, message, remote
from happysim.invariants import fencing_monotonic


@message
class Reply:
    ok: bool
    token: int


@message
class Denied:
    token: int


@message
class Answer:
    status: str
    token: int


@message
class Held:
    holder: str
    token: int


class Lock(Node):
    results: tuple = ()

    @remote
    def acquire(self, host):
        result = self.results[0]
        self.results = self.results[1:]
        return result


class Client(Node, client=True):
    async def on_start(self, host):
        await host.call("lock", Lock.acquire())


def verdict_of(*results, **accessors):
    clients = [Client(name) for name in "abc"[: len(results)]]
    world = World.of(Lock("lock", results), *clients)
    return check(fencing_monotonic(world, grant=Lock.acquire, **accessors), by=bfs())


@pytest.mark.parametrize(
    "results",
    [
        (Reply(True, 1), Reply(False, 1)),
        (Reply(True, 1), Denied(1)),
        (1, -1),
        (Answer("granted", 1), Answer("busy", 1)),
        (Held("a", 1), Held("a", 1)),
        (("ok", 1), ("busy", 1)),
    ],
)
def test_a_result_that_may_be_a_denial_is_not_accused(results):
    with pytest.raises(HappysimError, match="may be a denial"):
        verdict_of(*results)


def test_a_function_says_which_results_are_grants():
    results = Reply(True, 1), Reply(False, 1), Reply(True, 2)
    assert verdict_of(*results, token=lambda reply: reply.token if reply.ok else None).holds
    assert verdict_of(*results, token=lambda reply: reply.token).broken
    assert verdict_of(Reply(True, 1), Reply(True, 1)).broken
    assert verdict_of(Held("a", 1), Held("b", 1)).broken


def test_zero_is_a_token_only_if_it_comes_first():
    assert verdict_of(0, 1).holds
    assert verdict_of(0, 0).broken
    with pytest.raises(HappysimError, match="0 may be a denial"):
        verdict_of(1, 0)
    assert verdict_of(1, 0, 2, token=lambda result: result or None).holds
    assert verdict_of(1, 0, token=lambda result: result).broken


def test_the_end_of_a_lease_is_not_a_part_of_its_token():
    with pytest.raises(HappysimError, match="is not a token"):
        verdict_of((1, 10.0), (1, 20.0))


class Waiting(Client):
    @remote
    def granted(self, host, token):
        pass

    @remote
    def revoke(self, host, token):
        pass


class Queueing(Lock):
    def acquire(self, host):
        host.send(host.sender, Waiting.granted(1))
        return super().acquire(host)


class Revoking(Lock):
    def acquire(self, host):
        host.send(host.sender, Waiting.revoke(1))
        return super().acquire(host)


@pytest.mark.parametrize("kind", [Queueing, Revoking])
def test_a_grant_in_a_message_of_its_own_is_a_doubt(kind):
    unused = "revoke" if kind is Queueing else "granted"
    nodes = kind("lock", (1, 2)), Waiting("a"), Waiting("b")
    world = World.of(*nodes, allows=[f"unused:Waiting.{unused}"])
    verdict = check(fencing_monotonic(world, grant=Lock.acquire), by=bfs())
    waivers = [doubt.waiver for doubt in getattr(verdict, "doubts", ())]
    assert waivers == (["unrecorded:granted"] if kind is Queueing else [])
