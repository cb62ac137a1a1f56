"""`fencing_monotonic(grant=...)` over the clients' history."""

import pytest

from happysim import HappysimError, Node, World, bfs, check, message, remote, simulated
from happysim.invariants import fencing_monotonic


@message
class Granted:
    token: int


@message
class Busy:
    pass


@message
class Take:
    pass


class Desk(Node):
    """Gives its `answers` in turn."""

    answers: tuple = ()

    def _next(self):
        answer = self.answers[0]
        self.answers = self.answers[1:]
        return answer

    @remote
    def acquire(self, host, key):
        return self._next()

    @remote
    def renew(self, host):
        return self._next()

    @remote
    def read(self, host):
        return 0


class Caller(Node, client=True):
    requests: tuple = ()

    async def on_start(self, host):
        for request in self.requests:
            await host.call("desk", request)


X = Desk.acquire("x")
Y = Desk.acquire("y")


def verdict_on(answers, requests, by=None, **arguments):
    world = World.of(Desk("desk", answers), Caller("a", requests))
    return check(fencing_monotonic(world, **arguments), by=by or bfs())


@pytest.mark.parametrize("by", [bfs(), simulated(runs=1, until=30)], ids=["search", "simulation"])
@pytest.mark.parametrize(
    ("answers", "reason"),
    [
        ((0, 1, 2), ""),
        ((0, 0, 1), "a got token 0 twice"),
        ((2, None, 1), "a got token 1 after a had got 2"),
        ((Granted(1), Busy(), Busy(), Granted(2)), ""),
        ((Granted(2), Granted(1)), "a got token 1 after a had got 2"),
        (("busy", "busy", False, 1, 2), ""),
        (((1, 5), (2, 0)), ""),
    ],
)
def test_the_token_is_the_result_or_its_field(answers, reason, by):
    verdict = verdict_on(answers, (X, Desk.read()) * len(answers), by, grant=Desk.acquire)
    assert (verdict.reason if verdict.broken else "") == reason
    assert not getattr(verdict, "doubts", ())


@pytest.mark.parametrize(
    "grant", [(Desk.acquire, Desk.renew), lambda request: request != Desk.read()]
)
def test_several_requests_may_grant(grant):
    requests = (X, Desk.read(), Desk.renew())
    assert verdict_on((1, 2), requests, grant=grant).holds
    assert verdict_on((2, 1), requests, grant=grant).broken


@pytest.mark.parametrize("grant", ["acquire", Desk, Desk._next, (), lambda request: request])
def test_a_grant_that_selects_no_operation_is_an_error(grant):
    with pytest.raises(HappysimError, match="grant="):
        verdict_on((1, 2), (X, X), grant=grant)


def test_a_result_that_only_holds_a_token_is_an_error():
    with pytest.raises(HappysimError, match="is not a token; pass token="):
        verdict_on(((False, 1), (True, 1)), (X, X), grant=Desk.acquire)


def test_tokens_from_several_requests_need_grant():
    with pytest.raises(HappysimError, match="may come from acquire or read; pass grant="):
        verdict_on((1,), (X, Desk.read()), token=lambda result: result)


def test_the_request_may_name_the_lock():
    assert verdict_on((1, 1, 2), (X, Y, X), grant=Desk.acquire, lock="key").holds
    assert verdict_on((1, 2, 1), (X, Y, X), grant=Desk.acquire, lock="key").broken
    with pytest.raises(HappysimError, match="the fields of acquire are key"):
        verdict_on((1, 2), (X, Y), grant=Desk.acquire, lock="name")


def test_counters_of_different_keys_are_not_accused():
    with pytest.raises(HappysimError, match='pass lock="key" if each counts on its own'):
        verdict_on((1, 1), (X, Y), grant=Desk.acquire)
    assert verdict_on((1, 1), (X, Y), grant=Desk.acquire, lock=lambda result: None).broken


class Remembering(Node):
    tokens: dict[str, int] = {}
    step: int = 1

    @remote
    def acquire(self, host):
        return self.tokens.setdefault(host.sender, self.step * (len(self.tokens) + 1))


class Retrier(Node, client=True):
    async def on_start(self, host):
        try:
            await host.call("lock", Remembering.acquire(), timeout=1)
        except TimeoutError:
            await host.call("lock", Remembering.acquire())


@pytest.mark.parametrize(("step", "holds"), [(1, True), (-1, False)])
def test_a_grant_begins_with_the_first_attempt(step, holds):
    world = World.of(Remembering("lock", step=step), Retrier("a"), Retrier("b"))
    verdict = check(fencing_monotonic(world, grant=Remembering.acquire), by=bfs())
    assert (verdict.holds, verdict.broken) == (holds, not holds)


class Gatherer(Node, client=True):
    async def on_start(self, host):
        await host.call_all(["desk"], X)


class Bracketing(Node, client=True):
    async def on_start(self, host):
        host.invoke(Take())
        answers = await host.call_all(["desk"], X)
        host.complete(answers["desk"])


def test_a_call_all_needs_a_bracket():
    def two(kind):
        return World.of(Desk("desk", (1, 1)), kind("a"), kind("b"))

    with pytest.raises(HappysimError, match=r"call_all.*host\.invoke\(Take\(\)\)"):
        check(fencing_monotonic(two, grant=Desk.acquire, kind=Gatherer), by=bfs())
    assert check(fencing_monotonic(two, grant=Take, kind=Bracketing), by=bfs()).broken
