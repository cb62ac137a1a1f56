"""A pass says so if a client retries a write as a new operation, and only then."""

from contextlib import suppress

import pytest

from happysim import (
    Faults,
    Node,
    Script,
    Timing,
    World,
    bfs,
    call,
    check,
    durable,
    linearizable,
    remote,
    simulated,
)
from happysim.objects import Cas, CasRegister, SequentialObject
from happysim.search.stages import retried_writes


class Db(Node):
    value: int | None = durable(None)

    @remote
    def cas(self, host, old, new):
        if self.value != old:
            return False
        self.value = new
        return True

    @remote
    def read(self, host):
        return self.value


SWAP = Db.cas(None, 1)


class Retrying(Node, client=True):
    request: object = SWAP
    timeout: float = 1

    async def on_start(self, host):
        for _ in range(2):
            with suppress(TimeoutError):
                await host.call("db", self.request, timeout=self.timeout)
                return


class Resending(Node, client=True):
    async def on_start(self, host):
        await host.call("db", SWAP, resend=1)


class Bracketing(Node, client=True):
    async def on_start(self, host):
        host.invoke(Cas(None, 1))
        for _ in range(2):
            with suppress(TimeoutError):
                host.complete(await host.call("db", SWAP, timeout=1))
                return


class MovingOn(Node, client=True):
    async def on_start(self, host):
        for new in (1, 2):
            with suppress(TimeoutError):
                await host.call("db", Db.cas(None, new), timeout=1)


class RepeatingFirst(Node, client=True):
    async def on_start(self, host):
        await host.call("db", SWAP)
        with suppress(TimeoutError):
            await host.call("db", SWAP, timeout=1)


def retrying():
    for _ in range(2):
        if (yield call("db", SWAP, timeout=1)):
            return


def verdict_on(client, by=None, model=None, **options):
    def database():
        return World.of(Db("db"), client, **options)

    return check(linearizable(database, model or CasRegister()), by=by, max_worlds=2000, workers=1)


def retries_in(verdict):
    assert not verdict.broken
    return [note for note in verdict.notes if "retries" in note]


def test_a_loop_hides_what_both_remedies_find():
    (note,) = retries_in(verdict_on(Retrying("c")))
    assert note.startswith("c retries `cas` as a new operation")
    assert "resend=" in note.brief
    assert not note.is_caveat
    assert verdict_on(Resending("c")).broken
    assert verdict_on(Bracketing("c")).broken


def test_a_retry_counts_if_it_goes_to_a_node_of_another_class():
    class Proxy(Node):
        @remote
        async def cas(self, host, old, new):
            return await host.call("db", Db.cas(old, new))

    class FailingOver(Node, client=True):
        async def on_start(self, host):
            try:
                await host.call("proxy", Proxy.cas(None, 1), timeout=1)
            except TimeoutError:
                await host.call("db", SWAP)

    def with_proxy():
        return World.of(Db("db"), Proxy("proxy"), FailingOver("app"))

    assert retries_in(check(linearizable(with_proxy, CasRegister())))


def test_a_script_is_advised_to_be_a_node():
    (note,) = retries_in(verdict_on(Script("c", retrying)))
    assert "client node" in note


@pytest.mark.parametrize("client", [Retrying("c", Db.read()), MovingOn("c"), RepeatingFirst("c")])
def test_no_other_call_is_taken_for_a_retried_write(client):
    assert not retries_in(verdict_on(client))


def test_a_client_that_starts_again_after_a_crash_does_not_retry():
    assert not retries_in(verdict_on(MovingOn("c"), bfs(), faults=Faults(crashes=1)))
    assert retries_in(verdict_on(Retrying("c"), bfs(), faults=Faults(crashes=1)))


def test_the_users_own_model_says_what_a_write_is():
    class Cell(SequentialObject):
        initial = None

        def apply(self, state, operation):
            if operation == Db.read():
                return state, state
            return (operation.new, True) if state == operation.old else (state, False)

    assert retries_in(verdict_on(Retrying("c"), model=Cell()))
    assert not retries_in(verdict_on(Retrying("c", Db.read()), model=Cell()))


@pytest.mark.parametrize("by", [None, simulated(until=30, runs=3)])
@pytest.mark.parametrize("timeout", [1, 10])
def test_a_timeout_that_the_latency_rules_out_has_no_retry(by, timeout):
    timing = Timing(latency=(0.4, 2), loses=False)
    verdict = verdict_on(Retrying("c", timeout=timeout), by, timing=timing)
    assert bool(retries_in(verdict)) == (timeout == 1)


class Endless(Node, client=True):
    count: int = 0

    async def on_start(self, host):
        while True:
            self.count += 1
            with suppress(TimeoutError):
                await host.call("db", Db.cas(None, self.count), timeout=1)


def endless():
    return World.of(Db("db"), Endless("c"))


@pytest.fixture
def sampled(monkeypatch):
    """The histories in which a retry was looked for."""
    histories = []
    monkeypatch.setattr(retried_writes, "retried_write", lambda it, model: histories.append(it))
    return histories


def test_the_sample_keeps_to_a_small_budget_of_states(sampled):
    check(linearizable(endless, CasRegister()), max_worlds=20, workers=1)
    assert 0 < len(sampled) <= 2 * 20


def test_no_sample_follows_once_the_time_is_up(sampled):
    verdict = check(linearizable(endless, CasRegister()), by=bfs(), seconds=0.2, workers=1)
    assert not sampled
    assert "no time was left" in retries_in(verdict)[0]
