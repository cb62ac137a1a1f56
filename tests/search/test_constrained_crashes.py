"""A bound that excludes the state after a handler does not hide a crash at the handler's sync."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from happysim import (
    Faults,
    Host,
    Node,
    Timing,
    World,
    action,
    always,
    bfs,
    bounded,
    check,
    dfs,
    durable,
    eventually,
    explore,
    guided,
    induction,
    leads_to,
    message,
    on,
    portfolio,
    quiescent,
    show,
    shrink,
    smt,
    uniform,
    weakly_fair,
)
from happysim.kernel.switch import kernel
from happysim.networks import duplicating, ordered, tcp
from happysim.proofs import state_sets
from happysim.search.liveness.lassos import follow_lasso
from happysim.search.runs.picked_runs import PickedRuns
from happysim.smt.prove import prove
from happysim.spec.run_rules import UNTIMED
from happysim.spec.scenario import scenario_of
from happysim.trace.export.state_graph import state_graph
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay
from tests.support.tables import combinations


class Till(Node):
    """Records a sale, and then opens its drawer."""

    sales: int = durable(0)
    receipts: int = durable(0)
    is_open: bool = False

    @action(when=lambda self: not self.sales)
    def sell(self, host: Host) -> None:
        self.sales += 1
        host.sync()
        self.finish()

    def finish(self) -> None:
        self.is_open = True


class Printing(Till):
    def finish(self) -> None:
        self.receipts += 1


def shop(kind: type[Node] = Till, **options: Any) -> World:
    faults = Faults(crashes=1, restarts=0, unsynced_loss=True)
    return World.of(kind("till"), faults=faults, **options)


@always(shop)
def nothing_is_sold(world: World) -> bool:
    return not world["till"].sales


def is_shut(world: World) -> bool:
    return not world["till"].is_open


def is_shut_after_a_sale(world: World) -> bool:
    """Reads `is_open` only in later states."""
    return not world["till"].sales or is_shut(world)


def is_down_after_a_sale(world: World) -> bool:
    return not world["till"].sales or not world["till"].is_up


def steps(verdict: Any) -> list[str]:
    assert verdict.broken, verdict
    return [str(choice) for choice in verdict.schedule]


CRASH = ["act till sell crashing at sync 1"]
STRATEGIES = [portfolio(workers=1), bfs(), bfs(reduce=True), dfs(), state_sets(), smt()]
STRATEGIES += [uniform(runs=200), guided(runs=3000)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("by", "option"), combinations(STRATEGIES, ["within", "assuming"]), ids=str
)
@pytest.mark.parametrize("constraint", [is_shut, is_shut_after_a_sale, is_down_after_a_sale])
def test_each_strategy_finds_the_crash(by: Any, constraint: Any, option: str) -> None:
    assert steps(check(nothing_is_sold, by=by, **{option: constraint})) == CRASH


@pytest.mark.parametrize(
    "options", [{"network": ordered()}, {"network": tcp()}, {"timing": Timing(latency=(0, 1))}]
)
def test_it_is_found_on_ordered_links_and_under_a_timing(options: dict[str, Any]) -> None:
    prop = nothing_is_sold.over(lambda: shop(**options))
    assert steps(check(prop, assuming=is_shut_after_a_sale, workers=1)) == CRASH


def test_a_bound_on_a_write_that_the_crash_loses_does_not_hide_it() -> None:
    prop = nothing_is_sold.over(shop, kind=Printing)
    assert steps(check(prop, by=bfs(), within=lambda world: not world["till"].receipts)) == CRASH


def test_the_solver_proves_nothing_that_the_crash_violates() -> None:
    prop = nothing_is_sold.over(bounded(assuming=is_shut)(lambda: shop()))  # noqa: PLW0108
    assert steps(prove(prop)) == CRASH
    assert not check(prop, by=induction()).holds


@eventually(shop, fair=[weakly_fair("act")])
def closes_without_a_sale(world: World) -> bool:
    return not world["till"].is_up and not world["till"].sales


def test_a_liveness_search_has_the_crash() -> None:
    assert steps(check(closes_without_a_sale, by=bfs(), within=is_shut_after_a_sale)) == CRASH


@bounded(assuming=is_shut_after_a_sale)
def shut_shop(is_timed: bool = False) -> World:
    return shop(timing=Timing(latency=(0, 1)) if is_timed else None)


@bounded(within=is_shut_after_a_sale)
def bounded_shop() -> World:
    return shop()


# Under the assumption, no sale has to happen, so the initial state would violate it.
shut_shop_closes = closes_without_a_sale.over(bounded_shop)
timed_shop_sells_nothing = nothing_is_sold.over(shut_shop, is_timed=True)


@leads_to(shut_shop, when=lambda world: world["till"].sales > 0, is_timed=True)
def a_sale_gets_a_receipt(world: World) -> bool:
    return world["till"].receipts > 0


@pytest.mark.parametrize(
    "prop",
    [shut_shop_closes, timed_shop_sells_nothing, a_sale_gets_a_receipt],
    ids=lambda prop: prop.name,
)
def test_new_tables_shrink_draw_and_replay_the_crash(prop: Any) -> None:
    found = check(prop, by=bfs())
    found.of.scenario.renew()
    shrunk = shrink(found)
    assert steps(shrunk) == CRASH
    assert "sell" in show(shrunk)
    replayed = replay(trace_of(shrunk), Path(__file__).parents[2])
    assert not replayed.is_gone
    assert [str(choice) for choice in replayed.run.schedule] == CRASH


def test_a_new_world_follows_the_crash() -> None:
    till = shop().follow(*CRASH)["till"]
    assert (till.sales, till.is_up) == (1, False)


@message
class Print:
    pass


class Reminding(Till):
    """Asks itself for a receipt before it syncs."""

    @action(when=lambda self: not self.sales)
    def sell(self, host: Host) -> None:
        host.send(self.name, Print())
        super().sell(host)

    @on(Print)
    def print_receipt(self, host: Host, sender: str, request: Print) -> None:
        self.receipts = 1


def test_a_replay_delivers_what_a_node_sent_to_itself_before_the_crash() -> None:
    world = World.of(Reminding("till"), faults=Faults(crashes=1), network=duplicating())
    prop = eventually(world)(lambda world: world["till"].receipts == 1)
    run = follow_lasso(UNTIMED, world, [*CRASH, "restart till"], prop, cycle=0)
    assert len(run.schedule) == 2
    assert run.wrong is None


def test_a_bound_on_synced_fields_adds_no_step() -> None:
    constrained = explore(shop, by=bfs(), within=lambda world: world["till"].sales < 2)
    assert constrained.steps == explore(shop, by=bfs()).steps


def test_a_checkpoint_has_the_crash(tmp_path: Path) -> None:
    if kernel().name != "native":
        pytest.skip("only the native kernel has checkpoints")
    path = str(tmp_path / "shop.checkpoint")
    explore(shop, by=bfs(checkpoint=path, every=1e-9), within=is_shut_after_a_sale)
    resumed = explore(shop, by=bfs(resume=path), within=is_shut_after_a_sale)
    # The initial state, and a crash with and without the sale.
    assert resumed.worlds == 3
    assert not any(note.kind.is_gap for note in resumed.notes)


def test_a_pass_within_a_depth_says_how_it_counts_the_crash() -> None:
    verdict = check(always(shop)(lambda world: world["till"].sales < 2), by=bfs(), max_depth=2)
    assert any("two steps" in note for note in verdict.notes)


class Tally(Node):
    """Its second sale makes `cents` larger than the prover's first bounds."""

    stage: str = durable("none")
    cents: int = 0

    @action(when=lambda self: self.stage == "none" or self.cents)
    def sell(self, host: Host) -> None:
        self.stage = "more" if self.cents else "one"
        host.sync()
        self.cents += 1


