"""The default strategy omits partitions and dead messages, unless something can see them."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    Faults,
    Host,
    Node,
    World,
    action,
    always,
    bfs,
    check,
    durable,
    eventually,
    explore,
    message,
    no_deadlock,
    on,
    ordered,
    quiescent,
    step_always,
)
from happysim.invariants import converges
from happysim.model.note import NoteKind
from happysim.networks import unordered
from happysim.search.exhaustive.dead_messages import ReducedModel
from happysim.search.interleaved import interleaving, passes
from happysim.search.interleaved.interleaving import Interleaving
from happysim.search.strategies.portfolio import Portfolio
from tests.support.kernels import needs_native

EAGER = Portfolio(head_start=20, workers=1)
NEWS = 8


@message
class News:
    number: int


class Sender(Node):
    to: tuple[str, ...]

    def on_start(self, host: Host) -> None:
        for number in range(1, NEWS + 1):
            for name in self.to:
                host.send(name, News(number))


class Newest(Node):
    """Keeps the highest number, so each lower one is dead."""

    number: int = 0

    @on(News)
    def hear(self, host: Host, sender: str, news: News) -> None:
        self.number = max(self.number, news.number)


class Sleeper(Newest):
    """Ignores all news until it wakes, so they only seem to be dead."""

    naps: int = 12

    @action(when=lambda self: self.naps > 0)
    def nap(self, host: Host) -> None:
        self.naps -= 1

    @on(News)
    def hear(self, host: Host, sender: str, news: News) -> None:
        if not self.naps:
            self.number = max(self.number, news.number)


class Keeper(Node):
    """Keeps the highest number on its disk. News wait for it while it is down."""

    number: int = durable(0)

    @on(News)
    def hear(self, host: Host, sender: str, news: News) -> None:
        self.number = max(self.number, news.number)
        host.sync()


def keeper() -> World:
    faults = Faults(crashes=1, crashable=("k",))
    return World.of(Sender("s", ("k",)), Keeper("k"), network=unordered(loses=False), faults=faults)


def news(kind: type[Node] = Newest, **options: Any) -> World:
    return World.of(Sender("s", ("a", "b")), Newest("a"), kind("b"), **options)


def is_in_range(world: World) -> bool:
    return all(each.number <= NEWS for each in world.nodes(Newest))


def report_on(prop: Any, **options: Any) -> Any:
    return explore(prop.scenario, prop, **options)


@pytest.fixture
def small_is_large(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let dead messages be dropped in a small search, and give the runs no turn."""
    monkeypatch.setattr(passes, "_STATES_PER_CALL", 0)
    monkeypatch.setattr(passes, "_PART_LEFT", 100)
    monkeypatch.setattr(Interleaving, "entries", [])


# -- partitions ----------------------------------------------------------------------------------


def pair(**options: Any) -> World:
    return World.of(Sender("s", ("a",)), Newest("a"), **options)


@pytest.mark.parametrize("network", [None, ordered()], ids=["unordered", "ordered"])
def test_partitions_and_cuts_add_no_states_and_no_warning(network: Any) -> None:
    plain = report_on(always(pair, network=network)(is_in_range))
    prop = always(pair, network=network, faults=Faults(partitions=1, cuts=1))(is_in_range)
    report = report_on(prop)
    assert (report.worlds, report.warnings) == (plain.worlds, ())
    assert report[prop].reduction == "without partitions and cuts, which delay covers"
    assert report_on(prop, by=bfs()).worlds > plain.worlds


def split() -> World:
    return pair(faults=Faults(partitions=1))


@pytest.mark.parametrize(
    "prop",
    [
        always(split)(lambda world: world["a"].number < NEWS or not world.partition),
        always(split)(lambda world: world["a"].number < NEWS or world.faults_left["heals"] == 1),
        step_always(split)(lambda old, new: old["a"].number < NEWS or new["a"].number < NEWS),
        no_deadlock(
            lambda: pair(faults=Faults(partitions=1, heals=0)),
            done=lambda world: world["a"].number == NEWS,
        ),
        always(lambda: split().follow("partition"))(lambda world: world["a"].number < NEWS),
    ],
    ids=["partition", "budget", "step", "deadlock", "initial"],
)
def test_a_violation_that_needs_a_partition_or_a_heal_is_that_of_bfs(prop: Any) -> None:
    verdict = check(prop)
    assert verdict.broken
    assert verdict.schedule == check(prop, by=bfs()).schedule


def test_a_bound_that_reads_the_partition_late_gets_the_counts_of_bfs() -> None:
    def within(world: World) -> bool:
        return world["a"].number < NEWS or not world.partition

    prop = always(split)(is_in_range)
    report, wanted = (report_on(prop, within=within, by=by) for by in (None, bfs()))
    assert (report.worlds, report.steps, report.reduction) == (wanted.worlds, wanted.steps, "")


def test_coverage_keeps_the_partitions() -> None:
    assert report_on(always(split)(is_in_range), coverage=True).reduction == ""


# -- dead messages -------------------------------------------------------------------------------


def test_a_large_search_drops_dead_messages() -> None:
    prop = quiescent(news)(lambda world: world["a"].number == world["b"].number == NEWS)
    report = report_on(prop, by=Portfolio(head_start=1000, workers=1))
    assert report[prop].reduction == f"without dead messages: {(NEWS + 1) ** 2} states"


def test_a_search_within_the_head_start_keeps_them() -> None:
    prop = always(news)(is_in_range)
    report, wanted = (report_on(prop, max_depth=8, by=by) for by in (None, bfs()))
    assert 20_000 < report.worlds == wanted.worlds


