"""The native kernel agrees with the reference in everything that a user can see.

Both search the same random protocols, each with its own tables. The tests compare counts, verdicts,
schedules and the path to every state, under random bounds.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from math import comb
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st

from happysim import (
    Faults,
    Host,
    Node,
    ScenarioError,
    World,
    action,
    bfs,
    dfs,
    explore,
    networks,
    ordered,
    step_always,
    uniform,
    unordered,
)
from happysim.kernel import contract, reference
from happysim.kernel.contract import Exploration, Numbers, Plan
from happysim.kernel.switch import VARIABLE, kernel
from happysim.search.property_checker import PropertyChecker
from happysim.search.strategies.delays import delays
from happysim.search.strategies.pct import pct
from happysim.spec.policy import Policy
from happysim.spec.property import Property, Sort
from properties.support.sizes import sized
from tests.kernel.test_reference import start
from tests.oracles.test_naive_agrees import Case, cases, properties
from tests.support.kernels import needs_native
from tests.support.networks import DELIVERY_MODELS

pytestmark = needs_native

WORLDS_MAX = 300


@pytest.fixture(name="kernel", scope="module", autouse=True)
def both_kernels() -> None:
    """Override the `kernel` fixture, because these tests select their own kernels."""


@dataclass(frozen=True)
class Options:
    """The settings of one search."""

    depth_first: bool
    max_depth: int | None
    max_worlds: int
    history: bool | None
    within: str
    starts: int
    # Without step properties a kernel may skip steps: see `native/src/sleep_sets.rs`.
    judges_steps: bool

    def properties(self, case: Case) -> list[Property]:
        """Return the properties to check for `case`."""
        found = properties(case)
        return [each for each in found if self.judges_steps or each.sort is not Sort.STEP_ALWAYS]


def some_options() -> st.SearchStrategy[Options]:
    return st.builds(
        Options,
        st.booleans(),
        st.none() | st.integers(1, 9),
        st.integers(1, WORLDS_MAX) | st.just(WORLDS_MAX),
        st.sampled_from([None, True]),
        st.sampled_from(["", "", "states", "messages", "ledger", "all"]),
        st.integers(1, 3),
        st.booleans(),
    )


BOUNDS = {
    "": None,
    "states": lambda world: world["n1"].state != 1 or world["n2"].state != 1,
    "messages": lambda world: len(world.in_flight) < 3,
    "ledger": lambda world: world.partition is None,
    "all": lambda world: len(world.choices()) != 3,
}


@st.composite
def cases_on(draw: Any, network: str) -> Case:
    """Draw a case on the delivery model named `network`, with faults that it allows."""
    case = draw(cases())
    faults = case.faults
    if network in ("causal", "tcp"):
        faults = replace(faults, drops=0, duplicates=0)
    if network == "tcp":
        faults = replace(faults, resets=draw(st.integers(0, 2)))
    case = case._replace(network=getattr(networks, network)(), faults=faults)
    case.scenario()  # If it were rejected, the kernels would agree on nothing but that error.
    return case


def starts_of(case: Case, wanted: int) -> dict[str, World]:
    """Return up to `wanted` initial states: that of `case` and some of its successors."""
    first = case.scenario()
    following = [after for _, after in first.steps()][: wanted - 1]
    return {f"start {number}": world for number, world in enumerate([first, *following])}


def seen_by_a_user(case: Case, options: Options, policy: Policy | None = None) -> Any:
    """Run a search, or random runs if `policy` is given, and return all that it reports."""
    calls = []

    def scenario() -> dict[str, World]:
        return starts_of(case, options.starts)

    def progress(found: Exploration) -> None:
        calls.append((found.worlds, found.steps, found.depth, found.waiting))

    try:
        report = explore(
            scenario,
            *(each.over(scenario) for each in options.properties(case)),
            by=policy or (dfs() if options.depth_first else bfs()),
            max_depth=options.max_depth,
            max_worlds=options.max_worlds,
            history=options.history,
            within=BOUNDS[options.within],
            progress=progress,
        )
    except Exception as error:
        return f"{type(error).__name__}: {error}"
    verdicts = [
        (prop.name, str(each), getattr(each, "schedule", None), getattr(each, "start", None))
        for prop, each in report.verdicts.items()
    ]
    counts = (report.worlds, report.steps, report.depth, report.complete, report.stopped)
    effort = (report.handler_calls, report.evaluations, report.quiescent_worlds)
    return verdicts, counts, effort, report.warnings, calls


def on(name: str, monkeypatch: pytest.MonkeyPatch, *of: Any) -> Any:
    monkeypatch.setenv(VARIABLE, name)
    return seen_by_a_user(*of)


def drawn(examples: int) -> settings:
    # Leave out Hypothesis's explain phase, which takes a minute.
    return settings(
        max_examples=examples,
        suppress_health_check=list(HealthCheck),
        phases=[Phase.explicit, Phase.reuse, Phase.generate, Phase.shrink],
    )


@pytest.mark.slow
@pytest.mark.parametrize("network", DELIVERY_MODELS)
def test_verdicts_schedules_and_counts_are_the_same(
    network: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    @drawn(sized(4, 25))
    @given(cases_on(network), some_options())
    def checked(case: Case, options: Options) -> None:
        wanted = on("reference", monkeypatch, case, options)
        assert on("native", monkeypatch, case, options) == wanted

    checked()


def some_runs() -> st.SearchStrategy[Policy]:
    seeds = st.integers(-(2**70), 2**70)
    few, steps = st.integers(1, 40), st.integers(1, 12)
    deep = [st.builds(each, seeds, few, st.integers(1, 4), steps) for each in (pct, delays)]
    return st.one_of(st.builds(uniform, seeds, few, steps), *deep)


@pytest.mark.slow
@pytest.mark.parametrize("network", DELIVERY_MODELS)
def test_random_runs_are_the_same_choice_by_choice(
    network: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    @drawn(sized(3, 15))
    @given(cases_on(network), some_options(), some_runs())
    def ran(case: Case, options: Options, policy: Policy) -> None:
        wanted = on("reference", monkeypatch, case, options, policy)
        assert on("native", monkeypatch, case, options, policy) == wanted

    ran()


class Recorder(PropertyChecker):
    """A checker that records the kernel's callbacks in order, except those a kernel may cache."""

    def __init__(self, *of: Any) -> None:
        super().__init__(*of)
        self.calls: list[tuple[Any, ...]] = []
        self.start: Numbers = ()

    def quiescent(self, index: int, numbers: Numbers) -> int:
        self.calls.append(("quiescent", index, numbers))
        return super().quiescent(index, numbers)

    def raised(self, index: int, slot: int, move: Any) -> int:
        self.calls.append(("raised", index, str(move.choice), self.start))
        return super().raised(index, slot, move)


