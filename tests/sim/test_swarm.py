"""Swarm testing: the configurations it draws, the bugs it finds, and replay of its runs."""

from __future__ import annotations

import re
import time
from typing import Any

import pytest

from happysim import (
    Broken,
    Crash,
    Faults,
    Holds,
    Host,
    Kind,
    Node,
    Partition,
    Property,
    ScenarioError,
    Simulation,
    World,
    always,
    check,
    durable,
    explore,
    message,
    on,
    randomly,
    reachable,
    replay,
    shrink,
    swarm,
    unlimited,
)
from happysim.protocols.lock import FencedStore, LockServer
from happysim.protocols.raft import RaftNode
from happysim.search.schedule import follow
from happysim.sim.faults.network import Clog, Echo
from happysim.sim.runtime.event_queue import NS
from happysim.sim.swarm import PROFILES, Swarm, pace_of
from happysim.spec.scenario import Scenario, scenario_of
from properties.lock import simulation as lock_simulation
from properties.lock.bugs import single_server as wrong_lock
from properties.lock.simulation import lock_under_load
from properties.raft import under_load as raft_under_load
from properties.raft.bugs import safety as wrong_raft
from properties.support.sizes import sized
from tests.sim.clubs import Member, club

# -- what is drawn --------------------------------------------------------------------------------


def test_a_configuration_depends_only_on_the_seed_and_the_run_number() -> None:
    policies = [swarm(seed=seed, arguments={"size": (1, 3, 5)}) for seed in (1, 1, 2)]
    drawers = [each.drawer(scenario_of(club)) for each in policies]
    drawn = [[draw(number).description for number in range(20)] for draw in drawers]
    assert drawn[0] == drawn[1]
    assert len({*drawn[0], *drawn[2]}) == 40


def test_every_profile_fault_and_argument_is_drawn() -> None:
    policy = swarm(seed=1, arguments={"size": (1, 3, 5)})
    knobs = list(map(policy.drawer(scenario_of(club)), range(200)))
    assert {each.description.split(",")[0] for each in knobs} == set(PROFILES)
    faults = {type(plan.fault) for each in knobs for plan in each.faults}
    assert faults == {type(fault) for _, fault in policy.menu}
    assert {dict(each.arguments)["size"] for each in knobs} == {1, 3, 5}


def test_an_argument_that_is_drawn_needs_no_default() -> None:
    def sized(size: int) -> World:
        return club(size)

    in_twos = always(sized)(lambda world: len(world.nodes()) in (1, 3))
    assert check(in_twos, by=swarm(seed=1, runs=9, until=1, arguments={"size": (1, 3)})).unknown
    assert check(in_twos, by=swarm(seed=1, runs=9, until=1, arguments={"size": (1, 5)})).broken


def test_profiles_limit_the_number_of_faults() -> None:
    for knobs in map(swarm(seed=1).drawer(scenario_of(club)), range(100)):
        profile = knobs.description.split(",")[0]
        if profile == "unreliable network only":
            assert not knobs.faults
        if profile in ("one kind of fault", "one fault at a time"):
            assert len(knobs.faults) == 1
            assert all(each.in_turn for each in knobs.faults if "at a time" in profile)


def test_times_are_in_proportion_to_the_protocols_own_timers() -> None:
    assert pace_of(club()) == 0.1
    assert pace_of(lock_under_load()) == lock_simulation.LEASE_SECONDS
    assert round(pace_of(raft_under_load.cluster_under_load()), 3) == 0.3
    drawn = swarm(seed=1).drawn
    seed = next(seed for seed in range(100) if drawn(seed, 10.0, True, False).faults)
    slow, fast = (drawn(seed, pace, True, False) for pace in (10.0, 0.1))
    pairs = list(zip(slow.faults, fast.faults, strict=True))
    assert pairs
    assert all(one.every == pytest.approx(100 * other.every, rel=0.02) for one, other in pairs)


def test_disks_lose_unsynced_writes_only_if_the_world_declares_it() -> None:
    plain, lossy = (swarm(seed=1).drawer(scenario_of(each)) for each in (club, lock_under_load))
    assert not any(plain(number).disks for number in range(20))
    assert {lossy(number).disks is None for number in range(20)} == {True, False}


