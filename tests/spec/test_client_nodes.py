"""The properties about clients give nodes the verdicts that they give scripts."""

import asyncio
from contextlib import suppress

import pytest

from happysim import (
    Choice,
    Faults,
    HappysimError,
    Node,
    Timing,
    World,
    action,
    always,
    bfs,
    check,
    consistent,
    eventual_synchrony,
    eventually,
    every_call_is_answered,
    isolated,
    linearizable,
    message,
    no_deadlock,
    on,
    quiescent,
    remote,
    swarm,
)
from happysim.content.prng import Random
from happysim.invariants import converges, fencing_monotonic
from happysim.objects import KeyValue, Queue, Read, Register, Write
from happysim.sim.liveness import draw_core
from happysim.sim.scripted import replay_in_time
from happysim.sim.simulation import Simulation
from happysim.spec.property import PropertyError

# -- the store of the guide ----------------------------------------------------------------------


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


class Client(Node, client=True):
    async def on_start(self, host):
        await host.call("primary", Replica.write(1))
        await host.call("backup", Replica.read())


def store():
    return World.of(Replica("primary"), Replica("backup"), Client("client"))


def test_the_store_of_the_guide_has_its_three_verdicts():
    @eventually(store, fair=eventual_synchrony())
    def backup_catches_up(world):
        return world["backup"].value == 1

    assert check(linearizable(store, Register())).broken
    assert check(converges(store, value="value", updates="client")).holds
    assert check(backup_catches_up).holds


def test_weaker_consistency_takes_remote_methods():
    assert check(consistent(store, Register(), "read your writes")).broken
    assert check(consistent(store, Register(), "monotonic reads")).holds


# -- built-in specifications -----------------------------------------------------------------------


class Caller(Node, client=True):
    calls: tuple = ()

    async def on_start(self, host):
        for to, request in self.calls:
            with suppress(KeyError, RuntimeError):
                await host.call(to, request)


class Map(Node):
    values: dict[str, int] = {}

    @remote(raises=KeyError)
    def get(self, host, key):
        return self.values[key]

    @remote(raises=RuntimeError)
    def put(self, host, key, value):
        if self.name == "follower":
            raise RuntimeError("not the leader")
        self.values[key] = value
        return "ok"

    @remote
    def set(self, host, key, value):
        return False

    @remote
    def size(self, host):
        return len(self.values)


def verdict_on_map(*calls):
    def maps():
        return World.of(Map("leader"), Map("follower"), Caller("c", calls=calls))

    return check(linearizable(maps, KeyValue()))


def test_a_refused_write_has_no_effect_and_a_missing_key_has_the_default():
    put, get = Map.put("k", 1), Map.get("k")
    assert verdict_on_map(
        ("follower", put), ("leader", get), ("leader", put), ("leader", get)
    ).holds
    assert verdict_on_map(("follower", put), ("leader", put), ("follower", get)).broken


@pytest.mark.parametrize(
    ("request_", "text"),
    [(Map.size(), r"does not take the call size\(\)"), (Map.set("k", 1), "set has returned False")],
)
def test_a_method_that_fits_no_operation_is_an_error(request_, text):
    with pytest.raises(PropertyError, match=text):
        verdict_on_map(("leader", request_))


def verdict_on_losing_store(error, allows=()):
    class Forgetful(Node):
        @remote
        def put(self, host, key, value):
            pass

        @remote(raises=type(error))
        def get(self, host, key):
            raise type(error)(*error.args)

    class User(Node, client=True):
        async def on_start(self, host):
            await host.call("a", Forgetful.put("k", 1))
            with suppress(type(error)):
                await host.call("a", Forgetful.get("k"))

    def losing():
        return World.of(Forgetful("a"), User("c"), allows=allows)

    return lambda model: check(linearizable(losing, model))


class WrongShard(KeyError):
    pass


@pytest.mark.parametrize(
    ("error", "model"),
    [
        (KeyError("no such key: k"), KeyValue()),
        (IndexError("pop from empty list"), Queue()),
        (asyncio.QueueEmpty(), Queue()),
    ],
)
def test_an_exception_that_means_no_value_is_a_result(error, model):
    assert verdict_on_losing_store(error)(model).broken