@pytest.mark.usefixtures("small_is_large")
def test_a_message_that_only_seemed_dead_is_delivered() -> None:
    prop = always(news, kind=Sleeper)(lambda world: world["b"].number != 1)
    assert len(check(prop, by=EAGER).schedule) == 13


@pytest.mark.usefixtures("small_is_large")
@pytest.mark.parametrize("by", [Portfolio(head_start=1), bfs(reduce=True)], ids=["default", "bfs"])
@pytest.mark.parametrize(
    "has_heard",
    [
        lambda world: not world["k"].is_up or world["k"].number == NEWS,
        lambda world: not world["k"].is_up or 1 / world["k"].number > 0,
    ],
    ids=["false", "raises"],
)
def test_a_state_that_only_seemed_quiescent_is_not_reported(has_heard, by, monkeypatch) -> None:
    monkeypatch.setattr(interleaving, "pauses_of_search", lambda: iter([1, 10_000]))
    assert check(quiescent(keeper)(has_heard), by=by).holds


@pytest.mark.slow
@pytest.mark.usefixtures("small_is_large")
def test_a_property_that_reads_messages_late_gets_them_all() -> None:
    @always(news, kind=Sleeper)
    def is_tidy(world: World) -> bool:
        return world["b"].naps > 0 or world["a"].number < NEWS or not world.in_flight_to("a")

    assert len(check(is_tidy, by=EAGER).schedule) == 13


@pytest.mark.usefixtures("small_is_large")
def test_an_interrupt_before_the_omitted_messages_are_tested_proves_nothing(monkeypatch) -> None:
    learn, answers = ReducedModel.learn, []

    def interrupted(model: ReducedModel) -> bool:
        if answers.count(True) == 2:  # Those of the trial, and of the first pause after it.
            raise KeyboardInterrupt
        answers.append(learn(model))
        return answers[-1]

    monkeypatch.setattr(ReducedModel, "learn", interrupted)
    monkeypatch.setattr(interleaving, "pauses_of_search", lambda: iter([16, 10_000]))
    assert check(always(news)(is_in_range), by=EAGER).unknown


class Attempts(Node):
    """Sends itself two messages for each number, and takes one. The other is then dead."""

    number: int = 0

    def on_start(self, host: Host) -> None:
        self.hear(host, "", News(0))

    @on(News)
    def hear(self, host: Host, sender: str, news: News) -> None:
        if abs(news.number) == self.number:
            self.number += 1
            host.send(self.name, News(self.number))
            host.send(self.name, News(-self.number))


@pytest.mark.usefixtures("small_is_large")
def test_dead_messages_are_kept_if_testing_them_takes_the_square_of_the_search() -> None:
    prop = always(lambda: World.of(Attempts("s"), Newest("a")))(lambda w: w["s"].number >= 0)
    report = report_on(prop, by=EAGER, max_worlds=3000)
    assert report.handler_calls < 3 * report.worlds


@pytest.mark.usefixtures("small_is_large")
def test_a_stopped_search_claims_no_depth_that_it_may_have_missed(monkeypatch) -> None:
    def endless() -> World:
        return World.of(Sender("s", ("b",)), Sleeper("b"), Sleeper("c", naps=1000))

    monkeypatch.setattr(interleaving, "pauses_of_search", lambda: iter([8, 10_000]))
    prop = always(endless)(lambda world: world["b"].number != 1)
    report = report_on(prop, by=Portfolio(head_start=1), max_worlds=300)
    assert report[prop].unknown
    assert report.depth < len(check(prop, by=bfs()).schedule)


# -- reduce=True, symmetry and checkpoints -------------------------------------------------------


class Echo(Node):
    """Has a value that never changes, and a timer that never stops unless it is switched off."""

    value: int
    is_on: bool = True

    def on_start(self, host: Host) -> None:
        host.set_timer("tick")

    @on.timer("tick")
    def tick(self, host: Host) -> None:
        host.set_timer("tick")


class Stoppable(Echo):
    """May give up its value and stop, which is the only way to a quiescent state."""

    @action(when=lambda self: self.is_on)
    def stop(self, host: Host) -> None:
        self.value, self.is_on = 0, False
        host.cancel_timer("tick")


def test_reduce_does_not_hide_replicas_that_differ_forever() -> None:
    prop = converges(lambda: World.of(Echo("a", 1), Echo("b", 2)), value="value")
    verdict = check(prop, by=bfs(reduce=True))
    assert verdict.broken
    assert "reduce" in [each.detail for each in verdict.notes if each.kind is NoteKind.IGNORED]


@needs_native
def test_a_checkpoint_says_that_it_checks_only_quiescent_replicas(tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("HAPPYSIM_KERNEL", "native")
    prop = converges(lambda: World.of(Stoppable("a", 1), Stoppable("b", 2)), value="value")
    verdict = check(prop, by=bfs(checkpoint=tmp_path / "saved"))
    assert NoteKind.UNEXPLORED in [each.kind for each in verdict.notes]


@pytest.mark.parametrize(
    ("declare", "by"), [(always, bfs(reduce=True)), (eventually, None)], ids=["reduce", "liveness"]
)
def test_a_search_that_ignores_symmetry_says_so(declare: Any, by: Any) -> None:
    def twins() -> World:
        return World.of(Newest("a"), Newest("b"), symmetric=("a", "b"))

    def ignored(**options: Any) -> list[str]:
        verdict = check(declare(twins)(is_in_range), by=by, **options)
        return [each.detail for each in verdict.notes if each.kind is NoteKind.IGNORED]

    assert ignored() == ["symmetric"]
    assert ignored(symmetry=False) == []
