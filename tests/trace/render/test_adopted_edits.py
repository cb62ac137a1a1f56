"""A diagram shows the real changes of adopted objects, whatever text a trace has for them."""

import json
import random
import time
from collections import defaultdict, deque
from pathlib import PurePosixPath

import pytest

from happysim import Node, World, action, adopt, always, on
from happysim.content.snapshots.displayed_text import DisplayedTexts
from happysim.content.snapshots.text import Texts
from happysim.sans_io import connect
from happysim.search.schedule import follow
from happysim.trace.file.record import record
from happysim.trace.render.dependencies import fields_read, last_inputs
from happysim.trace.render.diagram import diagram


class Model:
    """Has the attributes of a pydantic model."""

    def __init__(self, term, extra=None):
        self.term = term
        self.__pydantic_extra__ = extra
        self.__pydantic_fields_set__ = {"term"}
        self.__pydantic_private__ = None


class Disk(dict):
    pass


class Server:
    def __init__(self):
        self.disk = self.same_disk = Disk()
        self.path = PurePosixPath("a/folder/with/a/rather/long/name/wal")
        self.validate = lambda command: None
        self.log = []

    def write(self):
        self.disk[self.path] = 1
        self.log += [Model(1), Model(2, {"note": 3})]


class Holder(Node):
    impl: Server = adopt(Server())

    @action
    def write(self, host):
        self.impl.write()
        host.send("a", Model(7))

    @on.foreign
    def receive(self, host, sender, message):
        self.impl.validate = len


def test_only_real_changes_are_drawn_and_the_trace_keeps_its_text():
    world = World.of(Holder("a"))
    delivery = next(e for e in world.follow("act a write").choices() if e.source)
    run = follow(world, ["act a write", delivery])
    lines = [" ".join(each.split()[1:]) for each in diagram(run, width=300).splitlines()]
    text = "\n".join(lines)
    assert "Model(term=7)" in text
    assert "impl.log: + [Model(term=1), Model(term=2, __pydantic_extra__={'note': 3})]" in text
    assert "impl.disk: Disk() → Disk((PurePosixPath('a/folder" in text
    assert text.count("impl.validate") == text.count("impl.validate: <lambda> → len") == 1
    assert not any(each in text for each in ("fields_set", "same_disk", "impl.path"))
    saved = repr(record(run, prop="m:p", scenario="m:s").steps)
    assert all(each in saved for each in ("fields_set", "same_disk", "function(<lambda>, globals"))


VOTE = {"padding": "x" * 250, "type": "vote"}


@pytest.mark.parametrize("sent", [json.dumps(VOTE), json.dumps(VOTE).encode(), VOTE], ids=type)
def test_a_long_message_is_drawn_whole_and_saved_by_its_digest(sent):
    class Echo(Node):
        last: object = None

        @action
        def write(self, host):
            host.send("a", sent)

        @on.foreign
        def receive(self, host, sender, message):
            self.last = adopt(message)

    world = World.of(Echo("a"))
    delivery = next(e for e in world.follow("act a write").choices() if e.source)
    run = follow(world, ["act a write", delivery])
    text = diagram(run, width=1000)
    assert f" {sent!r}" in text
    assert f"last: None → Adopted({repr(sent)[:30]}" in text
    saved = repr(record(run, prop="m:p", scenario="m:s").steps)
    assert "... #" in saved
    assert "xxx" not in saved


class Tally:
    def __init__(self):
        self.big = self.small = self.still = 0

    def is_empty(self):
        return not self.small


class Tallier(Node):
    impl: Tally = adopt(Tally())

    @action
    def much(self, host):
        self.impl.big += 100

    @action
    def little(self, host):
        self.impl.small += 1


def is_still(node):
    return node.impl.still == 0


def talliers():
    return World.of(Tallier("a"), Tallier("b"))


@pytest.mark.parametrize(
    ("holds", "values"),
    [
        (lambda world: world["a"].impl.still == 0, ["a.impl.still = 0"]),
        (lambda world: is_still(world["a"]), ["a.impl.still = 0"]),
        (lambda world: world["a"].impl.is_empty(), ["a.impl.small = 1", "a.impl.big = 100"]),
        (lambda world: world["b"].impl.is_empty(), ["b.impl.big = 100"]),
    ],
)
def test_a_property_reads_the_attributes_that_it_names_or_else_the_changed_ones(holds, values):
    run = follow(talliers(), ["act b much", "act a much", "act a little"])
    assert list(fields_read(run, always(talliers)(holds))) == values
    assert list(last_inputs(run)) == ["impl.big = 100"]