@pytest.mark.parametrize(
    "error", [KeyError("unknown session"), FileNotFoundError("k"), WrongShard("k")]
)
def test_any_other_exception_of_a_read_is_a_doubt(error):
    (doubt,) = verdict_on_losing_store(error)(KeyValue()).doubts
    assert f"`get` that raises {type(error).__name__}" in doubt
    assert f'allows=["no-effect:{type(error).__name__}"]' in doubt.answer
    assert verdict_on_losing_store(error, [doubt.waiver])(KeyValue()).holds


def test_a_queue_takes_the_methods_of_its_operations():
    class Broker(Node):
        at: int
        items: list[int] = []

        @remote
        def enqueue(self, host, item):
            self.items.append(item)

        @remote
        def dequeue(self, host):
            return self.items.pop(self.at)

    def broker(at):
        requests = Broker.enqueue(1), Broker.enqueue(2), Broker.dequeue()
        return World.of(Broker("b", at), Caller("c", calls=tuple(("b", r) for r in requests)))

    assert check(linearizable(broker, Queue(), at=0)).holds
    assert check(linearizable(broker, Queue(), at=-1)).broken


def test_isolation_takes_a_method_that_is_named_transact():
    class Database(Node):
        items: tuple = ()

        @remote
        def transact(self, host, steps):
            (_, key, value), _ = steps
            self.items += (value,)
            return steps[0], ("r", key, self.items)

    def databases(second):
        def client(name, at, value):
            request = Database.transact((("append", "x", value), ("r", "x", None)))
            return Caller(name, calls=((at, request),))

        return World.of(Database("a"), Database("b"), client("c", "a", 1), client("d", second, 2))

    assert check(isolated(databases, second="a")).holds
    assert check(isolated(databases, second="b")).broken


class Locks(Node):
    token: int = 0

    @remote
    def acquire(self, host):
        self.token += 1
        return self.token


def test_fencing_sees_the_grants_of_nodes():
    def locks(second):
        one = Caller("c", calls=(("a", Locks.acquire()),))
        return World.of(
            Locks("a"), Locks("b"), one, Caller("d", calls=((second, Locks.acquire()),))
        )

    assert check(fencing_monotonic(locks, token=lambda token: token, second="a")).holds
    assert check(fencing_monotonic(locks, token=lambda token: token, second="b")).broken


def test_fencing_rejects_a_grant_that_it_cannot_see_in_a_call_all():
    class Broadcaster(Node, client=True):
        request: object

        async def on_start(self, host):
            await host.call_all(["b"], self.request)

    def locks(second, request):
        twice = Caller("c", calls=(("a", Locks.acquire()),) * 2)
        return World.of(Locks("a"), second("b"), twice, Broadcaster("d", request=request))

    def verdict(**arguments):
        return check(fencing_monotonic(locks, grant=Locks.acquire, **arguments))

    assert verdict(second=Replica, request=Replica.write(1)).holds
    with pytest.raises(HappysimError, match="calls acquire with call_all"):
        verdict(second=Locks, request=Locks.acquire())


# -- calls that begin at once ----------------------------------------------------------------------


class Silent(Node):
    async def on_start(self, host):
        await host.call("backup", Replica.read())


class OnTimer(Node, client=True):
    def on_start(self, host):
        host.set_timer("read", seconds=1)

    @on.timer("read")
    def read(self, host):
        host.invoke(Read())
        host.complete(None)


def test_under_a_timing_a_pass_names_a_client_whose_operations_have_fixed_times():
    def timed():
        return World.of(Replica("backup"), OnTimer("r"), timing=Timing(latency=(0, 1)))

    assert any("r begin at once" in note for note in check(linearizable(timed, Register())).notes)


def test_under_a_timing_a_pass_names_a_node_that_calls_at_once():
    def timed():
        return World.of(Replica("backup"), Silent("r"), timing=Timing(latency=(0, 1)))

    (note,) = [note for note in check(no_deadlock(timed)).notes if "r begin at once" in note]
    assert not note.is_caveat


# -- quiescence ------------------------------------------------------------------------------------


class Server(Node):
    value: int | None = None

    @on(Write)
    def write(self, host, sender, request):
        self.value = request.value
        host.reply(Read())


