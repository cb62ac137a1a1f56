"""Runs that Hypothesis draws: they are runs of the scenario, all kinds occur, and they shrink."""

from __future__ import annotations

import json
from dataclasses import dataclass, field

import pytest
from hypothesis import Phase, find, given, settings
from hypothesis import strategies as st
from hypothesis.database import InMemoryExampleDatabase
from hypothesis.vendor.pretty import pretty

from benchmarks.bugs.hypothesis_runs import failing_run, has_idle_step
from benchmarks.models.votes import has_two_leaders, voters
from happysim import (
    HandlerRaised,
    Host,
    Node,
    Run,
    ScenarioError,
    ScheduleError,
    Timing,
    World,
    action,
    message,
    on,
    runs,
    show,
    simulate,
)
from happysim.clients import Calls
from happysim.faults import Crash, Faults, Partition, at, unlimited
from happysim.strategies import fault_budgets, fault_schedules, save_itf, workloads
from tests.models.leases import clock_lease

settings.register_profile("drawn", deadline=None, database=None, derandomize=True)
DRAWN = settings.get_profile("drawn")


@message
class Add:
    to: int


class Total(Node):
    """Loses an update if two additions overlap, because each uses the sum that it read first."""

    sum: int = 0

    @on(Add)
    def add(self, host: Host, sender: str, request: Add) -> None:
        self.sum = request.to + 1


class Adder(Node):
    times: int
    seen: int = 0

    @action(when=lambda self: self.seen < self.times)
    def add(self, host: Host) -> None:
        host.send("total", Add(self.seen))
        self.seen += 1


def adding(adders: int = 2, times: int = 1) -> World:
    return World.of(Total("total"), *(Adder(f"a{number}", times) for number in range(adders)))


@pytest.mark.slow
@settings(DRAWN, max_examples=50)
@given(runs(adding, steps=6, adders=st.integers(1, 3)))
def test_a_drawn_run_is_one_of_the_scenario(run: Run) -> None:
    assert len(run.schedule) <= 6
    assert run.world == run.worlds[0].after(*run.schedule)


@pytest.mark.slow
def test_every_run_is_drawn() -> None:
    wanted = {
        tuple(map(str, (one, two))) for one, after in adding().steps() for two, _ in after.steps()
    }
    met = set()

    @settings(DRAWN, max_examples=400)
    @given(runs(adding, steps=2))
    def draw(run: Run) -> None:
        met.add(tuple(map(str, run.schedule)))

    draw()
    assert {run for run in met if len(run) == 2} == wanted


@pytest.mark.slow
def test_a_run_is_shrunk_to_what_matters() -> None:
    def loses(run: Run) -> bool:
        return run.world.is_quiescent and run.world["total"].sum < 2

    wide = settings(DRAWN, max_examples=1000, phases=[Phase.generate, Phase.shrink])
    found = find(runs(adding, adders=3), loses, settings=wide)
    # All adders must act. After one delivery the others would change nothing, so they are not
    # choices.
    assert len(found.schedule) == 4
    assert repr(found).startswith("runs(adding, adders=3).after(\n    'act a")
    # This is what a failing test prints. Hypothesis would print every field of a plain dataclass.
    assert pretty(found) == repr(found)
    assert pretty(found.schedule[0]) == f"<{found.schedule[0]}>"


@pytest.mark.slow
def test_a_run_is_reported_as_code_that_rebuilds_it() -> None:
    def named(adders: int) -> dict[str, World]:
        return {"x": adding(adders)}

    strategy = runs(named, adders=st.integers(2, 3))
    found = find(strategy, lambda run: len(run.schedule) >= 2, settings=DRAWN)
    assert (found.arguments, found.start) == ({"adders": 2}, "x")
    again = eval(pretty(found), {"named": named, "runs": runs})
    assert (again, again.arguments) == (found, found.arguments)


class Fragile(Node):
    @action
    def fail(self, host: Host) -> None:
        raise ValueError("no")


@pytest.mark.slow
def test_a_handler_that_raises_fails_the_test_and_names_the_run() -> None:
    @settings(DRAWN)
    @given(runs(World.of(Fragile("f"))))
    def draw(run: Run) -> None:
        pass

    with pytest.raises(HandlerRaised, match="raised ValueError: no") as caught:
        draw()
    assert "in the last step of runs(world).after(\n    'act f fail',\n)" in caught.value.__notes__


@pytest.mark.parametrize("steps", [-1, 1.5])
def test_steps_are_a_whole_number(steps: float) -> None:
    with pytest.raises(ScenarioError, match=r"steps must be an integer, 0 or more"):
        runs(adding, steps=steps)  # type: ignore[arg-type]


@pytest.mark.slow
def test_default_settings_find_a_double_vote_and_leave_no_idle_step() -> None:
    found = [failing_run(voters(), has_two_leaders, number, number < 3) for number in range(10)]
    assert sum(each is not None for each in found) >= 9
    assert not any(has_idle_step(each, has_two_leaders) for each in found[:3] if each)


@pytest.mark.slow
def test_a_failure_has_the_diagram_of_its_run() -> None:
    @settings(DRAWN, phases=[Phase.generate])
    @given(runs(adding, steps=1))
    def draw(run: Run) -> None:
        seen.append(run)
        assert not run.schedule

    seen: list[Run] = []
    with pytest.raises(AssertionError) as caught:
        draw()
    assert show(seen[-1]) in caught.value.__notes__
    assert "seen: 0" in show(seen[-1])


@dataclass(frozen=True)
class Size:
    adders: int = field(repr=False)


