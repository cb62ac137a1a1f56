"""What the operations of a client that is a node are, in the history of each engine."""

import asyncio
from contextlib import suppress

import pytest

from happysim import (
    Faults,
    Node,
    Script,
    Timing,
    World,
    action,
    always,
    call,
    check,
    linearizable,
    on,
    reachable,
    remote,
    simulate,
    simulated,
    spawn,
    swarm,
    tcp,
)
from happysim.model.client_role import CallAll
from happysim.model.commands import Rejected
from happysim.objects import Read, Register, Write
from happysim.spec.property import PropertyError


class Store(Node):
    value: int | None = None

    @remote
    def read(self, host):
        return self.value

    @remote(raises=ValueError)
    def write(self, host, value):
        if value < 0:
            raise ValueError("negative")
        self.value = value

    @remote(raises=TimeoutError)
    def relay(self, host):
        raise TimeoutError

    @on(Write)
    def hear(self, host, sender, write):
        self.value = write.value


def world_of(*clients, **options):
    return World.of(Store("a"), Store("b"), *clients, **options)


def final_histories(world):
    """Return the text of the history in each state in which only faults are left."""
    seen, pending, found = set(), [world], set()
    while pending:
        world = pending.pop()
        if world not in seen:
            seen.add(world)
            choices = world.choices()
            pending += map(world.after, choices)
            if all(choice.is_fault for choice in choices):
                found.add(str(world.history))
    return found


TWO_CALLS = "c[0] Store.write(value=1) -> None\nc[1] Store.read() -> 1"


class TwoCalls(Node, client=True):
    async def on_start(self, host):
        await host.call("a", Store.write(1))
        await host.call("a", Store.read())


def test_each_call_is_an_operation_in_a_search():
    assert final_histories(world_of(TwoCalls("c"))) == {TWO_CALLS}


def test_each_call_is_an_operation_in_a_simulation():
    assert str(simulate(world_of(TwoCalls("c")), until=5).world.history) == TWO_CALLS


def test_each_call_is_an_operation_on_sockets():
    async def main():
        async with spawn(Store("a"), TwoCalls("c"), history=True) as cluster:
            await cluster.until(lambda: len(cluster.history.completed) == 2)
            return str(cluster.history)

    assert asyncio.run(main()) == TWO_CALLS


def test_a_declared_exception_is_the_result_that_a_script_gets():
    class Client(Node, client=True):
        async def on_start(self, host):
            with suppress(ValueError):
                await host.call("a", Store.write(-1))

    def script():
        yield call("a", Store.write(-1))

    (history,) = final_histories(world_of(Client("c")))
    assert repr(Rejected("ValueError", "negative")) in history
    assert final_histories(world_of(Script("c", script))) == {history}


def test_a_call_that_times_out_stays_open_and_the_client_goes_on():
    class Client(Node, client=True):
        async def on_start(self, host):
            with suppress(TimeoutError):
                await host.call("a", Store.write(1), timeout=1)
            await host.call("b", Store.read())

    assert final_histories(world_of(Client("c"))) == {
        "c[0] Store.write(value=1) -> None\nc[1] Store.read() -> None",
        "c[0] Store.read() -> None\nc~1[0] Store.write(value=1) (open)",
    }


def test_a_timeout_that_the_callee_passes_on_leaves_the_outcome_unknown():
    class Client(Node, client=True):
        async def on_start(self, host):
            with suppress(TimeoutError):
                await host.call("a", Store.relay())

    assert final_histories(world_of(Client("c"))) == {"c~1[0] Store.relay() (open)"}


def test_a_lost_connection_leaves_the_outcome_unknown():
    class Client(Node, client=True):
        async def on_start(self, host):
            with suppress(ConnectionError):
                await host.call("a", Store.write(1))

    world = World.of(Store("a"), Client("c"), network=tcp(), faults=Faults(resets=1))
    assert final_histories(world) == {
        "c[0] Store.write(value=1) -> None",
        "c~1[0] Store.write(value=1) (open)",
    }


def test_a_cancelled_call_is_unknown_if_its_request_has_left():
    class Client(Node, client=True):
        has_stopped: bool = False

        async def on_start(self, host):
            await host.call("a", Store.write(1))

        @action(when=lambda self: not self.has_stopped)
        def stop(self, host):
            self.has_stopped = True
            host.cancel(self.on_start)

    assert final_histories(world_of(Client("c"))) == {
        "",
        "c[0] Store.write(value=1) -> None",
        "c~1[0] Store.write(value=1) (open)",
    }


