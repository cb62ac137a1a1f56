"""`Faults(cuts=..., mends=...)`: links that fail in one direction."""

from __future__ import annotations

import json
from dataclasses import dataclass, replace
from itertools import combinations, permutations
from pathlib import Path
from typing import Any

import pytest

from happysim import (
    Broken,
    Faults,
    Host,
    Node,
    Partition,
    ScheduleError,
    Script,
    Simulation,
    World,
    always,
    at,
    bfs,
    call,
    check,
    dfs,
    eventually,
    explore,
    guided,
    no_deadlock,
    on,
    ordered,
    pct,
    quiescent,
    recovers,
    replay,
    shrink,
    simulated,
    uniform,
    unlimited,
    weakly_fair,
)
from happysim.model.timing import Timing
from happysim.networks import unordered
from happysim.search.verdict_run import run_of
from happysim.smt.realise import Undecided, realise
from happysim.trace.divergence.stale_names import missing_process
from happysim.trace.export.itf import itf
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay as replay_trace
from happysim.trace.timed.shrink import shrink_in_time
from happysim.worlds.tables.rows import FAIL, IGNORED
from properties.support.sizes import sized
from tests.support.kernels import needs_native
from tests.support.tables import slow_case

NAMES = ("a", "b", "c")
LINKS = frozenset(permutations(NAMES, 2))
ROOT = Path(__file__).parents[2]


@dataclass(frozen=True)
class Hello:
    pass


class Greeter(Node):
    heard: frozenset[str] = frozenset()

    def on_start(self, host: Host) -> None:
        host.broadcast(Hello())

    @on(Hello)
    def hello(self, host: Host, sender: str, message: Hello) -> None:
        self.heard |= {sender}


def greeters(cuts: float = 2, mends: float | None = None, partitions: int = 0, **how: Any) -> World:
    faults = Faults(cuts=cuts, mends=mends, partitions=partitions)
    return World.of(*map(Greeter, NAMES), faults=faults, **how)


@eventually(greeters, fair=weakly_fair("mend"))
def all_hear(world: World) -> bool:
    return all(each.heard for each in world.nodes(Greeter))


@always(greeters)
def no_node_turns_deaf(world: World) -> bool:
    return not any(
        len(each.heard) == 1 and sum(to == each.name for _, to in world.cut_links) == 2
        for each in world.nodes(Greeter)
    )


def naive(cuts: float, mends: float, partitions: int) -> tuple[set[Any], int]:
    """Return the states of `greeters` and the number of its steps, without using happysim."""
    first: Any = (LINKS, frozenset(), "", cuts, mends, partitions, partitions)
    seen, todo, steps = {first}, [first], 0
    while todo:
        flight, cut, alone, cuts, mends, splits, heals = state = todo.pop()
        after = [(flight - {e}, *state[1:]) for e in flight - cut if alone not in e]
        if cuts:
            after += [(flight, cut | {e}, alone, cuts - 1, *state[4:]) for e in LINKS - cut]
        if mends:
            after += [(flight, cut - {e}, alone, cuts, mends - 1, splits, heals) for e in cut]
        if splits and not alone:
            after += [(flight, cut, name, cuts, mends, splits - 1, heals) for name in NAMES]
        if heals and alone:
            after.append((flight, cut, "", cuts, mends, splits, heals - 1))
        steps += len(after)
        todo += set(after) - seen
        seen.update(after)
    return seen, steps


def orbit(state: Any) -> frozenset[Any]:
    renamings = [dict(zip(NAMES, each, strict=True)) for each in permutations(NAMES)]
    return frozenset(
        (
            *(frozenset((to[a], to[b]) for a, b in links) for links in state[:2]),
            to.get(state[2], ""),
            *state[3:],
        )
        for to in renamings
    )


@pytest.mark.parametrize("budgets", [(2, 1, 0), *sized([], [(1, 1, 1), (unlimited, unlimited, 0)])])
def test_a_search_has_the_states_and_steps_of_a_naive_model(budgets: Any) -> None:
    states, steps = naive(*budgets)
    report = explore(greeters(*budgets), by=bfs())
    assert (report.worlds, report.generated) == (len(states), steps + 1)
    assert explore(greeters(*budgets), by=dfs()).worlds == len(states)
    assert explore(greeters(*budgets), by=bfs(reduce=True)).worlds == len(states)


