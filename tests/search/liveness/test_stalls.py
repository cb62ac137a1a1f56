"""Probing, confirming, validating, replaying and shrinking one counterexample, without a search."""

from __future__ import annotations

from dataclasses import replace

import pytest

from happysim import (
    Broken,
    Faults,
    World,
    by_rank,
    eventual_synchrony,
    eventually,
    eventually_always,
    leads_to,
    monitor,
    patient,
    recovers,
    shrink,
    unfair,
)
from happysim.errors import NotReproduced
from happysim.search.liveness.lasso_shrinkers import StallShrinker
from happysim.search.liveness.lassos import follow_lasso, follow_stall, lasso_of
from happysim.search.liveness.stalls import Stalls, Violation, shortest
from happysim.search.liveness.validation import lasso_flaw
from happysim.search.schedule import follow
from happysim.search.verdict_run import run_of
from happysim.spec.liveness import dead_states
from happysim.spec.liveness.counters import counters_of, moved_on
from happysim.spec.liveness.counting import Forecast, Outlook
from happysim.spec.liveness.dead_states import Trial
from happysim.spec.liveness.stall import TOO_LONG, Suspicion
from happysim.spec.run_rules import UNTIMED
from tests.models import stalls as models
from tests.support.kernels import one_kernel
from tests.support.liveness import (
    Machine,
    Sender,
    Sink,
    Ticker,
    choices,
    continued,
    never,
    prefix_of,
    texts,
)

pytestmark = one_kernel
TICK = "fire a tick"
ASK, LOSS = "deliver client -> server Ask(attempt=1)", "drop server -> client Grant()"
RECOVERS = "the goal is reached after its last step"
NOT_FAIR = "it does not end in a fair cycle without the goal"


def forecasting(monkeypatch, outlook):
    monkeypatch.setattr(dead_states, "forecast", lambda run: Forecast(outlook, 0))


@pytest.fixture(autouse=True)
def _short_evidence(monkeypatch):
    monkeypatch.setattr(dead_states, "_LONG_WORK", 200)
    monkeypatch.setattr(dead_states, "_LONG_ROUNDS", 32)
    forecasting(monkeypatch, Outlook.STUCK)


def ticking(limit=-1, **options):
    world = World.of(Ticker("a"), Sink("b"), **options)
    return eventually(world)(lambda world: world["a"].ticks == limit)


def granted(**options):
    return eventually(models.retries(**options), fair=eventual_synchrony())(models.is_granted)


def world_of(prop):
    return prop.scenario.worlds[""]


def probed(prefix):
    return Stalls(prefix.space).probe(prefix, Trial(0), 0)


class Hot:
    def __call__(self, world, name):
        return True

    def is_hot(self):
        return True


@pytest.mark.parametrize(
    ("declare", "unmet"),
    [
        (never, "liveness violated"),
        (lambda world: eventually(world)(lambda world: "no leader"), "no leader"),
        (lambda world: eventually_always(world)(lambda world: False), "it does not stay true"),
        (lambda world: monitor(world)(Hot), "the monitor stays hot"),
    ],
)
def test_a_dead_state_says_what_is_unmet_and_which_faults_need_not_end(declare, unmet):
    world = World.of(Ticker("a"), Sink("b"), faults=Faults(crashes=1))
    found = probed(prefix_of(declare(world), "crash b"))
    assert (texts(found.schedule), found.cycle, found.hot) == (["crash b"], 0, 32)
    assert found.reason == (
        f"{unmet}; {found.stall.evidence}; "
        "no restart has to happen, unless fair=weakly_fair('restart')"
    )


@pytest.mark.parametrize("limit", [3, 10, 30])
def test_a_probe_accuses_no_state_that_recovers(limit):
    assert probed(prefix_of(ticking(limit))) is None


