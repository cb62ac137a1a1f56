"""Every option either has its effect or gets a note, for every kind of subject and property."""

import asyncio
import gc
import time
import weakref
from inspect import signature
from itertools import product

import pytest

from happysim import (
    HappysimError,
    Node,
    Simulation,
    Timing,
    World,
    always,
    bfs,
    check,
    eventually,
    explore,
    guided,
    monitor,
    on,
    program,
    uniform,
)
from happysim.front import policy_options
from happysim.model.note import NoteKind
from happysim.programs.schedulers.node import _SEARCHES
from happysim.search.stages import option_notes
from happysim.spec.policy import POLICIES
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds
from happysim.spec.verdict import Unknown
from happysim.worlds.tables.tables import Tables
from properties.support.sizes import sized
from tests.support.kernels import one_kernel
from tests.support.tables import slow_case


class Ticker(Node):
    count: int = 0

    def on_start(self, host):
        host.set_timer("tick", seconds=(1, 2))

    @on.timer("tick")
    def tick(self, host):
        self.count += 1
        if self.count < 6:
            host.set_timer("tick", seconds=(1, 2))


class Sleeper:
    count = 0

    async def run(self):
        while self.count < 6:
            await asyncio.sleep(1)
            self.count += 1


def tickers(subject):
    timing = Timing(latency=(0, 0.1)) if subject.startswith("timed") else None
    node = Ticker("a") if subject.endswith("nodes") else program("a", Sleeper())
    return World.of(node, timing=timing)


def count_in(world):
    return getattr(world["a"], "app", world["a"]).count


def property_of(subject, kind):
    if kind == "safety":
        return always(tickers, subject=subject)(lambda world: count_in(world) >= 0)
    if kind == "liveness":
        return eventually(tickers, subject=subject)(lambda world: count_in(world) > 4)

    @monitor(tickers, subject=subject)
    class Counts:
        def __call__(self, world, name):
            return True

    return Counts


def noted(verdict):
    return {each.detail for each in verdict.notes if each.kind is NoteKind.IGNORED}


SUBJECTS, KINDS = (
    ("nodes", "timed_nodes", "programs", "timed_programs"),
    ("safety", "monitor", "liveness"),
)
NAMES = "portfolio", "bfs", "dfs", "guided", "uniform", "pct", "delays", "simulated", "swarm"
BOUNDS = {"max_depth": 2, "max_worlds": 2, "within": bool, "samples": 2, "coverage": True}
EXHAUSTIVE = {"memory", "reduce", "deepening", "disk", "spill_mib", "checkpoint", "every", "resume"}


def expected_notes(name, subject, kind):
    """Return the options that have no effect, if the strategy `name` has them."""
    if name in ("simulated", "swarm"):
        return {"max_depth", "max_worlds", "within", "samples"}
    is_search = name in ("portfolio", "bfs", "dfs")
    if subject == "timed_programs":
        return {"max_depth", "within", "samples", "steps", "depth", "novelty", *EXHAUSTIVE}
    if is_search:
        return set() if kind == "safety" or name == "portfolio" else {"executor", *EXHAUSTIVE}
    if subject == "timed_nodes":
        return {"max_depth", "samples", "steps", "depth", "novelty"}
    if name == "guided":
        is_guided = subject == "nodes" and kind != "liveness"
        return {"max_depth", "samples" if is_guided else "novelty"}
    return {"max_depth"} if kind == "safety" else {"max_depth", "workers"}


@pytest.mark.parametrize(("subject", "kind"), [*product(SUBJECTS, KINDS)])
def test_every_option_is_obeyed_or_noted(subject, kind):
    prop = property_of(subject, kind)
    report = Report(prop.scenario, {prop: Unknown(prop, reason="")}, 1, 1, 1, 0.0, False)
    for name in NAMES:
        own = {*signature(POLICIES[name]).parameters}
        flags = {*own, *policy_options._PARAMETERS}
        bounds = Bounds(by=POLICIES[name](), **BOUNDS)
        lacking = {each for each in flags if each != "seed" and not hasattr(bounds.by, each)}
        wanted = expected_notes(name, subject, kind) & {*flags, *BOUNDS} | lacking
        notes = option_notes.ignored_options(report, bounds, flags)
        assert noted(report.with_notes(notes)[prop]) == wanted, name


def observed(prop, by, **bounds):
    report = explore(prop.scenario, prop, by=by, **bounds)
    return report[prop], (report.worlds, report.steps, report.runs, str(report[prop]))


