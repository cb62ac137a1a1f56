"""A timed counterexample that is shown, saved or replayed is feasible until its bug is fixed."""

from __future__ import annotations

from itertools import product
from pathlib import Path

import pytest

from happysim.trace import bug_search
from happysim.trace.file.storage import read
from happysim.trace.shared_search import SharedSearch
from properties.support.sizes import sized
from tests.support.project import Project

# A watchdog whose timeout is shorter than a worker's longest pause.
WATCHDOG = """
from happysim import (
    Clog, Crash, Node, Pause, World, always, at, bounded, message, on, simulated,
)

WAITS = 2.5

@message
class Alive: ...

class Worker(Node):
    def on_start(self, host):
        self.report(host)

    @on.timer("report")
    def report(self, host):
        host.send("dog", Alive())
        host.set_timer("report", seconds=1)

class Idle(Node): ...

class Dog(Node):
    barks: bool = False

    def on_start(self, host):
        host.set_timer("bark", seconds=WAITS)

    @on(Alive)
    def hears(self, host, sender, report):
        host.set_timer("bark", seconds=WAITS)

    @on.timer("bark")
    def bark(self, host):
        self.barks = True

FAULTS = [
    at(1.5, Crash("idle"), lasting=1),
    at(4, Pause("worker"), lasting=3),
    at(4.2, Clog("idle", "dog"), lasting=1),
]

@bounded(by=simulated(until=15, faults=FAULTS), unknown_passes=True)
def yard():
    return World.of(Worker("worker"), Dog("dog"), Idle("idle"))

@always(yard)
def no_dog_barks_at_the_living(world):
    return not world["dog"].barks
"""
# Older traces of the same bug: one without times, and one without the steps that only reset a
# timer.
HEAD = """happysim trace 1
property: yard:no_dog_barks_at_the_living
scenario: yard:yard
budgets: unlimited

world ?
"""
UNTIMED = HEAD + "fire dog bark @ ?\nend\n"
TIMED = f"""{HEAD}{"".join(f"fire worker report @ ? at {at} s{chr(10)}" for at in (1, 2, 3))}\
pause worker @ ? at 4 s
fire dog bark @ ? at 5.500304 s
end
"""


def kept(project: Project, name: str) -> str:
    """Check `name`, and return the one trace that is saved."""
    assert project.run("check", name, "--save", "kept").code == 1
    (trace,) = Path("kept").glob("*/*.trace")
    return str(trace)


@pytest.mark.slow
def test_the_diagram_has_the_relevant_fault_and_the_timer_reset(
    project: Project,
) -> None:
    project.write("yard.py", WATCHDOG)
    lines = project.run("check", "yard.py").out.splitlines()
    pause, need = (line for line in lines if "pause" in line)
    assert lines[lines.index(need) - 1] == "this run needs:"
    assert "4.000000 pause" in pause
    assert not any("crash" in line or "clog" in line for line in lines)
    (last,) = (line for line in lines if "Alive()" in line and " 3.000" in line)
    assert last.endswith("bark reset")
    assert "5.5" in next(line for line in lines if "fire bark" in line)


CHANGES = {
    "nothing": ("", "", 1),
    "a little more patience": ("WAITS = 2.5", "WAITS = 2.8", 1),
    "enough patience": ("WAITS = 2.5", "WAITS = 4.5", 0),
    "another field": ("class Alive: ...", "class Alive:\n    n: int = 0", 1),
    "another timer": ('"report"', '"tell"', 1),
    "a look at the clock": ("self.barks = True", "self.barks = host.now > 0", 1),
}


@pytest.mark.parametrize(
    ("change", "how"),
    sized([("enough patience", "untimed")], [*product(CHANGES, ["new", "timed", "untimed"])]),
)
def test_a_trace_fails_until_the_bug_is_fixed(project: Project, change: str, how: str) -> None:
    project.write("yard.py", WATCHDOG)
    if how == "new":
        trace = kept(project, "yard.py")
    else:
        trace = "old.trace"
        project.write(trace, TIMED if how == "timed" else UNTIMED)
    old, new, code = CHANGES[change]
    project.write("yard.py", WATCHDOG.replace(old, new))
    said = project.run("replay", trace)
    assert (said.code, said.err) == (code, "")
    assert ("is no longer violated in virtual time" in said.out) == (code == 0)
    if how != "untimed":
        assert project.run("replay", "--in-time", trace).code == code