@pytest.mark.parametrize("budgets", [(2, 0, 0), *sized([], [(1, 1, 1)])])
def test_symmetry_reduction_visits_one_state_of_each_orbit(budgets: Any) -> None:
    orbits = set(map(orbit, naive(*budgets)[0]))
    assert explore(greeters(*budgets, symmetric=NAMES), by=bfs()).worlds == len(orbits)


@pytest.mark.parametrize("how", [{}, {"network": ordered()}])
def test_a_cut_holds_one_direction_back_until_it_is_mended(how: Any) -> None:
    cut = greeters(**how).after("cut a -> b", "deliver b -> a Hello()")
    assert cut.cut_links == {("a", "b")}
    assert cut.lines()[-2:] == ["faults left: 0 0 0 0 0 0 cuts 1 mends 2", "cut links: a -> b"]
    with pytest.raises(ScheduleError, match="not enabled"):
        cut.step("deliver a -> b Hello()")
    assert cut.after("mend a -> b", "deliver a -> b Hello()")["b"].heard == {"a"}


def test_a_message_behind_a_cut_prevents_quiescence_while_it_can_be_mended() -> None:
    @quiescent(greeters)
    def all_arrived(world: World) -> bool:
        return all(len(each.heard) == 2 for each in world.nodes(Greeter))

    durable_queue = unordered(loses=False)
    assert check(all_arrived.over(greeters, network=durable_queue), by=bfs()).holds
    assert check(all_arrived.over(greeters, mends=0, network=durable_queue), by=bfs()).broken


def test_a_scenario_without_cuts_keeps_its_text_budgets_and_costs() -> None:
    assert greeters(0).lines()[-1] == "faults left: 0 0 0 0 0 0"
    assert list(greeters(0).faults_left)[-1] == "partial_sends"
    assert greeters(2, 1).faults_left["mends"] == 1
    assert (FAIL, IGNORED) == (15, 16)


def test_a_node_stays_deaf_only_if_both_its_links_stay_cut() -> None:
    for cuts, mends in sized([(2, 0), (2, 1)], list(combinations((3, 2, 1, 0), 2))):
        prop = all_hear.over(greeters, cuts=cuts, mends=mends, network=unordered(loses=False))
        verdict = check(prop, by=bfs())
        assert verdict.broken == (cuts - mends >= 2), (cuts, mends)


def test_recovers_counts_a_mend_as_a_repair() -> None:
    def pair(mends: int) -> World:
        faults = Faults(cuts=1, mends=mends)
        return World.of(Greeter("a"), Greeter("b"), network=unordered(loses=False), faults=faults)

    assert check(recovers(pair, mends=1)(all_hear.function), by=bfs()).holds
    assert check(recovers(pair, mends=0)(all_hear.function), by=bfs()).broken


@pytest.mark.parametrize(
    "by", [None, slow_case(dfs()), uniform(1, 2000), slow_case(pct(1, 2000)), guided(1)], ids=str
)
def test_each_strategy_finds_cuts_and_shrinking_keeps_those_that_matter(by: Any) -> None:
    verdict = check(no_node_turns_deaf.over(greeters, cuts=4), by=by)
    assert isinstance(verdict, Broken)
    schedule = shrink(verdict).schedule or ()
    assert sorted(each.kind.value for each in schedule) == ["cut", "cut", "deliver"]
    assert sum(each.is_fault for each in schedule) == 2


@pytest.mark.slow
@pytest.mark.parametrize("prop", [no_node_turns_deaf, all_hear], ids=lambda prop: prop.name)
def test_a_trace_with_cuts_replays_and_exports(prop: Any) -> None:
    verdict = check(prop.over(greeters, mends=0), by=bfs())
    assert isinstance(verdict, Broken)
    again = replay_trace(trace_of(verdict), ROOT)
    assert again.broken
    assert again.exact
    assert len(json.loads(itf(run_of(verdict)))["states"][-1]["cut_links"]["#set"]) == 2
    found = realise(verdict, Timing((0, 1)))
    assert isinstance(found, Undecided)
    assert "holds messages back" in found.reason