def test_the_copies_of_a_call_are_one_operation():
    class Client(Node, client=True):
        async def on_start(self, host):
            await host.call("a", Store.write(1), resend=1)

    world = world_of(Client("c")).follow("fire c call-in", "fire c resend", "fire c resend")
    assert len(world.in_flight) == 3
    assert len(world.history.calls) == 1


class Overlapping(Node, client=True):
    reads_at: str = "a"

    async def on_start(self, host):
        await host.gather(host.call("a", Store.write(1)), host.call(self.reads_at, Store.read()))


def test_the_calls_of_a_gather_overlap_or_follow_each_other():
    histories = final_histories(world_of(Overlapping("c")))
    assert "c[0] Store.write(value=1) -> None\nc/2[0] Store.read() -> None" in histories
    assert TWO_CALLS in histories


def overlapping(reads_at="a", **options):
    return world_of(Overlapping("c", reads_at=reads_at), **options)


def test_a_client_with_overlapping_calls_may_crash_and_begin_again():
    faults = Faults(crashes=1, crashable=["c"])
    assert check(linearizable(overlapping, Register(), faults=faults)).holds


def test_overlapping_calls_have_no_deadlines():
    with pytest.raises(PropertyError, match="the calls of c overlap"):
        check(linearizable(overlapping, Register(), late_effects=False))


def test_symmetric_clients_keep_their_lanes():
    def pair():
        return World.of(Store("a"), Overlapping("c"), Overlapping("d"), symmetric=["c", "d"])

    assert check(linearizable(pair, Register())).holds


class Broadcaster(Node, client=True):
    async def on_start(self, host):
        await host.call_all(["a", "b"], Store.write(1), quorum=lambda answers: len(answers) > 0)


def test_a_call_all_is_one_operation_that_no_specification_takes():
    assert final_histories(world_of(Broadcaster("c"))) == {f"c[0] {CallAll('write')} -> None"}
    with pytest.raises(PropertyError, match=r"with call_all.*host.invoke"):
        check(linearizable(lambda: world_of(Broadcaster("c")), Register()))


class Bracketing(Node, client=True):
    async def on_start(self, host):
        host.invoke(Write(1))
        await host.gather(host.call("a", Store.write(1)), self.write_b(host))
        host.start(self.write_b(host))
        host.complete(None)
        await host.call("a", Store.read())

    async def write_b(self, host):
        await host.call("b", Store.write(1))


def test_the_calls_inside_a_bracket_are_not_operations():
    assert final_histories(world_of(Bracketing("c"))) == {
        "c[0] Write(value=1) -> None\nc[1] Store.read() -> 1"
    }


class Writer(Node, client=True):
    async def on_start(self, host):
        host.invoke(Write(1))
        await host.call("a", Store.write(1))
        host.complete(None)


class Reader(Node, client=True):
    at: str = "b"

    async def on_start(self, host):
        host.invoke(Read())
        host.complete(await host.call(self.at, Store.read()))


class BareReader(Node, client=True):
    at: str = "b"

    async def on_start(self, host):
        await host.call(self.at, Store.read())


@pytest.mark.parametrize("reader", [Reader, BareReader])
def test_a_client_may_begin_after_another_has_finished(reader):
    def store(at):
        return world_of(Writer("w"), reader("r", at=at))

    assert check(linearizable(store, Register(), at="b")).broken
    assert check(linearizable(store, Register(), at="a")).holds


def test_an_operation_that_has_sent_something_is_not_held_back():
    class Sender(Node, client=True):
        async def on_start(self, host):
            host.invoke(Write(1))
            host.send("a", Write(1))
            await host.call("a", Store.write(1))
            host.complete(None)

    def store():
        return world_of(Sender("w"), BareReader("r", at="a"))

    verdict = check(linearizable(store, Register()))
    assert verdict.withheld.holds
    assert [doubt.waiver for doubt in verdict.doubts] == ["no-pause"]
    assert any("Sender does not pause before each host.invoke" in note for note in verdict.notes)


class ReaderWithRetry(Node):
    def on_start(self, host):
        host.invoke(Read())
        host.set_timer("give up", seconds=1)

    @on.timer("give up")
    def give_up(self, host):
        host.complete(None)


class ReaderWithAction(Node):
    is_done: bool = False

    def on_start(self, host):
        host.invoke(Read())

    @action(when=lambda self: not self.is_done)
    def give_up(self, host):
        self.is_done = True
        host.complete(None)


