"""`happysim mutate` reports the mutants of a protocol that no property kills."""

from __future__ import annotations

import multiprocessing
import sys
import time

import pytest

from happysim.cluster import forked_workers
from happysim.front.commands.mutate import forking
from happysim.front.commands.mutate.forking import Job, run_forked
from happysim.front.commands.mutate.selection import PRAGMA
from tests.support.project import Project
from tests.support.tables import slow_case

PROTOCOL = """from happysim import Node, action

class Lamp(Node):
    state: str = "off"
    log: str = ""

    @action
    def switch(self, host):
        self.state = "on"
        self.log = "switched"

    def reset(self):
        self.state = "off"
"""
PROPERTIES = """from happysim import World, always, bounded, must_break, reachable, simulated
from lamp import Lamp

def room():
    return World.of(Lamp("a"))

shines = reachable(room)(lambda world: world["a"].state == "on")
"""


@pytest.fixture(autouse=True)
def _forks(monkeypatch: pytest.MonkeyPatch) -> None:
    """Fork under xdist too, because a new interpreter takes a second."""
    monkeypatch.setattr(forking, "can_fork", forked_workers.can_fork)


@pytest.fixture
def lamp(project: Project) -> Project:
    project.write("lamp.py", PROTOCOL)
    project.write("properties/room.py", PROPERTIES)
    return project


@pytest.mark.slow
@pytest.mark.parametrize(("workers", "forks"), [("1", True), ("3", True), ("3", False)])
def test_mutants_are_reported_in_source_order(
    lamp: Project, monkeypatch: pytest.MonkeyPatch, workers: str, forks: bool
) -> None:
    if not forks:
        monkeypatch.setattr(forking, "can_fork", lambda: False)
    before = lamp.files()
    said = lamp.run("mutate", "lamp.py", "--show", "--workers", workers)
    assert said.out.splitlines()[:8] == [
        "lamp.py:9: killed: Lamp.switch: self.state = 'on' -> nothing",
        "    shines: Broken (none of the 2 states satisfies it)",
        "lamp.py:10: survived: Lamp.switch: self.log = 'switched' -> nothing",
        "    no property noticed",
        "lamp.py:13: not covered: Lamp.reset: self.state = 'off' -> nothing",
        "    it never ran",
        "",
        "mutants: 3; 1 killed, 1 survived, 1 not covered, 0 inconclusive",
    ]
    assert "a property about Lamp.log: survivors changed that, and no property mentions" in said.out
    assert "gets to Lamp.reset: line 13 never ran" in said.out
    assert (said.code, lamp.files()) == (1, before)


@pytest.mark.slow
def test_it_passes_once_all_mutants_are_killed_or_excluded(lamp: Project) -> None:
    lamp.edit("lamp.py", ('self.state = "off"', 'self.state = "off"  # pragma: no mutate'))
    lamp.edit("properties/room.py", ('== "on"', '== "on" and world["a"].log != ""'))
    assert lamp.run("mutate", "lamp.py").code == 0


@pytest.mark.slow
def test_no_mutant_is_left_as_bytecode(lamp: Project, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "dont_write_bytecode", False)
    monkeypatch.setattr(forking, "can_fork", lambda: False)
    assert "mutants: 2 of 3;" in lamp.run("mutate", "lamp.py", "--sample", "2").out
    assert not list(lamp.root.rglob("lamp*.pyc"))


@pytest.mark.slow
def test_simulations_kill_mutants_too(lamp: Project) -> None:
    lamp.edit("properties/room.py", ("def room", "@bounded(by=simulated(1, 4, until=3))\ndef room"))
    assert "1 killed, 1 survived, 1 not covered" in lamp.run("mutate", "lamp.py").out


