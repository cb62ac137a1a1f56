"""`@remote`: requests, results, declared exceptions and overrides."""

import pickle

import pytest

from happysim import (
    Node,
    ProtocolError,
    Rejected,
    Script,
    World,
    bfs,
    call,
    check,
    linearizable,
    on,
    post,
    remote,
)
from happysim.clients import RemoteRequest
from tests.support.waiting import Store, final, verdict


class Caller(Node):
    seen: list = []

    async def on_start(self, host):
        try:
            await host.call("s", Store.get("k"))
        except KeyError as error:
            await host.call("s", Store.put("k"))
            self.seen.append(error.args)
        self.seen.append(await host.call("s", Store.get(key="k")))


def test_a_call_gives_the_result_or_the_declared_exception():
    assert final(Store("s"), Caller("c"))["c"].seen == [("k",), 1]


def test_a_request_is_an_ordinary_message():
    request = Store.put("k")
    assert isinstance(request, RemoteRequest)
    assert (request.key, request.value) == ("k", 1)
    assert pickle.loads(pickle.dumps(request)) == Store.put(value=1, key="k")


def test_an_override_takes_the_requests_and_exceptions_of_its_base():
    class Slow(Store):
        async def get(self, host, key):
            await host.sleep(1)
            return super().get(host, key) + 1

    assert Slow.get("k") == Store.get("k")
    assert final(Slow("s"), Caller("c"))["c"].seen == [("k",), 2]


def test_the_sender_stays_the_same_across_a_wait():
    class Greeter(Node):
        @remote
        async def greet(self, host):
            before = host.sender
            await host.sleep(1)
            return before, host.sender

    class Guest(Node):
        async def on_start(self, host):
            assert await host.call("g", Greeter.greet()) == (self.name, self.name)

    assert verdict(lambda world: True, Greeter("g"), Guest("a"), Guest("b")).holds


def test_an_undeclared_exception_is_a_violation_of_the_callee():
    class Faulty(Store):
        def put(self, host, key, value):
            raise ValueError("oops")

    reason = verdict(lambda world: True, Faulty("s"), Caller("c")).reason
    assert reason.startswith("Faulty.put on s raised ValueError: oops (test_remote_methods.py")


def test_an_exception_keeps_its_class_and_attributes():
    class Stale(LookupError):
        def __init__(self, *, term):
            super().__init__("stale")
            self.term = term

    class Voter(Node):
        @remote(raises=LookupError)
        def vote(self, host):
            raise Stale(term=3)

    class Candidate(Node):
        term: int = 0

        async def on_start(self, host):
            try:
                await host.call("v", Voter.vote())
            except Stale as stale:
                self.term = stale.term

    assert final(Voter("v"), Candidate("c"))["c"].term == 3


class Map:
    initial = None

    def apply(self, state, operation):
        match operation:
            case Store.put(_, value):
                return value, None
            case Store.get(key) if state is None:
                raise KeyError(key)
        return state, state


def client(server, value):
    first = yield call(server, Store.get("k"))
    assert isinstance(first, int) or first == Rejected("KeyError", "'k'")
    if value:
        yield call(server, Store.put("k", value))


@pytest.mark.parametrize(("second", "is_linearizable"), [("s", True), ("t", False)])
def test_scripts_and_specifications_use_the_same_requests(second, is_linearizable):
    def scenario():
        clients = Script("a", client, "s", 1), Script("b", client, second, 0)
        return World.of(Store("s"), Store("t"), *clients)

    assert check(linearizable(scenario, Map()), by=bfs()).holds == is_linearizable


def test_one_way_requests_get_no_answer():
    class Sender(Node):
        def on_start(self, host):
            host.send("s", Store.get("missing"))
            host.send("s", Store.put("a"))

    def poster():
        yield post("s", Store.put("b"))

    assert final(Store("s"), Sender("c"), Script("p", poster))["s"].values.keys() == {"a", "b"}


@pytest.mark.parametrize(
    ("method", "advice"),
    [
        (lambda self, key: None, r"write `def <lambda>\(self, host, ...\)`"),
        (lambda self, host, *keys: None, "pass several values as a tuple"),
        (lambda self, host, keys=[]: None, "the default of keys is mutable"),
        (on.timer("tick")(lambda self, host: None), "not another kind of handler"),
        (KeyError, r"write @remote\(raises=KeyError\)"),
    ],
)
def test_a_bad_declaration_says_what_to_write(method, advice):
    with pytest.raises(ProtocolError, match=advice):
        remote(method)


def verdict_on_raising(make_error, raises, waits):
    class Plain(Node):
        @remote(raises=raises)
        def fail(self, host):
            raise make_error()

    class Waiting(Plain):
        async def fail(self, host):
            await host.sleep(1)
            raise make_error()

    class Forgiving(Node):
        async def on_start(self, host):
            try:
                await host.call("s", Plain.fail())
            except Exception:
                return

    return verdict(lambda world: True, (Waiting if waits else Plain)("s"), Forgiving("c"))


@pytest.mark.parametrize("waits", [False, True])
@pytest.mark.parametrize("kind", [AssertionError, NameError, UnboundLocalError])
def test_exception_does_not_declare_an_accident(kind, waits):
    assert kind.__name__ in verdict_on_raising(kind, Exception, waits).reason
    assert verdict_on_raising(kind, (kind, Exception), waits).holds
    assert verdict_on_raising(ValueError, Exception, waits).holds


def test_a_group_does_not_hide_a_failed_assertion():
    def group():
        return ExceptionGroup("parts", [ValueError(), AssertionError()])

    assert "raised ExceptionGroup" in verdict_on_raising(group, Exception, waits=False).reason
