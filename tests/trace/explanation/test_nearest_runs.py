"""A need holds for each nearest run, also when that is continued, and for either side of a race."""

from __future__ import annotations

import re

import pytest

from happysim import (
    Choice,
    Faults,
    Node,
    Timing,
    World,
    action,
    always,
    bfs,
    check,
    eventual_synchrony,
    eventually,
    message,
    on,
    ordered,
    patient,
    quiescent,
    replay,
    show,
    shrink,
    simulated,
    weakly_fair,
)
from happysim.front.reporting.explanations import explanation_of
from happysim.front.web.run_page import reported
from happysim.invariants import converges
from happysim.networks import Link, Network, uniform_latency
from happysim.search.verdict_run import run_of
from happysim.spec.run_rules import RunKind
from happysim.trace.explanation import selection
from tests.support.tables import slow_case
from tests.trace.explanation import races
from tests.trace.explanation.test_needs import NEEDS, NOTHING, lines_of


@message
class Note:
    number: int = 0


@message
class Pause: ...


@message
class Resume: ...


class Sender(Node):
    target: str
    messages: tuple

    def on_start(self, host):
        for sent in self.messages:
            host.send(self.target, sent)


@pytest.mark.parametrize(
    ("scenario", "invariant", "lines"),
    [
        (
            races.lost_update,
            races.nothing_is_lost,
            [
                "Get from b (2) to reach store before Put from a (4)",
                "Get from a (1) to reach store before Put from b (6)",
            ],
        ),
        (
            races.check_then_act,
            races.nothing_is_oversold,
            [
                "Get from b (2) to reach store before Decrement from a (4)",
                "Get from a (1) to reach store before Decrement from b (6)",
            ],
        ),
        (
            races.write_skew,
            races.one_is_on_call,
            [
                "Get from a (2) to reach y before Put from b (6)",
                "Get from b (1) to reach x before Put from a (4)",
            ],
        ),
    ],
)
def test_a_read_that_comes_too_early_is_a_cause(scenario, invariant, lines):
    assert lines_of(check(always(scenario)(invariant), by=bfs())) == [NEEDS, *lines]


@pytest.mark.parametrize("kind", [RunKind.TIMED, RunKind.SIMULATED])
def test_a_lost_update_is_explained_in_virtual_time(kind):
    def scenario():
        nodes = races.Store("store"), races.Adder("a"), races.Adder("b")
        if kind is RunKind.TIMED:
            return World.of(*nodes, timing=Timing(latency=(0.1, 1)))
        return World.of(*nodes, network=Network(default=Link(uniform_latency(0.1, 1))))

    prop = always(scenario)(races.nothing_is_lost)
    verdict = check(prop, by=simulated(seed=1, runs=50, until=5))
    if kind is RunKind.TIMED:
        verdict = shrink(check(prop))
    assert verdict.rules.kind is kind
    heading, *lines = lines_of(verdict)
    assert heading == NEEDS
    assert any("Get from" in line and "Put from" in line for line in lines)


class Batcher(Node):
    """Counts its entry twice at its third tick that is not paused."""

    is_paused: bool = False
    ticks: int = 0

    def on_start(self, host):
        host.set_timer("flush")

    @on(Pause, Resume)
    def switch(self, host, sender, received):
        self.is_paused = isinstance(received, Pause)

    @on.timer("flush")
    def flush(self, host):
        self.on_start(host)
        self.ticks += not self.is_paused


def test_a_message_that_only_puts_the_failure_off_is_not_a_cause():
    def scenario():
        admin = Sender("admin", "batcher", (Pause(), Resume()))
        return World.of(Batcher("batcher"), admin, network=ordered())

    prop = always(scenario)(lambda world: world["batcher"].ticks < 3)
    assert lines_of(check(prop, by=bfs())) == [NOTHING]


class Table(Node):
    is_locked: bool = True
    is_waiting: bool = False
    rows: int = 0
    lost: int = 0
    is_swapped: bool = False

    @on(Resume)
    def unlock(self, host, sender, resume):
        self.is_locked = False

    @on(Note)
    def insert(self, host, sender, note):
        self.is_waiting = self.is_locked
        self.rows += not self.is_locked

    @action(when=lambda self: self.is_waiting and not self.is_locked)
    def wake(self, host):
        self.is_waiting = False
        self.rows += 1

    @action(when=lambda self: not self.is_locked and not self.is_swapped)
    def swap(self, host):
        self.is_swapped = True
        self.lost = self.rows


