"""Every strategy obeys a world's timing, and a verdict says how far it can be trusted."""

from __future__ import annotations

import time
from contextlib import suppress
from dataclasses import replace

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
    check,
    dfs,
    explore,
    guided,
    linearizable,
    margin,
    message,
    monitor,
    must_break,
    on,
    portfolio,
    quiescent,
    reachable,
    replay,
    step_always,
    suites,
    uniform,
)
from happysim.clients import call
from happysim.errors import NoClock, ScenarioError
from happysim.networks import causal, ordered
from happysim.objects import Read, Register, Write
from happysim.sans_io import connect
from happysim.search.validation import forbidden_step
from happysim.spec.property import PropertyError
from tests.models.leases import Holder, Lender, clock_lease, lease, one_holder
from tests.support.kernels import one_kernel
from tests.support.tables import combinations, slow_case

SOUND = [{}, {"drift": 0.05}, {"from_grant": True, "latency": 0.9}, {"pause": 0.9}]
UNSOUND = [
    {"trust": 11},
    {"drift": 0.06},
    {"from_grant": True, "latency": 1.1},
    {"from_grant": True},
    {"forgets": True},
    {"pause": 1.1},
]


@pytest.mark.parametrize(("arguments", "by"), combinations(SOUND, [bfs(), portfolio(), dfs()]))
@one_kernel
def test_a_sound_lease_is_proved_under_its_timing(arguments, by):
    verdict = check(one_holder.over(lease, **arguments), by=by)
    assert verdict.holds
    assert verdict.exhaustive
    assert "under Timing(" in str(verdict)


@pytest.mark.parametrize(("arguments", "by"), combinations(UNSOUND, [portfolio(), guided(), bfs()]))
@one_kernel
def test_an_unsound_lease_is_broken_by_a_possible_run(arguments, by):
    verdict = check(one_holder.over(lease, **arguments), by=by)
    assert verdict.broken
    assert all(each.at is not None for each in verdict.schedule)
    assert forbidden_step(verdict) is None


@pytest.mark.parametrize("by", [guided(runs=40), uniform(runs=40)], ids=["guided", "uniform"])
def test_random_runs_do_not_accuse_a_sound_lease(by):
    assert "no violation in 40 timed runs" in check(one_holder, by=by).reason


def test_what_holds_without_time_is_proved_without_zones():
    prop = always(lease)(lambda world: world["a"].phase != "lost")
    verdict = check(prop)
    assert verdict.holds
    assert "this does not depend on the timing" in verdict.notes


class Failing(Holder):
    @on.timer("trust")
    def stop(self, host):
        raise ValueError


def test_nothing_is_proved_once_another_search_has_seen_a_handler_raise():
    def world():
        return World.of(Lender("lender", False), Holder("a"), Failing("b"), timing=Timing())

    prop = one_holder.over(world)
    # The search goes on after the exception only for a property that must break.
    report = explore(prop.scenario, prop, must_break(replace(prop)), by=bfs())
    assert "a handler raised" in report.verdicts[prop].reason


def test_a_model_that_reads_its_clock_is_only_sampled():
    assert check(one_holder.over(clock_lease, skew=3)).broken
    sampled = check(one_holder.over(clock_lease, skew=0.9), max_worlds=300)
    assert "only sampled, because a handler reads" in sampled.reason
    searched = check(one_holder.over(clock_lease, skew=0.9), by=bfs())
    assert "the default strategy makes timed runs" in searched.reason


class Lenient(Node):
    is_late: bool = False

    def on_start(self, host):
        host.set_timer("wake", seconds=2)

    @on.timer("wake")
    def wake(self, host):
        with suppress(NoClock):
            self.is_late = host.now_seconds > 1


@pytest.mark.parametrize(
    "condition",
    [lambda world: not world["a"].is_late, lambda world: getattr(world, "now_seconds", 0) < 1],
    ids=["handler", "property"],
)
def test_code_that_does_without_a_clock_still_gets_one(condition):
    prop = always(lambda: World.of(Lenient("a"), timing=Timing()))(condition)
    assert check(prop).broken
    assert not check(prop, by=bfs()).holds


@pytest.mark.slow
def test_a_property_may_read_the_time():
    def by(seconds):
        return always(lease)(
            lambda world: world["a"].phase != "done" or world.now_seconds >= seconds
        )

    assert check(by(9.5)).broken
    assert "only sampled" in check(by(9), max_worlds=300).reason