@pytest.mark.parametrize(
    ("wrong", "said"),
    [
        ({"runs": 0}, "runs=0"),
        ({"until": -1.0}, "until=-1.0"),
        ({"loss_max": 2}, "loss_max=2"),
        ({"arguments": {"size": ()}}, "at least one value"),
        ({"core": "most"}, "core='most'"),
    ],
)
def test_an_invalid_setting_is_rejected(wrong: dict[str, Any], said: str) -> None:
    with pytest.raises(ScenarioError, match=said):
        swarm(**wrong)


# -- faults that a swarm needs --------------------------------------------------------------------


def test_an_at_work_fault_hits_a_node_right_after_its_step() -> None:
    plan = randomly(Crash(), every=0.5, lasting=0.2, at_work=True)
    simulation = Simulation(club(5), seed=1, faults=[plan], trace=True).run(20.0)
    schedule = simulation.schedule
    crashes = [at for at, choice in enumerate(schedule) if choice.kind is Kind.CRASH]
    assert len(crashes) > 10
    for at in crashes:
        before = [each for each in schedule[:at] if each.at == schedule[at].at]
        assert schedule[at].node in {each.node for each in before}


def test_an_at_work_partition_isolates_one_node() -> None:
    plan = randomly(Partition(), every=0.5, lasting=0.2, at_work=True)
    simulation = Simulation(club(5), seed=1, faults=[plan], trace=True).run(20.0)
    cuts = [str(choice) for choice in simulation.schedule if choice.kind is Kind.CUT]
    assert len(cuts) > 10
    assert all(1 in map(len, map(str.split, cut[4:].split(" | "))) for cut in cuts)


@pytest.mark.parametrize("at_work", [False, True])
def test_faults_in_turn_are_one_at_a_time(at_work: bool) -> None:
    plan = randomly(Partition(), every=0.01, lasting=0.5, at_work=at_work, in_turn=True)
    simulation = Simulation(club(5), seed=1, faults=[plan])
    while simulation.now < 20 * NS:
        simulation.step()
        assert len(simulation.nemesis.active) <= 1
    assert simulation.nemesis.count > 20


@message
class Add:
    amount: int


class Adder(Node):
    """m1 sends 1, 2, 3 to m2 within the first second; m2 adds up."""

    sent: int = 0
    total: int = durable(0)

    def on_start(self, host: Host) -> None:
        if self.name == "m1":
            host.set_timer("send", seconds=0.3)

    @on.timer("send")
    def send(self, host: Host) -> None:
        self.sent += 1
        host.send("m2", Add(self.sent))
        if self.sent < 3:
            host.set_timer("send", seconds=0.3)

    @on(Add)
    def add(self, host: Host, sender: str, request: Add) -> None:
        self.total = 10 * self.total + request.amount


def test_an_echo_duplicates_every_message_and_replays_untimed() -> None:
    world = World.of(Adder("m1"), Adder("m2"))
    simulation = Simulation(Scenario(lambda: world).loosened().worlds[""], seed=1, trace=True)
    fault = Echo("m1", "m2")
    end = fault.begin(simulation)
    simulation.run(2.0)
    assert simulation.world["m2"].total == 123
    end()
    simulation.run(1.0)
    total = simulation.world["m2"].total
    assert total // 1000 == 123
    assert sorted(str(total % 1000)) == ["1", "2", "3"]
    run = follow(simulation.initial_world, simulation.schedule)
    assert run.worlds[-1]["m2"].total == total


def test_an_echo_of_a_clogged_or_cut_link_loses_nothing_and_brings_nothing_back() -> None:
    simulation = Simulation(World.of(Adder("m1"), Adder("m2")), seed=1)
    ends = [fault.begin(simulation) for fault in (Echo("m1", "m2"), Clog("m1", "m2"))]
    simulation.run(0.7)
    assert simulation.world["m2"].total == 0
    ends[1]()
    simulation.run(0.1)
    assert simulation.world["m2"].total in (12, 21)
    Partition(["m1"], ["m2"]).begin(simulation)
    ends[0]()
    simulation.run(2.0)
    assert simulation.world["m2"].total in (12, 21)


