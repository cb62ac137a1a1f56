"""A report shows the step and the change that cause a violation, within its limit of lines."""

from __future__ import annotations

import asyncio
import re
import time
from concurrent.futures import ProcessPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from happysim import (
    Faults,
    Node,
    Timing,
    World,
    action,
    always,
    at,
    check,
    durable,
    eventual_synchrony,
    eventually,
    eventually_always,
    explore,
    message,
    on,
    program,
    recovers,
    replay,
    rpc,
    show,
    shrink_in_time,
    simulated,
)
from happysim.faults import Crash
from happysim.front.reporting.aftermath import with_aftermath
from happysim.front.reporting.results import ResultStatus, result_of
from happysim.networks import duplicating
from happysim.sans_io import connect
from happysim.search.stages import beyond_bound
from happysim.search.verdict_run import run_of
from happysim.spec.liveness import dead_states
from happysim.suites import Case, Suite
from happysim.trace.file.record import trace_of
from tests.quality.suite_bugs import BUGS


def flat(text: str) -> str:
    return " ".join(re.sub(r"[|:] ", " ", text).split())


@message
class Expel: ...


class Warden(Node):
    has_sent: bool = False

    @action(when=lambda self: not self.has_sent)
    def expel(self, host):
        self.has_sent = True
        host.set_timer("expel", seconds=20.5)

    @on.timer("expel")
    def send(self, host):
        host.send("member", Expel())


class Member(Node):
    is_in: bool = durable(True)
    polls: int = 0

    def on_start(self, host):
        host.set_timer("poll", seconds=1)

    @on.timer("poll")
    def poll(self, host):
        self.polls += 1
        host.set_timer("poll", seconds=1)

    @on(Expel)
    def leave(self, host, sender, expel):
        self.is_in = False


def club() -> World:
    return World.of(Warden("warden"), Member("member"), faults=Faults(crashes=1))


@pytest.fixture(autouse=True)
def _shorter_evidence(monkeypatch):
    monkeypatch.setattr(dead_states, "_LONG_WORK", 2000)


def test_a_stuck_run_goes_on_to_the_damage_and_folds_the_polls_before_it() -> None:
    stays = eventually_always(club, fair=eventual_synchrony())(lambda w: w["member"].is_in)
    verdict = check(stays, by=replay(["act warden expel"]))
    text = show(verdict, ascii=True)
    assert len(verdict.schedule) == 1
    assert re.search(r"^x +1 .*act expel", text, re.MULTILINE)
    assert "Expel() is_in True -> False" in flat(text)
    assert "The goal reads member.is_in = False" in text
    assert text.count("fire poll") <= 2
    assert show(verdict, fold=False).count("fire poll") == 20


def test_the_aftermath_of_recovers_begins_with_the_repairs() -> None:
    can = recovers(club, calm_worlds=10)(lambda w: not w["warden"].has_sent)
    text = flat(show(check(can, by=replay(["crash member", "act warden expel"])), ascii=True))
    assert re.search(r"continues.* 3 .* restart .* The goal reads warden.has_sent = True", text)


@message
class Told:
    value: int


class Repeater(Node):
    value: int = 0

    @action
    def tell(self, host):
        host.broadcast(Told(self.value))

    @on(Told)
    def told(self, host, sender, told):
        self.value = min(self.value + 1, 2)
        host.set_timer("undo", self.value, seconds=1)

    @on.timer("undo")
    def undo(self, host, value):
        self.value = value


def test_an_aftermath_under_a_timing_may_deliver_messages_that_change_nothing() -> None:
    def repeaters() -> World:
        timing = Timing(latency=(0, None))
        return World.of(Repeater("a"), Repeater("b"), network=duplicating(), timing=timing)

    verdict = check(recovers(repeaters, calm_worlds=100)(lambda w: w["a"].value == 3))
    run = with_aftermath(run_of(verdict), verdict)
    assert len(run.worlds) == len(run.schedule) + 1 > 1
    assert "stuck from here on" in flat(show(verdict))


