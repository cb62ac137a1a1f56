"""A connected object's disk has the crashes that a plain node's has."""

import pytest

from happysim import Faults, World, always, bfs, check, explore, simulated
from happysim.sans_io import connect
from happysim.sim.faults.disk import LoseUnsynced
from happysim.sim.faults.node import Crash
from happysim.sim.nemesis import at, randomly
from happysim.spec import gate
from happysim.trace.file.format import dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay


class Disk:
    def __init__(self):
        self.magic = False
        self.root = False

    def flush(self): ...


class Store:
    """Formats its disk in two writes. It is correct if the mark `magic` is the last."""

    def __init__(self, saved, order, sync=None, formats_at_once=False):
        self.disk = saved or Disk()
        self.order = order
        self.sync = sync
        if formats_at_once:
            self.format()

    def format(self):
        if not self.disk.magic:
            for name in self.order:
                setattr(self.disk, name, True)
                (self.sync or self.disk.flush)()

    def idle(self): ...


def store(place, flush, order):
    at_once = place == "constructor"
    options = {"durable": "disk", "timeouts": "idle", "start": None if at_once else "format"}
    if flush == "callback":
        kind = connect(lambda name, saved, sync: Store(saved, order, sync, at_once), **options)
    else:
        kind = connect(
            lambda name, saved: Store(saved, order, None, at_once), sync="disk.flush", **options
        )
    return World.of(kind("a"), faults=Faults(crashes=1))


def is_formatted(world):
    return not world["a"].is_up or world["a"].impl.disk.root


@pytest.mark.parametrize("flush", ["callback", "method"])
@pytest.mark.parametrize("place", ["start", "constructor"])
def test_a_crash_falls_between_two_flushes_of_the_first_start(place, flush):
    wrong = always(store, place=place, flush=flush, order=("magic", "root"))(is_formatted)
    assert check(wrong, by=bfs()).start == "start a crashing at sync 1"
    right = always(store, place=place, flush=flush, order=("root", "magic"))(is_formatted)
    assert gate.passes(explore(right.scenario, right, by=bfs()), right)


class Counter:
    def __init__(self, name, sync):
        self.count = 0
        self.sync = sync
        sync()

    def add(self):
        self.count = 1
        self.sync()


def test_a_flush_before_the_attributes_are_restored_does_not_overwrite_them():
    def counter():
        kind = connect(Counter, durable=["count"], timeouts="add")
        return World.of(kind("a"), faults=Faults(crashes=2))

    restarts = counter().follow("fire a add", "crash a").choices()
    assert [str(choice) for choice in restarts] == ["restart a"]


class Log:
    def __init__(self, sync, has_barrier):
        self.entries = []
        self.commit = 0
        self.sync = sync
        self.has_barrier = has_barrier

    def append(self):
        self.entries = ["x"]

    def mark(self):
        if self.has_barrier:
            self.sync()
        self.commit = len(self.entries)
        self.sync()


def log(has_barrier=False, loss=True):
    kind = connect(
        lambda name, sync: Log(sync, has_barrier),
        durable=["entries", "commit"],
        timeouts=["append", "mark"],
    )
    return World.of(kind("a"), faults=Faults(crashes=1, unsynced_loss=loss))


@always(log)
def has_its_commits(world):
    node = world["a"]
    return not node.is_up or node.impl.commit <= len(node.impl.entries)


def test_a_crash_loses_one_attribute_and_keeps_a_later_write_of_another(pytestconfig):
    verdict = check(has_its_commits, by=bfs())
    step = "fire a mark crashing at sync 1 losing writes to saved.entries"
    assert step in map(str, verdict.schedule)
    assert replay(loads(dumps(trace_of(verdict))), pytestconfig.rootpath).as_recorded


def test_a_simulated_crash_does_the_same():
    faults = [at(0, LoseUnsynced("a")), randomly(Crash("a"), every=1, lasting=0.05, at_work=True)]
    assert check(has_its_commits, by=simulated(runs=200, until=4, faults=faults, workers=1)).broken


@pytest.mark.parametrize("options", [{"has_barrier": True}, {"loss": "in order"}])
def test_a_barrier_or_a_single_log_keeps_the_order(options):
    prop = has_its_commits.over(log, **options)
    assert gate.passes(explore(prop.scenario, prop, by=bfs()), prop)


class FormatsFirst:
    """It formats its disk before it assigns it."""

    def __init__(self, saved):
        disk = saved or Disk()
        if not disk.magic:
            disk.magic = True
            disk.flush()
            disk.root = True
            disk.flush()
        self.disk = disk

    def idle(self): ...


def formatted_by_a_factory(saved, sync):
    store = Store(saved, ("magic", "root"), sync)
    store.format()
    return store


class Committing(Disk):
    def commit(self): ...

    flush = commit


class Recovers:
    """It loads a copy of its state, and counts each start in `writes` synced steps."""

    def __init__(self, saved, sync, writes):
        self.starts = saved or 0
        for _ in range(writes if saved else 1):
            self.starts += 1
            sync()

    def dump(self):
        return self.starts

    def idle(self): ...


UNSEEN = {
    "before the assignment": (FormatsFirst, {"durable": "disk", "sync": "disk.flush"}),
    "in a factory": (formatted_by_a_factory, {"durable": "disk"}),
    "under another name": (
        lambda saved: Store(saved or Committing(), ("magic", "root"), None, True),
        {"durable": "disk", "sync": "disk.flush"},
    ),
    "at a restart": (lambda saved, sync: Recovers(saved, sync, 2), {"durable": "dump"}),
}


def report_on(construct, options, **faults):
    def scenario():
        kind = connect(construct, timeouts="idle", **options)
        return World.of(kind("a"), faults=Faults(**faults))

    prop = always(scenario)(lambda world: world["a"].is_up or world["a"].impl is None)
    report = explore(scenario, prop, by=bfs())
    return report, prop


@pytest.mark.parametrize("case", UNSEEN)
def test_a_flush_without_a_crash_point_makes_a_sample(case):
    report, prop = report_on(*UNSEEN[case], crashes=2)
    assert report[prop].is_sampled
    assert not report[prop].doubts
    assert "start=" in report[prop].reason


@pytest.mark.parametrize(
    ("construct", "options", "faults"),
    [
        (*UNSEEN["before the assignment"], {}),
        (*UNSEEN["before the assignment"], {"crashes": 1, "start_crashes": False}),
        (*UNSEEN["at a restart"], {"crashes": 1}),
        (lambda saved, sync: Recovers(saved, sync, 1), {"durable": "dump"}, {"crashes": 2}),
        (lambda name, sync: Recovers(None, sync, 1), {"durable": ["starts"]}, {"crashes": 2}),
        (
            lambda saved: Store(saved, ("root", "magic"), None, True),
            {"durable": "disk", "sync": "disk.flush"},
            {"crashes": 2},
        ),
    ],
)
def test_the_proof_stays_if_no_crash_is_missing(construct, options, faults):
    report, prop = report_on(construct, options, **faults)
    assert report[prop].holds
