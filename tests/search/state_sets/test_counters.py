"""Proofs for all values of the counters, as a user gets them."""

import gc

import pytest

from benchmarks.models import counting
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
    durable,
    explore,
    message,
    on,
    quiescent,
    reachable,
    remote,
    state_sets,
    together,
)
from happysim.invariants import monotonic
from happysim.model.counters.forks import Side
from happysim.search.runs.work import SECOND
from happysim.search.state_sets.counters import code_guard
from happysim.search.state_sets.counters.chains import has_chain
from happysim.search.state_sets.counters.lowering import Counters
from happysim.search.state_sets.ladder import Ladder
from happysim.search.state_sets.prover import Prover
from happysim.spec.scenario import Bounds
from tests.oracles import counters_designs as designs
from tests.oracles.counters_comparison import ladder_of, proved_by
from tests.support.kernels import one_kernel

COVERS = {
    "one_leader": "all values of Member.term",
    "writers_are_fenced": "all values of Lock.token and any clock",
    "no_lost_increment": "all values of Adder.written, Register.version",
}


@pytest.mark.parametrize("prop", counting.PROPERTIES, ids=lambda prop: prop.name)
def test_the_default_proves_a_design_and_names_its_counters(prop):
    verdict = check(prop)
    assert verdict.holds
    assert verdict.exhaustive
    assert verdict.covers == COVERS[prop.name]
    assert f"for {verdict.covers}" in str(verdict)
    assert not any("within=" in note for note in verdict.notes)


@one_kernel
@pytest.mark.parametrize("prop", counting.PROPERTIES, ids=lambda prop: prop.name)
def test_state_sets_proves_it_too(prop):
    assert check(prop, by=state_sets()).covers == COVERS[prop.name]


@one_kernel
@pytest.mark.parametrize("prop", counting.PROPERTIES, ids=lambda prop: prop.name)
def test_its_bug_is_found_and_is_not_proved(prop):
    buggy = prop.over(prop.scenario.function, is_buggy=True)
    assert check(buggy).broken
    ladder = ladder_of([buggy], 5 * SECOND)
    assert not ladder.is_active
    assert not proved_by(ladder)


@message
class Read: ...


class Growing(Node):
    count: int = durable(0)
    seen: int = 0

    @action
    def add(self, host):
        self.count += 1
        self.more(host)

    def more(self, host):
        self.seen = self.count

    @on(Read)
    def read(self, host, sender, read):
        host.respond(self.count)


def growing(kind=Growing, **options):
    return World.of(kind("n"), **options)


@always(growing)
def lags(world):
    return world["n"].seen <= world["n"].count


class Halving(Growing):
    def more(self, host):
        self.seen = self.count // 2


class Raising(Growing):
    def more(self, host):
        if self.count == 1000:
            raise ValueError


class Logging(Growing):
    log: tuple = ()

    def more(self, host):
        self.log += (self.count,)


class Typed(Growing):
    def more(self, host):
        if type(self.count) is int and isinstance(self.seen, int):
            self.seen = self.count
        else:
            self.seen = self.count + 1


class Waiting(Growing):
    deadline: float = 0.0

    def more(self, host):
        self.deadline = host.now_seconds + 5
        host.set_timer("due", seconds=max(0, self.deadline - host.now_seconds))

    @on.timer("due")
    def due(self, host):
        now = host.now_seconds
        if now < self.deadline:
            host.set_timer("due", seconds=self.deadline - now)


class HalvingOnTime(Waiting):
    def more(self, host):
        super().more(host)
        self.seen = self.count // 2


class BackingOff(Growing):
    delay: int = 0

    def more(self, host):
        self.delay = 2 * self.delay or host.now


class Hasty(Waiting):
    def more(self, host):
        host.set_timer("due", seconds=self.deadline + 1e9 - host.now_seconds)


class Twice(Growing):
    """Its two counters are equal, but only because they rise together."""

    def more(self, host):
        self.seen += 1


@always(growing)
def lags_by_assertion(world):
    assert (world["n"].seen <= world["n"].count) == True  # noqa: E712 - pytest explains this one


class Resending(Growing):
    @action
    async def store(self, host):
        await host.call("n", Resending.keep(self.count), resend=1)

    @remote
    def keep(self, host, count):
        self.seen = count

    def more(self, host):
        pass


class Polling(Growing):
    @action
    async def poll(self, host):
        try:
            answers = await host.call_all(["n", "m"], Polling.count_of(), timeout=1)
        except TimeoutError as error:
            answers = error.answers
        self.seen = answers.get("n", 0)

    @remote
    def count_of(self, host):
        return self.count


class Answering(Polling):
    @action(when=lambda self: False)
    def add(self, host):
        pass

    @action(when=lambda self: False)
    def poll(self, host):
        pass


def reader():
    yield call("n", Read())


