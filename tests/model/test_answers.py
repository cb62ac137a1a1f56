"""What an answer says to properties, scripts, histories and suites."""

import pytest

from happysim import (
    Faults,
    Node,
    Rejected,
    Script,
    TimedOut,
    World,
    always,
    bfs,
    call,
    check,
    durable,
    message,
    on,
    program,
    remote,
    show,
    simulated,
    suites,
)
from happysim.clients import QuorumTimeout
from happysim.invariants import monotonic
from tests.support.waiting import after, final


class Busy(Exception): ...


class VeryBusy(Busy): ...


ERRORS = {kind.__name__: kind for kind in (Busy, TimeoutError, QuorumTimeout, ConnectionResetError)}


class Server(Node):
    @remote(raises=(Busy, OSError))
    def work(self, host, error=None):
        if error:
            raise ERRORS[error]
        return 3


class Caller(Node):
    error: str | None = None

    async def on_start(self, host):
        await host.gather(host.call("s", Server.work(self.error)), return_exceptions=True)


def work(error):
    yield call("s", Server.work(error))


@pytest.mark.parametrize(
    ("error", "name", "outcome"),
    [
        (None, "work.returns", "result"),
        ("Busy", "work.raises", "refusal"),
        ("TimeoutError", "work.raises", "unknown"),
        ("ConnectionResetError", "work.raises", "unknown"),
    ],
)
def test_an_answer_in_flight_has_a_name_a_value_and_an_outcome(error, name, outcome):
    world = World.of(Server("s"), Caller("n", error=error), Script("c", work, error))
    while not world.in_flight_to("n") or not world.in_flight_to("c"):
        assert all(sent.answer is None for sent in world.in_flight_to("s"))
        world = world.step(next(step for step in world.choices() if step.source != "s"))
    (to_node,) = world.in_flight_to("n")
    (to_script,) = world.in_flight_to("c")
    assert (to_node.answer.name, to_node.answer.outcome) == (name, outcome)
    assert (to_script.answer.name, to_script.answer.outcome) == ("answer", outcome)
    if error:
        assert type(to_node.answer.value) is ERRORS[error]
    else:
        assert to_node.answer.value == to_script.answer.value == 3
        assert to_node.message.value == to_script.message.value == 3


@pytest.mark.parametrize("by", [bfs(), simulated(runs=2)], ids=["search", "simulation"])
@pytest.mark.parametrize("error", ["TimeoutError", "QuorumTimeout", "ConnectionResetError"])
def test_a_script_gets_a_passed_on_timeout_as_its_own_and_the_call_stays_open(error, by):
    def client():
        assert (yield call("s", Server.work(error))) == TimedOut()
        assert (yield call("s", Server.work("Busy"))) == Rejected("Busy", "")

    @always(lambda: World.of(Server("s"), Script("c", client)))
    def goes_on(world):
        return not world.history.completed or f"open: {world.history.open}"

    assert check(goes_on, by=by, workers=1).reason == "open: ('c~1',)"


def test_a_program_gets_a_passed_on_timeout_as_its_own():
    async def client():
        assert await call("s", Server.work("TimeoutError")) == TimedOut()

    prop = always(lambda: World.of(Server("s"), program("c", client)))(lambda world: True)
    assert check(prop, workers=1).holds


def test_a_passed_on_timeout_has_the_text_that_saved_traces_have():
    world = after(World.of(Server("s"), Script("c", work, "TimeoutError")), "invoke", "deliver")
    assert list(map(str, world.choices())) == [
        "deliver s -> c answer Rejected(error='TimeoutError', message='') to call 1"
    ]
    assert not final(Server("s"), Script("c", work, "TimeoutError")).history.completed


def test_a_diagram_says_that_the_outcome_of_a_passed_on_timeout_is_unknown():
    @always(lambda: World.of(Server("s"), Script("c", work, "TimeoutError")))
    def is_known(world):
        return "c~1" not in world.history.open

    assert "raises TimeoutError, outcome unknown" in str(show(check(is_known, workers=1)))


class Store(Node):
    """Writes, and then raises `error` all the same."""

    error: str = ""
    value: str | None = durable(None)

    @remote(raises=(Busy, TimeoutError))
    def apply(self, host, kind, value):
        if kind == "write":
            self.value = value
            host.sync()
            raise {"timeout": TimeoutError, "busy": VeryBusy}[self.error]
        return self.value


@pytest.mark.parametrize(
    ("error", "unknown", "is_broken"),
    [("timeout", (), False), ("busy", (), True), ("busy", Busy, False)],
)
def test_a_suite_knows_which_exceptions_leave_the_outcome_unknown(error, unknown, is_broken):
    store = suites.linearizable_store(
        lambda name: Store(name, error=error),
        request=lambda operation: Store.apply(operation.kind, operation.value),
        unknown=unknown,
        nodes=1,
        faults=Faults(),
    )
    found = check(store.without("never_stuck"), by=simulated(runs=3), workers=1)
    assert found.broken == is_broken


@message
class Rotate:
    says: int = 0


@message
class Ok:
    epoch: int


@message
class Forward:
    call: object


class Rotator(Node):
    epoch: int = durable(0)

    @on(Rotate)
    def rotate(self, host, sender, request):
        host.reply(Ok(request.says))
        host.send(self.name, Forward(host.operation))
        self.epoch += 1
        host.sync()

    @on(Forward)
    def ignore(self, host, sender, forward):
        pass


class RotateSender(Node):
    says: int = 0

    def on_start(self, host):
        host.send("s", Rotate(self.says))

    @on(Ok)
    def finish(self, host, sender, ok):
        pass


class RotateCaller(Node):
    says: int = 0

    async def on_start(self, host):
        await host.call("s", Rotate(self.says))


def rotate(says):
    yield call("s", Rotate(says))


@pytest.mark.parametrize("says", [0, 1])
@pytest.mark.parametrize(
    "client", [RotateSender, RotateCaller, lambda name, says: Script(name, rotate, says)]
)
def test_only_the_value_of_an_answer_announces_a_later_assignment(client, says):
    def one_crash():
        faults = Faults(crashes=1, crashable=("s",), unsynced_loss=True)
        return World.of(Rotator("s"), client("c", says=says), faults=faults)

    assert check(monotonic(one_crash, "epoch"), workers=1).broken == (says == 1)
