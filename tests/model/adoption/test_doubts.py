"""If a node differs from Python, its verdict has a doubt, which the printed line accepts."""

import os
import re
import time
from dataclasses import dataclass
from random import Random

import pytest

from happysim import (
    DeterminismError,
    Faults,
    Node,
    Timing,
    World,
    action,
    adopt,
    always,
    bfs,
    check,
    on,
    simulated,
    state_sets,
    uniform,
)
from happysim.sans_io import connect
from tests.support.tables import slow_case


@dataclass(frozen=True)
class Holder:
    name: str


NOBODY = Holder("")
STORES = {"a": {}}


class ComparesByIdentity(Node):
    holder: Holder = NOBODY
    is_free: bool = False

    @action
    def look(self, host):
        self.is_free = self.holder is NOBODY


class SharesARecord(Node):
    first: Holder | None = None
    second: Holder | None = None
    is_same: bool = False

    @action
    def compare(self, host):
        self.is_same = self.first is self.second
        self.first = self.second = Holder("a")


class Entry:
    def __init__(self, acks=[]):  # noqa: B006 - the bug
        self.acks = acks


class Library:
    def __init__(self, name="a"):
        self.entries = []
        self.result = None

    def share_a_default(self):
        if not self.entries:
            self.entries.append(Entry())
        elif not self.entries[0].acks:
            self.entries[0].acks.append("b")

    def read_clock(self):
        self.result = time.monotonic() > 10**9

    def sleep(self):
        if self.result is None:
            self.result = time.sleep(1) or True

    def read_pid(self):
        self.result = os.getpid()


class OnAGlobalDisk:
    def __init__(self, name):
        self.store = STORES[name]

    def vote(self):
        self.store["vote"] = "b"


def calling(method):
    class Caller(Node):
        library: Library = adopt(Library)

        @action
        def call(self, host):
            getattr(self.library, method)()

    return Caller


class Polled(connect(Library)):
    @action
    def poll(self, host):
        self.call("read_clock")


RESTART = {"faults": Faults(crashes=1, restarts=1)}
# By the word that accepts it: a class of nodes that has the doubt, and the options of its world.
DOUBTS = {
    "identity:NOBODY": (ComparesByIdentity, {}),
    "identity:Holder": (SharesARecord, {}),
    "state:acks": (connect(Library, timeouts=["share_a_default"]), {}),
    "state:STORES": (connect(OnAGlobalDisk, timeouts=["vote"]), RESTART),
    "time": (calling("read_clock"), {}),
    "sleep": (calling("sleep"), {}),
    "one-pid": (calling("read_pid"), {}),
}


def verdict_on(kind, by=None, **options):
    return check(always(lambda: World.of(kind("a"), **options))(lambda world: True), by=by)


def printed_words(verdict):
    return re.findall(r'allows=\["(.*?)"\]', " ".join(doubt.answer for doubt in verdict.doubts))


@pytest.mark.parametrize(
    "by", [bfs(), slow_case(None), slow_case(state_sets()), slow_case(uniform(1, runs=2))], ids=str
)
@pytest.mark.parametrize("word", DOUBTS)
def test_the_printed_word_accepts_the_doubt(word, by):
    kind, options = DOUBTS[word]
    verdict = verdict_on(kind, by, **options)
    assert verdict.unknown
    assert printed_words(verdict) == [word]
    accepted = verdict_on(kind, by, allows=[word], **options)
    assert accepted.holds or (accepted.unknown and not accepted.doubts)


@pytest.mark.parametrize("word", ["identity:NOBODY", "state:acks", "time", "sleep", "one-pid"])
def test_a_simulation_has_the_doubt_too(word):
    assert printed_words(verdict_on(DOUBTS[word][0], simulated(runs=1, until=10))) == [word]


def test_a_changed_copy_of_a_global_is_no_doubt_without_a_restart():
    assert verdict_on(DOUBTS["state:STORES"][0]).holds


def test_a_connected_object_needs_a_tick_or_a_timing_for_its_clock():
    assert printed_words(verdict_on(Polled)) == ["time"]
    ticked = connect(Library, tick="read_clock")
    prop = always(lambda: World.of(ticked("a")))(lambda world: True)
    assert not any(note.is_doubt for note in check(prop, max_depth=3).notes)
    assert not verdict_on(Polled, simulated(runs=1, until=10), timing=Timing()).doubts


def test_a_clock_that_a_timer_advances_is_no_doubt():
    class Advancing(calling("read_clock")):
        def on_start(self, host):
            host.set_timer("later")

        @on.timer("later")
        def later(self, host):
            adopt.advance(self.library, 10)

    assert verdict_on(Advancing).holds


def test_an_error_names_the_shared_generator_inside_a_long_value():
    class Timer:
        def __init__(self, prng=Random(1)):  # noqa: B008 - the bug
            self.prng = prng

    class Server:
        def __init__(self, name):
            self.due = {"election": (Timer(), "start")}
            self.due["election"][0].prng.randint(10, 20)

    with pytest.raises(DeterminismError, match=re.escape("`prng=Random(...)` in field `impl.due`")):
        verdict_on(connect(Server))