def test_a_goal_that_time_rules_out_is_not_reached():
    def is_early(world):
        return world["a"].phase == "holding" and not world["lender"].is_lent

    assert "no state satisfies it under Timing()" in check(reachable(lease)(is_early)).reason
    late = check(reachable(lease, trust=11)(is_early))
    assert late.schedule[-1].at >= 10 * 10**9


def test_step_properties_and_monitors_obey_the_timing():
    @step_always(lease)
    def is_free_at_expiry(before, after):
        is_expiry = before["lender"].is_lent and not after["lender"].is_lent
        return not is_expiry or after["a"].phase != "holding"

    @monitor(lease)
    class OneAtATime:
        def __call__(self, world, name):
            return one_holder(world)

    for prop in (is_free_at_expiry, OneAtATime):
        assert check(prop).holds
        assert check(prop.over(lease, trust=11)).broken


class Strict(Holder):
    @on.timer("trust")
    def stop(self, host):
        assert self.phase == "holding"


def test_a_handler_raises_only_if_time_allows():
    def asking(loses):
        timing = Timing(latency=(0, 1), loses=loses)
        return World.of(Lender("lender"), Strict("a"), timing=timing)

    prop = always(asking, loses=False)(lambda world: world["a"].phase != "lost")
    assert check(prop).holds
    assert "AssertionError" in check(prop.over(asking, loses=True)).reason


@message
class Beat: ...


class Beater(Node):
    def on_start(self, host):
        host.set_timer("beat", seconds=1)

    @on.timer("beat")
    def beat(self, host):
        host.send("watcher", Beat())
        self.on_start(host)


class Watcher(Node):
    suspects: bool = False

    def on_start(self, host):
        host.set_timer("silence", seconds=1.6)

    @on(Beat)
    def hear(self, host, sender, beat):
        self.on_start(host)

    @on.timer("silence")
    def suspect(self, host):
        self.suspects = True


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "holds"),
    [
        slow_case({"timing": Timing(latency=(0, 0.5))}, False),
        slow_case({"timing": Timing(latency=(0, 0.5), loses=False)}, True),
        ({"timing": Timing(latency=(0, 0.7), loses=False)}, False),
        ({"timing": Timing(latency=(0, 0.5), loses=False), "faults": Faults(drops=1)}, False),
        slow_case({"timing": Timing(latency=(0, 0.5)), "network": ordered()}, True),
        slow_case(
            {"timing": Timing(latency=(0, 0.5)), "network": ordered(), "faults": Faults(cuts=1)},
            False,
        ),
    ],
)
def test_messages_that_must_arrive(options, holds):
    def watched():
        return World.of(Beater("beater"), Watcher("watcher"), **options)

    prop = always(watched)(lambda world: not world["watcher"].suspects)
    assert (check(prop).holds, check(prop, by=guided(runs=30)).unknown) == (holds, holds)


class Cache(Node):
    """Serves the initial value for `lasts` seconds, and then asks the store."""

    lasts: float
    is_valid: bool = True

    def on_start(self, host):
        host.set_timer("lapse", seconds=self.lasts)

    @on.timer("lapse")
    def lapse(self, host):
        self.is_valid = False

    @on(Read)
    def read(self, host, sender, read):
        if self.is_valid:
            host.reply(None)


class Store(Node):
    """Applies a write only after the cache's lease of 2 seconds."""

    is_free: bool = False

    def on_start(self, host):
        host.set_timer("free", seconds=2)

    @on.timer("free")
    def free(self, host):
        self.is_free = True

    @on(Write)
    def write(self, host, sender, write):
        if self.is_free:
            host.reply(None)


def test_a_history_is_checked_under_the_timing():
    def client():
        yield call("store", Write(1))
        yield call("cache", Read())

    def cached(lasts):
        return World.of(Cache("cache", lasts), Store("store"), Script("c", client), timing=Timing())

    prop = linearizable(cached, Register(), lasts=1)
    assert check(prop).holds
    assert check(prop.over(cached, lasts=3)).broken
    assert check(prop.over(cached, lasts=3), by=guided()).broken


class Race(Node):
    last: str = ""

    def on_start(self, host):
        host.set_timer("end", "short", seconds=1)
        host.set_timer("end", "long", seconds=2)

    @on.timer("end")
    def end(self, host, which):
        self.last = which


def test_quiescent_states_are_those_that_time_allows():
    def race():
        return World.of(Race("n"), timing=Timing())

    assert not check(quiescent(race)(lambda world: world["n"].last == "long"), max_worlds=50).broken
    assert check(quiescent(race)(lambda world: world["n"].last == "short")).broken


