"""A Byzantine node treats the answer to a call as it treats any other message."""

import pytest

from happysim import (
    Node,
    Script,
    World,
    always,
    bfs,
    call,
    check,
    message,
    on,
    remote,
    show,
    simulated,
)
from happysim.faults import byzantine
from tests.support.waiting import endings, verdict


@message
class Ask: ...


@message
class Price:
    cents: int


class Closed(Exception): ...


class Oracle(Node):
    """Each price is 100 above the last."""

    cents: int = 0

    @on(Ask)
    def ask(self, host, sender, ask):
        self.cents += 100
        host.reply(Price(self.cents))

    @remote
    def price(self, host):
        self.cents += 100
        return Price(self.cents)

    @remote
    def echo(self, host, value):
        return value

    @remote(raises=Closed)
    def refuse(self, host, reasons=()):
        raise Closed(*reasons)


class Buyer(Node):
    """Asks the `oracles` one after the other, and notes each price with its source."""

    oracles: tuple[str, ...] = ("t",)
    prices: tuple[tuple[str, int], ...] = ()


class Sender(Buyer):
    def on_start(self, host):
        host.send(self.oracles[0], Ask())

    @on(Price)
    def take(self, host, sender, price):
        if self.oracles[len(self.prices) :][:1] == (sender,):
            self.prices += ((sender, price.cents),)
            for oracle in self.oracles[len(self.prices) :][:1]:
                host.send(oracle, Ask())


class Caller(Buyer):
    request: object = Oracle.price()

    async def on_start(self, host):
        for oracle in self.oracles:
            price = await host.call(oracle, self.request)
            self.prices += ((oracle, price.cents),)


class Asker(Node):
    request: object = None
    answer: object = "none yet"

    async def on_start(self, host):
        try:
            self.answer = await host.call("t", self.request)
        except Closed as error:
            self.answer = ("closed", *error.args)


def inflated(price, to):
    return Price(price.cents + 7) if to == "c" else None


def prices_seen(liar, buyer):
    seen = set()

    def note(world):
        seen.add(world["c"].prices)
        return True

    assert verdict(note, liar("t"), Oracle("h"), buyer).holds
    return seen


@pytest.mark.parametrize("request_", [Ask(), Oracle.price()], ids=["on", "remote"])
@pytest.mark.parametrize(
    ("options", "oracles", "lie"),
    [
        ({"equivocates": 1}, "t", (("t", 101),)),
        ({"equivocates": 1, "mutate": inflated}, "t", (("t", 107),)),
        ({"traitor": True, "mutate": inflated}, "t", (("t", 107),)),
        ({"forges": 1, "mutate": inflated}, "th", (("t", 100), ("h", 107))),
        ({"replays": 1}, "ttt", (("t", 100), ("t", 200), ("t", 100))),
        ({"traitor": True, "replays": 1}, "tt", (("t", 100), ("t", 100))),
    ],
)
def test_a_caller_gets_the_lies_that_a_sender_gets(options, oracles, lie, request_):
    liar = byzantine(Oracle, **options)
    caller = Caller("c", oracles=tuple(oracles), request=request_)
    sender = Sender("c", oracles=tuple(oracles))
    by_call = prices_seen(liar, caller)
    by_send = prices_seen(liar, sender)
    assert lie in by_call
    # A call also ignores an honest answer that comes after a lie.
    assert by_call <= by_send


@pytest.mark.parametrize("by", [bfs(), simulated(runs=200)], ids=["search", "simulation"])
def test_a_forged_answer_completes_a_quorum(by):
    class Voter(Node):
        is_fooled: bool = False

        async def on_start(self, host):
            prices = await host.call_all(["t", "h", "i"], Oracle.price(), quorum=2)
            self.is_fooled = set(prices.values()) == {Price(107)}

    def market(forges):
        liar = byzantine(Oracle, equivocates=1, forges=forges, mutate=inflated)
        return World.of(liar("t"), Oracle("h"), Oracle("i"), Voter("c"))

    @always(market, forges=1)
    def is_not_fooled(world):
        return not world["c"].is_fooled

    fooled = check(is_not_fooled, by=by, workers=1)
    assert fooled.broken
    diagram = str(show(fooled))
    assert "has 1 of 2 answers" in diagram
    assert "too late" not in diagram
    assert not check(is_not_fooled.over(market, forges=0), by=by, workers=1).broken


def answers(request, **options):
    liar = byzantine(Oracle, **options)
    return endings(lambda world: world["c"].answer, liar("t"), Asker("c", request=request))


def test_an_exception_keeps_its_class_when_it_is_corrupted():
    assert answers(Oracle.refuse(), equivocates=1) == {("closed",)}
    assert answers(Oracle.refuse((4,)), equivocates=1) == {("closed", 4), ("closed", 5)}


@pytest.mark.parametrize("options", [{"equivocates": 1}, {"traitor": True}])
@pytest.mark.parametrize(
    ("request_", "mutate", "wanted"),
    [
        (Oracle.refuse(), lambda error, to: type(error).__name__, {("closed",), "Closed"}),
        (Oracle.echo(1), lambda value, to: Closed(to), {1, ("closed", "c")}),
        (Oracle.echo((1, 2)), lambda pair, to: pair[::-1], {(1, 2), (2, 1)}),
        (Oracle.echo(1), lambda value, to: [None, 3], {1, None, 3}),
        (Oracle.echo(1), lambda value, to: None, {1}),
        (Oracle.echo(1), lambda value, to: (), {1}),
    ],
)
def test_mutate_takes_and_returns_results_and_exceptions(request_, mutate, wanted, options):
    assert answers(request_, mutate=mutate, **options) == wanted


def test_mutate_alters_a_response_to_a_script_too():
    def buy():
        yield call("t", Oracle.price())

    def result(world):
        return world.history.completed[0].result.cents

    liar = byzantine(Oracle, equivocates=1, mutate=inflated)
    assert endings(result, liar("t"), Script("c", buy)) == {100, 101, 107}


def test_a_mutate_that_raises_for_an_answer_is_a_doubt_and_no_violation():
    liar = byzantine(Oracle, equivocates=1, mutate=inflated)
    nodes = liar("t"), Asker("c", request=Oracle.echo(4))
    assert endings(lambda world: world["c"].answer, *nodes) == {4, 5}
    held = verdict(lambda world: world["c"].answer != 0, *nodes)
    assert [note.brief for note in held.doubts] == ["mutate= raised for an answer"]


def test_the_call_in_a_forwarded_message_is_not_corrupted():
    @message
    class Forward:
        cents: int
        call: object

    class Front(Node):
        @on(Ask)
        def ask(self, host, sender, ask):
            host.send("back", Forward(100, host.operation))

    class Back(Node):
        @on(Forward)
        def answer(self, host, sender, forward):
            host.respond(forward.cents, to=forward.call)

    nodes = byzantine(Front, equivocates=1)("t"), Back("back"), Asker("c", request=Ask())
    assert endings(lambda world: world["c"].answer, *nodes) == {100, 101}
