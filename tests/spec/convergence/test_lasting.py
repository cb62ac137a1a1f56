"""An agreement must last under each step that `updates=` leaves, and must cover the whole value."""

import re
from dataclasses import dataclass, field
from decimal import Decimal
from pathlib import Path
from typing import NamedTuple

import pytest

from happysim import (
    Node,
    Timing,
    World,
    action,
    bfs,
    check,
    guided,
    message,
    on,
    program,
    simulated,
    suites,
    uniform,
)
from happysim.content.uncompared import first_uncompared
from happysim.invariants import converges
from happysim.proofs import state_sets
from happysim.spec.property import PropertyError
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay

SEARCHES = {
    "bfs": {"by": bfs(), "max_worlds": 60},
    "uniform": {"by": uniform(runs=5), "max_depth": 20},
    "guided": {"by": guided(runs=20), "max_depth": 20},
    "simulated": {"by": simulated(runs=3, until=10)},
}


def pair(kind, allows=(), timing=None):
    return World.of(kind("a"), kind("b"), allows=allows, timing=timing)


def verdict_of(kind, updates, search="bfs", **arguments):
    prop = converges(pair, value="value", updates=updates, kind=kind, **arguments)
    return check(prop, workers=1, **SEARCHES.get(search, {"by": search}))


def advised_word(verdict, kind):
    [doubt] = verdict.doubts
    [word] = re.findall(f'allows=\\["({kind}:.*?)"', f"{doubt} {doubt.answer}")
    return word


@message
class Share:
    value: object


class Banning(Node):
    """Only a knows of the ban, so its sweep and the gossip of b undo each other forever."""

    value: bool = True
    is_banned: bool = False

    def on_start(self, host):
        host.set_timer("gossip", seconds=1)
        host.set_timer("sweep", seconds=2)

    @action(when=lambda self: self.name == "a" and not self.is_banned)
    def ban(self, host):
        self.is_banned = True

    @on.timer("sweep")
    def sweep(self, host):
        self.value &= not self.is_banned
        host.set_timer("sweep", seconds=2)

    @on.timer("gossip")
    def gossip(self, host):
        host.broadcast(Share(self.value))
        host.set_timer("gossip", seconds=1)

    @on(Share)
    def merge(self, host, sender, share):
        self.value |= share.value


@pytest.mark.parametrize("search", SEARCHES)
@pytest.mark.parametrize("updates", ["ban", None])
def test_a_timer_that_undoes_each_agreement_is_a_doubt(updates, search):
    [doubt] = verdict_of(Banning, updates, search).doubts
    assert "do not stay so with the timer `sweep`" in doubt


def test_also_under_a_timing():
    verdict = verdict_of(Banning, "ban", timing=Timing())
    assert any("the timer `sweep`" in doubt for doubt in verdict.doubts)


def test_sets_of_states_do_not_prove_it():
    assert not verdict_of(Banning, "ban", state_sets()).holds
    assert verdict_of(Banning, ["ban", "sweep"], state_sets()).holds


def test_it_is_a_bug_once_that_timer_is_declared_part_of_the_service():
    word = advised_word(verdict_of(Banning, "ban"), "repairs")
    verdict = verdict_of(Banning, "ban", allows=(word,))
    assert verdict.reason.startswith("the values keep changing, and never stay equal")


def banning(allows=("repairs:sweep",)):
    return pair(Banning, allows)


bans_agree = converges(banning, value="value", updates="ban")


def test_its_trace_replays_and_is_no_pass_without_that_line(monkeypatch):
    trace = trace_of(check(bans_agree, by=bfs()))
    assert replay(trace, Path(__file__).parents[3]).broken
    monkeypatch.setattr(banning, "__defaults__", ((),))
    monkeypatch.setitem(globals(), "bans_agree", converges(banning, value="value", updates="ban"))
    assert replay(trace, Path(__file__).parents[3]).is_doubtful


class SeldomBanning(Banning):
    sweeps: int = 0

    def sweep(self, host):
        self.sweeps += 1
        self.value &= not (self.is_banned and self.sweeps % 12 == 0)
        host.set_timer("sweep", seconds=2)


def test_so_is_one_that_does_that_only_once_in_many_rounds():
    assert any("do not stay so" in doubt for doubt in verdict_of(SeldomBanning, "ban").doubts)


class Expiring(Node):
    value: bool = False
    has_written: bool = False

    @action(when=lambda self: self.name == "a" and not self.has_written)
    def put(self, host):
        self.has_written = True
        host.broadcast(Share(True))
        self.store(host, self.name, Share(True))

    @on(Share)
    def store(self, host, sender, share):
        self.value = share.value
        host.set_timer("expire", seconds=3)

    @on.timer("expire")
    def expire(self, host):
        self.value = False


