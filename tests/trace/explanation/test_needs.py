"""Each model has one known cause. Its explanation names that, and its evidence is replayed."""

from __future__ import annotations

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
    check,
    eventually,
    message,
    on,
    quiescent,
    replay,
    show,
    shrink,
    simulated,
)
from happysim.faults import Crash, at, byzantine
from happysim.front.reporting.json_output import run_of_verdict
from happysim.networks import Link, Network, constant, duplicating, ordered
from happysim.search.verdict_run import run_of
from happysim.spec.run_rules import RunKind
from happysim.step.call_limit import can_limit_calls
from happysim.trace.explanation import explain
from happysim.trace.render.timed_facts import senders_of
from happysim.trace.timed.shrink import shrink_in_time
from tests.generated.needs_by_hand import flaws

NEEDS = "this run needs:"
NOTHING = "this run has no fault, and no single order of two steps explains it"


def lines_of(verdict: Any) -> list[str]:
    run = run_of_verdict(verdict)
    assert list(flaws(verdict.of, run)) == []
    lines = run["explanation"]["lines"]
    assert "\n".join(lines) in show(verdict, width=200)
    return [line.strip() for line in lines]


@message
class Put: ...


@message
class Delete: ...


@message
class Done: ...


class Store(Node):
    puts: int = 0
    is_deleted: bool = False
    has_value: bool = False

    @on(Put)
    def put(self, host: Host, sender: str, _: Put) -> None:
        self.puts = min(self.puts + 1, 2)
        self.has_value = True
        host.send(sender, Done())

    @on(Delete)
    def delete(self, host: Host, sender: str, _: Delete) -> None:
        self.is_deleted = True
        self.has_value = False


class Client(Node):
    retries: bool = False
    deletes: bool = False
    is_done: bool = False

    def on_start(self, host: Host) -> None:
        host.send("store", Put())
        if self.retries:
            host.set_timer("retry", 1)

    @on.timer("retry")
    def retry(self, host: Host) -> None:
        host.send("store", Put())

    @action(when=lambda self: self.deletes)
    def delete(self, host: Host) -> None:
        self.deletes = False
        host.send("store", Delete())

    @on(Done)
    def done(self, host: Host, sender: str, _: Done) -> None:
        self.is_done = True
        host.cancel_timer("retry")


def pair(retries: bool = False, deletes: bool = False, **options: Any) -> Any:
    return lambda: World.of(Store("store"), Client("client", retries, deletes), **options)


def stays_deleted(world: World) -> bool:
    return not (world["store"].is_deleted and world["store"].has_value)


def is_put_once(world: World) -> bool:
    return world["store"].puts < 2


def is_done(world: World) -> bool:
    return world["client"].is_done


def is_kept(world: World) -> bool:
    return world["store"].has_value or not world["client"].is_done


def overtaken() -> Any:
    return check(always(pair(deletes=True))(stays_deleted), by=bfs())


def test_an_overtaken_message_is_named_with_its_rival() -> None:
    assert lines_of(overtaken()) == [
        NEEDS,
        "Put from client (3) to reach store after Delete from client (2)",
    ]


def test_a_timer_may_have_to_beat_a_whole_round_trip() -> None:
    steps = ["fire client retry", *["deliver client -> store Put()"] * 2]
    verdict = check(always(pair(retries=True))(is_put_once), by=replay(steps))
    need = "timer retry (1) to come before Done (sent by store at 2) reaches client"
    assert lines_of(verdict) == [NEEDS, need]
    assert run_of_verdict(verdict)["explanation"]["needs"][0]["kind"] == "late reply"


def test_a_message_that_never_arrives_is_named_by_its_sending() -> None:
    put = "deliver client -> store Put()"
    prop = always(pair(retries=True))(is_put_once)
    verdict = check(prop, by=replay([put, "fire client retry", put]))
    need = "Done (sent by store at 1) not to reach client before timer retry (2)"
    assert lines_of(verdict) == [NEEDS, need]


def test_a_message_that_never_arrives_is_distinguished_from_another_of_its_class() -> None:
    @message
    class Job:
        number: int

    class Source(Node):
        def on_start(self, host):
            host.send("worker", Job(1))
            host.send("worker", Job(2))

    class Worker(Node):
        first: int = 0

        @on(Job)
        def work(self, host, sender, job):
            self.first = self.first or job.number

    @always(lambda: World.of(Source("source"), Worker("worker")))
    def starts_with_one(world):
        return world["worker"].first != 2

    need = "Job(number=1) (sent by source at 0) not to reach worker before Job from source (1)"
    assert lines_of(check(starts_with_one, by=bfs())) == [NEEDS, need]


def test_a_duplicating_network_is_blamed_for_its_copy() -> None:
    verdict = check(always(pair(network=duplicating()))(is_put_once), by=bfs())
    assert lines_of(verdict) == [NEEDS, "another copy of Put from client to store (2)"]


def test_an_order_that_the_network_forbids_is_not_evidence() -> None:
    def keeps_its_value(world: World) -> bool:
        return world["store"].has_value or not world["store"].puts

    steps = [
        "act client delete",
        "deliver client -> store Put()",
        "deliver client -> store Delete()",
    ]
    free = check(always(pair(deletes=True))(keeps_its_value), by=replay(steps))
    assert lines_of(free) == [
        NEEDS,
        "Put from client (2) to reach store before Delete from client (3)",
    ]
    fifo = check(always(pair(deletes=True, network=ordered()))(keeps_its_value), by=replay(steps))
    assert lines_of(fifo) == [NOTHING]