def test_half_a_fix_of_a_timeout_is_shown_and_recorded_at_its_new_time(project: Project) -> None:
    project.write("yard.py", WATCHDOG)
    trace = kept(project, "yard.py")
    project.write("yard.py", WATCHDOG.replace("WAITS = 2.5", "WAITS = 2.8"))
    said = project.run("replay", trace).out
    # The last report arrives just after 3 s.
    assert " 5.80" in next(line for line in said.splitlines() if "fire bark" in line)
    assert "as recorded" not in said
    assert "shrink --update" in " ".join(said.split())
    assert project.run("shrink", "--update", trace).code == 0
    (updated,) = Path("kept").glob("*/*.trace")
    assert "as recorded" in project.run("replay", str(updated)).out


@pytest.fixture
def few_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(SharedSearch, "share", lambda *_: 0.01)
    monkeypatch.setattr(bug_search, "SIMULATED_STEPS_MAX", 100)


@pytest.mark.usefixtures("few_runs")
def test_a_longer_timeout_is_a_fix(project: Project) -> None:
    project.write("yard.py", WATCHDOG)
    trace = kept(project, "yard.py")
    project.write("yard.py", WATCHDOG.replace("WAITS = 2.5", "WAITS = 4.5"))
    assert project.run("replay", trace).code == 0


@pytest.mark.usefixtures("few_runs")
def test_update_accepts_a_longer_timeout_in_a_changed_scenario(project: Project) -> None:
    project.write("yard.py", WATCHDOG)
    trace = Path(kept(project, "yard.py"))
    before = trace.read_text()
    changed = WATCHDOG.replace("World.of(", "World.of(Node('spare'), ")
    project.write("yard.py", changed.replace("WAITS = 2.5", "WAITS = 4.5"))
    said = project.run("replay", str(trace))
    assert (said.code, "the scenario has changed" in said.flat) == (3, True)
    said = project.run("shrink", "--update", str(trace))
    assert (said.code, "accepted that it passes" in said.flat) == (0, True)
    accept = f"accept: {len(read(trace).steps)} steps"
    assert trace.read_text() == before.replace("scenario:", f"{accept}\nscenario:")
    assert project.run("replay", str(trace)).code == 0
    project.write("yard.py", WATCHDOG)
    assert project.run("replay", str(trace)).code == 1


@pytest.mark.slow
def test_a_late_message_is_still_late_after_a_code_change(project: Project) -> None:
    """The message was still in flight when the watchdog fired."""
    faults = "at(2.9, Degrade(Link(constant(2)), 'worker', 'dog'), lasting=3)"
    late = WATCHDOG[: WATCHDOG.index("FAULTS = [")] + f"FAULTS = [{faults}]\n"
    late += WATCHDOG[WATCHDOG.index("@bounded") :]
    late = late.replace("import (", "import (\n    Degrade, Link, constant,")
    project.write("yard.py", late)
    trace = kept(project, "yard.py")
    assert "then: deliver worker -> dog Alive() at 5 s\n" in Path(trace).read_text()
    for old, new, code in CHANGES.values():
        project.write("yard.py", late.replace(old, new))
        assert project.run("replay", trace).code == code


# It sends one request, and never retries.
ASKER = """
from happysim import Node, Partition, World, at, bounded, eventually, message, on, simulated

@message
class Ask: ...

@message
class Yes: ...

class Asker(Node):
    is_answered: bool = False

    def on_start(self, host):
        host.set_timer("ask", seconds=(1, 2))

    @on.timer("ask")
    def ask(self, host):
        host.send("b", Ask())
        AGAIN

    @on(Yes)
    def yes(self, host, sender, answer):
        self.is_answered = True

class Answerer(Node):
    @on(Ask)
    def asked(self, host, sender, question):
        host.send(sender, Yes())

@bounded(by=simulated(until=5, calm=10, faults=[at(0.5, Partition(["a"], ["b"]), lasting=3)]))
def two():
    return World.of(Asker("a"), Answerer("b"))

@eventually(two)
def it_is_answered(world):
    return world["a"].is_answered
"""