@pytest.mark.parametrize(
    "prop",
    [
        lags_by_assertion,
        lags.over(lambda: World.of(Polling("n"), Answering("m"))),
        lags.over(growing, kind=Resending),
        lags.over(growing, kind=Typed),
        lags.over(growing, kind=Waiting, timing=Timing()),
        lags.over(growing, faults=Faults(crashes=2, unsynced_loss=True)),
        together(growing, lags, monotonic(growing, "count")),
    ],
)
def test_a_correct_design_is_proved(prop):
    ladder = ladder_of([prop])
    assert not ladder.obstacle(prop)
    assert prop in proved_by(ladder)


@pytest.mark.parametrize(
    ("prop", "reason"),
    [
        (lags.over(growing, kind=Halving), "applies `//` to a counter or a time in Halving.more"),
        (lags.over(growing, kind=Raising), "a handler may raise"),
        (lags.over(growing, kind=Hasty, timing=Timing()), "a handler"),
        (lags.over(growing, kind=BackingOff, timing=Timing()), "may overflow"),
        (lags.over(growing, kind=Logging), "`log` keeps getting longer"),
        (lags.over(growing, faults=Faults(crashes=1, rots=1)), "a disk fault"),
        (lags.over(growing, allows=["state"]), "outside their fields"),
        (lags.over(lambda: World.of(Growing("n"), Script("c", reader))), "a script gets"),
        (reachable(growing)(lambda world: world["n"].count < 0), "a run that exists"),
        (always(growing)(lambda world: not world["n"].timers), "reads timers"),
        (always(growing)(lambda world: len({world["n"].count}) == 1), "in a set"),
    ],
)
def test_what_has_no_rule_is_declined_with_its_reason(prop, reason):
    ladder = ladder_of([prop])
    assert prop not in proved_by(ladder)
    assert reason in ladder.obstacle(prop)


@one_kernel
def test_an_alarm_leaves_a_sample_that_passes():
    prop = lags.over(growing, kind=Twice)
    report = explore(prop.scenario, prop, max_worlds=20_000)
    assert report[prop].unknown
    assert not report[prop].doubts


@one_kernel
def test_a_timed_sample_says_why_it_has_no_proof_for_any_clock():
    prop = lags.over(growing, kind=HalvingOnTime, timing=Timing())
    verdict = check(prop, max_worlds=10_000, workers=1)
    assert any("applies `//`" in note for note in verdict.notes)


class Stopping(Growing):
    has_stopped: bool = False

    @action(when=lambda self: not self.has_stopped)
    def add(self, host):
        self.count += 1
        host.set_timer("copy")

    @action(when=lambda self: not self.has_stopped)
    def stop(self, host):
        self.has_stopped = True

    @on.timer("copy")
    def copy(self, host):
        self.seen = self.count


def test_a_quiescent_property_is_proved_where_no_node_has_a_step():
    prop = quiescent(lambda: growing(Stopping))(lambda world: world["n"].seen == world["n"].count)
    assert check(prop, by=state_sets()).covers == "all values of Stopping.count"


@one_kernel
def test_a_real_run_withholds_a_proof_that_has_left_it_out(monkeypatch):
    monkeypatch.setattr(code_guard, "_unsupported_uses", lambda frame: ())
    prop = designs.is_good.over(designs.one, kind=designs.ByAliasOfType)
    assert prop in proved_by(ladder_of([prop]))
    ladder = Ladder(Prover(prop.scenario, [prop], Bounds()), Counters())
    while ladder.is_active:
        ladder.take_turn()
    assert not proved_by(ladder)
    assert "has left out" in ladder.current.warnings[0]


@pytest.mark.parametrize(
    ("vectors", "expected"),
    [
        ([()], True),
        ([("at", "at")], True),
        ([("at", "high"), ("low", "at")], True),
        ([("at", "high"), ("at", "low")], False),
        ([("low", "low"), ("high", "high"), ("low", "high")], False),
        ([("at", "high", "high"), ("low", "low", "at")], False),
        ([("at", "high", "high"), ("low", "at", "at")], True),
    ],
)
def test_a_chain_has_each_counter_at_t_in_turn(vectors, expected):
    assert has_chain([tuple(map(Side, sides)) for sides in vectors]) is expected


@one_kernel
def test_what_the_collector_runs_is_not_part_of_a_handler():
    def count_collection(phase, details):  # Hypothesis leaves such a callback behind.
        return id(phase)

    work = ladder_of([lags]).work
    threshold = gc.get_threshold()
    gc.callbacks.append(count_collection)
    gc.set_threshold(20)
    try:
        ladder = ladder_of([lags])
    finally:
        gc.set_threshold(*threshold)
        gc.callbacks.remove(count_collection)
    assert lags in proved_by(ladder)
    assert ladder.work == work
