"""No property of the history passes while a node sends requests that the history may lack."""

import pytest

from happysim import (
    Faults,
    Node,
    Script,
    Timing,
    World,
    action,
    always,
    bfs,
    call,
    check,
    consistent,
    explore,
    guided,
    linearizable,
    message,
    on,
    post,
    remote,
    simulated,
    state_sets,
    uniform,
)
from happysim.invariants import fencing_monotonic
from happysim.objects import Read, Register, SequentialObject, Write


class Replica(Node):
    value: int | None = None

    @remote
    def write(self, host, value):
        self.value = value
        if host.name == "primary":
            host.send("backup", Replica.write(value))

    @remote
    def read(self, host):
        return self.value


class Silent(Node):
    async def on_start(self, host):
        await host.sleep(1)
        await host.call("backup", Replica.read())


class Service(Silent, client=False):
    pass


def writer(server):
    yield call(server, Replica.write(1))
    yield call(server, Replica.read())


def store(kind, server="primary", **options):
    client = Script("w", writer, server)
    return World.of(Replica("primary"), Replica("backup"), client, kind("r"), **options)


def verdict_on(kind, **options):
    return check(linearizable(store, Register(), kind=kind, **options))


def test_a_node_that_may_be_a_client_is_a_doubt_with_two_answers():
    class Client(Silent, client=True):
        pass

    (doubt,) = verdict_on(Silent).doubts
    assert doubt.startswith("Silent sends `read` outside the history")
    assert "`class Silent(Node, client=True):`" in doubt.answer
    assert "`class Silent(Node, client=False):`" in doubt.answer
    assert verdict_on(Client).broken
    assert verdict_on(Service).holds


STRATEGIES = {
    "bfs": (bfs, {}),
    "sets": (state_sets, {}),
    "uniform": (lambda: uniform(runs=1), {}),
    "workers": (lambda: guided(runs=20, workers=2), {}),
    "simulated": (lambda: simulated(runs=2, until=5), {}),
    "simulated by workers": (lambda: simulated(runs=4, until=5, workers=2), {}),
    "timed": (lambda: None, {"timing": Timing(latency=(0, 1))}),
}


@pytest.mark.parametrize("strategy", STRATEGIES)
def test_each_strategy_has_the_doubt_for_each_property(strategy):
    make_policy, options = STRATEGIES[strategy]

    def doubts_on(kind):
        def scenario():
            return store(kind, **options)

        strong = linearizable(scenario, Register())
        weak = consistent(scenario, Register(), "monotonic reads")
        report = explore(scenario, strong, weak, by=make_policy())
        return [note.subject for note in report.notes if note.is_doubt and "`read`" in note]

    assert len(set(doubts_on(Silent))) == 2
    assert not doubts_on(Service)


def test_a_reader_that_runs_only_in_a_rare_state_is_a_doubt_of_a_proof():
    class Rare(Node):
        async def on_start(self, host):
            for _ in range(40):
                await host.sleep(1)
                if host.choose([False, True]):
                    return
            await host.call("backup", Replica.read())

    assert verdict_on(Rare).doubts


def test_a_read_that_never_runs_is_no_doubt():
    class Disabled(Node):
        reads: bool = False

        async def on_start(self, host):
            if self.reads:
                await host.call("backup", Replica.read())

    assert verdict_on(Disabled).holds


def test_the_keyword_does_not_answer_for_a_node_that_only_sends():
    class Sender(Node, client=True):
        def on_start(self, host):
            host.send("backup", Replica.write(2))

    (doubt,) = verdict_on(Sender).doubts
    assert "host.invoke and host.complete" in doubt.answer
    assert verdict_on(Sender, allows=["unrecorded:write"]).holds


def test_fencing_doubts_a_node_that_takes_the_lock_unseen():
    class Locks(Node):
        token: int = 0

        @remote
        def acquire(self, host):
            self.token += 1
            return self.token

    class Holder(Node, client=True):
        async def on_start(self, host):
            await host.call("a", Locks.acquire())
            await host.call("a", Locks.acquire())

    class Thief(Node):
        async def on_start(self, host):
            await host.call("b", Locks.acquire())

    def locks():
        return World.of(Locks("a"), Locks("b"), Holder("c"), Thief("thief"))

    (doubt,) = check(fencing_monotonic(locks, token=lambda token: token)).doubts
    assert doubt.startswith("Thief sends `acquire`")


def test_the_users_own_property_of_the_history_has_the_doubt_too():
    @always(store, kind=Silent)
    def two_calls(world):
        return len(world.history.calls) <= 2

    @always(store, kind=Silent)
    def is_small(world):
        return world["backup"].value in (None, 1)

    assert check(two_calls).doubts
    assert check(is_small).holds


def test_a_request_that_only_the_users_specification_names_is_a_doubt():
    @message
    class Add:
        pass

    @message
    class Total:
        pass

    class Counter(SequentialObject):
        initial = 0

        def apply(self, state, operation):
            return (state, state) if isinstance(operation, Total) else (state + 1, None)

    class Server(Node):
        @on(Add)
        def add(self, host, sender, request):
            host.respond(None)

        @on(Total)
        def total(self, host, sender, request):
            host.respond(0)

    class Auditor(Node):
        async def on_start(self, host):
            await host.call("s", Total())

    def adder():
        yield call("s", Add())

    def counter():
        return World.of(Server("s"), Script("w", adder), Auditor("r"))

    (doubt,) = check(linearizable(counter, Counter())).doubts
    assert doubt.startswith("Auditor sends `Total`")


