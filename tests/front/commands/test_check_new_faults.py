"""For `--new-only`, a failure is new if it needs fewer or other faults than the saved one."""

import json

import pytest

from happysim import check, uniform
from happysim.cluster import job_pool
from happysim.runner import seeded_jobs
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import read, save
from tests.support.few_jobs import end_after_jobs
from tests.support.tables import slow_case

pytestmark = pytest.mark.usefixtures("short_replays")

# A crash loses `total`. The property fails in one way for all bugs.
MODEL = """
from happysim import *
from happysim.faults import Crash, Pause, randomly

@message
class Add:
    number: int

class Sender(Node):
    sent: int = durable(0)

    @action(when=lambda self: self.sent < 4)
    def send(self, host):
        self.sent += 1
        host.send("store", Add(self.sent))

    def on_start(self, host):
        host.set_timer("tick", seconds=1)

    @on.timer("tick")
    def tick(self, host):
        if self.sent < 4:
            self.send(host)
            host.set_timer("tick", seconds=1)

class Store(Node):
    seen: frozenset[int] = durable(frozenset())
    starts: int = durable(0)
    total: int = durable(0)

    def on_start(self, host):
        self.starts += 1
        if self.starts > CRASHES:
            self.total = 0

    @on(Add)
    def add(self, host, sender, add):
        if IS_NEW:
            self.seen |= {add.number}
            self.total += AMOUNT

@bounded(by=STRATEGY)
def one():
    faults = Faults(crashes=2, duplicates=1, drops=1, crashable=("store",))
    return World.of(Sender("sender"), Store("store"), faults=faults)

@always(one)
def counted(world):
    return world["store"].total == len(world["store"].seen)
"""
OLD_BUG = {
    "CRASHES": "1",
    "IS_NEW": "add.number not in self.seen",
    "AMOUNT": "1",
    "STRATEGY": "portfolio()",
}
DEEP_BUG = "1 + (len(self.seen) == 4)"
FAULTS = "randomly(Crash(), every=0.4, lasting=0.01), randomly(Pause(), every=1, lasting=0.1)"
SIMULATED = slow_case(f"simulated(runs=3, until=9, faults=[{FAULTS}])", id="simulated")


@pytest.fixture(autouse=True)
def _few_small_jobs(monkeypatch):
    end_after_jobs(monkeypatch, 4)
    monkeypatch.setattr(seeded_jobs, "_WORK_MIN", 5000)
    monkeypatch.setattr(seeded_jobs, "_RUNS", 20)
    monkeypatch.setattr(job_pool, "must_stay_here", lambda: True)


def write(project, **changes):
    text = MODEL
    for name, code in (OLD_BUG | changes).items():
        text = text.replace(name, code)
    project.write("model.py", text)


def accept(project, **changes):
    write(project, **changes)
    assert project.run("check", "model.py", "--save", "traces").code == 1


def night(project, seed=1, **changes):
    write(project, **changes)
    said = project.run("check", "model.py", "--for=1h", "--new-only", f"--seed={seed}", "--json")
    return said.code, json.loads(said.out)


def steps_of_new(project, document):
    """Return the first words of the steps in the trace of the only new finding."""
    (new,) = (finding for finding in document["findings"] if not finding["known"])
    return [step.split()[0] for step in read(project.root / new["trace"]).schedule]


@pytest.mark.parametrize(
    "strategy", ["portfolio()", slow_case("uniform(runs=50, steps=30)"), SIMULATED]
)
def test_needless_faults_in_a_sampled_run_do_not_make_a_bug_new(project, strategy):
    accept(project, STRATEGY=strategy)
    code, document = night(project, STRATEGY=strategy)
    assert (code, [finding["known"] for finding in document["findings"]]) == (0, [True])


def test_needless_faults_in_the_saved_run_do_not_make_a_bug_new(project):
    write(project, STRATEGY="uniform(runs=50, steps=30)")
    with project.imported("model.py") as module:
        verdicts = (check(module.counted, by=uniform(seed=seed)) for seed in range(50))
        verdict = next(v for v in verdicts if any(s.kind == "duplicate" for s in v.schedule))
        save(trace_of(verdict), project.root / "traces")
    assert night(project, STRATEGY="uniform(runs=50, steps=30)")[0] == 0


@pytest.mark.parametrize("strategy", ["portfolio()", SIMULATED])
def test_a_deep_bug_without_faults_is_found_behind_a_shallow_known_one(project, strategy):
    accept(project, STRATEGY=strategy)
    code, document = night(project, AMOUNT=DEEP_BUG, STRATEGY=strategy)
    assert code == 1
    assert "crash" not in steps_of_new(project, document)
    assert night(project, AMOUNT=DEEP_BUG, STRATEGY=strategy)[0] == 0


@pytest.mark.slow
def test_a_bug_that_needs_another_kind_of_fault_is_new(project):
    accept(project)
    code, document = night(project, IS_NEW="add.number > 2 or add.number not in self.seen")
    steps = steps_of_new(project, document)
    assert (code, "duplicate" in steps, "crash" in steps) == (1, True, False)


@pytest.mark.slow
def test_a_bug_that_needs_one_crash_is_not_the_one_that_needs_two(project):
    accept(project, CRASHES="2")
    code, document = night(project)
    assert (code, steps_of_new(project, document).count("crash")) == (1, 1)
    assert "counted fails with crashes=1, but its saved trace needs crashes=2" in document["notes"]


def test_a_bug_that_needs_a_fault_is_new_beside_one_that_needs_none(project):
    accept(project, CRASHES="9", AMOUNT=DEEP_BUG)
    code, document = night(project, AMOUNT=DEEP_BUG)
    assert (code, "crash" in steps_of_new(project, document)) == (1, True)


def test_the_summary_says_that_a_built_in_property_has_no_further_kinds(project):
    falls = "from happysim.invariants import monotonic\nrising = monotonic(one, 'total')\n"
    write(project)
    project.write("model.py", (project.root / "model.py").read_text() + falls)
    assert project.run("check", "model.py", "--save", "traces").code == 1
    said = project.run("check", "model.py", "--for=1h", "--new-only", "--seed=1")
    assert said.code == 0
    assert "rising cannot distinguish its bugs any further" in said.flat
    assert "counted cannot" not in said.flat


GOSSIP = """
from happysim import *
from happysim.invariants import converges

@message
class Mark:
    node: str

class Peer(Node):
    marks: set[str] = set()

    @action(when=lambda self: not self.marks)
    def mark(self, host):
        self.marks.add(self.name)
        host.broadcast(Mark(self.name))

    @on(Mark)
    def marked(self, host, sender, mark):
        self.marks.add(mark.node)

def peers():
    return World.of(Peer("x"), Peer("y"), faults=Faults(drops=1))

same = converges(peers, value="marks", updates="mark")
"""


def test_a_bug_that_needs_only_a_part_of_the_saved_run_is_new(project):
    words = "check", "model.py", "--for=1h", "--new-only", "--seed=1"
    project.write("model.py", GOSSIP)
    assert project.run("check", "model.py", "--save", "traces").code == 1
    assert project.run(*words).code == 0

    # The saved run loses the message, so it still fails as recorded.
    project.write("model.py", GOSSIP.replace("add(mark.node)", "add(self.name)"))
    said = project.run(*words)
    assert said.code == 1
    assert "same fails with no faults, but its saved trace needs drops=1" in said.flat