@pytest.mark.parametrize("reader", [ReaderWithRetry, ReaderWithAction])
def test_an_operation_that_is_open_in_the_initial_state_is_a_doubt(reader):
    # Its None would be stale if it could begin after the write.
    verdict = check(linearizable(lambda: world_of(Writer("w"), reader("r")), Register()))
    assert [doubt.waiver for doubt in verdict.doubts] == ["no-pause"]


def test_an_operation_whose_write_others_can_read_is_not_held_back():
    class Owner(Store, client=True):
        async def on_start(self, host):
            host.invoke(Write(1))
            self.value = 1
            await host.call("a", Store.write(1))
            host.complete(None)

    def store():
        return world_of(Owner("w"), BareReader("r", at="w"))

    assert check(linearizable(store, Register())).withheld.holds


class Forgetful(Store):
    @remote
    def write(self, host, value):
        self.value = value
        host.set_timer("evict", seconds=10)

    @on.timer("evict")
    def evict(self, host):
        self.value = None


class BracketedCalls(Node, client=True):
    async def on_start(self, host):
        for operation, request in (Write(1), Store.write(1)), (Read(), Store.read()):
            host.invoke(operation)
            host.complete(await host.call("a", request))


@pytest.mark.parametrize("client", [TwoCalls, BracketedCalls])
def test_under_a_timing_an_operation_may_begin_at_any_moment(client):
    def store(server):
        return World.of(server("a"), client("c"), timing=Timing(latency=(0, 1)))

    assert check(linearizable(store, Register(), server=Forgetful)).broken
    assert check(linearizable(store, Register(), server=Store)).holds


def test_under_a_timing_a_timeout_counts_from_the_request():
    class Client(Node, client=True):
        async def on_start(self, host):
            await host.call("a", Store.read(), timeout=3)

    def store():
        return World.of(Store("a"), Client("c"), timing=Timing(latency=(0, 1), loses=False))

    @reachable(store)
    def is_answered(world):
        return bool(world.history.completed)

    @always(store)
    def never_gives_up(world):
        return "c~1" not in world.history.open

    assert check(is_answered).holds
    assert check(never_gives_up).holds


class Recording(Node):
    async def on_start(self, host):
        for operation, request in (Write(1), Store.write(1)), (Read(), Store.read()):
            host.invoke(operation)
            with suppress(TimeoutError):
                host.complete(await host.call("a", request, timeout=1))


def test_a_bracket_that_is_not_completed_is_given_up():
    histories = final_histories(world_of(Recording("c")))
    assert "c~1[0] Write(value=1) (open)\nc~2[0] Read() (open)" in histories
    assert check(linearizable(lambda: world_of(Recording("c")), Register())).holds


def test_a_call_after_a_bracket_that_timed_out_is_an_operation():
    class Client(Node, client=True):
        async def on_start(self, host):
            for value in 1, 2:
                await host.call("a", Store.write(value))
                host.invoke(Read())
                with suppress(TimeoutError):
                    host.complete(await host.call("a", Store.read(), timeout=1))

    histories = final_histories(world_of(Client("c")))
    assert all("Store.write(value=2) -> None" in history for history in histories)


def test_a_call_before_a_retry_stays_inside_its_bracket():
    class Client(Node, client=True):
        async def on_start(self, host):
            host.invoke(Write(1))
            timeout = 1
            while True:
                try:
                    host.complete(
                        await host.call("a", Store.write(1), timeout=timeout),
                    )
                    return
                except TimeoutError:
                    timeout = None
                    await host.call("b", Store.read())

    assert final_histories(world_of(Client("c"))) == {"c[0] Write(value=1) -> None"}


class RecordingReader(Node):
    at: str

    async def on_start(self, host):
        host.invoke(Read())
        host.complete(await host.call(self.at, Store.read()))


def recorded(at="b"):
    return world_of(Recording("w"), RecordingReader("r", at))


stale_read = linearizable(recorded, Register())


def test_a_node_that_only_records_pauses_too():
    assert check(stale_read).broken
    assert check(stale_read.over(recorded, at="a")).holds


def test_a_bracket_outlasts_the_timeouts_inside_it():
    class Client(Node):
        async def on_start(self, host):
            host.invoke(Write(1))
            with suppress(TimeoutError):
                await host.call("a", Store.write(1), timeout=1)
            await host.call("a", Store.write(1))
            host.complete(None)

    assert final_histories(world_of(Client("c"))) == {"c[0] Write(value=1) -> None"}


