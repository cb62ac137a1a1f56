"""No handler or script can hide an error of happysim, or a violation by an argument."""

import asyncio
import functools
import sys
from contextlib import suppress

import pytest

import happysim
from happysim import (
    Broken,
    HandlerRaised,
    NoClock,
    Node,
    ProtocolError,
    Script,
    Timing,
    World,
    action,
    always,
    bfs,
    call,
    check,
    message,
    on,
    remote,
    sleep,
    spawn,
)
from happysim.clients import choose
from happysim.errors import InternalError
from happysim.model import host_arguments
from happysim.objects import Read
from happysim.sim.simulated_strategy import Simulated

TRACER = sys.gettrace()
ENGINES = [bfs(), Simulated(runs=1)]


@message
class Ping:
    payload: object = None


class Server(Node):
    @on(Ping)
    def hear(self, host, sender, ping): ...

    @remote
    def get(self, host):
        return 1


class Deaf(Node): ...


def verdict_on(*processes, by=None, **options):
    def scenario():
        return World.of(Server("s"), Deaf("deaf"), *processes, **options)

    @always(scenario)
    def anything(world):
        return True

    return check(anything, by=by or bfs(), workers=1)


def by_exception(attempt, host):
    try:
        attempt(host)
    except Exception:
        return


def by_bare_except(attempt, host):
    try:
        attempt(host)
    except:  # noqa: E722
        return


def by_suppress(attempt, host):
    with suppress(Exception):
        attempt(host)


def by_other_exception(attempt, host):
    try:
        attempt(host)
    except Exception:
        raise ValueError("it failed") from None


def by_retrying(attempt, host):
    while True:
        with suppress(Exception):
            return attempt(host)


def by_bare_retrying(attempt, host):
    while True:
        try:
            return attempt(host)
        except:  # noqa: E722
            continue


def by_retrying_a_helper(attempt, host):
    while True:
        by_exception(attempt, host)


def plainly(attempt, host):
    attempt(host)


HIDERS = [
    by_exception,
    by_bare_except,
    by_suppress,
    by_other_exception,
    by_retrying,
    by_bare_retrying,
    by_retrying_a_helper,
]


def plain_node(hide, attempt):
    class Plain(Node):
        def on_start(self, host):
            host.set_timer("go")

        @on.timer("go")
        def go(self, host):
            hide(attempt, host)

    return Plain("n")


def waiting_node(attempt):
    class Waiting(Node):
        async def on_start(self, host):
            await host.sleep(1)
            try:
                await attempt(host)
            except Exception:
                return

    return Waiting("n")


def send_list(host):
    host.send("s", Ping([]))


def fail(host):
    assert host.name == "nobody"


@pytest.mark.parametrize("by", ENGINES)
@pytest.mark.parametrize("hide", HIDERS)
def test_a_plain_handler_cannot_hide_an_error(hide, by):
    with pytest.raises(ProtocolError, match="holds a mutable value"):
        verdict_on(plain_node(hide, send_list), by=by)
    assert sys.exception() is None
    assert sys.gettrace() in (None, TRACER)


@pytest.mark.parametrize("by", ENGINES)
@pytest.mark.parametrize("hide", [by_exception, by_bare_except, by_suppress, by_other_exception])
@pytest.mark.parametrize(
    "attempt", [lambda host: host.sned("s", Ping()), lambda host: host.send(Ping())]
)
def test_a_plain_handler_cannot_hide_a_call_of_the_wrong_form(attempt, hide, by):
    with pytest.raises(ProtocolError, match=r"host\.send\(to, message"):
        verdict_on(plain_node(hide, attempt), by=by)


def test_a_plain_handler_cannot_hide_a_name_that_host_random_lacks():
    with pytest.raises(ProtocolError, match=r"host\.random\.choice"):
        verdict_on(plain_node(by_exception, lambda host: host.random.choise([1])))


def test_ending_an_endless_retry_leaves_a_debugger_or_coverage_running():
    def tracer(frame, event, argument):
        return None

    before = sys.gettrace()
    sys.settrace(tracer)
    try:
        with pytest.raises(ProtocolError, match="holds a mutable value"):
            verdict_on(plain_node(by_bare_retrying, send_list))
        assert sys.gettrace() is tracer
    finally:
        sys.settrace(before)