def test_a_fault_that_does_not_matter_is_set_apart() -> None:
    steps = [
        "duplicate client -> store Put()",
        "deliver client -> store Put()",
        "deliver store -> client Done()",
        "crash store",
    ]
    prop = always(pair(faults=Faults(crashes=1, duplicates=1)))(is_kept)
    assert lines_of(check(prop, by=replay(steps))) == [
        NEEDS,
        "crash store (4)",
        "its other faults:",
        "a copy of Put from client to store (1)",
    ]


@pytest.mark.parametrize("timing", [None, Timing(latency=(0.1, 0.2))], ids=["untimed", "timed"])
@pytest.mark.parametrize("kind", [eventually, quiescent])
def test_a_goal_is_missed_because_of_a_loss(kind: Any, timing: Timing | None) -> None:
    verdict = shrink(check(kind(pair(faults=Faults(drops=1), timing=timing))(is_done)))
    assert lines_of(verdict) == [NEEDS, "the loss of Put from client to store (1)"]


def test_a_goal_that_no_run_reaches_needs_no_fault() -> None:
    prop = quiescent(pair(faults=Faults(drops=1)))(lambda world: world["store"].is_deleted)
    assert lines_of(check(prop, by=bfs()))[0] == "the faults of this run:"


@pytest.mark.parametrize(("least", "heading"), [(0.1, NEEDS), (0.6, NOTHING)])
def test_a_reply_is_late_only_if_the_timing_lets_it_be_sooner(least: float, heading: str) -> None:
    scenario = pair(retries=True, timing=Timing(latency=(least, 0.7), loses=False))
    verdict = shrink(check(always(scenario)(is_put_once)))
    assert verdict.rules.kind is RunKind.TIMED
    assert lines_of(verdict)[0] == heading


def test_a_simulated_run_needs_only_one_of_its_crashes() -> None:
    def trio() -> World:
        return World.of(Store("store"), Store("spare"), Client("client"))

    faults = [at(1, Crash("spare")), at(2, Crash("store"))]
    verdict = check(always(trio)(is_kept), by=simulated(seed=1, runs=1, until=3, faults=faults))
    assert verdict.rules.kind is RunKind.SIMULATED
    assert lines_of(verdict) == [NEEDS, "crash store (4)", "its other faults:", "crash spare (3)"]


def test_a_simulated_run_misses_its_goal_because_of_a_crash() -> None:
    by = simulated(seed=1, runs=1, until=3, faults=[at(0, Crash("store"), lasting=1)])
    heading, need, *_ = lines_of(check(eventually(pair())(is_done), by=by))
    assert heading == NEEDS
    assert need.startswith("crash store (1)")


def test_equal_messages_of_a_shrunk_simulation_keep_their_senders() -> None:
    scenario = pair(retries=True, network=Network(default=Link(constant(1.5))))
    by = simulated(runs=1, until=3, faults=[at(1.2, Crash("client"))])
    verdict = shrink_in_time(check(always(scenario)(is_put_once), by=by))
    assert [step.kind.value for step in verdict.schedule] == ["fire", "deliver", "deliver"]
    assert senders_of(run_of(verdict)) == [None, 0, 1]


def test_a_limit_on_the_work_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(explain, "WORK_MAX", 1)
    assert lines_of(overtaken()) == ["the search for what this run needs was cut short"]


class HangingStore(Store):
    @on(Delete)
    def delete(self, host: Host, sender: str, _: Delete) -> None:
        while self.has_value:
            self.is_deleted = True
        self.is_deleted = True


@pytest.mark.skipif(not can_limit_calls(), reason="it needs a signal")
def test_a_changed_run_that_hangs_is_given_up(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(explain, "_HANG_SECONDS", 0.05)
    prop = always(lambda: World.of(HangingStore("store"), Client("client", deletes=True)))
    steps = [
        "act client delete",
        "deliver client -> store Delete()",
        "deliver client -> store Put()",
    ]
    verdict = check(prop(stays_deleted), by=replay(steps))
    assert lines_of(verdict) == ["the search for what this run needs was cut short"]


def test_the_check_by_hand_rejects_false_evidence() -> None:
    verdict = overtaken()
    run = run_of_verdict(verdict)
    [need] = run["explanation"]["needs"]
    passing_run = need["passing_run"]
    need["passing_run"] = run["steps"]
    assert "does not take the second step earlier" in next(flaws(verdict.of, run))
    need["passing_run"] = passing_run
    never_holds = always(verdict.of.scenario)(lambda world: not world["store"].is_deleted)
    assert "the passing run fails" in next(flaws(never_holds, run))


def test_a_byzantine_node_that_deviates_is_a_fault() -> None:
    def mute_store() -> World:
        return World.of(byzantine(Store, silent=1)("store"), Client("client"))

    verdict = check(quiescent(mute_store)(is_done), by=bfs())
    assert lines_of(verdict) == ["the faults of this run:", "store deviates from its protocol (1)"]


def test_a_late_message_is_not_blamed_for_a_lie_that_its_replay_loses() -> None:
    class Gate(Node):
        winner: str = ""

        @on(Put)
        def put(self, host: Host, sender: str, _: Put) -> None:
            if not self.winner:
                self.winner = sender
                host.send(sender, Done())

    def rivals() -> World:
        return World.of(byzantine(Gate, traitor=True)("store"), Client("a"), Client("b"))

    def one_wins(world: World) -> bool:
        return not (world["a"].is_done and world["b"].is_done)

    heading, fault = lines_of(check(always(rivals)(one_wins), by=bfs()))
    assert heading == "the faults of this run:"
    assert fault.startswith("store deviates")