# -- reads outside the history ---------------------------------------------------------------------


@message
class Go:
    pass


class OnMessage(Node):
    def on_start(self, host):
        host.send(self.name, Go())

    @on(Go)
    async def go(self, host, sender, go):
        await host.call("backup", Replica.read())


class InAction(Node):
    has_read: bool = False

    @action(when=lambda self: not self.has_read)
    def read(self, host):
        self.has_read = True
        host.send("backup", Replica.read())


class InGather(Node):
    async def on_start(self, host):
        await host.gather(host.call("backup", Replica.read()), host.sleep(1))


class AfterBracket(Node):
    async def on_start(self, host):
        host.invoke(Read())
        self.finish(host, await host.call("primary", Replica.read()))
        await host.call("backup", Replica.read())

    def finish(self, host, value):
        host.complete(value)


class AlsoSends(Node, client=True):
    async def on_start(self, host):
        await host.call("primary", Replica.read())
        host.send("backup", Replica.read())


class ReadingReplica(Replica):
    async def on_start(self, host):
        await host.call("backup", Replica.read())


@pytest.mark.parametrize("kind", [OnMessage, InAction, InGather, ReadingReplica])
def test_an_unasked_read_is_a_doubt_until_its_node_is_part_of_the_service(kind):
    class Answered(kind, client=False):
        pass

    (doubt,) = verdict_on(kind).doubts
    assert f"{kind.__name__} sends `read`" in doubt
    assert "client=False" in doubt.answer
    assert verdict_on(Answered).holds


@pytest.mark.parametrize("kind", [AfterBracket, AlsoSends])
def test_a_clients_read_outside_its_operations_is_a_doubt(kind):
    (doubt,) = verdict_on(kind).doubts
    assert 'allows=["unrecorded:read"]' in doubt.answer
    assert verdict_on(kind, allows=["unrecorded:read"]).holds


def test_a_read_of_a_node_after_its_upgrade_is_a_doubt():
    class Idle(Node):
        pass

    faults = Faults(crashes=1, crashable=("r",), upgrades=(("r", Silent),))
    (doubt,) = verdict_on(Idle, faults=faults).doubts
    assert "`class Silent(Node, client=True):`" in doubt.answer


# -- the service at work ---------------------------------------------------------------------------


def test_the_reads_of_a_bracket_are_no_doubt_but_a_write_after_it_is():
    class Repairing(Node):
        async def on_start(self, host):
            host.invoke(Read())
            _, value = await host.gather(host.call("backup", Replica.read()), self.ask(host))
            host.complete(value)
            await host.call("backup", Replica.write(value))

        async def ask(self, host):
            return await host.call("primary", Replica.read())

    assert [doubt.waiver for doubt in verdict_on(Repairing).doubts] == ["unrecorded:write"]
    assert verdict_on(Repairing, allows=["unrecorded:write"]).holds


def test_a_write_that_a_client_sends_or_posts_is_a_doubt():
    class Sends(Node, client=True):
        async def on_start(self, host):
            await host.call("primary", Replica.read())
            host.send("primary", Replica.write(1))

    def posts():
        yield call("primary", Replica.read())
        yield post("primary", Replica.write(1))

    for client in Sends, lambda name: Script(name, posts):
        assert [doubt.waiver for doubt in verdict_on(client).doubts] == ["unrecorded:write"]


class Forwarding(Replica):
    @remote
    async def write(self, host, value):
        await host.sleep(1)
        await host.call("primary", Replica.write(value))

    @remote
    async def read(self, host):
        await host.sleep(1)
        return await host.call("primary", Replica.read())


class Refreshing(Replica):
    """Each read starts a task that reads too."""

    @remote
    def read(self, host):
        host.start(self.look(host))
        return self.value

    async def look(self, host):
        await host.sleep(1)
        await host.call("backup", Replica.read())


class Resending(Replica):
    @remote
    def write(self, host, value):
        self.value = value
        host.set_timer("replicate")

    @on.timer("replicate")
    def replicate(self, host):
        host.send("backup", Replica.write(self.value))


@pytest.mark.parametrize("by", [None, simulated(runs=2, until=9)])
@pytest.mark.parametrize("kind", [Forwarding, Refreshing, Resending])
def test_forwarding_and_replication_are_no_doubt(kind, by):
    verdict = check(linearizable(store, Register(), kind=kind, server="r"), by=by)
    assert not verdict.broken
    assert not any(note.is_doubt for note in verdict.notes)


def test_a_router_behind_a_gateway_is_no_doubt():
    class Router(Node):
        @remote
        async def route(self, host, request):
            return await host.call("primary", request)

    class Gateway(Node):
        @on(Write)
        async def write(self, host, sender, request):
            host.respond(await host.call("router", Router.route(Replica.write(request.value))))

        @on(Read)
        async def read(self, host, sender, request):
            host.respond(await host.call("router", Router.route(Replica.read())))

    def user():
        yield call("gateway", Write(1))
        yield call("gateway", Read())

    def tiers():
        replicas = Replica("primary"), Replica("backup")
        return World.of(*replicas, Router("router"), Gateway("gateway"), Script("user", user))

    assert check(linearizable(tiers, Register())).holds