def test_a_decorator_cannot_hide_that_a_node_is_taken_for_its_host():
    def quiet(handler):
        @functools.wraps(handler)
        def wrapper(self, host):
            with suppress(Exception):
                handler(self, host)

        return wrapper

    class Confused(Node):
        @action
        @quiet
        def go(self, host):
            self.send("s", Ping())

    with pytest.raises(ProtocolError, match=r"write host\.send"):
        verdict_on(Confused("n"))


@pytest.mark.parametrize("by", ENGINES)
def test_nor_can_a_function_inside_a_handler_that_waits(by):
    class Nesting(Node):
        async def on_start(self, host):
            def notify():
                with suppress(Exception):
                    host.sned("s", Ping())

            await host.sleep(1)
            notify()

    with pytest.raises(ProtocolError, match=r"^Nesting.* there is no host\.sned"):
        verdict_on(Nesting("n"), by=by)


def test_a_plain_handler_may_probe_its_host_and_catch_its_own_errors():
    def probe(host):
        try:
            return host.logger
        except AttributeError:
            by_exception(len, host)

    assert verdict_on(plain_node(plainly, probe), allows=["unused:Server"]).holds


def test_a_handler_cannot_hide_that_it_has_no_clock():
    with pytest.raises(NoClock):
        verdict_on(plain_node(by_exception, lambda host: host.now))


def test_an_action_of_a_single_node_cannot_hide_an_assertion():
    class Counter(Node):
        count: int = 0

        @action(when=lambda self: self.count < 300)
        def step(self, host):
            self.count += 1
            with suppress(Exception):
                assert self.count != 290

    @always(lambda: World.of(Counter("n")))
    def anything(world):
        return True

    assert "it was caught" in check(anything, workers=1).reason


def test_a_function_that_names_the_error_may_catch_it():
    def by_name(attempt, host):
        try:
            attempt(host)
        except NoClock:
            return

    def by_module(attempt, host):
        with suppress(happysim.NoClock):
            attempt(host)

    for hide in (by_name, by_module):
        node = plain_node(hide, lambda host: host.now)
        assert verdict_on(node, allows=["unused:Server"]).holds


@pytest.mark.parametrize("by", ENGINES)
def test_the_sender_can_be_probed(by):
    def probe(host):
        assert getattr(host, "sender", None) is None

    assert not verdict_on(plain_node(plainly, probe), by=by).broken


@pytest.mark.parametrize(
    ("attempt", "text"),
    [
        (lambda host: host.sleep(host.now), "a search has no clock"),
        (lambda host: host.slep(1), "there is no host.slep"),
        (lambda host: host.call("s"), r"write host.call\(to, request"),
    ],
)
def test_a_handler_that_waits_cannot_hide_an_error(attempt, text):
    with pytest.raises(ProtocolError, match=text):
        verdict_on(waiting_node(attempt))


def test_a_handler_that_waits_cannot_hide_a_bug_of_happysim(monkeypatch):
    node = waiting_node(lambda host: host.set_timer("unknown"))
    monkeypatch.delattr(host_arguments, "check_timer")
    with pytest.raises(InternalError):
        verdict_on(node)


def test_a_bare_except_in_a_loop_that_waits_ends():
    class Stubborn(Node):
        async def on_start(self, host):
            await host.sleep(1)
            while True:
                try:
                    return await host.call_all(["s"], Server.get(), quorum=2)
                except:  # noqa: E722
                    continue

    assert "quorum=2" in verdict_on(Stubborn("n")).reason


def gathering_node(attempt):
    class Gathering(Node):
        async def part(self, host):
            await host.sleep(1)
            attempt(host)

        async def on_start(self, host):
            await host.gather(self.part(host), host.sleep(1), return_exceptions=True)

    return Gathering("n")


@pytest.mark.parametrize("attempt", [send_list, lambda host: host.slep(1)])
def test_a_gather_cannot_return_an_error(attempt):
    with pytest.raises(ProtocolError):
        verdict_on(gathering_node(attempt))