@pytest.mark.slow
def test_a_crash_respects_how_many_may_be_down() -> None:
    plan = randomly(Crash(down_max=1), every=0.1, lasting=1.0, at_work=True)
    simulation = Simulation(club(5), seed=1, faults=[plan])
    down = set()
    for _ in range(200):
        simulation.run(0.1)
        down.add(sum(not member.is_up for member in simulation.world.nodes(Member)))
    assert down == {0, 1}


@pytest.mark.parametrize(
    ("fault", "told"),
    [(Crash("m2"), "crash m2"), (Partition(["m1", "m2"], ["m3"]), "cut m1 m2 | m3")],
)
def test_an_at_work_fault_with_named_nodes_hits_only_those(fault: Any, told: str) -> None:
    plan = randomly(fault, every=0.5, lasting=0.2, at_work=True)
    schedule = Simulation(club(5), seed=1, faults=[plan], trace=True).run(20.0).schedule
    assert {str(each) for each in schedule if each.kind in (Kind.CRASH, Kind.CUT)} == {told}


# -- what is found --------------------------------------------------------------------------------


def hunt(
    module: Any, scenario: Any, runs: int, seed: int | None = None, only: str = "", **wrong: Any
) -> tuple[int, Broken | None, float]:
    """Run the scenario's swarm on a `wrong` variant. Return the runs, the verdict and the time.

    If `only` names one of its properties, the others are not checked.
    """
    found = [each for each in vars(module).values() if isinstance(each, Property)]
    found = [each for each in found if each.scenario.function is scenario]
    found = [each for each in found if each.name == only] or found
    properties = [each.over(scenario, each.name, **wrong) for each in found]
    policy = scenario.happysim_bounds.by
    assert isinstance(policy, Swarm)
    began = time.perf_counter()
    by = swarm(
        seed=policy.seed if seed is None else seed,
        runs=runs,
        until=policy.until,
        calm=policy.calm,
        core=policy.core,
        arguments=dict(policy.arguments),
    )
    report = explore(properties[0].scenario, *properties, by=by)
    broken = [each for each in report.verdicts.values() if isinstance(each, Broken)]
    return report.depth, broken[0] if broken else None, time.perf_counter() - began


@message
class Wrote:
    """The number of writes on the sender's disk."""

    count: int


class Forgetful(Node):
    """Writes without ever syncing, and broadcasts its number of writes."""

    written: int = durable(0)
    seen: int = 0

    def on_start(self, host: Host) -> None:
        host.set_timer("write", seconds=1.0)

    @on.timer("write")
    def write(self, host: Host) -> None:
        self.written += 1
        host.broadcast(Wrote(self.written))
        host.set_timer("write", seconds=1.0)

    @on(Wrote)
    def read(self, host: Host, sender: str, sent: Wrote) -> None:
        self.seen = max(self.seen, sent.count)


@pytest.mark.slow
def test_a_witness_run_keeps_its_configuration() -> None:
    """This needs disks that lose unsynced writes, so the witness run must have them too."""
    nodes = [Forgetful(name="n1"), Forgetful(name="n2")]
    faults = Faults(crashes=unlimited, unsynced_loss=True)

    world = World.of(*nodes, faults=faults)

    @reachable(scenario=world)
    def a_write_is_forgotten(now: World) -> bool:
        return bool(now["n2"].seen > now["n1"].written + 1)

    crashes = randomly(Crash("n1"), every=4.0, lasting=1.0)
    verdict = check(a_write_is_forgotten, by=swarm(seed=1, runs=20, faults=[crashes]))
    assert isinstance(verdict, Holds)
    assert verdict.schedule is not None
    loosened = verdict.of.scenario.worlds[verdict.start]
    *_, last = follow(loosened, verdict.schedule).worlds
    assert a_write_is_forgotten.judge(last) is not None


@pytest.mark.slow
def test_a_run_is_reproduced_by_its_own_seed() -> None:
    """As run 0 of a swarm with that seed, with the same configuration and arguments."""
    hunts = (
        hunt(lock_simulation, lock_under_load, 20, seed, server=wrong_lock.TakesAnyRelease)
        for seed in range(1, 30)
    )
    found = next(verdict for runs, verdict, _ in hunts if verdict is not None and runs > 1)
    seed, knobs = re.findall(r"run \d+, seed (\d+): (.*)", found.notes[0])[0]
    runs, again, _ = hunt(
        lock_simulation, lock_under_load, 1, seed=int(seed), server=wrong_lock.TakesAnyRelease
    )
    assert again is not None
    assert runs == 1
    assert again.notes == (f"run 0, seed {seed}: {knobs}",)
    assert again.schedule == found.schedule