def test_a_continuation_that_stops_is_the_counterexample():
    found = probed(prefix_of(never(World.of(Machine("m", ((0, 1), (1, 2)))))))
    assert (texts(found.schedule), found.stall) == (["act m go(1)", "act m go(2)"], None)


class Fragile(Ticker):
    limit: int = 0

    def tick(self, host):
        super().tick(host)
        assert self.ticks != self.limit


class AtMostTwice(Hot):
    def __call__(self, world, name):
        return world["a"].ticks < 3


@pytest.mark.parametrize("limit", [3, 12])
def test_a_continuation_that_raises_is_a_violation_with_all_its_steps(limit):
    found = probed(prefix_of(never(World.of(Fragile("a", limit=limit))), TICK))
    assert found == Violation(tuple(choices(*[TICK] * limit)))


def test_a_continuation_that_violates_a_monitor_is_a_violation():
    prefix = prefix_of(monitor(World.of(Ticker("a")))(AtMostTwice))
    assert probed(prefix) == Violation(tuple(choices(*[TICK] * 3)))
    assert prefix.along(choices(*[TICK] * 4)) is None


def test_an_undecided_probe_is_made_once_and_the_shortest_is_kept(monkeypatch):
    forecasting(monkeypatch, Outlook.UNDECIDED)
    root = prefix_of(ticking())
    stalls = Stalls(root.space)
    for count, steps in enumerate([2, 1, 3], 1):
        assert stalls.probe(root.along(choices(*[TICK] * steps)), Trial(0), 0) is None
        assert stalls.dead.undecided == count
    assert (stalls.suspicion.why, texts(stalls.suspicion.schedule)) == (TOO_LONG, [TICK])
    unplaced = Suspicion("", "", 0)
    assert (shortest(None, stalls.suspicion, unplaced), shortest(None)) == (unplaced, None)


@pytest.mark.parametrize(
    ("slowest", "limit", "is_dead"), [(16, 100, True), (17, 170, False), (17, 171, True)]
)
def test_a_dead_state_lasts_ten_times_as_long_as_the_slowest_recovery(slowest, limit, is_dead):
    prefix = prefix_of(ticking(limit))
    stalls = Stalls(prefix.space)
    assert stalls.patience == 6
    stalls.dead.slowest = slowest
    assert stalls.patience == 2 * slowest
    assert (stalls.confirmed(prefix, Trial()) is not None) == is_dead


def test_only_a_thorough_replay_tries_each_phase_between_the_timers():
    # With equal phases, neither rival ever wins.
    prefix = prefix_of(eventually(models.rivals())(models.both_win))
    assert Stalls(prefix.space).replayed(prefix, is_thorough=False) is None
    found, trial = Stalls(prefix.space).replayed(prefix)
    assert (trial, found.stall.depends_on_phase) == (Trial(0), True)


def test_a_replay_skips_disabled_steps_and_ends_the_faults_that_must_end():
    prop = granted(faults=Faults(drops=1, crashes=1))
    run = follow_stall(
        UNTIMED, world_of(prop), ["heal", ASK, "nonsense", LOSS, "crash server"], prop
    )
    assert texts(run.schedule) == [ASK, LOSS, "crash server", "restart server"]
    assert run.wrong == f"the client still waits; {run.stall.evidence}"
    fixed = granted(forgets=False)
    run = follow_stall(UNTIMED, world_of(fixed), [ASK, LOSS], fixed)
    assert (texts(run.schedule), run.wrong, run.suspicion) == ([ASK, LOSS], None, None)


def test_a_replay_that_decides_nothing_gives_up_after_two_trials(monkeypatch):
    forecasting(monkeypatch, Outlook.UNDECIDED)
    prefix = prefix_of(ticking(), TICK)
    stalls = Stalls(prefix.space)
    assert (stalls.replayed(prefix), stalls.dead.undecided) == (None, 2)
    assert stalls.suspicion.schedule == prefix.schedule


def moves(*states):
    return [f"act m go({state})" for state in states]