class Book:
    def __init__(self, name, peers, send):
        self.send, self.votes = send, 0
        self.pages = {f"page {n}": {"readers": set(), "title": "t" * 30} for n in range(5)}

    def tick(self):
        self.votes += 1
        self.pages["page 3"]["readers"].add(self.votes)
        self.send("b", ("read", self.votes))

    def receive(self, sender, message): ...


def books() -> World:
    kind = connect(Book, receive="receive", timeouts=["tick"])
    return World.of(kind("a"), kind("b"), faults=Faults(crashes=1))


def test_a_connected_object_shows_the_changed_item_and_what_a_crash_loses() -> None:
    prop = always(books)(lambda w: w["b"].impl.votes == 0)
    steps = "fire a tick", "deliver a -> b Foreign(('read', 1))", "crash a", "restart a"
    text = flat(show(check(prop, by=replay([*steps, "fire b tick"])), ascii=True, width=200))
    assert "impl.pages['page 3']['readers'] set() -> {1}" in text
    assert "restart impl.votes 1 -> 0" in text
    assert "('read', 1)" in text
    assert not re.search("Foreign|Adopted|title", text)


@message
class Renewal:
    cluster_of_the_sender: str
    sent_at_nanoseconds: int
    previous_holder_if_any: None
    token: int


class Holder(Node):
    history: tuple[str, ...] = ()
    token: int = 0

    def on_start(self, host):
        host.send("a", Renewal("the one and only cluster", 10**12, None, 1))

    @on(Renewal)
    def renew(self, host, sender, renewal):
        self.history, self.token = (str(renewal.token) * 90,), renewal.token
        host.send("a", Renewal("the one and only cluster", 10**12, None, self.token + 1))


@pytest.mark.slow
def test_a_cut_line_loses_constant_fields_and_keeps_what_the_property_reads() -> None:
    prop = always(lambda: World.of(Holder("a")))(lambda w: w["a"].token < 24)
    text = show(check(prop), ascii=True, width=80)
    assert len(text.splitlines()) <= 80
    assert all(f"token={n})" in text and f"token: {n - 1} -> {n}" in text for n in range(1, 25))


def test_a_reason_of_many_lines_is_cut_too() -> None:
    verdict = check(always(club)(lambda w: "\n".join(map(str, range(300)))), max_worlds=5)
    assert len(show(verdict).splitlines()) <= 80
    assert "happysim show TRACE" in show(verdict)
    assert len(show(verdict, fold=False).splitlines()) > 300


class Stamper(Book):
    def tick(self):
        self.votes = time.time()


@pytest.mark.slow
@pytest.mark.usefixtures("finer_steps")
def test_the_clock_of_a_connected_object_is_an_assumption(
    monkeypatch,
) -> None:
    for name in ("_WORK_OF_BFS", "_WORK_OF_RUNS"):
        monkeypatch.setattr(beyond_bound, name, 5000)
    kind = connect(Stamper, receive="receive", timeouts=["tick"])
    prop = always(lambda: World.of(kind("a")))(lambda w: w["a"].impl.votes >= 0)
    report = explore(prop.scenario, prop, max_depth=3)
    assert [each.kind.name for each in report.notes if "own clock" in each] == ["ASSUMPTION"]
    assert not report.warnings
    assert result_of(prop, report).status is ResultStatus.PASSED


def test_an_error_of_several_scenarios_is_printed_once(project) -> None:
    project.write(
        "p.py",
        "from happysim import Node, World, always\n"
        "def twins(n=0): return World.of(Node('a'), Node('a'))\n"
        "p = always(twins)(lambda world: True)\n"
        "q, r = p.over(twins, 'q', n=1), p.over(twins, 'r', n=2)\n",
    )
    said = project.run("check", "p.py")
    assert said.err.count("is used twice") == 1
    assert "also in 2 more scenarios" in said.err


def test_a_verdict_without_a_run_has_no_trace() -> None:
    with pytest.raises(ValueError, match="no schedule to record: Unknown"):
        trace_of(check(always(club)(lambda w: True), max_worlds=3))


def test_the_pass_of_a_suite_says_that_it_stands_for_all_members() -> None:
    rules = {name: lambda of: always(of)(lambda w: True) for name in ("one", "two")}
    suite = Suite("mine", [Case("quiet", lambda: World.of(Node("a")), rules)])
    assert "weakest verdict of the 2 members" in show(check(suite))