def test_a_seed_also_selects_the_initial_state() -> None:
    def adding() -> dict[str, World]:
        return {f"{total}": World.of(Adder("m1", total=total), Adder("m2")) for total in range(5)}

    @always(adding)
    def is_small(world: World) -> bool:
        return bool(world["m1"].total < 4)

    verdicts = (check(is_small, by=swarm(seed=seed, runs=40)) for seed in range(1, 30))
    found = next(each for each in verdicts if each.broken and "run 0," not in each.notes[0])
    [seed] = re.findall(r"run \d+, seed (\d+)", found.notes[0])
    again = check(is_small, by=swarm(seed=int(seed), runs=1))
    assert isinstance(again, Broken)
    assert (again.start, found.start) == ("4", "4")


@pytest.mark.slow
def test_a_found_run_replays_and_shrinks() -> None:
    _, verdict, _ = caught("TakesAnyRelease")
    assert "workers=" in verdict.notes[0]
    assert verdict.schedule is not None
    again = check(verdict.of, by=replay(verdict.schedule))
    assert again.broken, again
    small = shrink(verdict)
    assert small.schedule is not None
    assert len(small.schedule) <= 16, "\n".join(map(str, small.schedule))


RAFT, LOCK = "raft", "lock"
SCENARIOS: dict[str, tuple[Any, Any]] = {
    RAFT: (raft_under_load, raft_under_load.cluster_under_load),
    LOCK: (lock_simulation, lock_under_load),
}
RUNS = 200
# For each bug: its protocol, and a property that catches it.
HUNTS: dict[str, tuple[str, str]] = {
    "ForgetsItsVote": (RAFT, "single_leader_per_term"),
    "ConfirmsItsWholeLog": (RAFT, "no_handler_raises"),
    "AnswersByIndex": (RAFT, "answers_come_from_the_log"),
    "SaysNothing": (RAFT, "a_majority_responds_to_requests"),
    "StepsDownForGood": (RAFT, "election_timer_is_set_simulated"),
    "WaitsAfterARestart": (RAFT, "election_timer_is_set_simulated"),
    "CommitsOnRepliesOnly": (RAFT, "every_client_is_served"),
    "AnswersBeforeItIsOnDisk": (RAFT, "committed_entries_are_on_a_majority"),
    "CommitsByCountingAlone": (RAFT, "leader_completeness"),
    "NeverExpires": (LOCK, "a_held_lock_has_its_timer_under_load"),
    "ForgetsOuterHolds": (LOCK, "only_time_takes_a_lock_from_its_holder"),
    "TakesAnyRelease": (LOCK, "only_time_takes_a_lock_from_its_holder"),
    "RenewsAllHolds": (LOCK, "a_request_renews_one_hold_under_load"),
    "HandsTheLeaseOn": (LOCK, "a_grant_has_a_whole_round_under_load"),
    "RepeatsTokens": (LOCK, "fencing_monotonic"),
    "GrantsBeforeSync": (LOCK, "fencing_monotonic"),
    "TrustsStaleWriters": (LOCK, "the_store_is_written_in_order_of_tokens"),
    "ForgetsTheNewestToken": (LOCK, "the_store_is_written_in_order_of_tokens"),
}
# The bugs that a few runs catch. The slow test covers the others.
QUICK = [
    "NeverExpires",
    "ForgetsOuterHolds",
    "TakesAnyRelease",
    "HandsTheLeaseOn",
    "TrustsStaleWriters",
]
# The bugs that are too rare to find from the initial state.
ELUSIVE = {
    "CountsLateReplies": wrong_raft.late_reply_counted,
    "RemembersWhatWasHeld": wrong_raft.an_old_match_index_counts,
}