@pytest.mark.slow
def test_a_timed_property_is_shown_with_its_fault_and_holds_once_fixed(project: Project) -> None:
    project.write("ask.py", ASKER.replace("AGAIN", ""))
    trace = kept(project, "ask.py")
    said = project.run("replay", trace)
    assert said.code == 1
    assert "0.500000 cut a | b" in said.out
    assert "still unmet 10 s after the last fault" in said.out
    project.write("ask.py", ASKER.replace("AGAIN", 'host.set_timer("ask", seconds=(1, 2))'))
    assert project.run("replay", trace).code == 0


# Jobs are sent once, so nothing more happens if the partition drops them.
JOBS = """
from happysim import Node, Partition, Pause, World, at, bounded, message, on, quiescent, simulated

@message
class Job: ...

class Boss(Node):
    def on_start(self, host):
        host.set_timer("give", seconds=1)

    @on.timer("give")
    def give(self, host):
        host.send("hand", Job())

class Hand(Node):
    is_done: bool = False

    @on(Job)
    def work(self, host, sender, job):
        self.is_done = True

FAULTS = [
    at(0.5, Partition(["boss"], ["hand"]), lasting=2),
    at(0.7, Pause("hand"), lasting=0.1),
]

@bounded(by=simulated(until=5, faults=FAULTS), unknown_passes=True)
def shop():
    return World.of(Boss("boss"), Hand("hand"))

@quiescent(shop)
def all_is_done(world):
    return world["hand"].is_done
"""


def test_messages_lost_in_a_partition_are_shown_with_the_partition(project: Project) -> None:
    project.write("jobs.py", JOBS)
    said = project.run("replay", kept(project, "jobs.py"))
    assert said.code == 1
    marks = ("cut boss | hand", "fire give", "mend boss | hand", "drop Job()")
    assert [each for each in marks if each in said.out] == list(marks)
    assert "pause" not in said.out


# Two notes in the same second get the same timestamp.
NOTES = """
from happysim import Node, World, always, bounded, message, on, simulated

@message
class Note:
    at: int

class Writer(Node):
    def on_start(self, host):
        host.set_timer("write", seconds=0.4)

    @on.timer("write")
    def write(self, host):
        host.send("reader", Note(host.now // 1_000_000_000))
        host.set_timer("write", seconds=0.4)

class Reader(Node):
    last: int = -1
    is_same: bool = False

    @on(Note)
    def read(self, host, sender, note):
        self.is_same = self.is_same or note.at == self.last
        self.last = note.at

def notes():
    return World.of(Writer("writer"), Reader("reader"))

@always(notes)
def no_stamp_comes_twice(world):
    return not world["reader"].is_same
"""
READS = """happysim trace 1
property: notes:no_stamp_comes_twice
scenario: notes:notes
budgets: unlimited

world ?
fire writer write reading 400000000 @ ?
fire writer write reading 800000000 @ ?
deliver writer -> reader Note(at=0) @ ?
deliver writer -> reader Note(at=0) @ ?
end
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "code"),
    [
        ("", "", 1),
        ("self.last = note.at", "self.last, _ = note.at, host.now", 1),
        ("host.now //", "host.now * 0 + host.now //", 1),
        ("// 1_000_000_000", "// 1_000", 0),
    ],
)
def test_handlers_may_read_their_clock_more_often_than_a_trace_says(
    project: Project, old: str, new: str, code: int
) -> None:
    project.write("old.trace", READS)
    project.write("notes.py", NOTES.replace(old, new))
    said = project.run("replay", "old.trace")
    assert said.code == code
    assert ("now reads the clock more often" in said.flat) == ("host.now" in new)


DEADLINE = """
from happysim import Node, World, always, bounded, on, simulated

class Ticker(Node):
    ticks: int = 0

    def on_start(self, host):
        host.set_timer("tick", 1)

    @on.timer("tick")
    def tick(self, host):
        self.ticks += 1
        host.set_timer("tick", 1)

@bounded(by=simulated(1, runs=1, until=10))
def ticking():
    return World.of(Ticker("a"))

@always(ticking)
def in_time(world):
    return world.now < 3e9 or f"{world.names} at {world.now}"
"""


@pytest.mark.slow
def test_a_property_that_reads_the_time_agrees_on_the_counterexample(project: Project) -> None:
    project.write("properties/deadline.py", DEADLINE)
    said = project.run("replay", str(project.trace("properties/deadline.py")))
    assert "violated in 3 steps, as recorded" in said.out
    assert "('a',) at 3000000000" in said.out