def test_a_replayed_schedule_counts_only_at_possible_times():
    found = check(one_holder.over(lease, trust=11))
    untimed = [replace(each, at=None) for each in found.schedule]
    for schedule in (found.schedule, untimed):
        assert check(one_holder.over(lease, trust=11), by=replay(schedule)).broken
        assert check(one_holder, by=replay(schedule)).unknown


def test_a_seed_gives_the_same_run():
    prop = one_holder.over(clock_lease, skew=3)
    one, other = ([(str(e), e.at) for e in check(prop).schedule] for _ in range(2))
    assert one == other


def test_an_error_of_the_property_is_raised():
    with pytest.raises(PropertyError, match="ZeroDivisionError"):
        check(always(clock_lease)(lambda world: 1 / (world["a"].phase != "holding") > 0))


@pytest.mark.parametrize(
    ("options", "error"),
    [
        ({"timing": 5}, r"write timing=Timing\("),
        ({"timing": Timing(timers={"leese": (1, 2)})}, "has no 'leese'; it has 'lease'"),
        ({"timing": Timing(drifts={"x": 0.1})}, "has no 'x'; it has 'lender'"),
        ({"timing": Timing(links={"lender": (0, 1)})}, r"it has \('lender', 'lender'\)"),
        ({"timing": Timing(), "network": causal()}, "does not support a causal"),
    ],
)
def test_a_timing_that_does_not_fit_is_rejected(options, error):
    with pytest.raises(ScenarioError, match=error):
        World.of(Lender("lender"), **options)


class TwoDelays(Node):
    phase: str = "idle"

    @action(when=lambda self: self.phase == "idle")
    def wait(self, host):
        self.phase = "waiting"
        host.set_timer("end", seconds=host.choose([1, 5, 9]))

    @on.timer("end")
    def end(self, host):
        self.phase = "done"


@pytest.mark.parametrize("seconds", [1, 5, 9])
def test_a_timer_of_a_later_initial_state_keeps_the_delay_that_it_was_set_to(seconds):
    def waiting():
        return World.of(TwoDelays("a"), timing=Timing()).after(f"act a wait choosing {seconds}")

    ended = check(always(waiting)(lambda world: world["a"].phase != "done"))
    assert ended.schedule[-1].at == seconds * 10**9


class Born:
    def __init__(self, name):
        self.at, self.leads, self.outbox = time.monotonic(), False, []

    def tick(self):
        self.leads = time.monotonic() > self.at + 1


BORN = connect(Born, tick="tick", seconds=0.5, outbox="outbox")


def test_an_object_that_reads_its_clock_when_it_is_made_is_there_from_the_start():
    prop = always(lambda: World.of(BORN("a"), timing=Timing()))(lambda w: not w["a"].impl.leads)
    assert check(prop).schedule[-1].at == 1_500_000_000


@pytest.mark.parametrize("offset", [slow_case((0, 0)), (0, 1)])
def test_a_suite_takes_an_object_that_reads_its_clock(offset):
    timing = Timing(offset=offset)
    suite = suites.leader_election(BORN, leads="impl.leads", exclusive=True, nodes=1, timing=timing)
    assert not check(next(iter(suite.single_leader)), max_worlds=50).broken


class Expiring(Node):
    until: float = 0.0
    is_stale: bool = False

    def on_start(self, host):
        self.until = host.now_seconds + 12.345

    @on(Read)
    def read(self, host, sender, request):
        self.is_stale = self.until < host.now_seconds < self.until + 0.05


@pytest.mark.parametrize("seed", [1, 2, 3])
def test_a_call_is_aimed_at_a_deadline_that_only_a_field_shows(seed):
    def reader():
        yield call("a", Read())

    def world():
        return World.of(Expiring("a"), Script("c", reader), timing=Timing(offset=(0, 1)))

    prop = always(world)(lambda world: not world["a"].is_stale)
    assert check(prop, by=guided(seed=seed, runs=2000)).broken


class Forgetful(Node):
    since: float = 0.0
    is_forgotten: bool = False

    def on_start(self, host):
        self.since = host.now_seconds + 1

    @action(when=lambda self: not self.is_forgotten)
    def compact(self, host):
        self.is_forgotten = host.now_seconds > self.since + 864_000


def test_an_action_waits_for_a_long_constant_of_the_code():
    prop = always(lambda: World.of(Forgetful("a"), timing=Timing(offset=(0, 1))))
    assert check(prop(lambda world: not world["a"].is_forgotten), by=guided(runs=200)).broken


def test_the_margin_of_an_unknown_timer_is_an_error():
    with pytest.raises(ScenarioError, match="has no timer 'trst'; it has 'lease', 'trust'"):
        margin(one_holder, "timer trst")