@pytest.mark.slow
def test_a_mutant_whose_exhaustive_search_does_not_end_is_inconclusive(project: Project) -> None:
    project.count("p.py", "small = always(counting)(lambda world: world['a'].n <= 3)\n")
    project.edit("p.py", ("def counting", "@bounded(by=bfs())\ndef counting"), (", b", ", bfs, b"))
    out = project.run("mutate", "p.py", "--show", "--budget", "0.3").out
    assert "inconclusive: Counter.go: self.n += 1 -> self.n -= 1\n    the time ran out" in out
    assert "world[" not in out, "the property beside the protocol is not to be changed"


@pytest.mark.slow
@pytest.mark.parametrize("bounds", ["", "by=bfs()", "within=lambda world: True"])
def test_seconds_hold_for_an_endless_original(project: Project, bounds: str) -> None:
    project.count("p.py", "grows = always(counting)(lambda world: world['a'].n >= 0)\n")
    project.edit(
        "p.py",
        ("(when=lambda self: self.n < 3)", ""),
        ("def counting", f"@bounded({bounds})\ndef counting"),
        (", b", ", bfs, b"),
    )
    said = project.run("mutate", "p.py", "--seconds", "3", "--sample", "1")
    assert "mutants: 1 of" in said.out, said


@pytest.mark.slow
def test_a_goal_that_an_endless_mutant_never_reaches_kills_it(project: Project) -> None:
    project.count("p.py", "full = reachable(counting)(lambda world: world['a'].n == 3)\n")
    out = project.run("mutate", "p.py", "--show", "--budget", "0.2").out
    assert "killed: Counter.go: self.n += 1 -> self.n -= 1\n    full: not reached within" in out


# -- what would kill a survivor --------------------------------------------------------------------

POLL = """from happysim import Faults, Node, World, action, always, durable, message, on, ordered

@message
class Yes: ...

class Voter(Node):
    voted: bool = durable(False)

    @action(when=lambda self: not self.voted)
    def vote(self, host):
        self.voted = True
        host.sync()
        host.send("box", Yes())

class Box(Node):
    seen: set[str] = durable(set())
    count: int = durable(0)

    @on(Yes)
    def yes(self, host, sender, message):
        if sender not in self.seen and self.count < 2:
            self.seen.add(sender)
            self.count += 1

def poll():
    return World.of(Box("box"), Voter("a"), Voter("b"))

@always(poll)
def counted_once(world):
    return world["box"].count == len(world["box"].seen) <= 2
"""


def mutate_only(project: Project, source: str, text: str, *more: str) -> str:
    """Return the output for the mutants of the line of `source` that has `text`."""
    lines = [line if text in line else f"{line}  # {PRAGMA}" for line in source.splitlines()]
    project.write("model.py", "\n".join(lines))
    said = project.run("mutate", "model.py", "--show", "--budget", "0.2", "--workers", "1", *more)
    assert said.code != 2, said
    return said.out


@pytest.mark.slow
def test_a_forgotten_field_asks_for_a_crash(project: Project) -> None:
    out = mutate_only(project, POLL, "seen: set")
    assert out.splitlines()[:3] == [
        "model.py:16: survived: Box: a crash loses seen",
        "    it changed no run: no node crashes",
        "    to kill it, give poll() a crash, Faults(crashes=1)",
    ]
    assert "- a crash, Faults(crashes=1): in poll(), that kills 1 mutant (line 16)" in out


@pytest.mark.slow
@pytest.mark.parametrize("network", ["None", "ordered()"])
def test_each_dropped_condition_gets_only_the_change_that_it_needs(
    project: Project, network: str
) -> None:
    source = POLL.replace('Voter("b")', f'Voter("b"), network={network}')
    out = mutate_only(project, source, "if sender", "--sample", "2")
    assert "self.seen\n    it changed no run\n    to kill it, give poll() a duplicated m" in out
    assert "< 2\n    it changed no run\n    to kill it, give poll() a larger size, 3 nodes" in out
    assert " and " not in out.partition("to kill it")[2].partition("\n")[0]