@pytest.mark.slow
@one_kernel
@pytest.mark.parametrize(
    ("subject", "kind", "name"),
    sized(
        [
            ("nodes", "liveness", "guided"),
            ("nodes", "safety", "simulated"),
            ("timed_nodes", "monitor", "guided"),
            ("timed_nodes", "safety", "uniform"),
            ("programs", "safety", "guided"),
            ("programs", "monitor", "uniform"),
            ("timed_programs", "monitor", "simulated"),
        ],
        [*product(SUBJECTS, KINDS, NAMES)],
    ),
)
def test_an_option_has_a_note_if_and_only_if_it_changes_nothing(subject, kind, name):
    prop, make = property_of(subject, kind), POLICIES[name]
    taken = signature(make).parameters
    usual = {each: value for each, value in {"runs": 3, "workers": 1}.items() if each in taken}
    limit = {"max_worlds": 300} if name == "portfolio" else {}
    try:
        verdict, before = observed(prop, make(**usual), **limit)
    except HappysimError:
        assert (subject, name) in {("timed_programs", "bfs"), ("timed_programs", "dfs")}
        return
    assert not noted(verdict)
    changes = {"runs": 5, "steps": 2, "max_depth": 2, "max_worlds": 2}
    changes["within"] = lambda world: count_in(world) < 2
    if kind == "liveness" and not subject.startswith("timed"):
        del changes["steps"]  # After them, a run goes on fairly until it reaches the goal.
    for option in (each for each in changes if each in taken or each in BOUNDS):
        change = {option: changes[option]}
        own, bounds = (change, {}) if option in taken else ({}, change)
        try:
            verdict, after = observed(prop, make(**usual | own), **limit | bounds)
        except HappysimError:
            assert (subject, option) == ("timed_programs", "within")
            continue
        assert noted(verdict) == ({option} if after == before else set()), option


def test_a_counterexample_has_the_note_too():
    prop = always(tickers, subject="timed_nodes")(lambda world: count_in(world) < 4)
    verdict = check(prop, by=uniform(runs=3, steps=2))
    assert verdict.broken
    assert "the option steps is ignored by timed runs" in verdict.notes


def test_the_bounds_of_a_users_strategy_get_no_note():
    class Mine:
        is_simulated = True

        def explore(self, scenario, properties, bounds, progress=None):
            return bfs().explore(scenario, properties, bounds, progress)

    assert not noted(check(property_of("nodes", "safety"), by=Mine(), max_depth=2))


@pytest.mark.parametrize(
    ("subject", "kind"), [("programs", "safety"), slow_case("nodes", "liveness")]
)
def test_guided_runs_without_a_number_take_all_of_the_time(subject, kind, monkeypatch):
    monkeypatch.setattr(uniform, "__defaults__", (1, 2, 100))
    prop = property_of(subject, kind)
    assert explore(prop.scenario, prop, by=guided(workers=1), seconds=0.2).stopped == "seconds"


@one_kernel
@pytest.mark.slow
@pytest.mark.parametrize("name", ["portfolio", "guided"])
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("subject", ["nodes", "timed_nodes"])
def test_a_search_frees_its_states(subject, kind, name):
    def alive():
        gc.collect()
        return {id(each) for each in gc.get_objects() if type(each) is Tables}

    before, prop = alive(), property_of(subject, kind)
    runs = {} if name == "portfolio" else {"runs": 5}
    check(prop, by=POLICIES[name](workers=1, **runs), max_worlds=300)
    prop.scenario.renew()
    assert alive() <= before


@pytest.mark.slow
@one_kernel
@pytest.mark.parametrize("name", ["guided", "simulated"])
@pytest.mark.parametrize("kind", ["safety", "liveness"])
@pytest.mark.parametrize("subject", ["programs", "timed_programs"])
def test_nothing_keeps_the_programs_of_an_earlier_check(subject, kind, name):
    before, prop = set(_SEARCHES), property_of(subject, kind)
    check(prop, by=POLICIES[name](workers=1, runs=3), max_worlds=100)
    prop.scenario.renew()
    earlier = [weakref.ref(each) for each in _SEARCHES if each not in before]
    gc.collect()
    assert prop.scenario.worlds  # New programs close those that have become garbage.
    gc.collect()
    assert earlier
    assert not any(each() for each in earlier)


class Waiter:
    is_running = False

    async def run(self):
        self.is_running = True
        try:
            await asyncio.sleep(1000)
        finally:
            self.is_running = False

    def now(self):
        return round(time.monotonic())


def simulated_app():
    simulation = Simulation(World.of(program("a", Waiter())))
    simulation.run(5)
    return simulation.world["a"].app


def searched_app():
    world = World.of(program("a", Waiter()))
    return world.after(next(world.enabled())[0])["a"].app


@one_kernel
@pytest.mark.parametrize("make", [simulated_app, searched_app])
def test_an_object_of_a_program_stays_readable_without_its_world(make):
    app = make()
    before = app.is_running, app.now()
    gc.collect()
    World.of(program("b", Waiter()))
    assert before[0]
    assert (app.is_running, app.now()) == before