@pytest.mark.parametrize("updates", ["put", None])
def test_entries_that_expire_pass_by_the_line_that_the_doubt_shows(updates):
    word = advised_word(verdict_of(Expiring, updates), "repairs")
    assert verdict_of(Expiring, updates, allows=(word,)).holds


class Refreshed(Expiring):
    """Each heartbeat of a resets the timeout of b, so that never fires in virtual time."""

    @action(when=lambda self: self.name == "a" and not self.value)
    def put(self, host):
        self.value = True
        self.beat(host)

    @on.timer("beat")
    def beat(self, host):
        host.broadcast(Share(True))
        host.set_timer("beat", seconds=1)


@pytest.mark.parametrize("search", ["bfs", "simulated"])
def test_a_timeout_that_heartbeats_reset_undoes_nothing(search):
    verdict = verdict_of(Refreshed, "put", search)
    assert not verdict.broken
    assert verdict.holds or not verdict.doubts


# -- an == that ignores a part ---------------------------------------------------------------------


@dataclass(frozen=True, order=True)
class Entry:
    stamp: int = 0
    text: str = field(default="", compare=False)


class Tied(Node):
    value: Entry = Entry()

    @action(when=lambda self: not self.value.stamp)
    def write(self, host):
        self.value = Entry(1, self.text())
        host.broadcast(Share(self.value))

    def text(self):
        return self.name

    @on(Share)
    def merge(self, host, sender, share):
        self.value = max(self.value, share.value)


class Agreeing(Tied):
    def text(self):
        return "same"


@pytest.mark.parametrize("search", ["bfs", "uniform", "guided"])
def test_a_difference_that_equality_ignores_is_a_doubt(search):
    assert advised_word(verdict_of(Tied, "write", search), "uncompared") == "uncompared:Entry.text"


class Gossiping(Tied):
    def on_start(self, host):
        host.set_timer("gossip")

    @on.timer("gossip")
    def gossip(self, host):
        host.broadcast(Share(self.value))
        host.set_timer("gossip")


@pytest.mark.parametrize(("kind", "search"), [(Tied, "bfs"), (Gossiping, state_sets())])
def test_there_is_a_proof_only_if_that_is_accepted(kind, search):
    assert not verdict_of(kind, "write", search).holds
    assert verdict_of(kind, "write", search, allows=("uncompared:Entry.text",)).holds


def test_a_part_that_always_agrees_is_no_doubt():
    assert verdict_of(Agreeing, "write").holds


class App:
    def __init__(self, text):
        self.entry = Entry(1, text)

    async def run(self):
        pass


def test_for_programs_it_is_an_error():
    def programs():
        return World.of(program("a", App("a")), program("b", App("b")))

    with pytest.raises(PropertyError, match=r"uncompared:Entry\.text"):
        check(converges(programs, value="app.entry"), by=bfs())


class TiedRegister:
    def __init__(self, name):
        self.name = name
        self.value = Entry()

    def write(self):
        self.value = Entry(self.value.stamp + 1, self.name)

    def merge(self, other):
        self.value = max(self.value, other.value)


@pytest.mark.parametrize("options", [{"by": bfs()}, {}])
def test_for_the_suite_of_a_crdt_it_is_a_doubt(options):
    suite = suites.state_crdt(TiedRegister, updates=TiedRegister.write, replicas=2, operations=2)
    [doubt] = check(suite.converges, workers=1, **options).doubts
    assert "`Entry.text`" in doubt


class Versioned:
    def __init__(self, version, data):
        self.version = version
        self.data = data

    def __eq__(self, other):
        return self.version == other.version

    __hash__ = None


class Row(NamedTuple):
    key: str
    entry: Entry


@pytest.mark.parametrize(
    ("one", "other", "part"),
    [
        ({"k": [Entry(1, "a")]}, {"k": [Entry(1, "b")]}, "Entry.text"),
        ({Entry(1, "a")}, {Entry(1, "b")}, "Entry.text"),
        ({Entry(1, "a"): 0}, {Entry(1, "b"): 0}, "Entry.text"),
        (Row("k", Entry(1, "a")), Row("k", Entry(1, "b")), "Entry.text"),
        (Versioned(1, "a"), Versioned(1, "b"), "Versioned.data"),
        (Versioned(1, {"a": 1, "b": 2}), Versioned(1, {"b": 2, "a": 1}), ""),
        ([1, Decimal("1.0")], [1.0, Decimal("1.00")], ""),
    ],
)
def test_the_ignored_part_is_found_at_any_depth(one, other, part):
    assert one == other
    assert first_uncompared(one, other, allows=()) == part