def worlds_found(explorer: Any, case: Case, options: Options, **how: Any) -> Any:
    """Return each state's path by index, the counts, the recorded callbacks and the findings."""
    first = next(iter(starts_of(case, 1).values()))
    checked = [each for each in options.properties(case) if each.name in ("ends", "steps")]
    first.tables.include_all_crashes()  # A bound may read the messages in flight.
    checker = Recorder(first.tables, checked, BOUNDS[options.within], case.history)
    checker.start = first.numbers
    plan = Plan(
        options.depth_first,
        bool(case.faults.partitions),
        case.history,
        options.max_depth,
        options.max_worlds,
        **how,
    )
    found = explorer.explore(first.tables, [first.numbers], checker, plan)
    contents: dict[Numbers, str] = {}

    def content(numbers: Numbers) -> str:
        if numbers not in contents:
            contents[numbers] = f"{checker.world_of(numbers)}\n{numbers[-1]}"
        return contents[numbers]

    paths = [[content(world) for world in found.path(at)] for at in range(found.worlds)]
    calls = [(*what, content(numbers)) for *what, numbers in checker.calls]
    flags = (found.steps, found.depth, found.waiting, found.outside, found.depth_limited)
    wrong = [
        (prop.name, each.at, each.reason, each.after and content(each.after))
        for prop, each in checker.findings.items()
    ]
    return paths, flags, found.stopped, calls, wrong