def test_a_step_that_only_the_changed_run_offers_may_come_at_once():
    def scenario():
        senders = Sender("admin", "table", (Resume(),)), Sender("app", "table", (Note(),))
        return World.of(Table("table"), *senders)

    verdict = check(always(scenario)(lambda world: not world["table"].lost), by=bfs())
    assert lines_of(verdict) == [NEEDS, "Note from app (2) to reach table before swap (3)"]


class Register(Node):
    value: int = 0
    has_fallen: bool = False

    @on(Note)
    def write(self, host, sender, note):
        self.has_fallen |= note.number < self.value
        self.value = note.number


def never_falls(world):
    return not world["register"].has_fallen


def test_a_continuation_that_meets_the_bug_again_does_not_hide_the_cause():
    def scenario():
        late = Sender("late", "register", (Note(4), Note(3)))
        return World.of(Register("register"), Sender("a", "register", (Note(1), Note(2))), late)

    steps = ["deliver a -> register Note(number=2)", "deliver a -> register Note(number=1)"]
    lines = lines_of(check(always(scenario)(never_falls), by=replay(steps)))
    assert lines == [NEEDS, "Note from a (2) to reach register after Note from a (1)"]


class Follower(Node):
    notes: int = 0
    is_paused: bool = False
    has_failed: bool = False

    @on(Pause)
    def pause(self, host, sender, pause):
        self.is_paused = True

    @on(Note)
    def note(self, host, sender, note):
        self.notes += self.is_paused


def test_three_orders_are_listed_and_marked_and_the_last_message_is_first():
    def scenario():
        notes = tuple(map(Note, range(5)))
        return World.of(Follower("f"), Sender("a", "f", (*notes, Pause())))

    steps = ["deliver a -> f Pause()", *(f"deliver a -> f Note(number={n})" for n in range(5))]
    verdict = check(always(scenario)(lambda world: world["f"].notes < 5), by=replay(steps))
    lines = [f"Note from a ({step}) to reach f after Pause from a (1)" for step in (6, 5, 4)]
    assert lines_of(verdict) == [NEEDS, *lines]
    coloured = re.findall(r"^\x1b\[(?:35|1;31)m. (\d) ", show(verdict, color=True), re.MULTILINE)
    assert [*map(int, coloured)] == reported(verdict)[1]["needed"] == [1, 4, 5, 6]


def test_lost_messages_share_a_line_only_with_their_class_and_the_last_is_named():
    sent = (*map(Note, range(6)), Pause())

    def scenario():
        return World.of(Listener("f"), Sender("a", "f", sent), faults=Faults(drops=7))

    steps = [*(f"drop a -> f Note(number={n})" for n in range(6)), "drop a -> f Pause()"]
    verdict = check(quiescent(scenario)(lambda world: world["f"].has_heard), by=replay(steps))
    assert lines_of(verdict) == [
        NEEDS,
        "the loss of Note from a to f (1), (2), (3), ..., (6)",
        "the loss of Pause from a to f (7)",
    ]


class Listener(Node):
    has_heard: bool = False

    @on(Note, Pause)
    def hear(self, host, sender, received):
        self.has_heard = True


class Writer(Node):
    value: int = 0

    @action(when=lambda self: self.value < 2)
    def write(self, host):
        self.value += 1
        host.send("mirror", Note(self.value))


class Mirror(Node):
    value: int = 0

    @on(Note)
    def store(self, host, sender, note):
        self.value = note.number


def test_converges_needs_an_overtaken_update():
    prop = converges(
        lambda: World.of(Writer("writer"), Mirror("mirror")), value="value", updates="write"
    )
    heading, line, *_ = lines_of(check(prop, by=bfs()))
    assert heading == NEEDS
    assert line == "Note from writer (4) to reach mirror after Note from writer (3)"


def test_the_continuation_for_converges_makes_no_write():
    def scenario():
        return World.of(Writer("writer"), Mirror("mirror"), faults=Faults(drops=1))

    prop = converges(scenario, value="value", updates="write")
    verdict = check(prop, by=replay(["act writer write", "drop writer -> mirror Note(number=1)"]))
    [need] = explanation_of(verdict, run_of(verdict)).needs
    assert [step.kind.value for step in need.passing_run] == ["act", "deliver"]


def test_a_simulated_divergence_needs_its_loss():
    def scenario():
        network = Network(default=Link(uniform_latency(0.001, 0.002), loss=0.5))
        return World.of(Writer("writer", value=1), Mirror("mirror", value=1), network=network)

    prop = converges(scenario, value="value", updates="write")
    verdict = check(prop, by=simulated(seed=1, runs=40, until=5))
    assert verdict.rules.kind is RunKind.SIMULATED
    assert lines_of(verdict) == [NEEDS, "the loss of Note from writer to mirror (2)"]