def node_around_gather(attempt):
    """Its caller catches the exception of a part in a later step."""

    class Gathering(Node):
        async def part(self, host):
            await host.sleep(1)
            attempt(host)

        async def on_start(self, host):
            try:
                await host.gather(self.part(host))
            except Exception:
                return

    return Gathering("n")


def cancelled_node(attempt):
    """Its caller is cancelled before it gets the exception of a part."""

    class Cancelled(Node):
        async def on_start(self, host):
            await host.gather(self.part(host))

        async def part(self, host):
            await host.sleep(1)
            host.start(self.stop(host))
            attempt(host)

        async def stop(self, host):
            host.cancel(self.on_start)

    return Cancelled("n")


@pytest.mark.parametrize("by", ENGINES)
@pytest.mark.parametrize("make", [node_around_gather, cancelled_node])
@pytest.mark.parametrize("attempt", [lambda host: host.slep(1), lambda host: host.send(Ping())])
def test_the_caller_of_a_gather_cannot_hide_an_error(attempt, make, by):
    with pytest.raises(ProtocolError, match=r"host\.(sleep|send)\("):
        verdict_on(make(attempt), by=by)


@pytest.mark.parametrize("by", ENGINES)
@pytest.mark.parametrize(
    "make",
    [
        lambda attempt: plain_node(by_exception, attempt),
        waiting_node,
        gathering_node,
        node_around_gather,
    ],
)
def test_no_handler_can_hide_a_request_of_the_wrong_form(make, by):
    verdict = verdict_on(make(lambda host: host.send("s", Server.get(1))), by=by)
    assert isinstance(verdict, Broken)
    assert "write Server.get()" in verdict.reason


def test_the_real_coroutine_agrees_on_a_request_that_only_a_run_shows_to_be_wrong():
    class Unpacking(Node):
        async def on_start(self, host):
            await host.sleep(1)
            try:
                await host.call("s", Server.get(*host.name))
            except Exception:
                await host.sleep(1)
            raise ValueError("it goes on")

    assert "it goes on" in verdict_on(Unpacking("n")).reason


def test_a_spawned_node_cannot_hide_an_error():
    async def main():
        world = World.of(Server("s"), plain_node(by_exception, send_list))
        async with spawn(world):
            await asyncio.sleep(5)

    with pytest.raises(ProtocolError, match="holds a mutable value"):
        asyncio.run(main())


BAD_ARGUMENTS = {
    "the receiver is None": lambda host: host.send(None, Ping()),
    "there is no node ''": lambda host: host.send("", Ping()),
    "there is no node 'x'": lambda host: host.broadcast(Ping(), to=["x"]),
    "not -1": lambda host: host.send(-1, Ping()),
    "deaf has no handler for Ping": lambda host: host.send("deaf", Ping()),
    "None is not a message": lambda host: host.send("s", None),
    "no client operation": lambda host: host.respond(1, to=None),
    "nothing to choose from": lambda host: host.choose([]),
    "seconds=None is not a delay": lambda host: host.set_timer("go", seconds=None),
    "seconds=-1 is not a delay": lambda host: host.set_timer("go", seconds=-1),
    "no handler for the timer 'go-2'": lambda host: host.set_timer("go-2"),
}


@pytest.mark.parametrize("by", ENGINES)
@pytest.mark.parametrize("text", BAD_ARGUMENTS)
def test_a_bad_argument_is_a_violation_even_if_it_is_caught(text, by):
    verdict = verdict_on(plain_node(by_exception, BAD_ARGUMENTS[text]), by=by)
    assert isinstance(verdict, Broken)
    assert verdict.reason.startswith("Plain.go on n raised")
    assert verdict.reason.count("Plain.go") == 1
    assert text in verdict.reason
    assert "test_caught_errors.py" in verdict.reason


BAD_WAITS = {
    "quorum=2": lambda host: host.call_all(["s"], Server.get(), quorum=2),
    "names 's' twice": lambda host: host.call_all(["s", "s"], Server.get()),
    "there is no node ''": lambda host: host.call("", Server.get()),
    "the receiver is None": lambda host: host.call_all([None], Server.get()),
    "the request is None": lambda host: host.call("s", None),
    "seconds=None": lambda host: host.sleep(None),
}