async def pooled() -> None:
    await asyncio.get_running_loop().run_in_executor(ProcessPoolExecutor(1), abs, -1)


def test_a_simulation_of_programs_reports_its_approximations() -> None:
    prop = always(lambda: World.of(program("app", pooled)))(lambda w: True)
    report = explore(prop.scenario, prop, by=simulated(runs=1, workers=1))
    assert [each.brief for each in report.notes] == ["process pools run in threads"]


def test_an_early_crash_is_drawn_although_the_goal_reads_a_field_that_keeps_changing() -> None:
    prop = eventually(club)(lambda w: w["member"].polls < 0)
    text = show(
        check(prop, by=simulated(runs=1, until=90, faults=[at(0.5, Crash("warden"))])), ascii=True
    )
    assert re.search(r"^ +\d+ .*X.* crash", text, re.MULTILINE)
    assert text.count("fire poll") <= 3


@pytest.mark.slow
def test_a_run_is_drawn_although_its_replay_orders_simultaneous_steps_in_another_way() -> None:
    verdict = check(BUGS["raft/DropsStalePreVotes"]()["progress[lasting_partition]"])
    assert "the client late is not done" in show(shrink_in_time(verdict))


class Voter:
    """Forgets its vote when it hears a heartbeat, and so votes twice."""

    voted, votes = None, 0

    async def run(self):
        rpc.serve(self)
        await asyncio.Event().wait()

    def ask(self, name):
        if self.voted is None:
            self.voted, self.votes = name, self.votes + 1

    def beat(self):
        self.voted = None

    def ping(self): ...


async def canvasses():
    for request in [("ask", "a"), *[("ping",)] * 22, ("beat",), ("ask", "b")]:
        await rpc.call("voter", *request, timeout=5)


def test_a_cluster_shows_the_changes_of_variables_that_the_property_does_not_read() -> None:
    def cluster():
        return World.of(program("voter", Voter(), daemon=True), program("other", canvasses))

    prop = always(cluster)(lambda world: not world["voter"].is_up or world["voter"].app.votes < 2)
    text = show(check(prop, by=simulated(runs=1)), width=100)
    assert "abridged" in text
    assert re.search(r"beat\(\) +voted = None", text), text


class Poller:
    def __init__(self, name, send):
        self.send = send

    def poll(self):
        self.send("b", {"at": time.monotonic()})

    def receive(self, sender, message): ...


def test_a_timed_run_shows_no_change_of_an_object_that_has_only_read_its_clock() -> None:
    kind = connect(Poller, receive="receive", tick="poll", seconds=1)
    prop = always(lambda: World.of(kind("a"), kind("b"), timing=Timing(latency=(0, 0.1))))(
        lambda world: world.now_seconds < 2
    )
    text = show(check(prop))
    assert "fire tick" in text
    assert "Adopted" not in text


class Saver:
    async def run(self, folder):
        Path(folder, "count").write_text("1")
        rpc.serve(self)
        await asyncio.Event().wait()


def test_a_crash_names_the_files_that_were_not_synced(tmp_path) -> None:
    def cluster():
        saver = program("saver", Saver(), str(tmp_path), folder=str(tmp_path), daemon=True)
        return World.of(saver, faults=Faults(crashes=1, unsynced_loss=True))

    prop = always(cluster)(lambda w: w.now_seconds < 0.5 or w["saver"].is_up)
    by = simulated(runs=1, until=4, faults=[at(1, Crash("saver"), lasting=1)])
    text = show(check(prop, by=by), width=200)
    assert "count was not synced" in text, text


class Napper:
    async def run(self):
        self.naps = 0
        for _ in range(4):
            await asyncio.sleep(1)
            self.naps += 1
        await asyncio.sleep(1000)


@pytest.mark.slow
def test_a_stuck_run_of_programs_is_drawn_until_it_falls_silent():
    prop = eventually(lambda: World.of(program("a", Napper())))(lambda world: False)
    found = check(prop, by=simulated(runs=1, until=60))
    short = replace(found, schedule=found.schedule[:2])
    assert "waits at `await asyncio.sleep(1000)`" in " ".join(show(short).split())