def test_the_prover_s_own_bound_does_not_hide_the_crash() -> None:
    prop = always(shop, kind=Tally)(lambda world: world["till"].stage != "more")
    # Its first bound allows one cent, and only this run stays inside it.
    assert steps(check(prop, by=state_sets())) == ["act till sell", *CRASH]


def test_a_check_under_a_constraint_does_not_change_the_steps_of_a_world():
    world = shop()
    before = world.choices(), list(world.steps())
    unsold = always(world)(lambda now: not now["till"].sales)
    assert check(unsold, by=bfs(), assuming=lambda now: not now["till"].is_open).broken
    assert (world.choices(), list(world.steps())) == before


@message
class Sold: ...


class Announcing(Till):
    @action(when=lambda self: not self.sales)
    def sell(self, host: Host) -> None:
        self.sales += 1
        host.sync()
        host.send(self.name, Sold())

    @on(Sold)
    def note(self, host: Host, sender: str, sold: Sold) -> None:
        self.is_open = True


def test_a_check_of_quiescent_states_does_not_change_the_steps_of_a_world():
    world = shop(Announcing)
    before = world.choices()
    assert check(quiescent(world)(lambda now: not now["till"].sales), by=bfs()).broken
    assert world.choices() == before


@bounded(assuming=lambda world: not world["till"].is_open)
def shop_that_stays_closed(**options: Any) -> World:
    return shop(**options)


@pytest.mark.parametrize("timing", [None, Timing()])
def test_drawn_runs_have_the_crash_that_the_assumption_makes_new(timing):
    scenario = scenario_of(shop_that_stays_closed, {"timing": timing})
    schedule = PickedRuns(scenario.worlds[""], scenario).schedule(CRASH)
    assert [*map(str, schedule)] == [*CRASH]


def test_the_state_graph_has_the_crash_that_the_assumption_makes_new():
    graph = state_graph(scenario_of(shop_that_stays_closed), None, 100)
    assert any(state.world["till"].sales for state in graph.states)