@needs_native
def test_a_resumed_checkpoint_keeps_its_cut_links(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HAPPYSIM_KERNEL", "native")
    by = bfs(checkpoint=tmp_path / "saved")
    assert explore(greeters(2, 1), by=by, max_worlds=300).worlds < 1000
    by = bfs(resume=tmp_path / "saved")
    assert explore(greeters(2, 1), by=by).worlds == len(naive(2, 1, 0)[0])


def test_a_budget_of_cuts_that_is_never_used_is_reported() -> None:
    alone = explore(World.of(Greeter("a"), faults=Faults(cuts=1)), by=bfs())
    assert any("Faults(cuts=1) was never injected" in each for each in alone.warnings)
    assert not explore(greeters(unlimited), by=bfs()).warnings
    ignored = explore(greeters, no_node_turns_deaf, by=simulated(1, 1, until=1.0))
    assert any("Faults(cuts=2) was never injected" in each for each in ignored.warnings)


@dataclass(frozen=True)
class Ask:
    pass


@dataclass(frozen=True)
class Answer:
    operation: Any


class Relay(Node):
    """Lets `b` answer the calls that `a` gets."""

    @on(Ask)
    def ask(self, host: Host, sender: str, message: Ask) -> None:
        host.send("b", Answer(host.operation))

    @on(Answer)
    def answer(self, host: Host, sender: str, message: Answer) -> None:
        host.respond(None, to=message.operation)


@pytest.mark.parametrize("mends", [0, 1])
def test_a_call_behind_a_permanent_cut_is_a_deadlock(mends: int) -> None:
    def client() -> Any:
        yield call("a", Ask())

    def relayed() -> World:
        faults = Faults(cuts=1, mends=mends)
        processes = Relay("a"), Relay("b"), Script("c", client)
        return World.of(*processes, network=unordered(loses=False), faults=faults)

    verdict = check(no_deadlock(relayed), by=bfs())
    assert verdict.holds if mends else "the link a -> b stays cut" in str(verdict)


@pytest.mark.parametrize("cuts", [0, 1])
def test_an_untimed_replay_skips_the_cuts_of_a_simulation(cuts: int) -> None:
    one_way = Partition(["a"], ["b"], one_way=True)
    faults = [at(1.0, one_way, lasting=1.0), at(3.0, one_way)]
    simulation = Simulation(greeters(cuts), faults=faults, trace=True).run(4.0)
    assert simulation.world.cut_links == {("a", "b")}
    timed = [each for each in simulation.schedule if each.link]
    assert [str(each) for each in timed] == ["cut a -> b", "mend a -> b", "cut a -> b"]
    assert not any(each.is_fault or each.budgets for each in timed)
    assert replace(timed[0], at=None).budgets == ("cuts",)

    @always(greeters, cuts=cuts)
    def nothing_is_cut(world: World) -> bool:
        return not world.cut_links

    assert not check(nothing_is_cut, by=replay(simulation.schedule)).broken
    assert check(nothing_is_cut, by=replay(["cut a -> b"])).broken == bool(cuts)


def test_an_edited_cut_that_names_no_link_is_not_taken_for_a_fix() -> None:
    assert "no longer has z" in missing_process("cut a -> z", greeters())
    assert "write `cut a -> b`" in missing_process("cut a \u2192 b", greeters())
    assert not missing_process("cut a -> z", greeters(cuts=0))


class Ticker(Node):
    def on_start(self, host: Host) -> None:
        host.set_timer("tick", seconds=1)

    @on.timer("tick")
    def tick(self, host: Host) -> None:
        self.on_start(host)


@pytest.mark.slow
def test_a_long_simulated_run_shrinks_if_its_property_reads_the_cuts() -> None:
    @always(lambda: World.of(Ticker("n1"), Ticker("n2")))
    def nothing_is_cut(world: World) -> bool:
        return not world.cut_links

    faults = [at(70.5, Partition(["n1"], ["n2"], one_way=True))]
    verdict = check(nothing_is_cut, by=simulated(1, 1, until=80.0, faults=faults))
    assert isinstance(verdict, Broken)
    assert any(each.link == ("n1", "n2") for each in shrink_in_time(verdict).schedule or ())