class Copier(Node):
    may_copy: bool = False
    chunks: int = 0

    def on_start(self, host):
        host.set_timer("tick", seconds=1)

    @on(Resume)
    def start(self, host, sender, resume):
        self.may_copy = True

    @on.timer("tick")
    def copy(self, host):
        self.chunks = min(30, self.chunks + self.may_copy)
        self.on_start(host)


@pytest.mark.slow
def test_a_slow_recovery_counts():
    def scenario():
        master = Sender("master", "copier", (Resume(),))
        return World.of(master, Copier("copier"), faults=Faults(drops=1))

    goal = eventually(scenario, fair=eventual_synchrony())
    verdict = check(goal(lambda world: world["copier"].chunks == 30), by=bfs())
    assert lines_of(verdict) == [NEEDS, "the loss of Resume from master to copier (1)"]


class Impatient(Node):
    has_given_up: bool = False
    is_done: bool = False

    def on_start(self, host):
        host.send("store", races.Get())
        host.set_timer("timeout", seconds=1)

    @on.timer("timeout")
    def give_up(self, host):
        self.has_given_up = True

    @on(races.Value)
    def finish(self, host, sender, value):
        self.is_done = not self.has_given_up


def test_a_patient_timer_waits_in_the_run_without_the_crash():
    def scenario():
        faults = Faults(crashes=1, restarts=1, crashable=["store"])
        return World.of(races.Store("store"), Impatient("client"), faults=faults)

    goal = eventually(scenario, fair=[patient(), weakly_fair("restart")])
    heading, line, *_ = lines_of(check(goal(lambda world: world["client"].is_done), by=bfs()))
    assert heading == NEEDS
    assert line.startswith("crash store (1)")


class Pod(Node):
    """`a` asks for the lead at its first tick, and `b` takes it at its second."""

    ticks: int = 0
    leads: bool = False

    def on_start(self, host):
        host.set_timer("tick", seconds=2)

    @on.timer("tick")
    def tick(self, host):
        self.ticks += 1
        self.on_start(host)
        if self.name == "b":
            self.leads = self.ticks >= 2
        elif self.ticks == 1:
            host.send("store", races.Get())

    @on(races.Value)
    def lead(self, host, sender, value):
        self.leads = True


def timed(*steps):
    return [Choice.parse(text, round(seconds * 1e9)) for seconds, text in steps]


def test_a_clock_that_only_swaps_two_timers_is_not_needed():
    def scenario():
        timing = Timing(latency=(0, 1), drift=0.01)
        return World.of(races.Store("store"), Pod("a"), Pod("b"), timing=timing)

    steps = timed(
        (0, "clock a starts by 0 s drifting -1/101"),
        (0, "clock b starts by 0 s drifting -1/101"),
        (2.02, "fire b tick"),
        (2.02, "fire a tick"),
        (2.021, "deliver a -> store Get()"),
        (2.022, "deliver store -> a Value(count=0)"),
        (4.04, "fire b tick"),
    )
    prop = always(scenario)(lambda world: not (world["a"].leads and world["b"].leads))
    assert lines_of(check(prop, by=replay(steps)))[0] == "the faults of this run:"


class Beating(Node):
    beats: int = 0

    def on_start(self, host):
        host.set_timer("beat", seconds=1)

    @on.timer("beat")
    def beat(self, host):
        self.beats += 1
        host.send("register", Note(self.beats))
        self.on_start(host)


def long_run(beats, timing):
    """Return a counterexample in which the last of so many `beats` overtakes the one before."""
    steps = []
    for beat in range(1, beats + 1):
        steps.append((beat, "fire a beat"))
        steps.append((beat + 0.1, f"deliver a -> register Note(number={beat})"))
    steps.append((beats + 0.2, steps.pop(-3)[1]))
    prop = always(lambda: World.of(Beating("a"), Register("register"), timing=timing))
    schedule = timed(*steps) if timing else [text for _, text in steps]
    return check(prop(never_falls), by=replay(schedule))


@pytest.mark.parametrize("timing", [None, slow_case(Timing(latency=(0, 2)), id="timed")])
def test_a_run_of_800_steps_is_explained(timing, monkeypatch):
    monkeypatch.setattr(selection, "_ORDERS_MAX", 1)
    verdict = long_run(400, timing)
    [order] = explanation_of(verdict, run_of(verdict)).orderings
    assert (order.first, order.second) == (799, 800)
