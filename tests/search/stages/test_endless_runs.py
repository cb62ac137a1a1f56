"""`no_deadlock` and `quiescent` also decide about runs that never stop, or stop too early."""

from pathlib import Path

import pytest

from happysim import (
    Faults,
    Node,
    Script,
    Timing,
    World,
    action,
    bfs,
    call,
    check,
    dfs,
    no_deadlock,
    portfolio,
    quiescent,
    remote,
    shrink,
    state_sets,
    tcp,
    uniform,
)
from happysim.search.stages import endless_runs
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import read, save
from happysim.trace.replay import replay


class Forks(Node):
    users: dict[str, str] = {}

    @remote
    def take(self, host, fork):
        return self.users.setdefault(fork, host.sender) == host.sender

    @remote
    def put_back(self, host):
        self.users = {fork: user for fork, user in self.users.items() if user != host.sender}


class Diner(Node):
    forks: str
    counts: bool = False
    tries: int = 0
    is_fed: bool = False

    async def on_start(self, host):
        for fork in self.forks:
            while not await host.call("forks", Forks.take(fork)):
                self.tries += self.counts
                await host.sleep(1)
        await host.call("forks", Forks.put_back())
        self.is_fed = True


def dinner(second="gf", counts=False, allows=(), is_timed=False):
    diners = Diner("a", "fg", counts), Diner("b", second, counts)
    timing = Timing(latency=(0, 0.1)) if is_timed else None
    return World.of(Forks("forks"), *diners, allows=allows, timing=timing)


def all_are_fed(world):
    return all(diner.is_fed for diner in world.nodes(Diner))


class Heart(Node):
    async def on_start(self, host):
        while True:
            await host.sleep(1)


class Door(Node):
    opens: bool = True
    is_open: bool = False
    passed: int = 0

    @action(when=lambda self: self.opens and not self.is_open)
    def open(self, host):
        self.is_open = True

    @remote
    async def enter(self, host):
        await host.until(lambda: self.is_open)
        self.passed += 1


class Visitor(Node):
    async def on_start(self, host):
        await host.call("door", Door.enter())


def visits():
    yield call("door", Door.enter())


def house(opens=True, is_script=False, beats=True, **faults):
    visitor = Script("v", visits) if is_script else Visitor("v")
    hearts = [Heart("heart")] if beats else []
    return World.of(Door("door", opens), visitor, *hearts, faults=Faults(**faults))


polling = no_deadlock(dinner, done=all_are_fed)
counting = no_deadlock(dinner, done=all_are_fed, counts=True)
timed = no_deadlock(dinner, done=all_are_fed, is_timed=True)
in_until = no_deadlock(house, opens=False)
client = no_deadlock(house, opens=False, is_script=True)
lost_call = no_deadlock(house, drops=1)


@pytest.mark.parametrize(
    ("name", "options", "reason"),
    [
        ("polling", {"by": bfs()}, "done(world) is false"),
        ("polling", {"by": dfs()}, "done(world) is false"),
        ("polling", {"by": portfolio()}, "done(world) is false"),
        ("polling", {"by": uniform(1, runs=2)}, "done(world) is false"),
        pytest.param("counting", {"max_worlds": 200}, "is false", marks=pytest.mark.slow),
        ("timed", {"max_worlds": 500}, "done(world) is false"),
        ("in_until", {}, " waits in "),
        ("client", {}, "v waits for door to answer enter()"),
        ("lost_call", {}, "v waits in on_start for door to answer enter"),
    ],
)
def test_a_livelock_is_found_shrunk_and_replayed(name, options, reason, tmp_path):
    verdict = check(globals()[name], **options)
    assert verdict.broken, verdict
    assert reason in verdict.reason
    replayed = replay(read(save(trace_of(shrink(verdict)), tmp_path)), Path(__file__).parents[3])
    assert (replayed.broken, replayed.exact) == (True, True), replayed


class Busy(Node):
    """In each state, some of its loops wait for the lock, for a call and for a condition."""

    work: bool = False

    def on_start(self, host):
        for _ in range(3):
            host.start(self.produce(host))
        host.start(self.consume(host))
        host.start(self.ask(host))

    async def produce(self, host):
        while True:
            async with host.lock():
                await host.sleep(1)
                self.work = True

    async def consume(self, host):
        while True:
            await host.until(lambda: self.work)
            self.work = False

    async def ask(self, host):
        while True:
            await host.call("forks", Forks.put_back())


@pytest.mark.parametrize(
    "prop",
    [
        no_deadlock(dinner, done=all_are_fed, second="fg"),
        no_deadlock(house),
        no_deadlock(house, is_script=True, partitions=1),
        no_deadlock(lambda: World.of(Busy("busy"), Forks("forks"))),
        quiescent(dinner, second="fg")(all_are_fed),
    ],
)
def test_a_run_that_can_always_finish_passes_without_a_caveat(prop):
    verdict = check(prop)
    assert (verdict.holds, verdict.exhaustive) == (True, True), verdict
    assert not [note for note in verdict.notes if note.is_caveat or "never" in note]


class Guest(Node):
    async def on_start(self, host):
        await host.call("door", Door.enter())


@pytest.mark.parametrize("options", [{}, {"network": tcp()}, {"symmetric": ("a", "b")}])
def test_there_is_no_second_search_if_all_runs_end(options, monkeypatch):
    monkeypatch.delattr(endless_runs, "search_under_watchdog")
    world = World.of(Door("door"), Guest("a"), Guest("b"), **options)
    assert check(no_deadlock(world)).holds


@pytest.mark.parametrize("by", [bfs(), state_sets()])
def test_quiescent_has_a_doubt_if_no_run_from_some_state_ends(by):
    prop = quiescent(dinner)(lambda world: len(world["forks"].users) <= 2)
    (doubt,) = check(prop, by=by).doubts
    assert doubt.waiver == "endless-runs"
    assert "deliver b -> forks" in doubt
    assert check(prop.over(dinner, allows=("endless-runs",)), by=by).holds


@pytest.mark.parametrize("by", [bfs(), portfolio(), uniform(1)])
@pytest.mark.parametrize(
    "options", [{"opens": False, "is_script": True}, {"partitions": 1, "heals": 0}]
)
def test_quiescent_checks_a_run_that_has_stopped_for_good(options, by):
    prop = quiescent(house, beats=False, **options)(lambda world: world["door"].passed == 1)
    assert shrink(check(prop, by=by)).broken


def test_a_proof_over_sets_covers_a_script_that_waits_forever():
    stuck = quiescent(house, beats=False, is_script=True, drops=1)
    assert not check(stuck(lambda world: world["door"].passed == 1), by=state_sets()).holds