class Declared(Node, client=True):
    async def on_start(self, host):
        await host.call("s", Write(1))


class Recording(Node):
    async def on_start(self, host):
        host.invoke(Write(1))
        await host.call("s", Write(1))
        host.complete(None)


class Plain(Node):
    def on_start(self, host):
        host.invoke(Write(1))
        host.send("s", Write(1))

    @on(Read)
    def hear(self, host, sender, answer):
        host.complete(None)


@pytest.mark.parametrize("kind", [Declared, Recording, Plain])
def test_quiescent_checks_a_state_in_which_a_client_waits_forever(kind):
    def lossy():
        return World.of(Server("s"), kind("c"), faults=Faults(drops=1))

    @quiescent(lossy)
    def is_written(world):
        return world["s"].value == 1

    @quiescent(lossy)
    def is_empty(world):
        return world["s"].value is None

    assert check(is_written).broken
    assert check(is_empty).broken


# -- every call is answered ------------------------------------------------------------------------


@message
class Poll:
    is_ignored: bool = False


class Polled(Node):
    @on(Poll)
    def poll(self, host, sender, poll):
        if not poll.is_ignored:
            host.respond(1)


class Looping(Node):
    async def on_start(self, host):
        while True:
            await host.call("s", Poll())


class Stuck(Node):
    async def on_start(self, host):
        await host.call("s", Poll())
        await host.call("s", Poll(is_ignored=True))


class Once(Node):
    async def on_start(self, host):
        await host.call("s", Poll())
        await host.call("s", Poll())


def pollers(kinds, **options):
    return World.of(Polled("s"), *(kind(f"c{at}") for at, kind in enumerate(kinds)), **options)


ENGINES = {
    "default": ({}, {}),
    "timed": ({"timing": Timing(latency=(0.1, 1))}, {}),
    "swarm": ({"timing": Timing((0.1, 1), loses=False)}, {"by": swarm(runs=3, until=5, calm=20)}),
}


@pytest.mark.parametrize("engine", ENGINES)
def test_calls_that_always_overlap_are_answered_and_one_that_hangs_beside_them_is_found(engine):
    options, how = ENGINES[engine]

    def verdict_on(*kinds):
        return check(every_call_is_answered(pollers, kinds=kinds, **options), **how)

    assert not verdict_on(Looping, Looping).broken
    verdict = verdict_on(Looping, Stuck)
    assert verdict.broken
    assert "c1 waits for s to answer Poll" in str(verdict)


def test_a_loop_of_calls_has_a_proof():
    assert check(every_call_is_answered(pollers, kinds=(Looping, Looping)), by=bfs()).holds


def test_a_lost_request_of_a_later_call_is_found():
    def after_first():
        world = pollers([Once], faults=Faults(drops=1))
        return world.follow("deliver c0 -> s")

    assert check(every_call_is_answered(after_first)).broken


def test_a_class_can_leave_its_calls_out():
    class Watcher(Stuck, client=False):
        pass

    assert check(every_call_is_answered(pollers, kinds=(Once, Watcher))).holds


def test_a_server_may_wait_for_a_replica_that_is_gone():
    class Leader(Polled):
        async def on_start(self, host):
            await host.call("s", Poll())

    def crashing(kind):
        return pollers([kind], faults=Faults(crashes=1, restarts=0, crashable=["s"]))

    assert check(every_call_is_answered(crashing, kind=Leader)).holds
    assert check(every_call_is_answered(crashing, kind=Once)).broken


class Impatient(Node):
    async def on_start(self, host):
        with suppress(TimeoutError):
            await host.call("s", Poll(is_ignored=True), timeout=1)


def test_a_timeout_is_no_answer():
    class Declared(Impatient, client=True):
        pass

    assert check(every_call_is_answered(pollers, kinds=(Declared,))).broken
    assert check(every_call_is_answered(pollers, may_give_up=True, kinds=(Declared,))).holds


def test_a_timeout_of_a_node_that_may_be_a_client_is_a_doubt():
    class Watcher(Impatient, client=False):
        pass

    (doubt,) = check(every_call_is_answered(pollers, kinds=(Once, Impatient))).doubts
    assert "`class Impatient(Node, client=False):`" in doubt.answer
    assert check(every_call_is_answered(pollers, kinds=(Once, Watcher))).holds


