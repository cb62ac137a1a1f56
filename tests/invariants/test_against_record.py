"""The standard invariants against a plain record of the whole run, on random protocols.

A handler is a list of operations. The record has the node's fields after each step, read from a
world without history variables. For a handler that was cut short, it interprets the list itself.
"""

import re
from itertools import pairwise
from random import Random
from typing import NamedTuple

import pytest

from happysim import (
    Faults,
    Node,
    Simulation,
    World,
    action,
    bfs,
    dfs,
    duplicating,
    durable,
    explore,
    ghost,
    guided,
    message,
    on,
    ordered,
    pct,
    replay,
    replay_in_time,
    shrink,
    uniform,
    unlimited,
    unordered,
)
from happysim.faults import Crash, FillDisk, LoseUnsynced, randomly
from happysim.invariants import agreement, logs_agree, monotonic, single_leader_per_term
from properties.support.sizes import sized


class Fields(NamedTuple):
    decided: int | None = None
    term: int = 0
    log: tuple[int, ...] = ()
    leads: bool = False
    turns: int = 0
    ticks: int = 0


WRITES = {
    "decide": lambda f: f._replace(decided=f.decided or f.turns),
    "forget": lambda f: f._replace(decided=None),
    "raise": lambda f: f._replace(term=f.term + 1),
    "lower": lambda f: f._replace(term=f.term - 1),
    "append": lambda f: f._replace(log=(*f.log, f.turns)),
    "drop": lambda f: f._replace(log=f.log[:-1]),
    "lead": lambda f: f._replace(leads=True),
    "yield": lambda f: f._replace(leads=False),
    "turn": lambda f: f._replace(turns=f.turns + 1),
    "tick": lambda f: f._replace(ticks=f.ticks + 1),
}
RECEIVERS = ("left", "right", "n")


@message
class Ping:
    pass


def fields_of(node):
    return Fields(*(getattr(node, name) for name in Fields._fields))


class Subject(Node):
    # The operations of each handler, by the kind of its step.
    code: dict[str, tuple[str, ...]]
    turns_max: int = 0
    decided: int | None = durable(None)
    term: int = durable(0)
    log: tuple[int, ...] = durable(())
    leads: bool = False
    turns: int = ghost(0)
    ticks: int = ghost(0)

    def perform(self, host, kind):
        for operation in self.code.get(kind, ()):
            if operation == "sync":
                host.sync()
            elif operation in RECEIVERS:
                host.send(operation, Ping())
            else:
                for name, value in WRITES[operation](fields_of(self))._asdict().items():
                    setattr(self, name, value)

    def on_start(self, host):
        if self.turns:
            self.perform(host, "restart")

    @action(when=lambda self: self.turns < self.turns_max)
    def work(self, host):
        self.perform(host, "act")

    @on(Ping)
    def take(self, host, sender, ping):
        self.perform(host, "deliver")


class Ear(Node):
    @on(Ping)
    def hear(self, host, sender, ping):
        pass


def random_code(random):
    def operations(most):
        pool = ["decide", "raise", "append", "lead", "left", "right", "sync"] * 4 + [*WRITES]
        return [random.choice(pool) for _ in range(random.randint(0, most))]

    act = ("turn", *operations(6), *["n"] * (random.random() < 0.3), "sync", *operations(2))
    return {"act": act, "deliver": tuple(operations(4)), "restart": tuple(operations(3))}


def cluster(seed, is_long):
    """Return the random protocol `seed`, beside a rival that leads term 1 from the start."""
    random = Random(seed)
    code, network = random_code(random), random.choice([unordered, ordered])
    # Each delivery may write, so duplicates would make the state space infinite.
    network = duplicating if "n" not in code["act"] and seed % 3 == 0 else network
    most = unlimited if is_long else 1
    faults = Faults(
        crashes=most,
        crashable=("n",),
        unsynced_loss=True,
        partial_sends=most if seed % 2 else 0,
        fills=most if seed % 4 == 2 else 0,
    )
    nodes = Subject("n", code, 6 if is_long else 2), Subject("rival", {}, term=1, leads=True)
    return World.of(*nodes, Ear("left"), Ear("right"), network=network(), faults=faults)


def invariants(seed, is_long):
    given = {"seed": seed, "is_long": is_long}
    return {
        "decisions": agreement(cluster, decided="decided", **given),
        "entries": logs_agree(cluster, committed="log", **given),
        "led": single_leader_per_term(cluster, term="term", leads="leads", **given),
        "terms": monotonic(cluster, "term", **given),
    }


class Record(NamedTuple):
    decisions: frozenset = frozenset()
    entries: frozenset = frozenset()
    led: frozenset = frozenset()
    terms: tuple[int, ...] = (0,)

    def adding(self, now, last=None):
        """Add the fields `now`, except what their handler had taken back when it stopped."""
        last = now if last is None else last
        parts = [
            known | new if new <= known | kept else known
            for known, new, kept in zip(self, facts(now), facts(last), strict=False)
        ]
        is_kept = now.term == last.term or self.terms[-1] <= now.term <= last.term
        is_new = is_kept and now.term != self.terms[-1]
        return Record(*parts, self.terms + (now.term,) * is_new)

    @property
    def violated(self):
        found = {
            "decisions": len(self.decisions) > 1,
            "entries": len(self.entries) > len(dict(self.entries)),
            "led": 1 in self.led,
            "terms": any(later < earlier for earlier, later in pairwise(self.terms)),
        }
        return {name for name, is_violated in found.items() if is_violated}