@pytest.mark.parametrize("by", ENGINES)
@pytest.mark.parametrize("text", BAD_WAITS)
def test_a_bad_argument_of_a_wait_is_a_violation_even_if_it_is_caught(text, by):
    verdict = verdict_on(waiting_node(BAD_WAITS[text]), by=by)
    assert isinstance(verdict, Broken)
    assert verdict.reason.startswith("Waiting.on_start on n raised")
    assert text in verdict.reason
    assert "test_caught_errors.py" in verdict.reason


def test_a_bad_argument_names_the_handler_that_waits():
    class Waiting(Node):
        async def on_start(self, host):
            await host.sleep(1)
            await host.sleep(None)

    assert verdict_on(Waiting("n")).reason.startswith("Waiting.on_start on n raised BadArgument")


@pytest.mark.parametrize("by", ENGINES)
@pytest.mark.parametrize(
    ("attempt", "text"),
    [
        (lambda host: host.complete(1), "has no open call"),
        (lambda host: [host.invoke("a"), host.invoke("b")], "while its 'a' is open"),
    ],
)
def test_an_impossible_history_violates_the_properties_that_read_it(attempt, text, by):
    class WithoutTimers(Node):
        def on_start(self, host):
            host.send(self.name, Read())

        @on(Read)
        def go(self, host, sender, request):
            attempt(host)

    @always(lambda: World.of(WithoutTimers("n")))
    def is_short(world):
        return len(world.history.calls) < 5

    verdict = check(is_short, by=by, workers=1)
    assert isinstance(verdict, Broken)
    assert text in verdict.reason


def test_a_message_that_no_node_handles_is_an_error():
    @message
    class Unknown: ...

    with pytest.raises(ProtocolError, match="add one with @on"):
        verdict_on(plain_node(plainly, lambda host: host.send("s", Unknown())))


def test_a_bad_argument_in_a_step_by_hand_is_a_protocol_error_too():
    world = World.of(plain_node(plainly, lambda host: host.choose([])))
    with pytest.raises(ProtocolError) as raised:
        world.step("fire n go")
    assert isinstance(raised.value, HandlerRaised)


def script_with(attempt):
    def client():
        yield sleep(1)
        with suppress(Exception):
            yield attempt()

    return Script("c", client)


@pytest.mark.parametrize("by", ENGINES)
@pytest.mark.parametrize(
    ("attempt", "text"),
    [
        (lambda: call(None, Ping()), "the receiver is None"),
        (lambda: call("x", Ping()), "there is no node 'x'"),
        (lambda: choose([]), "nothing to choose from"),
        (lambda: sleep(None), "None is not a number"),
    ],
)
def test_a_bad_argument_of_a_script_is_a_violation_even_if_it_is_caught(attempt, text, by):
    verdict = verdict_on(script_with(attempt), by=by)
    assert isinstance(verdict, Broken)
    assert text in verdict.reason
    assert "test_caught_errors.py" in verdict.reason


@pytest.mark.parametrize("by", ENGINES)
def test_a_script_cannot_hide_an_error(by):
    with pytest.raises(ProtocolError, match="give a collection"):
        verdict_on(script_with(lambda: choose("ab")), by=by)


def test_a_deadline_that_has_passed_ends_a_wait_at_once():
    class Late(Node):
        timeouts: int = 0

        async def on_start(self, host):
            await host.sleep(-1)
            await host.sleep((-2, -1))
            try:
                await host.call("s", Server.get(), timeout=-1)
            except TimeoutError:
                self.timeouts += 1
            try:
                await host.until(lambda: False, timeout=-0.5)
            except TimeoutError:
                self.timeouts += 1

    def scenario():
        return World.of(Server("s"), Late("n"), timing=Timing(latency=(1, 2)))

    run = happysim.simulate(scenario, seed=1, until=0.1)
    assert run.world["n"].timeouts == 2
    assert sleep(-1) == sleep(0)
    assert call("s", Ping(), timeout=-1) == call("s", Ping(), timeout=0)