@pytest.mark.slow
def test_a_larger_size_is_named_by_its_parameter(project: Project) -> None:
    source = POLL.replace("def poll()", "def poll(size=2)")
    source = source.replace('Voter("a"), Voter("b")', '*map(Voter, "abcd"[:size])')
    assert "give poll() a larger size, size=3\n" in mutate_only(project, source, "if sender")


@pytest.mark.slow
def test_a_dropped_sync_asks_for_a_crash_that_loses_writes(project: Project) -> None:
    source = POLL.replace('count == len(world["box"].seen) <= 2', 'count < 2 or world["a"].voted')
    out = mutate_only(project, source, "host.sync")
    assert "a crash, Faults(crashes=1) and lost writes, Faults(unsynced_loss=True)\n" in out


@pytest.mark.slow
def test_a_fault_that_breaks_the_original_too_is_no_remedy(project: Project) -> None:
    out = mutate_only(project, POLL.replace("sender not in self.seen and ", ""), "count: int")
    assert "note: the unmutated code fails if poll() has a " in out
    assert "give poll() a duplicated" not in out


# Without this word, a doubt kills the mutant that sends nothing.
LENIENT_POLL = POLL.replace('Voter("b"))', 'Voter("b"), allows=["unused:Box"])')


@pytest.mark.slow
def test_a_doubt_kills_a_mutant(project: Project) -> None:
    out = mutate_only(project, POLL, "host.send")
    assert "killed: Voter.vote: host.send('box', Yes()) -> nothing" in out
    assert "counted_once: Unknown (no Box ever receive" in out


@pytest.mark.slow
def test_a_mutant_that_stops_progress_asks_for_a_goal(project: Project) -> None:
    out = mutate_only(project, LENIENT_POLL, "host.send")
    assert "    it only stopped progress: line 21, in yes, no longer runs" in out
    assert "- a property that demands progress" in out


@pytest.mark.slow
@pytest.mark.parametrize("updates", ["None", "'vote'"])
def test_converges_is_asked_for_its_updates(project: Project, updates: str) -> None:
    source = f"{LENIENT_POLL}from happysim.invariants import converges\n"
    source += f"agree = converges(poll, of=Voter, value=lambda node: 0, updates={updates})\n"
    out = mutate_only(project, source, "host.send")
    assert ("- updates= in agree: " in out) == (updates == "None")


THREADS = """import threading
from happysim import World, program, quiescent

def work(box, lock):
    with lock:
        seen = box[0]
        box[0] = seen + 1

def main(workers):
    box, lock = [0], threading.Lock()
    threads = [threading.Thread(target=work, args=(box, lock)) for _ in range(workers)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert box[0] == workers

def counter(workers=1):
    return World.of(program("p", main, workers, preemptions=1))

ends = quiescent(counter)(lambda world: True)
"""


@pytest.mark.slow
def test_a_lock_in_a_thread_asks_for_a_second_thread(project: Project) -> None:
    out = mutate_only(project, THREADS, "with lock", "--budget", "5")
    assert "survived: work: lock is not taken" in out
    assert "give counter() a larger size, workers=2" in out


# -- errors are not kills --------------------------------------------------------------------------


@pytest.mark.slow
def test_a_mutant_that_renames_or_breaks_its_checks_is_invalid(lamp: Project) -> None:
    lamp.write("lamp.py", PROTOCOL + "SIZE = 1\n")
    checks = "from lamp import SIZE\nassert SIZE\nmore = {SIZE: always(room)(lambda world: True)}\n"
    lamp.write("properties/room.py", PROPERTIES + checks)
    out = lamp.run("mutate", "lamp.py").out
    assert "invalid: module: 1 -> 0\n    properties/room.py: cannot be imported" in out
    assert "invalid: module: 1 -> 2\n    it changes which properties there are" in out
    assert "1 killed, 1 survived, 1 not covered, 0 inconclusive, 2 invalid" in out


