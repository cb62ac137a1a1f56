"""A mistake that shows while a handler runs is a usage error, and neither a proof nor a bug."""

import asyncio
import inspect
from dataclasses import dataclass

import pytest

from happysim import (
    Node,
    ProtocolError,
    ScenarioError,
    Timing,
    World,
    action,
    always,
    check,
    on,
    remote,
    simulate,
)
from happysim.faults import byzantine
from tests.support.waiting import Store, final, settled, verdict


async def outside(host): ...


class Mistaken(Node):
    """Runs its method `mistake`. The helpers are plain methods, which the compiler cannot check."""

    mistake: str
    kept: object = None
    has_acted: bool = False

    @action(when=lambda self: not self.has_acted)
    def act(self, host):
        self.has_acted = True
        if inspect.iscoroutinefunction(getattr(self, self.mistake)):
            host.start(getattr(self, self.mistake)(host))
        else:
            getattr(self, self.mistake)(host)

    async def on_start(self, host): ...

    async def read(self, host):
        await host.sleep(1)
        return 1

    async def without_host(self): ...

    @remote
    def responds(self, host):
        host.respond(1)

    @remote
    def returns_list(self, host):
        return []

    def drops_wait(self, host):
        host.sleep(1)  # here

    def drops_method(self, host):
        self.read(host)  # here

    def drops_helper(self, host):
        outside(host)  # here

    def adds_to_wait(self, host):
        answer = host.call("s", Store.echo(1))  # here
        self.kept = answer + 1

    def adds_to_method(self, host):
        answer = self.read(host)
        self.kept = answer + 1  # here

    def hides_the_consequence(self, host):
        try:
            self.kept = self.read(host) + 1  # here
        except TypeError:
            self.kept = 0

    def stores_method(self, host):
        self.kept = call = self.read(host)
        call.close()  # Python would warn of it later.

    def starts_wait(self, host):
        host.start(host.sleep(1))

    def starts_function(self, host):
        host.start(self.read)

    def starts_helper(self, host):
        host.start(outside(host))

    def starts_asyncio(self, host):
        host.start(asyncio.sleep(1))

    def keeps_result_of_start(self, host):
        self.kept = host.start(self.read(host))  # here

    def creates_task(self, host):
        self.kept = asyncio.create_task(self.read(host))  # here

    def drops_asyncio(self, host):
        asyncio.sleep(1)  # here

    def cancels_name(self, host):
        host.cancel("read")

    def locks_without_async(self, host):
        with host.lock():
            pass

    def has_no_sender(self, host):
        self.kept = host.sender

    async def keeps_method(self, host):
        later = self.read(host)
        await host.sleep(1)  # here
        await later

    async def keeps_iterator(self, host):
        items = iter([1])
        await host.sleep(1)  # here
        next(items)

    async def awaits_without_host(self, host):
        await self.without_host()  # here

    async def awaits_request(self, host):
        await Store.get("k")  # here

    async def awaits_send(self, host):
        await host.send("s", Store.put("k"))  # here

    async def reads_clock(self, host):
        await host.until(lambda: host.now_seconds > 1)  # here

    async def names_twice(self, host):
        try:
            await host.call_all(["s", "s"], Store.echo(1))
        except Exception:
            return

    async def wants_too_many(self, host):
        await host.call_all(["s"], Store.echo(1), quorum=2)

    async def passes_a_value(self, host):
        condition = self.kept is None
        await host.until(condition)

    async def has_bad_timeout(self, host):
        await host.call("s", Store.echo(1), timeout=(2, 1))

    async def gathers_list(self, host):
        await host.gather([host.sleep(1)])

    async def lacks_parentheses(self, host):
        await host.call("s", Store.get)  # here

    async def drops_request(self, host):
        Store.put("k")  # here

    async def misplaces_arguments(self, host):
        await host.call("s", Store.get, "k")

    async def calls_wrong_node(self, host):
        await host.call("s", Mistaken.responds())  # here

    async def sends_list(self, host):
        await host.call("s", Store.get([]))  # here

    async def calls_responds(self, host):
        await host.call(self.name, Mistaken.responds())

    async def calls_returns_list(self, host):
        await host.call(self.name, Mistaken.returns_list())


ADVICE = {
    "drops_wait": "write `await host.sleep(...)`",
    "drops_method": "`host.start(self.read(host, ...))`",
    "drops_helper": "make it a method of this node's class",
    "hides_the_consequence": "write `await self.read(host, ...)`",
    "stores_method": "the call of read lacks `await`",
    "starts_wait": "await host.sleep(...) in such a method",
    "starts_function": "as in `await self.method(host, ...)`",
    "starts_helper": "make it a method of this node's class",
    "starts_asyncio": "write `await host.sleep(seconds)`",
    "keeps_result_of_start": "write `host.cancel(self.method)`",
    "drops_asyncio": "write `await host.sleep(seconds)`",
    "cancels_name": "as in host.cancel(self.renew)",
    "locks_without_async": "`async with host.lock():`",
    "has_no_sender": "no message is being handled",
    "keeps_method": "write `await host.gather(...)`",
    "keeps_iterator": "used after this await, but items",
    "awaits_without_host": "`async def without_host(self, host, ...)`",
    "awaits_request": "write `await host.call(name, Store.get(...))`",
    "awaits_send": "without `await`",
    "reads_clock": "pass timeout=",
    "passes_a_value": "pass a function",
    "gathers_list": "host.gather(*parts)",
    "lacks_parentheses": "write Store.get(...)",
    "drops_request": "write `await host.call(to, Store.put(...))`",
    "misplaces_arguments": 'as in host.call("store", Store.get("k")',
    "sends_list": "holds a mutable value",
    "calls_responds": "answers with `return`",
    "calls_returns_list": "the result of a remote method is a mutable list",
}

