"""A node whose handlers wait is a node like any other, for each strategy and kind of property."""

from contextlib import suppress

import pytest

from happysim import (
    ClientRequest,
    Faults,
    KeyValue,
    Node,
    Put,
    RaftNode,
    Script,
    Timing,
    World,
    action,
    always,
    bfs,
    call,
    check,
    delays,
    dfs,
    durable,
    eventually,
    every_call_is_answered,
    explore,
    guided,
    linearizable,
    on,
    pct,
    recovers,
    remote,
    replay,
    shrink,
    simulate,
    simulated,
    smt,
    swarm,
    uniform,
)
from happysim.faults import byzantine
from happysim.invariants import converges
from happysim.networks import causal, ordered, tcp, unordered
from happysim.objects import Read, Register, Write
from properties.support.sizes import sized
from tests.support.kernels import needs_native
from tests.support.tables import slow_case
from tests.support.waiting import LockServer, LockUser, Store, is_exclusive, verdict


class Counter(Node):
    compares: bool
    value: int = durable(0)

    @remote
    def get(self, host):
        return self.value

    @remote(raises=ValueError)
    def swap(self, host, old, new):
        if self.compares and old != self.value:
            raise ValueError
        self.value = new
        host.sync()


class Adder(Node):
    added: int = 0

    async def on_start(self, host):
        async with host.lock():
            while not self.added:
                old, _ = await host.gather(host.call("counter", Counter.get()), host.sleep(1))
                with suppress(ValueError):
                    await host.call("counter", Counter.swap(old, old + 1))
                    self.added = 1


def counter(compares=True, **options):
    return World.of(Counter("counter", compares), Adder("a"), Adder("b"), **options)


@always(counter)
def no_lost_update(world):
    return world["counter"].value >= world["a"].added + world["b"].added


def with_options(compares, **options):
    return always(lambda: counter(compares, **options))(no_lost_update.function)


PROVERS = {"default": None, "bfs": bfs(), "reduced": bfs(reduce=True), "dfs": dfs()}
SAMPLERS = {
    "uniform": uniform(runs=50),
    "pct": pct(runs=50),
    "delays": delays(runs=50),
    "guided": guided(runs=50),
    "simulated": simulated(runs=5, until=10),
    "swarm": swarm(runs=20, until=5, calm=5),
}


@pytest.mark.parametrize("name", [*PROVERS, *SAMPLERS, slow_case("smt")])
def test_each_strategy_finds_the_bug_and_passes_the_fix(name):
    if name == "smt":
        pytest.importorskip("z3")
    by = smt() if name == "smt" else (PROVERS | SAMPLERS)[name]
    found = check(with_options(False), by=by, workers=1)
    assert found.broken
    assert check(found.of, by=replay(shrink(found, quick=True).schedule)).broken
    fixed = check(with_options(True), by=by, workers=1)
    assert not fixed.broken
    assert fixed.holds or name not in PROVERS


@pytest.mark.slow
@pytest.mark.parametrize(
    "options",
    [
        {"network": ordered(), "faults": Faults(drops=1)},
        {"network": causal()},
        {"network": tcp()},
        {"network": unordered(), "faults": Faults(partitions=1)},
        {"faults": Faults(crashes=1, crashable=("counter",), unsynced_loss=True, partial_sends=1)},
        {"symmetric": ("a", "b")},
        {"timing": Timing(latency=(0, 0.1)), "faults": Faults(pauses=1, crashable=("a",))},
    ],
)
def test_each_network_and_fault_keeps_the_verdicts(options):
    assert check(with_options(False, **options), workers=1).broken
    assert check(with_options(True, **options), workers=1).holds


class Reader(Node):
    seen: int = 0

    async def on_start(self, host):
        with suppress(TimeoutError):
            answers = await host.call_all("xyz", Store.echo(1), quorum=2, timeout=1)
            self.seen = sum(answers.values())


def test_callees_that_are_named_by_plain_strings_are_still_symmetric():
    def states(**options):
        return explore(World.of(*map(Store, "xyz"), Reader("r"), **options), by=bfs())

    reduced = states(symmetric=("x", "y", "z"))
    assert reduced.in_full == states().worlds > 2 * reduced.worlds


@pytest.mark.slow
@needs_native
def test_a_checkpoint_resumes_with_the_same_states(tmp_path, monkeypatch):
    monkeypatch.setenv("HAPPYSIM_KERNEL", "native")

    def users():
        return World.of(LockServer("lock"), *map(LockUser, "abc"))

    prop = always(users)(is_exclusive)
    whole = explore(users, prop, by=bfs())
    explore(users, prop, by=bfs(checkpoint=tmp_path / "saved", every=1e-9))
    resumed = explore(users, prop, by=bfs(resume=tmp_path / "saved"))
    assert (resumed.worlds, resumed[prop].holds) == (whole.worlds, True)


@pytest.mark.slow
def test_workers_find_the_same_run():
    bug = no_lost_update.over(counter, compares=False)
    runs = [check(bug, by=uniform(runs=200, workers=count)).schedule for count in (1, 2)]
    assert runs[0] == runs[1] is not None


class Fetcher(Node):
    resend: float | None
    has_fetched: bool = False

    async def on_start(self, host):
        await host.call("s", Store.echo(1), resend=self.resend)
        self.has_fetched = True


