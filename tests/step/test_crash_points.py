"""Searches explore the crashes inside a handler that have a new outcome, and no others."""

from __future__ import annotations

import gc
from pathlib import Path
from typing import Any

import pytest

from happysim import (
    Choice,
    Faults,
    Host,
    Node,
    Register,
    World,
    action,
    always,
    bfs,
    check,
    delays,
    dfs,
    durable,
    eventually,
    explore,
    induction,
    linearizable,
    pct,
    replay,
    show,
    shrink,
    smt,
    step_always,
    uniform,
    weakly_fair,
)
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import read, save
from happysim.trace.replay import replay as replay_trace
from tests.support.crash_points import (
    NETWORKS,
    Announcer,
    AtomicBank,
    Bank,
    Careful,
    Listener,
    News,
    all_hear_or_none,
    bank,
    money_stays,
    news,
    news_is_on_disk,
    register,
)


def texts(verdict: Any) -> list[str]:
    return [str(choice) for choice in verdict.schedule]


def crashes_inside(world: World) -> list[str]:
    return [choice.crashing for choice in world.choices() if choice.crashing]


@pytest.mark.parametrize(("loss", "point"), [(True, "at sync 2 losing 1"), (False, "at sync 1")])
def test_a_crash_between_two_syncs_keeps_only_the_first_write(loss: bool, point: str) -> None:
    verdict = check(money_stays.over(bank, unsynced_loss=loss))
    assert texts(verdict) == [f"act bank move crashing {point}"]
    assert verdict.shortest
    assert f"act move, crashing {point}  left: 1" in show(verdict)
    assert check(money_stays.over(bank, kind=AtomicBank, unsynced_loss=loss)).holds


@pytest.mark.parametrize("network", NETWORKS)
def test_an_answer_before_the_sync_can_outlive_its_write(network: str) -> None:
    verdict = check(linearizable(register, Register(), network=network))
    assert "deliver u -> s Write(value=1) as call 1 crashing at sync 1 losing 1" in texts(verdict)
    # Three steps for each call, and the restart.
    assert len(verdict.schedule) == 7


def test_without_unsynced_loss_a_write_is_durable_before_its_sync() -> None:
    assert check(linearizable(register, Register(), loss=False)).holds


@pytest.mark.parametrize("network", NETWORKS)
def test_a_handler_that_syncs_once_before_it_sends_has_few_new_crashes(network: str) -> None:
    asked = register(Careful, network).step("invoke u -> s Write(value=1) as call 1")
    # On ordered links, that crash may spare an earlier message without the answer.
    assert crashes_inside(asked) == (["at sync 1"] if network == "ordered" else [])


def test_a_counterexample_is_saved_and_replayed(tmp_path: Path) -> None:
    verdict = check(news_is_on_disk)
    path = save(trace_of(verdict), tmp_path)
    assert "deliver c -> s Ask() crashing at sync 1 losing 1 @ " in path.read_text(encoding="utf-8")
    assert replay_trace(read(path), Path.cwd()).broken


@pytest.mark.slow
@pytest.mark.parametrize(
    "by", [bfs(), bfs(reduce=True), dfs(), uniform(1), pct(1), delays(1), smt()], ids=repr
)
def test_each_policy_finds_a_crash_inside_a_delivery(by: Any) -> None:
    verdict = shrink(check(news_is_on_disk, by=by))
    crash, heard = texts(verdict)
    assert crash == "deliver c -> s Ask() crashing at sync 1 losing 1"
    assert heard in ("deliver s -> a News()", "deliver s -> b News()")


def test_induction_does_not_prove_what_such_a_crash_breaks() -> None:
    assert "crashing at sync 1" in str(check(money_stays, by=induction()))
    assert check(money_stays.over(bank, kind=AtomicBank), by=induction()).holds


def test_a_delivery_with_a_crash_is_a_step_for_step_properties() -> None:
    @step_always(news)
    def only_a_node_that_is_up_sends(before: World, after: World) -> bool:
        return after["s"].is_up or len(after.in_flight_to("a")) <= len(before.in_flight_to("a"))

    assert len(check(only_a_node_that_is_up_sends).schedule) == 1


@pytest.mark.parametrize("by", [bfs(), smt()], ids=repr)
@pytest.mark.parametrize("faults", [{"crashes": 0}, {"down_max": 0}, {"crashable": ("c",)}])
def test_the_crash_keeps_to_the_declared_faults(faults: dict[str, Any], by: Any) -> None:
    assert check(news_is_on_disk.over(news, **faults), by=by).holds


def test_the_crash_is_paid_in_the_same_step() -> None:
    world = bank().step("act bank move crashing at sync 1")
    assert (world["bank"].is_up, world.faults_left["crashes"]) == (False, 0)


def test_liveness_is_lost_in_such_a_crash_and_the_crash_is_never_owed() -> None:
    @eventually(bank, fair=weakly_fair("restart"))
    def the_coin_arrives(world: World) -> bool:
        return bool(world["bank"].right)

    assert "act bank move crashing at sync 1" in texts(check(the_coin_arrives, by=bfs()))
    assert check(the_coin_arrives.over(bank, kind=AtomicBank), by=bfs()).holds


