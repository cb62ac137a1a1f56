"""`host.call` and `host.call_all`: quorums, timeouts, resends, and the numbers of calls."""

import pytest

from happysim import (
    Faults,
    Node,
    Operation,
    Timing,
    World,
    always,
    bfs,
    check,
    durable,
    explore,
    ghost,
    message,
    on,
)
from happysim.clients import QuorumTimeout
from happysim.networks import duplicating, ordered, tcp
from tests.support.waiting import Store, after, endings, final, never_raises, verdict


class Reader(Node):
    quorum: int | None = None
    timeout: float | None = None
    outcome: object = None

    async def on_start(self, host):
        try:
            answers = await host.call_all(
                "uts", Store.get("k"), quorum=self.quorum, timeout=self.timeout
            )
            self.outcome = tuple(answers.items())
        except KeyError:
            self.outcome = "raised"
        except QuorumTimeout as timeout:
            self.outcome = "timed out", *timeout.answers


STORES = Store("s", {"k": 1}), Store("t"), Store("u", {"k": 2})


def outcomes(reader):
    return endings(lambda world: world["r"].outcome, *STORES, reader)


@pytest.mark.parametrize(
    ("quorum", "expected"),
    [
        (0, {()}),
        (1, {(("s", 1),), (("u", 2),)}),
        (2, {(("s", 1), ("u", 2))}),
        (None, {"raised"}),
    ],
)
def test_a_quorum_counts_answers_and_not_exceptions(quorum, expected):
    assert outcomes(Reader("r", quorum)) == expected


def test_a_timeout_has_the_answers_so_far():
    timeouts = {("timed out",), ("timed out", "s"), ("timed out", "u")}
    assert outcomes(Reader("r", 2, timeout=1)) == {(("s", 1), ("u", 2)), *timeouts}


@pytest.mark.parametrize(("wanted", "expected"), [(2, {"u", "su"}), (3, {"su"})])
def test_a_function_says_what_is_enough_until_all_have_responded(wanted, expected):
    class Picky(Node):
        outcome: str = ""

        async def on_start(self, host):
            value = wanted
            answers = await host.call_all(
                "stu", Store.get("k"), quorum=lambda got: value in got.values()
            )
            self.outcome = "".join(answers)

    assert outcomes(Picky("r")) == expected


def test_each_callee_may_get_its_own_request():
    class Asker(Node):
        answers: dict = {}

        async def on_start(self, host):
            assert await host.call_all([], Store.echo(0)) == {}
            self.answers = await host.call_all("ts", lambda name: Store.echo(name * 2))

    assert final(*STORES, Asker("c"))["c"].answers == {"s": "ss", "t": "tt"}


def test_a_resend_goes_only_to_those_that_have_not_answered():
    class Writer(Node):
        async def on_start(self, host):
            await host.call_all("st", Store.put("k"), resend=1)

    world = after(World.of(Store("s"), Store("t"), Writer("w")), "w -> s", "s -> w", "fire w")
    assert {message.target for message in world.in_flight} == {"t"}
    assert after(world, "w -> t", "t -> w")["w"].timers == ()


@pytest.mark.parametrize(("latency", "is_broken"), [(0.4, False), (0.6, True)])
def test_a_timing_orders_timeouts(latency, is_broken):
    class Hasty(Node):
        is_late: bool = False

        async def on_start(self, host):
            try:
                await host.call("s", Store.put("k"), timeout=1)
            except TimeoutError:
                self.is_late = True

    def scenario():
        timing = Timing(latency=(0, latency), loses=False)
        return World.of(Store("s"), Hasty("c"), timing=timing)

    found = check(always(scenario)(lambda world: not world["c"].is_late), workers=1)
    assert (found.broken, found.holds) == (is_broken, not is_broken)


def test_a_loop_of_answered_calls_is_finite():
    class Poller(Node):
        async def on_start(self, host):
            while True:
                await host.call("s", Store.echo(0))
                await host.sleep(1)

    assert explore(World.of(Store("s"), Poller("p")), by=bfs(), max_worlds=100).worlds == 3


class Serial(Node):
    """Asserts that each answer is the one to its own call. Its serial numbers never repeat."""

    options: tuple = ()
    serial: int = ghost(0)
    saved: int = durable(0)

    async def on_start(self, host):
        while self.serial < 3:
            self.serial = serial = self.serial + 1
            self.saved = serial
            host.sync()
            try:
                assert await host.call("s", Store.echo(serial), **dict(self.options)) == serial
            except (TimeoutError, ConnectionError):
                continue


class Renamed(Serial): ...


class Passive(Node):
    serial: int = ghost(0)


def crashes(count=1, **more):
    return Faults(crashes=count, crashable=("c",), **more)


@pytest.mark.parametrize(
    ("options", "world"),
    [
        ({"timeout": 1}, {}),
        ({}, {"faults": Faults(duplicates=2)}),
        ({}, {"network": duplicating()}),
        ({}, {"network": ordered(), "faults": Faults(duplicates=1, drops=1)}),
        ({}, {"network": tcp(), "faults": Faults(resets=1, crashes=1)}),
        ({"resend": 1}, {"network": duplicating()}),
        ({}, {"faults": crashes(2, partial_sends=1, unsynced_loss=True)}),
        ({}, {"faults": crashes(restores=1, wipes=1)}),
        ({}, {"faults": Faults(fills=1, crashable=("c",))}),
        ({}, {"faults": crashes(upgrades=[("c", Renamed)])}),
        ({}, {"faults": crashes(2, upgrades=[("c", Passive), ("c", Serial)])}),
        ({}, {"faults": crashes(duplicates=1, upgrades=[("c", Renamed)])}),
    ],
)
def test_an_answer_never_serves_another_call(options, world):
    assert never_raises(Store("s"), Serial("c", tuple(options.items())), **world)


@message
class Ask:
    serial: int


@message
class Forward:
    operation: object
    serial: int


class Proxy(Node):
    @on(Ask)
    def ask(self, host, sender, ask):
        host.broadcast(Forward(host.operation, ask.serial), to=["x", "y"])

    @on(Forward)
    def forward(self, host, sender, forward):
        host.respond(forward.serial, to=forward.operation)


class Repeater(Node):
    @on(Ask)
    async def ask(self, host, sender, ask):
        host.respond(ask.serial)
        await host.gather(self.again(host, ask), self.again(host, ask))

    async def again(self, host, ask):
        await host.sleep(1)
        host.reply(ask.serial)


class Rebuilder(Node):
    @on(Ask)
    def ask(self, host, sender, ask):
        for _ in range(2):
            host.respond(ask.serial, to=Operation(sender, host.operation.number))


class Asker(Node):
    last: int = 0

    async def on_start(self, host):
        assert await host.call("p", Ask(1)) == 1
        assert await host.call_all(["p"], Ask(2)) == {"p": 2}
        self.last = await host.call("p", Ask(3))


@pytest.mark.parametrize("callees", [[*map(Proxy, "pxy")], [Repeater("p")], [Rebuilder("p")]])
def test_a_handler_may_answer_several_times(callees):
    assert verdict(lambda world: world["c"].last in (0, 3), Asker("c"), *callees).holds
    assert final(Asker("c"), *callees)["c"].last == 3