def ring(*more, fair="weak"):
    world = World.of(Machine("m", ((0, 1), (1, 2), (2, 1), *more)))
    return eventually(world, fair=fair)(lambda world: world["m"].at == 9)


@pytest.mark.parametrize(
    ("more", "states", "cycle", "replayed"),
    [
        ([], [1, 2, 1], 2, ([1, 2, 1], 2)),
        ([], [1, 2], 1, ([1, 2, 1], 2)),
        ([], [7], 0, ([1, 2, 1], 2)),
        ([(1, 9), (2, 9)], [1, 2, 1], 2, ([1, 2, 1], None)),
    ],
)
def test_a_replayed_lasso_may_close_elsewhere_or_not_at_all(more, states, cycle, replayed):
    prop = ring(*more)
    run = follow_lasso(UNTIMED, world_of(prop), moves(*states), prop, cycle)
    assert (texts(run.schedule), run.cycle) == (moves(*replayed[0]), replayed[1])
    assert (run.wrong is None) == (replayed[1] is None)


@pytest.mark.parametrize(("limit", "hot"), [(-1, 9), (5, 0)])
def test_a_replayed_hot_run_must_stay_hot_as_long_again(limit, hot):
    prop = ticking(limit)
    run = follow_lasso(UNTIMED, world_of(prop), [TICK], prop, 0, hot=9)
    assert (texts(run.schedule), run.hot, run.wrong is not None) == ([TICK], hot, hot > 0)


def claimed(prop, steps, cycle=0, **others):
    return Broken(prop, schedule=tuple(choices(*steps)), reason="", cycle=cycle, **others)


def flaw_of(verdict):
    return lasso_flaw(verdict, world_of(verdict.of))


@pytest.mark.parametrize(
    ("more", "states", "cycle", "flaw"),
    [
        ([], [1, 2, 1], 2, None),
        ([(1, 0)], [1, 0], 2, None),
        ([], [1, 2, 1], 4, "its cycle of 4 steps is longer than the run"),
        ([], [1, 2, 1], 3, "its last 3 steps do not return to the state before them"),
        ([], [1, 2, 1], 0, NOT_FAIR),
        ([(1, 9), (2, 9)], [1, 2, 1], 2, NOT_FAIR),
        ([(1, 9), (9, 1)], [1, 9, 1], 2, NOT_FAIR),
    ],
)
def test_a_claimed_lasso_is_validated(more, states, cycle, flaw):
    assert flaw_of(claimed(ring(*more), moves(*states), cycle)) == flaw


def test_a_claimed_run_must_obey_the_fairness_rules():
    prop = never(World.of(Ticker("a"), Sender("b", (1,)), Sink("sink")), fair=patient())
    assert flaw_of(claimed(prop, [TICK])) == f"the fairness rules do not allow step 1, `{TICK}`"


@pytest.mark.parametrize(("limit", "flaw"), [(-1, None), (4, RECOVERS)])
def test_a_claimed_hot_run_or_dead_state_must_not_recover(limit, flaw):
    stall = probed(prefix_of(ticking())).stall
    assert flaw_of(claimed(ticking(limit), [TICK], hot=9)) == flaw
    assert flaw_of(claimed(ticking(limit), [TICK], hot=9, stall=stall)) == flaw


def test_shrinking_removes_faults_detours_and_rounds_of_the_cycle():
    nodes = Machine("m", ((0, 3), (3, 4), (4, 1), (0, 1), (1, 2), (2, 1))), Sink("b")
    prop = never(World.of(*nodes, faults=Faults(crashes=1)))
    short = shrink(claimed(prop, ["crash b", "restart b", *moves(3, 4, 1, 2, 1, 2, 1)], 4))
    assert (texts(short.schedule), short.cycle, short.minimal) == (moves(1, 2, 1), 2, True)
    assert short.reason.endswith("steps 2 to 3 can repeat for ever")


