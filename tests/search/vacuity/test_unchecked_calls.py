"""A history's checker has a doubt for the outcomes and the replies that it cannot check."""

from contextlib import suppress

import pytest

from happysim import Node, World, check, linearizable, message, on, remote, simulated, uniform
from happysim.objects import Cas, CasRegister, KeyValue, Lock


class Conflict(Exception):
    pass


class Gone(Exception):
    pass


@message
class Fetch:
    pass


@message
class Got:
    value: int | None


class Cell(Node):
    value: int | None = None

    @remote(raises=Gone)
    def write(self, host, value):
        self.value = value

    @remote
    def read(self, host):
        return self.value

    @on(Fetch)
    def fetch(self, host, sender, request):
        host.reply(Got(self.value))


class Stubborn(Node):
    @remote(raises=Conflict)
    def cas(self, host, old, new):
        raise Conflict

    @remote(raises=Conflict)
    def acquire(self, host):
        raise Conflict


class Caller(Node, client=True):
    requests: tuple

    async def on_start(self, host):
        for request in self.requests:
            with suppress(Conflict, Gone, KeyError):
                await host.call("s", request)


def verdict_of(server, client, model=None, by=None, allows=()):
    def pair():
        return World.of(server("s"), client, allows=allows)

    return check(linearizable(pair, model or CasRegister()), by=by)


def notes_of(server, client, model=None, by=None):
    verdict = verdict_of(server, client, model, by)
    assert not verdict.broken
    return verdict.notes


@pytest.mark.parametrize(
    ("request_", "model"), [(Stubborn.cas(None, 1), CasRegister()), (Stubborn.acquire(), Lock())]
)
def test_an_exception_in_the_place_of_false_is_a_doubt(request_, model):
    client = Caller("c", (request_,))
    (doubt,) = verdict_of(Stubborn, client, model).doubts
    assert f"`{type(request_).__name__}` that raises Conflict" in doubt
    assert "return False" in doubt.answer
    assert 'allows=["no-effect:Conflict"]' in doubt.answer
    assert verdict_of(Stubborn, client, model, allows=["no-effect:Conflict"]).holds


@pytest.mark.parametrize("by", [None, uniform(runs=2), simulated(until=5, runs=2)])
def test_a_key_error_is_a_doubt_only_without_its_key(by):
    class Map(Node):
        @remote(raises=KeyError)
        def get(self, host, key):
            raise KeyError(key)

    class Vague(Map):
        @remote(raises=KeyError)
        def get(self, host, key):
            raise KeyError

    client = Caller("c", (Map.get("k"),))
    assert not any(note.is_doubt for note in notes_of(Map, client, KeyValue(), by))
    (doubt,) = verdict_of(Vague, client, KeyValue(), by).doubts
    assert "raise KeyError(key)" in doubt.answer


def test_an_override_is_named_with_its_own_exceptions():
    class Leaving(Stubborn):
        @remote(raises=Gone)
        def cas(self, host, old, new):
            raise Gone

    (note,) = notes_of(Leaving, Caller("c", (Leaving.cas(None, 1),)))
    assert note.endswith("raises Gone")


def test_a_client_that_records_its_operations_decides_what_an_exception_means():
    class Recording(Node):
        async def on_start(self, host):
            host.invoke(Cas(0, 1))
            try:
                await host.call("s", Stubborn.cas(0, 1))
            except Conflict:
                host.complete(False)

    assert not notes_of(Stubborn, Recording("c"))


def test_a_write_has_no_result_to_miss():
    assert not notes_of(Cell, Caller("c", (Cell.write(1), Cell.read())))


class Fetching(Node, client=True):
    async def on_start(self, host):
        await host.call("s", Cell.write(1))
        host.send("s", Fetch())

    @on(Got)
    def got(self, host, sender, reply):
        pass


@pytest.mark.parametrize("by", [None, simulated(until=5, runs=2)])
def test_a_history_of_writes_is_vacuous(by):
    assert any("only writes" in note for note in notes_of(Cell, Fetching("c"), by=by))


def test_a_reply_beside_the_reads_of_a_history_is_a_doubt():
    class AlsoReading(Fetching):
        async def on_start(self, host):
            await host.call("s", Cell.read())
            host.send("s", Fetch())

    (doubt,) = verdict_of(Cell, AlsoReading("c")).doubts
    assert doubt.startswith("AlsoReading sends `Fetch` outside the history")
    assert 'allows=["unrecorded:Fetch"]' in doubt.answer
    assert verdict_of(Cell, AlsoReading("c"), allows=["unrecorded:Fetch"]).holds


def test_a_read_that_the_code_hides_is_no_reason_for_a_warning():
    class Hiding(Node, client=True):
        async def on_start(self, host):
            await host.call("s", Cell.write(1))
            await host.call("s", getattr(Cell, "READ".lower())())

    assert not notes_of(Cell, Hiding("c"))