def facts(fields):
    led = {fields.term} if fields.leads else set()
    return {fields.decided} - {None}, set(enumerate(fields.log)), led


def recorded(record, before, choice, after, counts_sends=True):
    """Return `record` after the step `choice`, and check the ghost fields that the step leaves."""
    node = after["n"]
    operations = node.code.get(choice.kind.value) if choice.node == "n" else None
    if operations is not None and not node.is_up:
        # A handler that does not crash and is not up has found its disk full, at its first sync.
        point = choice.crashing or "at sync 1"
        syncs_left = int(point.split()[2]) if point.startswith("at sync") else -1
        unsent = re.findall(r"\d+", point.partition(" send ")[2])
        is_cut = before.tables.network.kind == "ordered" and choice.crashing
        now, sends = fields_of(before["n"]), []
        for operation in operations:
            syncs_left -= operation == "sync"
            if syncs_left == 0:
                break
            if operation in RECEIVERS:
                sends.append(None if is_cut and operation == "n" else now)
            now = WRITES[operation](now) if operation in WRITES else now
        assert (node.turns, node.ticks) == (now.turns, now.ticks), choice
        for number, then in enumerate(sends, 1):
            if counts_sends and then is not None and str(number) not in unsent:
                record = record.adding(then, now)
    return record.adding(fields_of(node)) if node.is_up else record


def follow(world, schedule, counts_sends=True):
    """Return the last world of `schedule`, and the step that first violates each invariant."""
    record, first = Record(), {}
    for at, choice in enumerate(schedule, 1):
        if not choice.kind.is_timed and choice.node not in ("left", "right"):
            before, world = world, world.after(choice)
            record = recorded(record, before, choice, world, counts_sends)
            first = dict.fromkeys(record.violated, at) | first
    return world, first


def shortest_violations(start):
    """Try every run, and return the length of the shortest violation of each invariant."""
    seen, level, found, depth = set(), [(start, Record())], {}, 0
    while level:
        depth += 1
        steps = [(w, r, c, w.after(c)) for w, r in level for c in w.choices() if c.node == "n"]
        states = dict.fromkeys((after, recorded(r, w, c, after)) for w, r, c, after in steps)
        level = [each for each in states if each not in seen]
        seen.update(level)
        found = {name: depth for _, record in level for name in record.violated} | found
    return found


@pytest.mark.parametrize("kernel", ["native", "reference"])
def test_an_exhaustive_search_finds_what_the_record_shows(kernel, monkeypatch):
    if kernel == "reference":
        monkeypatch.setenv("HAPPYSIM_KERNEL", kernel)
    for seed in range(kernel == "reference", sized(10, 60), 3):
        props = invariants(seed, False)
        report = explore(props["led"].scenario, *props.values(), by=bfs())
        found = {name: len(report[p].schedule) for name, p in props.items() if report[p].broken}
        assert found == shortest_violations(cluster(seed, False)), seed


@pytest.mark.slow
@pytest.mark.parametrize(
    "by", [dfs(), uniform(1, 30), pct(1, 30), guided(1, runs=30, workers=1)], ids=repr
)
def test_each_counterexample_is_one_in_the_record_too(by):
    checked = 0
    for seed in range(10):
        props, start = invariants(seed, False), cluster(seed, False)
        report = explore(props["led"].scenario, *props.values(), by=by)
        for name, prop in props.items():
            if report[prop].broken:
                checked += 1
                assert name in follow(start, report[prop].schedule)[1], seed
                assert name in follow(start, shrink(report[prop]).schedule)[1], seed
    assert checked


@pytest.mark.slow
def test_a_replay_breaks_at_the_step_that_the_record_names():
    decided_by_sends = 0
    for seed in range(sized(5, 70)):
        random, start, schedule = Random(seed), cluster(seed, True), []
        world = start
        for _ in range(8):
            choices = [each for each in world.choices() if each.node == "n"]
            schedule.append(random.choice(choices))
            world = world.after(schedule[-1])
        first = follow(start, schedule)[1]
        decided_by_sends += first != follow(start, schedule, counts_sends=False)[1]
        props = invariants(seed, True)
        report = explore(props["led"].scenario, *props.values(), by=replay(schedule))
        found = {name: len(report[p].schedule) for name, p in props.items() if report[p].broken}
        assert found == first, seed
    assert decided_by_sends >= sized(0, 1)


def test_a_simulation_and_its_timed_replay_break_at_the_step_that_the_record_names():
    crashes_inside = 0
    for seed in range(2, sized(3, 25)):
        faults = [randomly(Crash("n"), every=0.5, lasting=0.1)]
        faults += [randomly(LoseUnsynced("n"), every=0.1, lasting=5)] * (seed % 5 > 0)
        faults += [randomly(FillDisk("n"), every=1, lasting=0.5)] * (seed % 4 == 2)
        start = cluster(seed, True)
        whole = Simulation(start, seed=seed, faults=faults, trace=True).run(5)
        last, first = follow(start, whole.schedule)
        assert fields_of(whole.world["n"]) == fields_of(last["n"]), seed
        crashes_inside += sum(bool(each.crashing) for each in whole.schedule)
        for name, prop in invariants(seed, True).items():
            run = Simulation(start, seed=seed, faults=faults, trace=True, properties=[prop]).run(5)
            assert (run.broken and len(run.schedule)) == first.get(name), (seed, name)
            again = replay_in_time(start, run.schedule, prop)
            assert again.broken == run.broken, (seed, name)
    assert crashes_inside >= sized(0, 1)