def caught(name: str) -> tuple[int, Broken, float]:
    """Return the first swarm of RUNS runs in which the bug `name` violates its property.

    The rarest bugs need several swarms, and so may a bug that also makes a handler raise.
    """
    where, prop = HUNTS[name]
    wrong = {RAFT: wrong_raft, LOCK: wrong_lock}[where]
    kind = getattr(wrong, name)
    argument = "server" if issubclass(kind, LockServer) else "kind"
    argument = "store" if issubclass(kind, FencedStore) else argument
    for seed in range(1, 21):
        runs, verdict, seconds = hunt(*SCENARIOS[where], RUNS, seed, prop, **{argument: kind})
        if verdict is not None and verdict.of.name == prop:
            return runs, verdict, seconds
    pytest.fail(f"{prop} does not catch {name}")


def test_every_buggy_variant_is_listed() -> None:
    bases = (RaftNode, LockServer, FencedStore)
    known = {
        name
        for module in (wrong_raft, wrong_lock)
        for name, each in vars(module).items()
        if isinstance(each, type) and issubclass(each, bases) and each not in bases
    }
    assert known == {*HUNTS, *ELUSIVE}


@pytest.mark.slow
@pytest.mark.parametrize("name", sized(["NeverExpires", "TakesAnyRelease"], QUICK))
def test_a_bug_is_found_in_a_few_runs(name: str) -> None:
    runs, _, _ = caught(name)
    assert runs <= 40


@pytest.mark.slow
@pytest.mark.parametrize("name", HUNTS)
def test_a_bug_is_found_by_its_property(name: str) -> None:
    runs, verdict, seconds = caught(name)
    assert verdict.schedule is not None
    length = f"{len(verdict.schedule)} choices"
    print(f"{name}: {verdict.of.name}, run {runs - 1}, {seconds:.1f} s, {length}")  # noqa: T201


@pytest.mark.slow
@pytest.mark.parametrize("where", SCENARIOS)
def test_many_runs_of_a_correct_protocol_pass(where: str) -> None:
    runs, verdict, seconds = hunt(*SCENARIOS[where], 30)
    print(f"{where}: {runs} runs, {seconds:.0f} s")  # noqa: T201
    assert verdict is None, f"{verdict}; {verdict.notes}"
    assert runs == 30


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2, 3])
@pytest.mark.parametrize("name", sorted(ELUSIVE))
def test_a_rare_bug_is_found_from_a_world_in_mid_run(name: str, seed: int) -> None:
    """The runs start with a reply from an earlier term in flight, as the exhaustive search does.

    The reply must survive three elections among five servers and then be counted, which two hundred
    runs from the initial state miss.
    """
    policy = swarm(seed=seed, runs=RUNS, until=5.0, calm=None)
    verdict = check(ELUSIVE[name], by=policy)
    assert isinstance(verdict, Broken)
    small = shrink(verdict)
    print(f"{name}: {verdict.notes[0][:30]}, shrunk to {len(small.schedule or ())}")  # noqa: T201
    assert len(small.schedule or ()) < 40


# -- the nodes that may crash ---------------------------------------------------------------------


class Restarter(Node):
    starts: int = durable(0)

    def on_start(self, host: Host) -> None:
        self.starts += 1
        host.set_timer("tick")

    @on.timer("tick")
    def tick(self, host: Host) -> None:
        host.set_timer("tick")


def restarters(size: int = 3) -> World:
    names = [f"n{number}" for number in range(1, size)]
    return World.of(*map(Restarter, ["spared", *names]), faults=Faults(crashes=1, crashable=names))


@always(restarters)
def spared_starts_once(world: World) -> bool:
    return world["spared"].starts <= 1


@always(restarters)
def only_one_restarts(world: World) -> bool:
    return sum(node.starts > 1 for node in world.nodes()) <= 1


@pytest.mark.parametrize("arguments", [None, {"size": (2, 3)}])
def test_the_usual_menu_crashes_only_crashable_nodes(arguments: Any) -> None:
    policy = swarm(runs=40, arguments=arguments, workers=1)
    assert check(spared_starts_once, by=policy).unknown


def test_one_run_may_crash_each_crashable_node() -> None:
    assert check(only_one_restarts, by=swarm(runs=200, workers=1)).broken


def test_a_written_menu_may_crash_any_node() -> None:
    policy = swarm(runs=200, menu=[("crashes", Crash())], workers=1)
    assert check(spared_starts_once, by=policy).broken