# A value of the run may be at fault, or the exception may have another cause.
VIOLATIONS = {
    "calls_wrong_node": "s has no remote method Mistaken.responds (it takes get, put, echo)",
    "adds_to_wait": "write `await host.call(...)`",
    "adds_to_method": "write `await self.read(host, ...)`",
    "creates_task": "`host.start(self.read(host, ...))`",
    "names_twice": "it names 's' twice",
    "wants_too_many": "quorum=2, but it calls 1",
    "has_bad_timeout": "host.call(timeout=...)",
}


def search(mistake):
    return verdict(lambda world: True, Store("s"), Mistaken("n", mistake))


def simulation(mistake):
    simulate(lambda: World.of(Store("s"), Mistaken("n", mistake)), seed=1, until=3)


@pytest.mark.parametrize("run", [search, simulation])
@pytest.mark.parametrize("mistake", ADVICE)
def test_a_mistake_says_what_to_write_and_where(mistake, run):
    with pytest.raises(ProtocolError) as raised:
        run(mistake)
    assert ADVICE[mistake] in str(raised.value)
    lines, first = inspect.getsourcelines(getattr(Mistaken, mistake))
    for number, line in enumerate(lines, first):
        if line.endswith("# here\n"):
            assert f"test_runtime_misuse.py, line {number}" in str(raised.value)


@pytest.mark.parametrize("mistake", VIOLATIONS)
def test_a_violation_says_what_to_write(mistake):
    assert VIOLATIONS[mistake] in search(mistake).reason


def test_a_clock_in_until_is_rejected_under_a_timing_too():
    world = World.of(Store("s"), Mistaken("n", "reads_clock"), timing=Timing())
    with pytest.raises(ProtocolError, match="would never wake it"):
        settled(world.step("act n act"))


def test_a_bug_in_the_arguments_of_a_gather_is_not_a_forgotten_await():
    class Buggy(Node):
        async def read(self, host): ...

        async def on_start(self, host):
            await host.sleep(1)
            await host.gather(
                self.read(host),
                host.sleep(1),
                host.sleep({}["delay"]),
            )

    assert "raised KeyError: 'delay'" in verdict(lambda world: True, Buggy("n")).reason


def test_a_helper_outside_the_class_is_noticed_if_no_method_waits():
    class Plain(Node):
        def on_start(self, host):
            outside(host)

    with pytest.raises(ProtocolError, match="make it a method of this node's class"):
        final(Plain("n"))


def test_a_plain_handler_cannot_wait():
    class Plain(Node):
        def on_start(self, host):
            host.call("s", Store.echo(1))

    with pytest.raises(ProtocolError, match="make this handler `async def`"):
        final(Store("s"), Plain("n"))


def test_a_handler_with_wrong_parameters_is_reported_at_its_definition():
    class Sleeper(Node):
        def on_start(self, host):
            host.set_timer("tick", seconds=1)

        @on.timer("tick")
        async def tick(self): ...

    with pytest.raises(ProtocolError, match=r"def tick\(self, host\).*\nat .*misuse.py:\d+"):
        World.of(Sleeper("n"))


def test_a_node_that_waits_cannot_have_the_reserved_fields():
    with pytest.raises(ProtocolError, match=r"Sleeper\.awaiting: this name is reserved"):

        class Sleeper(Node):
            awaiting: int = 0

            async def on_start(self, host): ...


def test_a_node_that_waits_cannot_be_byzantine():
    with pytest.raises(ProtocolError, match="write this node with plain handlers"):
        byzantine(Mistaken, traitor=True)


def test_an_empty_choice_after_a_wait_does_not_disable_the_action_that_woke_it():
    class Chooser(Node):
        is_open: bool = False

        async def on_start(self, host):
            await host.until(lambda: self.is_open)
            host.choose([])

        @action
        def open(self, host):
            self.is_open = True

    assert "before its first wait" in verdict(lambda world: True, Chooser("n")).reason


class Expired(Exception):
    pass


class Undeclared(Node):
    @remote
    def at_once(self, host):
        raise Expired

    @remote
    async def later(self, host):
        await host.sleep(1)
        raise Expired


@pytest.mark.parametrize("method", ["at_once", "later"])
def test_an_undeclared_exception_of_a_remote_method_names_raises(method):
    class Asking(Node):
        async def on_start(self, host):
            await host.call("s", getattr(Undeclared, method)())

    found = check(always(World.of(Undeclared("s"), Asking("c")))(lambda world: True))
    assert "write @remote(raises=Expired)" in found.reason


def test_an_error_quotes_only_the_users_code():
    with pytest.raises(ProtocolError, match=r"cannot use `async with self.connection\(host\)`"):

        class Pooled(Node):
            async def on_start(self, host):
                async with self.connection(host):
                    pass

            async def connection(self, host):
                await host.sleep(1)


def test_separate_calls_to_symmetric_nodes_name_call_all():
    class Asking(Node):
        async def on_start(self, host):
            await host.gather(*(host.call(name, Undeclared.at_once()) for name in "ab"))

    with pytest.raises(ScenarioError, match=r"with one host\.call_all"):
        World.of(Undeclared("a"), Undeclared("b"), Asking("c"), symmetric=("a", "b"))


def test_a_mutable_local_in_a_set_is_rejected_by_the_name_of_that_field():
    @dataclass(eq=False)
    class Ticket:
        is_done: bool = False

    class Desk(Node):
        tickets: set = set()

        async def on_start(self, host):
            ticket = Ticket()
            self.tickets.add(ticket)
            await host.sleep(1)
            self.tickets.remove(ticket)

    with pytest.raises(ProtocolError, match=r"in n\.tickets; keep such objects in a list"):
        World.of(Desk("n"))