@pytest.mark.slow
@pytest.mark.parametrize("error", ["IndexError", "InternalError"])
def test_an_error_of_happysim_is_not_a_kill(lamp: Project, error: str) -> None:
    sabotage = f"""
import lamp
from happysim.errors import InternalError
from happysim.front.commands.mutate import trial
if "switched" not in lamp.Lamp.switch.__code__.co_consts:
    exec(compile("def search(*_): raise {error}", trial.__file__, "exec"), vars(trial) | globals(), vars(trial))
"""  # noqa: E501
    lamp.write("properties/room.py", PROPERTIES + sabotage)
    out = lamp.run("mutate", "lamp.py").out
    assert f"self.log = 'switched' -> nothing\n    happysim failed: {error}" in out
    assert "1 killed, 0 survived, 1 not covered, 1 inconclusive" in out


@pytest.mark.parametrize(
    ("file", "change", "wanted"),
    [
        ("nope.py", ("", ""), "nope.py: No such file"),
        slow_case("properties", ("", ""), "name one Python file"),
        slow_case("bad.py", ("", ""), "bad.py: is not valid Python"),
        ("other.py", ("", ""), "none of these properties imports other.py"),
        slow_case("properties/room.py", ("", ""), "nothing to mutate"),
        slow_case("lamp.py", ('"on"', '"red"'), "without mutation, shines: Broken"),
        ("lamp.py", ("import Lamp", "import Lump"), "cannot be imported"),
        slow_case("lamp.py", ('Lamp("a")', "1 / 0"), "ZeroDivisionError"),
    ],
)
def test_bad_input_is_named(lamp: Project, file: str, change: tuple[str, str], wanted: str) -> None:
    lamp.write("bad.py", "def")
    lamp.write("other.py", "x = 1")
    lamp.edit("properties/room.py", change)
    said = lamp.run("mutate", file)
    assert (said.code, wanted in said.err, "Traceback" in said.err) == (2, True, False), said


def test_interrupted_trials_leave_no_process() -> None:
    before = multiprocessing.active_children()
    ending = run_forked(iter([Job(n, time.sleep, (n,), 100) for n in (0, 1000)]), 2)
    assert next(ending).job.key == 0
    ending.close()
    assert set(multiprocessing.active_children()) <= set(before)


@pytest.mark.slow
def test_the_body_of_a_handler_that_waits_is_mutated(lamp: Project) -> None:
    waiting = "async def switch(self, host):\n        await host.sleep(1)"
    lamp.edit("lamp.py", ("def switch(self, host):", waiting))
    said = lamp.run("mutate", "lamp.py", "--show", "--workers", "1")
    assert "lamp.py:10: killed: Lamp.switch: self.state = 'on' -> nothing" in said.out
    assert "lamp.py:11: survived: Lamp.switch: self.log = 'switched' -> nothing" in said.out


COUNTER = """counts = {"shared": 0}

def increment(lock):
    lock.acquire()
    value = counts["shared"]
    counts["shared"] = value + 1
    lock.release()
"""
COUNTING = """import threading
from happysim import World, no_deadlock, program
import counter

class Lock:
    def __init__(self):
        self.real = threading.Lock()
        self.owner = None

    def acquire(self):
        self.real.acquire()
        self.owner = threading.current_thread()

    def release(self):
        if self.owner is threading.current_thread():
            self.owner = None
            self.real.release()

def main():
    lock = Lock()
    thread = threading.Thread(target=counter.increment, args=[lock])
    thread.start()
    counter.increment(lock)
    thread.join()
    assert counter.counts["shared"] == 2

def counting():
    return World.of(program("p", main))

counts_both = no_deadlock(counting)
"""


@pytest.mark.slow
@pytest.mark.usefixtures("finer_steps")
def test_a_mutant_without_its_lock_is_killed_by_a_preemption(project: Project) -> None:
    project.write("counter.py", COUNTER)
    project.write("properties/counting.py", COUNTING)
    said = project.run("mutate", "counter.py", "--show", "--workers", "1")
    assert "killed: increment: lock.acquire() -> nothing" in said.out