def test_a_timeout_outside_the_brackets_is_a_doubt():
    class Outside(Node):
        async def on_start(self, host):
            host.invoke(Poll())
            host.complete(await host.call("s", Poll()))
            with suppress(TimeoutError):
                await host.call("s", Poll(is_ignored=True), timeout=1)

    class Inside(Node):
        async def on_start(self, host):
            await host.call("s", Poll())
            host.invoke(Poll())
            with suppress(TimeoutError):
                await host.call("s", Poll(), timeout=1)
            host.complete(None)

    (doubt,) = check(every_call_is_answered(pollers, kinds=(Outside,))).doubts
    assert 'allows=["unrecorded:Poll"]' in doubt.answer
    assert check(every_call_is_answered(pollers, kinds=(Outside,), allows=[doubt.waiver])).holds
    assert check(every_call_is_answered(pollers, kinds=(Inside,))).holds


def test_a_crash_gives_up_all_calls_of_a_client():
    class Both(Node, client=True):
        async def on_start(self, host):
            await host.gather(host.call("s", Poll()), host.call("s", Poll()))

    faults = Faults(crashes=1, crashable=["c0"])
    answered = every_call_is_answered(pollers, may_give_up=True, kinds=(Both,), faults=faults)
    assert check(answered).holds
    assert check(no_deadlock(pollers, kinds=(Both,), faults=faults)).holds


class Resending(Node):
    async def on_start(self, host):
        while True:
            await host.call("s", Poll(), resend=1)
            await host.sleep(1)


class DeclaredResending(Resending, client=True):
    pass


class RecordingResending(Node):
    @action
    async def poll(self, host):
        host.invoke(Poll())
        host.complete(await host.call("s", Poll(), resend=1))


@pytest.mark.parametrize("kind", [Resending, DeclaredResending, RecordingResending])
def test_a_swarm_accuses_no_caller_that_it_leaves_cut_off(kind):
    answered = every_call_is_answered(pollers, may_give_up=True, kinds=(kind,) * 3)
    assert not check(answered, by=swarm(seed=1, runs=30)).broken


def test_a_swarm_heals_all_clients_but_only_a_majority_of_replicas_that_record():
    class Peer(Polled):
        @action
        def ask(self, host):
            host.invoke(Poll())
            host.broadcast(Poll())

    peers = [Peer(name) for name in "pqs"]
    clients = [RecordingResending(name) for name in "abc"]
    core = set(draw_core(Simulation(World.of(*peers, *clients)), Random(1)))
    assert core >= {*"abc"}
    assert len(core & {*"pqs"}) == 2


class Hasty(Node, client=True):
    phase: str = "new"

    async def on_start(self, host):
        try:
            await host.call("s", Pinged.ping(), timeout=1)
            self.phase = "ok"
        except TimeoutError:
            self.phase = "late"


class Pinged(Node):
    @remote
    def ping(self, host): ...


def test_a_client_that_calls_late_breaks_no_deadline():
    def impatient():
        return World.of(Pinged("s"), Hasty("a"), Hasty("b"))

    def is_in_order(world):
        return (world["a"].phase, world["b"].phase) != ("late", "ok")

    verdict = check(always(impatient)(is_in_order), workers=1)
    assert verdict.broken
    assert not any("call-in" in note for note in verdict.notes)
    late = [Choice.parse("fire a call-in 'on_start'", at=5 * 10**9)]
    assert replay_in_time(impatient(), late, complete=False).now == 5 * 10**9


def test_fencing_takes_no_bool_for_a_token():
    class Locks(Node):
        last: int = 0

        @remote
        def acquire(self, host):
            self.last += 1
            return self.last

        @remote
        def release(self, host):
            return True

    class Job(Node, client=True):
        async def on_start(self, host):
            await host.call("locks", Locks.acquire())
            await host.call("locks", Locks.release())

    def jobs():
        return World.of(Locks("locks"), Job("a"), Job("b"))

    assert check(fencing_monotonic(jobs, token=lambda result: result), workers=1).holds
