"""A pass of a history's checker names the outcomes and the replies that it has not checked."""

from contextlib import suppress

import pytest

from happysim import Node, World, check, linearizable, message, on, remote, simulated
from happysim.objects import Cas, CasRegister, Lock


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
            with suppress(Conflict, Gone):
                await host.call("s", request)


def notes_of(server, client, model=None, by=None):
    def pair():
        return World.of(server("s"), client)

    verdict = check(linearizable(pair, model or CasRegister()), by=by)
    assert not verdict.broken
    return verdict.notes


@pytest.mark.parametrize(
    ("request_", "model"), [(Stubborn.cas(None, 1), CasRegister()), (Stubborn.acquire(), Lock())]
)
def test_an_exception_in_the_place_of_false_is_named_with_the_remedy(request_, model):
    (note,) = notes_of(Stubborn, Caller("c", (request_,)), model)
    assert f"`{type(request_).__name__}` that raises Conflict is not checked" in note.brief
    assert "return False" in note.brief
    assert not note.fails_strict


def test_an_override_is_named_with_its_own_exceptions():
    class Leaving(Stubborn):
        @remote(raises=Gone)
        def cas(self, host, old, new):
            raise Gone

    (note,) = notes_of(Leaving, Caller("c", (Leaving.cas(None, 1),)))
    assert "raises Gone is" in note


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
    (warning,) = (note for note in notes_of(Cell, Fetching("c"), by=by) if note.fails_strict)
    assert "only writes" in warning


def test_a_reply_beside_the_reads_of_a_history_is_an_assumption():
    class AlsoReading(Fetching):
        async def on_start(self, host):
            await host.call("s", Cell.read())
            host.send("s", Fetch())

    (note,) = notes_of(Cell, AlsoReading("c"))
    assert note.startswith("a message Got to c is not checked")
    assert not note.fails_strict


def test_a_read_that_the_code_hides_is_no_reason_for_a_warning():
    class Hiding(Node, client=True):
        async def on_start(self, host):
            await host.call("s", Cell.write(1))
            await host.call("s", getattr(Cell, "READ".lower())())

    assert not notes_of(Cell, Hiding("c"))