def test_brackets_of_handlers_that_run_side_by_side_get_their_own_results():
    class Client(Node):
        async def on_start(self, host):
            await host.gather(self.write(host), self.read(host))

        async def write(self, host):
            host.invoke(Write(1))
            host.complete(await host.call("a", Store.write(1)))

        async def read(self, host):
            host.invoke(Read())
            host.complete(await host.call("a", Store.read()))

    store = linearizable(lambda: world_of(Client("c")), Register())
    assert check(store).holds
    assert not check(store, by=swarm(seed=1, runs=20)).broken


def test_another_handler_may_complete_a_bracket():
    class Client(Node):
        async def on_start(self, host):
            host.invoke(Write(1))
            await host.call("a", Store.write(1))
            host.set_timer("done")

        @on.timer("done")
        def done(self, host):
            host.complete(None)

    assert final_histories(world_of(Client("c"))) == {"c[0] Write(value=1) -> None"}


def test_a_plain_node_gives_up_by_its_next_invoke_or_by_abandon():
    class Client(Node):
        has_retried: bool = False

        def on_start(self, host):
            host.invoke(Write(1))
            host.set_timer("timeout")

        @on.timer("timeout")
        def time_out(self, host):
            if self.has_retried:
                host.abandon()
            else:
                self.has_retried = True
                self.on_start(host)

    given_up = "c~1[0] Write(value=1) (open)\nc~2[0] Write(value=1) (open)"
    assert final_histories(World.of(Client("c"))) == {given_up}
    assert str(simulate(World.of(Client("c")), until=5).world.history) == given_up


def finish(context, result):
    context.complete(result)


class Session:
    def finish(self, host, result):
        host.complete(result)


SESSION = Session()


class CompletesTwoWays(Node):
    async def on_start(self, host):
        host.invoke(Write(1))
        host.complete(await host.call("a", Store.write(1)))
        await self.read(host)


class WithFunction(CompletesTwoWays):
    async def read(self, host):
        host.invoke(Read())
        finish(host, await host.call("a", Store.read()))


class WithObject(CompletesTwoWays):
    async def read(self, host):
        host.invoke(Read())
        SESSION.finish(host, await host.call("a", Store.read()))


class WithAlias(CompletesTwoWays):
    async def read(self, host):
        host.invoke(Read())
        value = await host.call("a", Store.read())
        history = host
        history.complete(value)


class WithGetattr(CompletesTwoWays):
    async def read(self, host):
        host.invoke(Read())
        value = await host.call("a", Store.read())
        getattr(host, "complete" if value else "abandon")(value)


@pytest.mark.parametrize("kind", [WithFunction, WithObject, WithAlias, WithGetattr])
def test_any_helper_may_complete_a_bracket(kind):
    assert final_histories(world_of(kind("c"))) == {"c[0] Write(value=1) -> None\nc[1] Read() -> 1"}


class StartsInBracket(Node, client=True):
    async def on_start(self, host):
        host.invoke(Write(1))
        host.start(self.poll(host))
        host.complete(await host.call("a", Store.write(1)))

    async def poll(self, host):
        await host.sleep(5)
        await host.call("b", Store.read())


class LeavesBracket(Node, client=True):
    async def on_start(self, host):
        await host.call("a", Store.write(1))
        host.invoke(Read())
        try:
            finish(host, await host.call("a", Store.read(), timeout=1))
        except TimeoutError:
            host.set_timer("poll")

    @on.timer("poll")
    async def poll(self, host):
        await host.call("b", Store.read())


@pytest.mark.parametrize(
    ("kind", "by"), [(StartsInBracket, None), (LeavesBracket, None), (StartsInBracket, simulated())]
)
def test_a_read_that_an_old_bracket_hides_is_a_doubt(kind, by):
    verdict = check(linearizable(lambda: world_of(kind("c")), Register()), by=by)
    (doubt,) = verdict.doubts
    assert doubt.startswith(f"{kind.__name__} sends `read` outside the history")
    assert "an earlier host.invoke" in doubt.answer


def test_under_a_timing_a_timer_does_not_count_as_a_pause():
    class Client(Node, client=True):
        def on_start(self, host):
            host.set_timer("read", seconds=1)

        @on.timer("read")
        def begin(self, host):
            host.invoke(Read())
            host.start(self.read(host))

        async def read(self, host):
            host.complete(await host.call("a", Store.read()))

    def notes(**options):
        return check(linearizable(lambda: world_of(Client("c"), **options), Register())).notes

    assert not any("does not pause" in note for note in notes())
    assert any("does not pause" in note for note in notes(timing=Timing(latency=(0, 1))))