def test_shrinking_a_hot_run_keeps_its_length_of_evidence():
    short = shrink(claimed(ticking(), [TICK] * 3, hot=9))
    assert (short.schedule, short.hot) == ((), 9)


def test_shrinking_a_dead_state_keeps_only_the_steps_that_kill():
    steps = ["crash server", "restart server", ASK, LOSS, "fire client retry"]
    prop = granted(faults=Faults(drops=1, crashes=1))
    verdict = claimed(prop, steps, hot=9, stall=probed(prefix_of(ticking())).stall)
    short = shrink(verdict)
    assert (texts(short.schedule), short.minimal) == ([ASK, LOSS], True)
    assert short.reason == f"the client still waits; {short.stall.evidence}"
    unfinished = shrink(verdict, effort_max=1)
    assert not unfinished.minimal
    with pytest.raises(NotReproduced):
        shrink(replace(verdict, schedule=verdict.schedule[:3]))


def test_a_minimal_run_to_a_dead_state_has_no_step_that_only_the_quick_test_needs(monkeypatch):
    stall = probed(prefix_of(ticking())).stall
    verdict = claimed(ticking(), [TICK, TICK], hot=9, stall=stall)
    monkeypatch.setattr(StallShrinker, "_evaluated", lambda *_: None)
    short = shrink(verdict)
    assert (texts(short.schedule), short.minimal) == ([], True)


def test_shrinking_does_not_take_a_slow_recovery_for_a_dead_state():
    world = World.of(Ticker("a"), Machine("m", ((0, 1), (1, 2))))
    prop = eventually(world, fair=unfair("go"))(
        lambda world: world["a"].ticks >= 9 and world["m"].at < 2
    )
    stall = probed(prefix_of(ticking())).stall
    short = shrink(claimed(prop, [TICK, *moves(1, 2)], hot=9, stall=stall))
    assert (texts(short.schedule), short.minimal) == (moves(1, 2), True)


def test_a_lasso_that_is_none_cannot_be_shrunk():
    with pytest.raises(NotReproduced):
        shrink(claimed(ring((1, 9), (2, 9)), moves(1, 2, 1), 2))


def test_a_claimed_lasso_modulo_a_view_need_not_return_to_its_state():
    prop = never(World.of(Ticker("a")), view=by_rank("ticks"))
    assert flaw_of(claimed(prop, [TICK] * 3, 1)) is None
    assert flaw_of(claimed(prop, [TICK] * 2, 1)) == NOT_FAIR


def test_shrinking_finds_a_shorter_stem_that_no_deletion_gives():
    edges = (0, 3), (3, 4), (4, 5), (5, 1), (0, 6), (6, 1)
    prop = never(World.of(Machine("m", edges)))
    assert texts(shrink(claimed(prop, moves(3, 4, 5, 1))).schedule) == moves(6, 1)


@pytest.mark.parametrize(("states", "cycle"), [([1, 2, 1], 2), ([1, 2], None)])
def test_a_run_that_ends_in_a_fair_cycle_becomes_a_lasso(states, cycle):
    prop = ring()
    found = lasso_of(follow(world_of(prop), moves(*states)), prop)
    assert (found and found.cycle) == cycle


def test_the_run_of_a_failure_to_recover_has_the_report_of_its_dead_state():
    prop = recovers(World.of(Ticker("a")), calm_worlds=3)(lambda world: "never")
    run = run_of(claimed(prop, [], cycle=None))
    assert run.wrong == f"never; {run.stall.evidence}"


def test_a_wait_goes_on_after_a_jump_although_its_trigger_is_past():
    prop = leads_to(World.of(Ticker("a")), lambda world: world["a"].ticks == 0)(
        lambda world: world["a"].ticks > 50
    )
    run = continued(prefix_of(prop), 6)
    starts = (moved_on(run, counters_of(run, 0), rounds) for rounds in (44, 45))
    assert [start.observer().wait for start in starts] == [True, None]