def test_shrinking_lets_a_handler_finish_if_its_crash_is_not_needed() -> None:
    @always(bank)
    def the_coin_stays_left(world: World) -> bool:
        return bool(world["bank"].left)

    found = check(
        the_coin_stays_left, by=replay([Choice.parse("act bank move crashing at sync 1")])
    )
    assert texts(shrink(found, prove_worlds=0)) == ["act bank move"]


class Appender(Node):
    log: list[int] = durable([])

    @action(when=lambda self: not self.log)
    def append(self, host: Host) -> None:
        self.log.append(7)
        host.sync()


def test_a_crash_at_a_sync_may_tear_the_write_being_synced() -> None:
    world = World.of(Appender("n"), faults=Faults(crashes=1, tears=1))
    assert crashes_inside(world) == ["at sync 1 losing 1 tearing log[0]"]


class Recovering(Bank):
    """Moves its coin back when it starts."""

    def on_start(self, host: Host) -> None:
        if self.right:
            self.right -= 1
            host.sync()
            self.left += 1
            host.sync()

    move = AtomicBank.move


@pytest.mark.parametrize("by", [bfs(), smt()], ids=repr)
def test_a_crash_inside_a_restart_pays_for_both(by: Any) -> None:
    assert check(money_stays.over(bank, kind=Recovering, restarts=2), by=by).holds
    assert check(money_stays.over(bank, kind=Recovering, crashes=2, restarts=0), by=by).holds
    verdict = check(money_stays.over(bank, kind=Recovering, crashes=2, restarts=1), by=by)
    assert texts(verdict) == ["act bank move", "crash bank", "restart bank crashing at sync 1"]


@pytest.mark.parametrize("by", [bfs(), smt()], ids=repr)
def test_the_first_start_crashes_too(by: Any) -> None:
    def recovering() -> World:
        return World.of(Recovering("bank", left=0, right=1), faults=Faults(crashes=1))

    verdict = check(money_stays.over(recovering), by=by)
    assert verdict.broken
    assert verdict.start == "start bank crashing at sync 1"


@pytest.mark.parametrize("by", [None, bfs(), smt()], ids=repr)
def test_partial_sends_is_used_if_it_only_adds_crashes_to_the_first_start(by: Any) -> None:
    faults = Faults(crashes=1, partial_sends=1)
    world = World.of(Recovering("bank", left=0, right=1), faults=faults)
    no_gain = always(world)(lambda world: world["bank"].left + world["bank"].right <= 1)
    started = no_gain.over(lambda: world.follow("start bank"))
    assert "partial_sends=1) was never injected" in " ".join(check(started, by=by).notes)
    verdict = check(no_gain, by=by)
    assert verdict.holds
    assert "partial_sends" not in " ".join(verdict.notes)


def test_a_scripted_prefix_has_no_crash_in_the_first_start() -> None:
    def names(**starts: World) -> list[str]:
        return list(money_stays.over(lambda: starts).scenario.worlds)

    first = World.of(Recovering("bank", left=0, right=1), faults=Faults(crashes=1))
    later = first.follow("crash bank")
    assert names(later=later) == ["later"]
    assert names(a=first, later=later) == ["a", "later", "a; start bank crashing at sync 1"]


# -- partial broadcasts ----------------------------------------------------------------------------


def test_a_partial_broadcast_needs_its_budget() -> None:
    assert check(all_hear_or_none.over(news, kind=Announcer)).holds
    assert texts(check(all_hear_or_none))[0] in {
        f"deliver c -> s Ask() crashing at return without send {number}" for number in (1, 2)
    }


def test_any_receivers_may_be_left_out_so_symmetry_is_kept() -> None:
    world = news(Announcer, partial_sends=1)
    left_out = {f"at return without send {each}" for each in ("1", "2", "1, 2")}
    assert set(crashes_inside(world)) == left_out
    assert explore(world).in_full == explore(world, symmetry=False).worlds


class Starter(Node):
    def on_start(self, host: Host) -> None:
        host.broadcast(News(), to=("a", "b"))


def test_the_first_start_may_be_a_partial_broadcast() -> None:
    def starting() -> World:
        faults = Faults(crashes=1, restarts=0, crashable=("s",), partial_sends=1)
        return World.of(Starter("s"), Listener("a"), Listener("b"), faults=faults)

    assert texts(check(all_hear_or_none.over(starting)))[0].startswith("start s crashing at return")


def test_on_an_ordered_network_each_link_keeps_or_loses_its_message() -> None:
    points = ["at sync 1 losing 1" + each for each in ("", " severing send 2", " severing send 1")]
    assert crashes_inside(news(network="ordered")) == points
    world = news(network="ordered").step(f"deliver c -> s Ask() crashing {points[1]}")
    assert [each.target for each in world.in_flight] == ["a"]


def test_a_handler_call_leaves_no_reference_cycle() -> None:
    def hosts() -> int:
        return sum(type(each) is Host for each in gc.get_objects())

    gc.collect()
    before = hosts()
    gc.disable()
    try:
        bank().choices()
        assert hosts() == before
    finally:
        gc.enable()
