"""A search takes the steps that it usually omits, if a bound, fairness or quiescence sees them."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest

from happysim import (
    Broken,
    Faults,
    Host,
    Node,
    Property,
    World,
    action,
    always,
    bfs,
    dfs,
    duplicating,
    durable,
    eventual_synchrony,
    eventually,
    eventually_always,
    guided,
    message,
    monitor,
    on,
    patient,
    quiescent,
    shrink,
    smt,
    step_always,
    uniform,
    unordered,
)
from happysim.networks import causal
from happysim.search.verdict_run import run_of
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay
from tests.search.checkpoints import beating
from tests.search.checkpoints.beating import Beat, beats, few_beats
from tests.support.kernels import needs_native, one_kernel
from tests.support.tables import slow_case
from tests.support.without_doubts import check, explore


def assert_replays(verdict: Any) -> None:
    assert isinstance(verdict, Broken), verdict
    trace = trace_of(shrink(verdict))
    again = replay(trace, Path.cwd())
    assert again.broken
    assert again.as_recorded


# -- a bound on the messages in flight ------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize("by", [bfs(), dfs(), None, guided(workers=1), uniform(workers=1)])
def test_a_bound_on_messages_lets_ignored_ones_arrive(by: Any) -> None:
    verdict = check(few_beats, by=by)
    assert verdict.broken
    assert len(shrink(verdict).schedule) == 5 + 3


@step_always(beats)
def never_a_fifth_beat(before: World, after: World) -> bool:
    return bool(after["sender"].count < 5)


def test_a_step_property_and_its_trace_keep_the_deliveries_that_make_room() -> None:
    verdict = check(never_a_fifth_beat)
    assert_replays(verdict)
    assert len(trace_of(verdict).steps) == 5 + 3


@one_kernel
def test_a_proof_does_not_accept_a_bound_on_messages() -> None:
    pytest.importorskip("z3")
    assert not check(few_beats, by=smt()).holds


@needs_native
@one_kernel
def test_a_search_starts_over_from_a_checkpoint_whose_bound_counted_ignored_messages(
    tmp_path: Path,
) -> None:
    file = shutil.copy(Path(beating.__file__).with_suffix(".checkpoint"), tmp_path)
    verdict = check(few_beats, by=bfs(resume=file))
    assert verdict.broken
    assert any("the search started over" in note for note in verdict.notes)


# -- a crash that takes a request with it ---------------------------------------------------------


@message
class Ask: ...


class Server(Node):
    syncs: bool

    @on(Ask)
    def answer(self, host: Host, sender: str, ask: Ask) -> None:
        if self.syncs:
            host.sync()
        host.reply(Beat())


class Asker(Node):
    has_asked: bool = False
    has_heard: bool = False

    @action(when=lambda self: not self.has_asked)
    def ask(self, host: Host) -> None:
        self.has_asked = True
        host.send("server", Ask())

    @on(Beat)
    def hear(self, host: Host, sender: str, beat: Beat) -> None:
        self.has_heard = True


def durable_queue() -> Any:
    return unordered(loses=False)


def asking(syncs: bool = True, partial_sends: int = 0, network: Any = durable_queue) -> World:
    faults = Faults(crashes=1, partial_sends=partial_sends, crashable=("server",))
    return World.of(Asker("asker"), Server("server", syncs), faults=faults, network=network())


def has_heard(world: World) -> bool:
    return bool(world["asker"].has_heard)


def is_heard_or_under_way(world: World) -> bool:
    return bool(has_heard(world) or world.in_flight or not world["asker"].has_asked)


def is_heard_if_up(world: World) -> bool:
    return has_heard(world) or not world["server"].is_up


def ways_to_see_it(**arguments: Any) -> list[Property]:
    return [
        eventually(asking, fair=eventual_synchrony(), **arguments)(has_heard),
        quiescent(asking, **arguments)(is_heard_if_up),
        always(asking, **arguments)(is_heard_or_under_way),
    ]


@pytest.mark.parametrize(
    "prop", [*ways_to_see_it(), *map(slow_case, ways_to_see_it(syncs=False, partial_sends=1))]
)
def test_a_server_may_take_a_request_and_crash_before_its_reply(prop: Property) -> None:
    verdict = check(prop)
    assert run_of(shrink(verdict)).wrong is not None
    assert any(each.crashing for each in verdict.schedule)


@pytest.mark.parametrize("prop", ways_to_see_it(syncs=False))
def test_a_handler_without_a_sync_or_partial_sends_is_atomic(prop: Property) -> None:
    assert check(prop).holds


def test_such_a_crash_is_explored_on_the_other_networks() -> None:
    assert check(ways_to_see_it(network=causal)[2]).broken
    assert check(ways_to_see_it(network=duplicating)[0]).broken


def test_an_invariant_of_fields_needs_no_such_crash() -> None:
    assert explore(asking(syncs=True)).steps == explore(asking(syncs=False)).steps


@needs_native
@one_kernel
def test_a_search_that_has_restarted_for_such_crashes_resumes(tmp_path: Path) -> None:
    world, file = asking(), str(tmp_path / "search.checkpoint")
    prop = always(world)(lambda world: len(world.in_flight) < 2)
    assert check(prop, by=bfs(checkpoint=file, every=1e-9)).holds
    resumed = explore(asking(), prop, by=bfs(resume=file))
    assert (resumed.worlds, resumed.held_fixed) == (explore(world, prop).worlds, ())


class Recorder(Node):
    is_written: bool = durable(False)

    @action(when=lambda self: not self.is_written)
    def write(self, host: Host) -> None:
        host.invoke("write")
        self.is_written = True
        host.sync()
        host.complete()


def test_a_crash_may_come_between_a_sync_and_an_entry_in_the_history() -> None:
    world = World.of(Recorder("node"), faults=Faults(crashes=1))
    assert check(always(world)(lambda w: w["node"].is_written == bool(w.history.completed))).broken


class Starter(Asker):
    def on_start(self, host: Host) -> None:
        self.ask(host)


def test_a_crash_suppresses_the_only_send_of_a_start() -> None:
    faults = Faults(crashes=1, partial_sends=1, crashable=("asker",))
    world = World.of(Starter("asker"), Server("server", False), faults=faults)
    for _ in range(2):
        prop = eventually(world)(lambda w: has_heard(w) or not w["asker"].is_up)
        assert "start asker crashing at return without send 1" in prop.scenario.worlds


# -- patient timers -------------------------------------------------------------------------------


class Late(Node):
    """Ignores a beat until its timer has fired."""

    is_ready: bool = False
    is_disturbed: bool = False

    def on_start(self, host: Host) -> None:
        host.send("node", Beat())
        host.set_timer("ready")

    @on.timer("ready")
    def get_ready(self, host: Host) -> None:
        self.is_ready = True

    @on(Beat)
    def hear(self, host: Host, sender: str, beat: Beat) -> None:
        self.is_disturbed = self.is_ready


def late(network: Any = duplicating) -> World:
    return World.of(Late("node"), network=network())


@monitor(late, fair=patient())
class IsUndisturbed:
    def __call__(self, world: World, name: str) -> bool:
        return not world["node"].is_disturbed


@eventually_always(late, fair=patient())
def stays_undisturbed(world: World) -> bool:
    return not world["node"].is_disturbed


@pytest.mark.parametrize("prop", [IsUndisturbed, stays_undisturbed])
def test_a_message_that_was_ignored_may_arrive_again_on_a_duplicating_network(prop: Any) -> None:
    verdict = check(prop)
    assert [each.kind.value for each in verdict.schedule] == ["deliver", "fire", "deliver"]
    assert_replays(verdict)
    assert late().after(*verdict.schedule)["node"].is_disturbed
    assert check(prop.over(late, network=unordered)).holds


class Watcher(Late):
    def hear(self, host: Host, sender: str, beat: Beat) -> None:
        if not self.is_ready:
            host.set_timer("ready")


def test_ignored_duplicates_do_not_postpone_a_timer_forever() -> None:
    world = World.of(Watcher("node"), network=duplicating())
    assert check(eventually(world)(lambda world: world["node"].is_ready)).holds


class Hasty(Late):
    has_heard: bool = False
    progress: str = durable("")

    def get_ready(self, host: Host) -> None:
        self.progress = "begun" if self.has_heard else "begun too early"
        host.sync()
        self.progress = "done"

    def hear(self, host: Host, sender: str, beat: Beat) -> None:
        self.has_heard = True


def test_a_patient_timer_does_not_fire_early_for_a_crash_in_its_handler() -> None:
    world = World.of(Hasty("node"), faults=Faults(crashes=1, restarts=0))
    in_the_end = eventually_always(world, fair=patient())
    assert check(in_the_end(lambda world: world["node"].progress != "begun")).broken
    assert check(in_the_end(lambda world: world["node"].progress != "begun too early")).holds
