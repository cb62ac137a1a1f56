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
    simulated,
    state_sets,
    tcp,
    uniform,
)
from happysim.sandbox import watchdog
from happysim.search.stages import endless_runs, follow_up_limits
from happysim.testing import verify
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
    monkeypatch.delattr(endless_runs, "limited")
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


# -- a proof covers all states ---------------------------------------------------------------------


class Dial(Node):
    """Turns back and forth. If it `jams`, it stays at 5 once it is there."""

    jams: bool = False
    at: int = 0

    @action(over=(1, -1), when=lambda self, by: 0 <= self.at + by <= 5)
    def turn(self, host, by):
        if not (self.jams and self.at == 5):
            self.at += by


def dials(jams=False):
    return World.of(Dial("a"), Dial("b"), Dial("c", jams), Heart("heart"))


def is_reset(world):
    return not any(dial.at for dial in world.nodes(Dial))


def test_a_proof_covers_more_states_than_the_look(monkeypatch):
    monkeypatch.setattr(endless_runs, "_LOOK_STATES", 2)
    assert check(no_deadlock(dials, done=is_reset)).holds
    assert check(no_deadlock(dials, done=is_reset, jams=True)).broken


def test_too_many_states_for_the_second_search_make_a_sample(monkeypatch):
    monkeypatch.setattr(endless_runs, "_BUDGET_STATES", 10)
    verdict = verify(no_deadlock(dials, done=is_reset), budget=1)
    assert verdict.unknown
    assert "too many" in verdict.reason


class Counter(Node):
    count: int = 0

    @action
    def tick(self, host):
        self.count += 1
        if self.count == 5:
            host.send("nobody", self.count)


def test_the_look_for_a_livelock_has_no_cap_on_time(monkeypatch):
    monkeypatch.setattr(follow_up_limits, "_SECONDS_MAX", -1e6)
    monkeypatch.setattr(watchdog, "_POLL_SECONDS", 0.001)
    assert check(polling, by=bfs()).broken


def test_an_error_in_the_second_search_leaves_no_proof():
    prop = no_deadlock(lambda: World.of(Counter("c")), done=lambda world: world["c"].count > 9)
    verdict = check(prop, within=lambda world: world["c"].count < 3, beyond_bound=False)
    assert verdict.unknown
    assert "ended early" in verdict.reason


def test_there_is_no_second_search_without_work_to_finish(monkeypatch):
    monkeypatch.delattr(endless_runs, "limited")
    assert check(no_deadlock(lambda: World.of(Dial("a")))).holds


@pytest.mark.parametrize("options", [{"by": bfs()}, {"max_worlds": 40}, {"by": uniform(7, runs=9)}])
def test_the_doubt_of_quiescent_is_the_same_after_any_search(options):
    prop = quiescent(dinner)(lambda world: len(world["forks"].users) <= 2)
    assert check(prop, **options).doubts == check(prop).doubts != ()


# -- without done= ---------------------------------------------------------------------------------


def test_callers_that_poll_forever_are_a_doubt_without_done():
    (doubt,) = check(no_deadlock(dinner)).doubts
    assert "done=" in doubt.answer
    assert check(no_deadlock(dinner, second="fg")).holds
    assert check(no_deadlock(dinner, allows=("endless-runs",))).holds


class DiningClient(Diner, client=True):
    pass


def client_dinner(second="gf", beats=False):
    hearts = [Heart("heart")] if beats else []
    return World.of(Forks("forks"), DiningClient("a", "fg"), DiningClient("b", second), *hearts)


polling_clients = no_deadlock(client_dinner)


def test_declared_clients_that_poll_in_opposite_orders_are_a_deadlock(tmp_path):
    verdict = check(polling_clients, max_worlds=2000)
    assert "a and b cannot all finish" in verdict.reason
    replayed = replay(read(save(trace_of(shrink(verdict)), tmp_path)), Path(__file__).parents[3])
    assert replayed.broken


@pytest.mark.parametrize("beats", [False, True])
def test_the_history_of_clients_that_poll_adds_no_states(beats):
    assert check(no_deadlock(client_dinner, second="fg", beats=beats), max_worlds=2000).holds


def dines(forks):
    for fork in forks:
        while not (yield call("forks", Forks.take(fork))):
            pass
    yield call("forks", Forks.put_back())


@pytest.mark.parametrize("second", ["fg", "gf"])
def test_scripts_that_poll_in_opposite_orders_are_a_deadlock(second):
    world = World.of(Forks("forks"), Script("a", dines, "fg"), Script("b", dines, second))
    verdict = check(no_deadlock(world), max_worlds=20)
    assert verdict.broken if second == "gf" else not verdict.doubts


class Refuses(Forks):
    def take(self, host, fork):
        return False


def hungry():
    while not (yield call("forks", Forks.take("f"))):
        pass


def insatiable():
    while True:
        yield call("forks", Forks.take("f"))


@pytest.mark.parametrize(
    ("caller", "waivers"),
    [
        (Diner("a", "f"), ["endless-runs"]),
        (DiningClient("a", "f"), ["endless-runs"]),
        (Script("a", hungry), ["endless-runs"]),
        (Script("a", insatiable), []),
    ],
)
def test_a_caller_that_no_run_ends_is_a_doubt_if_its_loop_has_an_exit(caller, waivers):
    verdict = check(no_deadlock(lambda: World.of(Refuses("forks"), caller)), max_worlds=20)
    assert not verdict.broken
    assert [doubt.waiver for doubt in verdict.doubts] == waivers


# -- in virtual time -------------------------------------------------------------------------------


class Watch(Node):
    async def on_start(self, host):
        while host.now >= 0:
            await host.sleep(1)


def timed_dinner(second, heart):
    nodes = Forks("forks"), Diner("a", "fg"), Diner("b", second), heart("heart")
    return World.of(*nodes, timing=Timing(latency=(0.01, 0.1)))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("heart", "options"),
    [(Heart, {"by": simulated(runs=1, until=5)}), (Watch, {"max_worlds": 50})],
)
def test_a_run_in_virtual_time_that_never_finishes_is_a_doubt(heart, options):
    def doubts(second):
        prop = no_deadlock(timed_dinner, done=all_are_fed, second=second, heart=heart)
        verdict = check(prop, **options)
        assert verdict.unknown
        return [doubt.waiver for doubt in verdict.doubts]

    assert doubts("gf") == ["endless-runs"]
    assert doubts("fg") == []


class Gambler(Node):
    async def on_start(self, host):
        if host.choose([False, True]):
            while True:
                await host.sleep(1)


@pytest.mark.slow
def test_a_simulation_doubts_a_run_that_never_becomes_quiescent():
    prop = quiescent(lambda: World.of(Gambler("g")))(lambda world: world["g"].is_up)
    verdict = check(prop, by=simulated(runs=10, until=5, workers=1))
    assert [doubt.waiver for doubt in verdict.doubts] == ["endless-runs"]


def test_a_heartbeat_under_a_timing_passes():
    prop = no_deadlock(timed_dinner, done=all_are_fed, second="fg", heart=Heart)
    assert not verify(prop, budget=0.1).broken


def test_one_word_answers_a_simulation_that_is_never_quiescent():
    def is_up(world):
        return world["heart"].is_up

    def waivers(*allows):
        prop = quiescent(World.of(Heart("heart"), allows=allows))(is_up)
        verdict = check(prop, by=simulated(runs=1, until=5, workers=1))
        return [doubt.waiver for doubt in verdict.doubts]

    assert waivers() == ["vacuous:is_up"]
    assert waivers("vacuous:is_up") == []