@pytest.mark.parametrize("texts", [Texts, DisplayedTexts])
def test_the_texts_of_a_state_are_written_once_for_all_traces_and_diagrams(texts, monkeypatch):
    def save_and_draw():
        record(run, prop="m:p", scenario="m:s")
        diagram(run)

    run = follow(talliers(), ["act a much"] * 60)
    save_and_draw()
    monkeypatch.setattr(texts, "__init__", None)
    save_and_draw()
    assert "6000" in diagram(run)


class Follower:
    def __init__(self):
        self.deadline, self.vote = 5, None


class Candidate:
    def __init__(self):
        self.vote = "a"


class Peer:
    def __init__(self):
        long = "an element that is long, and stays as it is"
        self.role = Follower()
        self.generator = random.Random(1)
        self.queue = deque([long])
        self.seen = defaultdict(int, {long: 0})
        self.pair = long, 0

    def change(self):
        self.role = Candidate()
        self.generator.random()
        self.queue.append(1)
        self.seen["b"] += 1
        self.pair = self.pair[0], 1


class PeerHolder(Node):
    impl: Peer = adopt(Peer())

    @action
    def change(self, host):
        self.impl.change()


def test_a_row_has_neither_internals_nor_unchanged_parts():
    row = diagram(follow(World.of(PeerHolder("a")), ["act a change"]), width=400).splitlines()[2]
    assert row.rpartition("  ")[2].split(", ") == [
        "impl.role: Follower(...) → Candidate(...)",
        "impl.role.vote: None → 'a'",
        "impl.generator: Random(...) → another state",
        "impl.queue: + [1]",
        "impl.seen['b']: unset → 1",
        "impl.pair[1]: 0 → 1",
    ]


class Timed:
    def __init__(self, name, peers, send):
        self.send, self.at = send, 0

    def receive(self, message):
        self.at = time.monotonic()

    def expire(self):
        self.at = time.monotonic()
        self.send("a", 1)


def test_a_clock_is_shown_only_if_it_moves_by_more_than_its_readings():
    world = World.of(connect(Timed, receive="receive", timeouts=["expire"])("a"))
    fired = world.after("fire a expire")
    steps = ["fire a expire", next(each for each in fired.choices() if each.source)]
    rows = diagram(follow(world, steps), width=200).splitlines()
    assert "impl.(clock): 0 s → 2 s" in rows[2]
    assert "impl.at" in rows[3]
    assert "(clock)" not in rows[3]


class Alarm:
    def __init__(self, owner):
        self.owner = owner


class Core:
    def __init__(self, alarms):
        self.term, self.alarms = 0, alarms

    def campaign(self):
        self.term += 1


class Shell:
    """Its first attribute reaches `core`, in the way that `hold` says."""

    def __init__(self, hold):
        self.timers = []
        self.core = Core(self.timers if hold is Alarm else None)
        self.timers.append(hold(self.core))


class ShellHolder(Node):
    impl: object

    @action
    def campaign(self, host):
        self.impl.core.campaign()

    @action
    def clear(self, host):
        self.impl.timers.clear()


@pytest.mark.parametrize(
    ("hold", "timer"),
    [
        (lambda core: core.campaign, "self.core.campaign"),
        (lambda core: lambda: core, "<lambda>[(cell(self.core),)]"),
        (Alarm, "Alarm(owner=self.core)"),
        (lambda core: [core], "[Core(term=1, alarms=None)]"),
    ],
)
def test_a_change_is_drawn_once_by_its_shortest_path(hold, timer):
    run = follow(World.of(ShellHolder("a", adopt(Shell(hold)))), ["act a campaign", "act a clear"])
    rows = diagram(run, width=400).splitlines()
    assert rows[2].endswith("act campaign  impl.core.term: 0 → 1")
    assert rows[3].rpartition("  ")[2] in (
        f"impl.timers: [{timer}] → []",
        f"impl.timers: - [{timer}]",
    )
    assert list(last_inputs(run)) == ["impl.core.term = 1"]