@pytest.mark.parametrize("by", ENGINES)
@pytest.mark.parametrize(
    "make",
    [
        lambda: plain_node(by_exception, fail),
        lambda: plain_node(by_suppress, fail),
        lambda: waiting_node(fail),
        lambda: gathering_node(fail),
        lambda: node_around_gather(fail),
        lambda: cancelled_node(fail),
        lambda: script_with(lambda: fail(Server("s"))),
    ],
)
def test_a_caught_assertion_is_a_violation(make, by):
    verdict = verdict_on(make(), by=by)
    assert verdict.broken
    assert "it was caught" in verdict.reason


def test_an_expected_assertion_is_no_violation():
    def expecting(attempt, host):
        with suppress(AssertionError):
            attempt(host)

    assert not verdict_on(plain_node(expecting, fail)).broken


class Misspells(Node):
    def on_start(self, host):
        host.set_timer("go", seconds=1)

    @on.timer("go")
    def go(self, host):
        with suppress(Exception):
            hots.send("s", Ping())  # noqa: F821 - the bug


class MisspellsAfterWaiting(Node):
    async def on_start(self, host):
        try:
            await host.call("s", Server.get())
            hots.send("s", Ping())  # noqa: F821 - the bug
        except Exception:
            return


class ExpectsNameErrors(Node):
    async def on_start(self, host):
        try:
            if self.name == "other":
                unset = 1
            await host.call("s", Server.get())
            if self.name == "other":
                host.send("s", Ping(unset))
            raise NameError("no such user")
        except Exception:
            with suppress(NameError):
                unicode  # noqa: B018, F821


@pytest.mark.parametrize("by", ENGINES, ids=str)
@pytest.mark.parametrize("kind", [Misspells, MisspellsAfterWaiting])
def test_a_catch_all_does_not_hide_a_misspelled_global(kind, by):
    verdict = verdict_on(kind("a"), by=by)
    assert verdict.broken
    assert "'hots' is not defined" in verdict.reason


@pytest.mark.parametrize("by", ENGINES, ids=str)
def test_a_name_error_may_be_expected_or_raised_on_purpose(by):
    assert not verdict_on(ExpectsNameErrors("a"), by=by).broken


class ReadsUnset(Node):
    def on_start(self, host):
        host.set_timer("go", seconds=1)

    @on.timer("go")
    def go(self, host):
        if self.name == "other":
            unset = 1
        with suppress(Exception):
            host.send("s", Ping(unset))


class ReadsUnsetAfterWaiting(Node):
    async def on_start(self, host):
        try:
            if self.name == "other":
                unset = 1
            await host.call("s", Server.get())
            host.send("s", Ping([unset for _ in range(2)]))
        except Exception:
            return


class CleansUp(Node):
    async def on_start(self, host):
        try:
            await host.sleep(1)
            if self.name == "other":
                token = 1
            with suppress(UnboundLocalError):
                host.send("s", Ping(token))
        finally:
            with suppress(Exception):
                host.send("s", Ping(token))


@pytest.mark.parametrize("by", ENGINES, ids=str)
@pytest.mark.parametrize("kind", [ReadsUnset, ReadsUnsetAfterWaiting])
def test_a_catch_all_does_not_hide_an_unset_variable(kind, by):
    verdict = verdict_on(kind("a"), by=by)
    assert verdict.broken
    assert "variable 'unset'" in verdict.reason


@pytest.mark.parametrize("by", ENGINES, ids=str)
def test_an_unset_variable_may_be_expected_or_be_read_in_a_cleanup(by):
    assert not verdict_on(CleansUp("a"), by=by).broken


def is_ready(node):
    with suppress(Exception):
        return noed.is_up  # noqa: F821 - the bug


class MisspellsInGuard(Node):
    @action(when=is_ready)
    def go(self, host):
        pass


@pytest.mark.parametrize("by", ENGINES, ids=str)
def test_a_guard_does_not_hide_a_misspelled_global(by):
    with pytest.raises(happysim.HappysimError, match="'noed' is not defined"):
        verdict_on(MisspellsInGuard("a"), by=by)
