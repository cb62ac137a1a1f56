"""Each kind of search takes the steps of `tcp()` that worlds take."""

from dataclasses import replace
from random import Random

import pytest

from benchmarks.planted import tcp_mirrors
from benchmarks.planted.public_bugs import agent_portal
from benchmarks.planted.stuck_bugs import BUGS, CORRECT
from benchmarks.quality.sockets.tcp_protocols import Data, logs_of, random_world
from benchmarks.quality.sockets.tcp_sockets import reached
from happysim import (
    Faults,
    Node,
    Script,
    Timing,
    World,
    always,
    bfs,
    call,
    check,
    delays,
    dfs,
    explore,
    guided,
    on,
    pct,
    reachable,
    shrink,
    uniform,
)
from happysim.kernel.switch import VARIABLE
from happysim.networks import tcp
from happysim.search.timing.by_hand import next_steps
from happysim.search.timing.plans import Follower
from happysim.search.timing.steps import EXACT
from happysim.search.timing.validation import forbidden_by_timing
from happysim.spec.run_rules import TIMED
from properties.support.sizes import sized
from tests.search.guided.test_runs import STYLES, episode, schedules
from tests.support.kernels import needs_native, one_kernel

pytestmark = one_kernel
SEEDS = range(sized(4, 20))
UNREGISTERS = agent_portal.BUGS["unregisters_by_name"]


def recording(world, view, seen):
    def record(now):
        seen.add(view(now))
        return True

    return always(world)(record)


@pytest.mark.slow
@pytest.mark.parametrize("style", STYLES.values())
def test_a_guided_run_ends_in_the_state_that_its_steps_reach_in_a_world(style):
    for seed in SEEDS:
        seen = set()
        made = episode(recording(random_world(seed), World.digest, seen), style=style)
        for schedule in schedules(made, 30):
            assert made.search.starts[""].after(*schedule).digest() in seen, seed


@needs_native
def test_both_kernels_make_the_same_guided_runs(monkeypatch):
    def runs(seed):
        return list(schedules(episode(recording(random_world(seed), logs_of, set())), 40))

    native = [runs(seed) for seed in SEEDS]
    monkeypatch.setenv(VARIABLE, "reference")
    assert [runs(seed) for seed in SEEDS] == native


@pytest.mark.parametrize("by", sized([guided], [dfs, guided, uniform, pct, delays]))
def test_each_strategy_finds_a_bug_of_reconnection_which_shrinks_to_one_reset(by):
    schedule = shrink(check(UNREGISTERS, by=by(), workers=1)).schedule
    # Three greetings, the reset, and a notice at each end.
    assert len(schedule) == 6


@pytest.mark.slow
def test_symmetry_stands_for_all_states():
    def cluster(symmetric):
        launchers = map(agent_portal.Launcher, ("l1", "l2"))
        options = {"network": tcp(), "faults": Faults(resets=1, crashes=1), "symmetric": symmetric}
        return World.of(agent_portal.Backend("backend"), *launchers, **options)

    reduced = explore(cluster(("l1", "l2")), by=bfs())
    whole = explore(cluster(("l1", "l2")), by=bfs(), symmetry=False)
    assert reduced.worlds < reduced.in_full == whole.worlds


@pytest.mark.slow
@needs_native
def test_a_search_resumes_from_its_checkpoint(tmp_path):
    def one_launcher():
        nodes = agent_portal.Backend("backend"), agent_portal.Launcher("l1")
        return World.of(*nodes, network=tcp(), faults=Faults(resets=2))

    file = tmp_path / "checkpoint"
    whole = explore(one_launcher, by=bfs(checkpoint=file, every=1e-9))
    assert explore(one_launcher, by=bfs(resume=file)).worlds == whole.worlds


@pytest.mark.slow
def test_fairness_does_not_make_a_silent_end_learn_of_a_crash():
    name = "foolscap.rejects_duplicates"
    assert any("HalfOpen" in str(step) for step in check(BUGS[name], workers=1).schedule)
    assert check(CORRECT[name], by=bfs()).holds


@pytest.mark.slow
def test_zones_reach_the_untimed_states_if_all_can_happen_at_once():
    for seed in SEEDS[:8]:
        seen = set()
        world = random_world(seed, timing=Timing(latency=(0, None)))
        assert check(recording(world, logs_of, seen), by=bfs()).holds
        assert seen == reached(seed)[0], seed


def test_timed_runs_pass_their_validation_and_match_their_worlds():
    for seed in range(sized(40, 100)):
        world = random_world(seed, timing=Timing(latency=(1, 2)))
        follower = Follower(world, reachable(world)(lambda now: False), TIMED)
        moment = follower.steps.first((EXACT,) * len(world.cells))
        random = Random(seed)
        schedule = []
        while offered := next_steps(follower, moment):
            choice, at = random.choice(list(offered))
            moment = offered[choice, at]
            schedule.append(replace(choice, at=at))
        assert forbidden_by_timing(world, schedule) is None, seed
        assert follower.steps.world_of(moment) == world.after(*schedule), seed


class Deaf(Node):
    is_late: bool = False
    calls: int = 0

    def on_start(self, host):
        host.set_timer("late", seconds=7)

    @on.timer("late")
    def late(self, host):
        self.is_late = True

    @on(Data)
    def take(self, host, sender, data):
        self.calls += 1


def test_a_notice_does_not_restart_the_timeout_of_a_script():
    def client():
        yield call("server", Data(""), timeout=5)

    options = {"network": tcp(), "faults": Faults(resets=1), "timing": Timing(latency=(0, 1))}
    world = World.of(Deaf("server"), Script("c", client), **options).follow("invoke")
    has_given_up = always(world)(lambda now: not (now["server"].is_late and now.script_calls["c"]))
    assert check(has_given_up, workers=1).holds


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 5))
def test_guided_runs_keep_a_message_back_until_the_next_connection_has_overtaken_it(seed):
    assert check(tcp_mirrors.reads_are_fresh, by=guided(seed=seed, runs=1500, workers=1)).broken