@pytest.mark.slow
def test_state_numbers_and_paths_do_not_depend_on_the_number_of_threads() -> None:
    native = kernel_named("native")

    @drawn(sized(4, 30))
    @given(cases(), some_options())
    def found(case: Case, options: Options) -> None:
        try:
            wanted = worlds_found(reference, case, options)
        except ScenarioError:
            return
        for threads in (1, 2, 3, 16):
            assert worlds_found(native, case, options, threads=threads) == wanted

    found()


class Switch(Node):
    on: bool = False

    @action
    def turn(self, host: Host) -> None:
        self.on = not self.on


@pytest.mark.slow
def test_a_step_to_a_visited_state_is_checked_on_any_number_of_threads() -> None:
    names = "abcdefgh"

    def found(explorer: Any, threads: int | None = None) -> Any:
        first = World.of(*map(Switch, names))

        @step_always(first)
        def none_is_turned_off_where_five_are_on(before: World, after: World) -> bool:
            on = [sum(world[name].on for name in names) for world in (before, after)]
            return on != [5, 4]

        checker = PropertyChecker(first.tables, [none_is_turned_off_where_five_are_on], None, False)
        plan = Plan(histories=False, threads=threads)
        made = explorer.explore(first.tables, [first.numbers], checker, plan)
        return made.worlds, made.steps, [each.at for each in checker.findings.values()]

    # Breadth-first order visits the states with five switches on after all those with fewer.
    wanted = found(reference)
    assert wanted[2] == [sum(comb(8, on) for on in range(5))]
    for threads in (1, 2, 3, 16):
        assert found(kernel_named("native"), threads) == wanted


@pytest.mark.slow
def test_states_on_a_disk_have_the_same_numbers_and_paths(tmp_path: Path) -> None:
    native = kernel_named("native")

    @drawn(sized(6, 50))
    @given(cases(), some_options(), st.sampled_from([0, 8_000]), st.booleans())
    def found(case: Case, options: Options, spill_bytes: int, fingerprints: bool) -> None:
        breadth_first = replace(options, depth_first=False)
        try:
            wanted = worlds_found(reference, case, breadth_first)
        except ScenarioError:
            return
        disk = {"disk": str(tmp_path), "spill_bytes": spill_bytes, "fingerprints": fingerprints}
        assert worlds_found(native, case, breadth_first, **disk) == wanted
        assert not list(tmp_path.iterdir())

    found()


@pytest.mark.parametrize("depth", range(4, 10))
def test_a_state_revisited_at_a_smaller_depth_takes_the_shorter_path(depth: int) -> None:
    def paths(explorer: Any) -> Any:
        first = start(unordered, Faults(crashes=1, crashable=("a",)))
        checker = PropertyChecker(first.tables, [], None, False)
        plan = Plan(depth_first=True, histories=False, depth=depth)
        found = explorer.explore(first.tables, [(*first.numbers[:-1], 0)], checker, plan)
        ways = [found.path(at) for at in range(found.worlds)]
        return found.steps, [[str(checker.world_of(world)) for world in way] for way in ways]

    assert paths(kernel_named("native")) == paths(reference)


def kernel_named(name: str) -> Any:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(VARIABLE, name)
        return kernel()


def test_the_built_kernel_is_of_this_version() -> None:
    assert kernel_named("native").CONTRACT == contract.VERSION


@pytest.mark.slow
@settings(max_examples=sized(5, 20), suppress_health_check=list(HealthCheck))
@given(cases(), st.booleans(), st.none() | st.integers(1, 9))
def test_both_kernels_leave_out_the_same_dead_messages(
    case: Case, depth_first: bool, max_depth: int | None
) -> None:
    def calls(name: str) -> Any:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv(VARIABLE, name)
            by = dfs(reduce=True) if depth_first else bfs(reduce=True)
            found = explore(
                case.scenario,
                by=by,
                max_depth=max_depth,
                max_worlds=WORLDS_MAX,
                history=case.history,
            )
        return found.worlds, found.steps, found.depth, found.complete, found.reduction

    if case.network != ordered():
        assert calls("native") == calls("reference")