@pytest.mark.slow
@settings(DRAWN, max_examples=15)
@given(runs(lambda size: adding(size.adders), steps=0, size=st.builds(Size, st.integers(1, 4))))
def test_arguments_that_print_alike_have_their_own_worlds(run) -> None:
    assert len(run.world.nodes(Adder)) == run.arguments["size"].adders


def test_a_timed_run_is_rebuilt_with_its_times() -> None:
    quick = settings(DRAWN, phases=[Phase.generate])
    strategy = runs(clock_lease, skew=2, steps=8)
    found = find(strategy, lambda run: any(each.at for each in run.schedule), settings=quick)
    again = eval(repr(found))
    assert [(e, e.at) for e in again.schedule] == [(e, e.at) for e in found.schedule]
    with pytest.raises(ScheduleError, match="nanoseconds"):
        strategy.after("act a ask")
    prompt = World.of(Total("total"), Adder("a", 1), timing=Timing(latency=(0, 1)))
    with pytest.raises(ScheduleError, match="the timing rules out"):
        runs(prompt).after(("act a add", 0), ("deliver a -> total Add(to=0)", 2 * 10**9))


def test_a_run_by_hand_needs_values_and_enabled_steps() -> None:
    with pytest.raises(ScenarioError, match="give adders= a value"):
        runs(adding, adders=st.just(1)).after()
    with pytest.raises(ScheduleError, match="step 2: not enabled"):
        runs(adding).after("act a0 add", "act a0 add")


@pytest.mark.slow
def test_the_database_repeats_a_failure_after_the_model_has_changed() -> None:
    size, database, failed = [2], InMemoryExampleDatabase(), []

    def growing() -> World:
        return adding(size[0])

    def check(*phases: Phase) -> None:
        @settings(DRAWN, derandomize=False, database=database, phases=phases, max_examples=1000)
        @given(runs(growing))
        def draw(run: Run) -> None:
            if len(run.schedule) >= 3:
                failed.append(run.schedule)
                raise AssertionError

        with pytest.raises(AssertionError):
            draw()

    check(Phase.generate, Phase.shrink)
    first, size[0] = failed[-1], 30
    check(Phase.reuse)
    assert failed[-1] == first


def test_a_run_that_passes_is_not_stored_if_hypothesis_prints_it(monkeypatch) -> None:
    monkeypatch.setattr("hypothesis.note", pretty)  # As it does for observability.
    database = InMemoryExampleDatabase()

    @settings(DRAWN, derandomize=False, database=database, max_examples=3)
    @given(runs(adding, steps=3))
    def draw(run: Run) -> None:
        assert len(run.schedule) <= 3

    draw()
    assert not any(database.data.values())


def test_budgets_stay_within_their_limits_and_are_valid() -> None:
    seen = set()

    @settings(DRAWN, max_examples=50)
    @given(fault_budgets(crashes=1, wipes=1, drops=unlimited, crashable=("a",)))
    def draw(faults: Faults) -> None:
        seen.add((faults.crashes, faults.wipes, faults.crashable))
        assert eval(pretty(faults)) == faults

    draw()
    assert seen == {(0, 0, ("a",)), (1, 0, ("a",)), (1, 1, ("a",))}
    assert pretty(Faults(crashes=1, drops=unlimited)) == "Faults(drops=float('inf'), crashes=1)"


@settings(DRAWN, max_examples=10)
@given(fault_schedules(Crash(), st.just(Partition()), until=2, max_size=3))
def test_a_schedule_of_faults_is_simulated_and_printed_as_code(faults) -> None:
    assert all(each.seconds + each.lasting <= 2.0001 for each in faults)
    assert eval(pretty(faults), {"at": at, "Crash": Crash, "Partition": Partition}) == faults
    assert simulate(voters, faults=faults, until=2).broken is None


def served(clients: list[Calls]) -> World:
    return World.of(Total("total"), *clients)


@pytest.mark.slow
def test_a_workload_shrinks_with_its_run() -> None:
    clients = workloads("total", st.builds(Add, st.integers(0, 5)), clients=3)
    wide = settings(DRAWN, max_examples=1000)
    found = find(
        runs(served, clients=clients), lambda run: run.world["total"].sum > 3, settings=wide
    )
    assert "clients=[Calls('c1', [('total', Add(to=3))])]" in repr(found)
    assert eval(repr(found)).world == found.world


@pytest.mark.parametrize(
    "make",
    [
        lambda: fault_budgets(drops=-1),
        lambda: fault_schedules(Crash, until=1),
        lambda: fault_schedules(until=-1),
        lambda: workloads("total", [Add(1)]),
        lambda: workloads("total", st.none(), clients=0),
    ],
)
def test_a_wrong_argument_is_rejected_at_once(make) -> None:
    with pytest.raises(ScenarioError):
        make()


def test_runs_are_exported_as_itf_and_repeat_with_their_seed(tmp_path) -> None:
    texts = [each.read_text() for each in save_itf(runs(adding), tmp_path, count=5, seed=1)]
    assert 5 == len(texts) == len({*texts})
    assert {json.loads(each)["states"][1]["mbt::actionTaken"] for each in texts} == {"add"}
    assert [e.read_text() for e in save_itf(runs(adding), tmp_path, count=5, seed=1)] == texts


@pytest.mark.slow
def test_tests_that_share_a_strategy_share_no_cached_steps(monkeypatch) -> None:
    strategy, tables, quick = runs(adding, steps=0), [], settings(DRAWN, phases=[Phase.generate])
    for name in ("one", "one", "other"):
        monkeypatch.setenv("PYTEST_CURRENT_TEST", name)
        tables.append(find(strategy, bool, settings=quick).world.tables)
    assert tables[0] is tables[1] is not tables[2]