@pytest.mark.parametrize("kind", [eventually, recovers])
@pytest.mark.parametrize("resend", [None, 1])
def test_only_a_call_that_is_resent_survives_a_loss(kind, resend):
    def scenario():
        return World.of(Store("s"), Fetcher("f", resend), faults=Faults(drops=1))

    prop = kind(scenario)(lambda world: world["f"].has_fetched)
    assert check(prop, workers=1, max_worlds=sized(2_000, 50_000)).broken == (resend is None)


class Gossiper(Node):
    breaks_ties: bool
    version: tuple = (0, "")

    async def on_start(self, host):
        while True:
            await host.sleep(1)
            other = await host.call(host.peers[0], Gossiper.read())
            if (other > self.version) if self.breaks_ties else (other[0] > self.version[0]):
                self.version = other

    @remote
    def read(self, host):
        return self.version

    @action(when=lambda self: not self.version[0])
    def write(self, host):
        self.version = 1, self.name


@pytest.mark.parametrize("breaks_ties", [False, True])
def test_replicas_that_pull_converge_if_they_break_ties(breaks_ties):
    def pair():
        return World.of(Gossiper("a", breaks_ties), Gossiper("b", breaks_ties))

    found = check(converges(pair, value="version", updates="write"), workers=1)
    assert (found.holds, found.broken) == (breaks_ties, not breaks_ties)


class Cache(Node):
    """Serves scripts from a store. If it `keeps` a value, another's write makes that stale."""

    keeps: bool
    value: int | None = None

    @on(Read)
    async def read(self, host, sender, request):
        if not self.keeps or self.value is None:
            with suppress(KeyError):
                self.value = await host.call("s", Store.get("k"))
        host.respond(self.value)

    @on(Write)
    async def write(self, host, sender, request):
        await host.call("s", Store.put("k", request.value))
        self.value = request.value
        host.respond(None)


def client():
    yield call("x", Write(1))
    yield call("y", Write(2))
    yield call("x", Read())


@pytest.mark.parametrize("keeps", [False, True])
def test_handlers_that_wait_answer_scripts(keeps):
    def scenario():
        return World.of(Store("s"), Cache("x", keeps), Cache("y", keeps), Script("c", client))

    assert check(linearizable(scenario, Register()), workers=1).broken == keeps
    assert check(every_call_is_answered(scenario), workers=1).holds


@pytest.mark.parametrize("options", [{"equivocates": 1}, {"traitor": True, "equivocates": 1}])
@pytest.mark.parametrize("is_voting", [False, True])
def test_a_byzantine_callee_can_lie_in_its_answer(options, is_voting):
    class Voter(Node):
        async def on_start(self, host):
            for value in (1, 2):
                answers = await host.call_all("xyz" if is_voting else "z", Store.echo(value))
                assert sorted(answers.values())[len(answers) // 2] == value

    nodes = Store("x"), Store("y"), byzantine(Store, **options)("z"), Voter("v")
    assert verdict(lambda world: True, *nodes).holds == is_voting


class Alone(Node):
    """A model in one node, whose actions a search may run on a fast path that allows no effects."""

    is_open: bool = False
    has_echoed: bool = False

    @remote
    def echo(self, host):
        self.has_echoed = True

    @action(when=lambda self: not self.is_open)
    async def open(self, host):
        self.is_open = True
        await host.until(lambda: self.is_open)
        await host.call(self.name, Alone.echo())


def test_a_model_in_one_node_loses_no_call():
    assert verdict(lambda world: not world["n"].has_echoed, Alone("n")).broken


@pytest.mark.parametrize("serial", [None, 1])
def test_a_node_can_call_a_shipped_protocol(serial):
    class Writer(Node):
        results: list = []

        async def on_start(self, host):
            await host.sleep(2)
            for server in ("n1", "n2", "n3"):
                self.results.append(await host.call(server, ClientRequest(Put("k", 1), serial)))

    def scenario():
        return World.of(*(RaftNode(name, KeyValue()) for name in ("n1", "n2", "n3")), Writer("w"))

    assert len(simulate(scenario, until=5).world["w"].results) == 3


def test_the_default_proves_a_resent_call_whose_callee_answers_at_once():
    prop = always(lambda: World.of(Store("s"), Fetcher("f", resend=1)))(lambda world: True)
    assert check(prop, workers=1).holds


def test_a_crash_at_a_sync_after_a_wait_keeps_the_message_that_was_sent_before():
    class Hasty(Node):
        is_saved: bool = durable(False)

        @remote
        async def save(self, host):
            await host.sleep(1)
            self.is_saved = True
            host.send("c", Saver.hear())
            host.sync()

    class Saver(Node):
        has_saved: bool = False

        async def on_start(self, host):
            await host.call("s", Hasty.save())

        @remote
        def hear(self, host):
            self.has_saved = True

    def is_durable(world):
        return world["s"].is_saved or not world["c"].has_saved

    faults = Faults(crashes=1, crashable=("s",), unsynced_loss=True)
    found = verdict(is_durable, Hasty("s"), Saver("c"), faults=faults)
    assert any(step.crashing for step in found.schedule)
