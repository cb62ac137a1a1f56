"""With `timing=`, a suite finds the bugs of leases, and accuses no lease that is correct."""

from __future__ import annotations

from dataclasses import replace

import pytest

from happysim import Faults, PaxosNode, RaftNode, Timing, check, explore, message, on, suites
from happysim.errors import ScenarioError
from happysim.faults import Clog, Drift, Echo, Jump, Pause, Skew
from happysim.front.cli import main
from happysim.networks import causal
from happysim.spec.policy import capabilities
from happysim.suites.protocols.raft.leader_faults import DELAY
from properties.raft.bugs.timing import HasNoMargin
from properties.support.sizes import sized
from tests.models.leased_servers import CountsFromThePromise, Elector, election, lock, register
from tests.suites.test_declarations import SHIPPED

BOUNDED = Timing(latency=(0.001, 0.02), drift=0.01)
TAKE_TIMING = [name for name in SHIPPED if name != "phi_accrual"]
slow = pytest.mark.slow


def scenarios(suite):
    return {each.scenario.function.__name__: each.scenario for each in suite}


def pausing(seconds):
    return Faults(pauses=1, pause_max=seconds)


@pytest.mark.slow
@pytest.mark.parametrize(
    "make",
    [
        election,
        register,
        lock,
        # The leader's margin is 0.2 s, and the grant of a counting one takes at most 0.04 s.
        lambda: election(timing=Timing(), faults=pausing(0.15)),
        lambda: election(CountsFromThePromise, BOUNDED),
    ],
)
def test_a_correct_lease_is_checked_and_not_accused(make) -> None:
    suite = make()
    for scenario in scenarios(suite).values():
        members = [each for each in suite if each.scenario == scenario]
        report = explore(scenario, *members, max_worlds=sized(300, 400))
        assert not any(each.broken for each in report.verdicts.values())
        assert report.runs


@pytest.mark.slow
@pytest.mark.parametrize(
    ("make", "invariant"),
    [
        (lambda: election(hold=3), "single_leader"),
        (lambda: election(forgets=True), "single_leader"),
        (lambda: election(CountsFromThePromise), "single_leader"),
        (lambda: election(faults=pausing(2)), "single_leader"),
        (lambda: register(hold=1.0), "linearizable"),
        (lambda: lock(guard=0.5), "fencing_monotonic"),
        (lambda: suites.raft(HasNoMargin, timing=BOUNDED), "lease_safety"),
    ],
)
def test_a_lease_bug_is_found(make, invariant) -> None:
    assert check(getattr(make(), invariant)).broken


@pytest.mark.parametrize("name", sized(["election"], TAKE_TIMING))
def test_every_scenario_of_a_shipped_suite_obeys_the_timing(name) -> None:
    for label, scenario in scenarios(getattr(suites, name)(timing=BOUNDED)).items():
        for world in () if label.endswith("_type") else scenario.worlds.values():
            exact = Timing(BOUNDED.latency)
            assert world.tables.declared.timing == (exact if "exact_clocks" in label else BOUNDED)
        for fault in injected(scenario):
            assert not isinstance(fault, Clog | Echo | Pause | Skew | Drift | Jump)
            assert DELAY not in getattr(fault, "means", ())
            assert not getattr(fault, "replays", False)


@message
class Stamp:
    at: float


def with_stopwatch(base):
    class Timed(base):
        """Raises if a message or a timer is outside `STAMPED`, whose clocks are exact."""

        due: float = 0.0

        def on_start(self, host):
            super().on_start(host)
            self.due = host.now_seconds
            self.stamp(host)

        @on.timer("stamp")
        def stamp(self, host):
            assert abs(host.now_seconds - self.due) < 1e-6
            self.due += 0.25
            host.set_timer("stamp", 0.25)
            host.broadcast(Stamp(host.now_seconds))

        @on(Stamp)
        def measure(self, host, sender, stamp):
            assert 0.00199 < host.now_seconds - stamp.at < 0.02001

    return Timed


STAMPED = Timing(latency=(0.002, 0.02))


@pytest.mark.slow
@pytest.mark.parametrize(
    "make",
    [
        lambda: election(with_stopwatch(Elector), STAMPED),
        lambda: suites.raft(with_stopwatch(RaftNode), timing=STAMPED),
        lambda: suites.paxos(with_stopwatch(PaxosNode), timing=STAMPED),
    ],
)
def test_simulated_messages_and_timers_are_punctual(make) -> None:
    for scenario in scenarios(make()).values():
        if capabilities(by := scenario.bounds.by).is_simulated:
            report = explore(scenario, by=replace(by, runs=min(by.runs, sized(2, 4))))
            assert report.runs
            assert not any(each.broken for each in report.verdicts.values())


def injected(scenario):
    by = scenario.bounds.by
    runs = map(by.drawer(scenario), range(by.runs)) if capabilities(by).is_simulated else ()
    return [plan.fault for knobs in runs for plan in knobs.faults]


@pytest.mark.slow
def test_simulations_pause_a_node_only_if_that_is_declared() -> None:
    for make in election, suites.raft, suites.paxos:
        for faults, pauses in (Faults(crashes=1), False), (pausing(0.1), True):
            every = scenarios(make(timing=BOUNDED, faults=faults)).values()
            assert any(isinstance(e, Pause) for each in every for e in injected(each)) == pauses


def test_messages_that_must_arrive_are_not_lost_by_the_default_faults() -> None:
    for scenario in scenarios(election(timing=Timing(loses=False))).values():
        faults = scenario.tables.faults
        assert (faults.drops, faults.partitions, faults.cuts) == (0, 0, 0)
        assert {type(each).__name__ for each in injected(scenario)}.isdisjoint(["Partition"])


def test_a_scenario_keeps_the_names_that_it_has() -> None:
    timing = Timing(links={("n1", "n5"): (0, 1)}, drifts={"n1": 0.1, "n4": 0.2})
    every = scenarios(election(timing=timing))
    assert every["5_nodes_crashes"].tables.declared.timing == timing
    assert every["3_nodes"].tables.declared.timing == Timing(drifts={"n1": 0.1})


@pytest.mark.slow
@pytest.mark.parametrize(
    "names", [{"links": {("n1", "m2"): (0, 1)}}, {"drifts": {"n7": 0}}, {"timers": {"as": (0, 1)}}]
)
def test_a_name_that_no_scenario_has_is_an_error(names) -> None:
    with pytest.raises(ScenarioError, match="which no scenario has"):
        check(election(timing=Timing(**names)))


def test_a_timing_that_does_not_fit_is_rejected() -> None:
    with pytest.raises(ScenarioError, match="takes no timing="):
        suites.phi_accrual(timing=BOUNDED)
    with pytest.raises(ScenarioError, match="timing=True; give bounds"):
        election(timing=True)
    with pytest.raises(ScenarioError, match=r"timing=.*ordered"):
        suites.consensus(object, decided="value", timing=BOUNDED, network=causal())


def test_only_a_timing_suggests_the_invariant_of_a_lease() -> None:
    def left_out(**options):
        return suites.leader_election(CountsFromThePromise, leads="is_leader", **options).left_out

    assert left_out(timing=BOUNDED)["single_leader"] == "exclusive=True"
    assert "single_leader" not in left_out()


TOO_LONG = """
from happysim import Timing, suites
from tests.models.leased_servers import Elector

mine = suites.leader_election(
    lambda name, peers: Elector(name, hold=3),
    leads="is_leader",
    exclusive=True,
    timing=Timing(drifts={"n1": 0.05, "n5": 0.05}),
)
"""


@slow
def test_a_trace_replays(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(leased=TOO_LONG)
    assert main(["check", "leased.py::mine.single_leader[3_nodes]", "--save", "traces"]) == 1
    (trace,) = pytester.path.rglob("*.trace")
    assert main(["replay", str(trace)]) == 1
