"""A random id leaves a proof only if an unmodified object uses it as nothing but an identity."""

import heapq
import json
import logging
import operator
import pickle
import re
import secrets
import sys
import uuid
import zlib
from collections import Counter, deque
from dataclasses import dataclass
from typing import Any

import pytest

from happysim import Node, World, action, adopt, always, bfs, check, explore, remote
from happysim.kernel.switch import kernel
from happysim.sans_io import Timeout, connect
from happysim.spec import gate
from happysim.trace.file.format import dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay

pytestmark = pytest.mark.usefixtures("finer_steps")

IDS = {
    "uuid": lambda: uuid.uuid4(),  # noqa: PLW0108 - a check replaces the function
    "text": lambda: str(uuid.uuid4()),
    "hex": lambda: uuid.uuid4().hex,
    "short": lambda: f"req-{uuid.uuid4().hex[:8]}",
    "bytes": lambda: uuid.uuid4().bytes,
    "token": lambda: secrets.token_urlsafe(12),
}
WINS = {
    "never": lambda own, other: other == own,
    "in a set": lambda own, other: len({own, other}) == 1,
    "greater": lambda own, other: other > own,
    "sorted": lambda own, other: sorted([own, other]).pop() == other,
    "first digit": lambda own, other: other[0] < "8",
    "number": lambda own, other: other.int % 1000 == 0,
    "checksum": lambda own, other: zlib.crc32(other.encode()) % 1000,
}

# Few ids take these branches, so neither an id nor its mirror image does.
RARE = {
    "prefix": ("text", lambda own, other: other.startswith("000")),
    "prefix after a label": ("short", lambda own, other: other.startswith("req-000")),
    "suffix": ("token", lambda own, other: other.endswith(("000", "111"))),
    "slice": ("hex", lambda own, other: other[:3] == "000"),
    "computed slice": ("hex", lambda own, other: other[len(own) - 3 :] == "000"),
    "items": ("bytes", lambda own, other: other[0] == other[1] == 0),
    "substring": ("text", lambda own, other: "00000" in other),
    "separator": ("bytes", lambda own, other: len(other.split(b"\r\n")) > 1),
    "bound": ("hex", lambda own, other: other < "000" or other > "fff"),
    "bound in a tuple": ("hex", lambda own, other: (1, other) < (1, "000")),
    "bound in a record": ("hex", lambda own, other: Request(other) < Request("000")),
    "least": ("hex", lambda own, other: min([other, "000"]) == other),
    "first": ("short", lambda own, other: sorted({other, "req-000"}).pop() != other),
    "counted": ("hex", lambda own, other: Counter(other)["0"] > 12),
    "spread": ("hex", lambda own, other: " ".join(other).split()[:3] == ["0"] * 3),
    "last digits": ("hex", lambda own, other: list(deque(other, 3)) == ["0"] * 3),
    "parsed": ("hex", lambda own, other: int(other, 16) % 1000 == 0),
    "loop": ("hex", lambda own, other: all(digit == "0" for digit in other)),
    "digits": ("hex", lambda own, other: other.isdigit()),
    "pattern": ("text", lambda own, other: bool(re.match("000", other))),
    "rare checksum": ("hex", lambda own, other: zlib.crc32(other.encode()) % 1000 == 0),
    "field": ("uuid", lambda own, other: other.time_low % 1000 == 0),
    "hash": ("uuid", lambda own, other: hash(other) % 1000 == 0),
    "precision": ("hex", lambda own, other: f"{other:.3}" == "000"),
    "precision of a text": ("uuid", lambda own, other: f"{other!s:.{3}}" == "000"),
    "precision after a label": ("short", lambda own, other: format(other, ".8") == "req-0000"),
    "percent": ("hex", lambda own, other: "%.4s" % other == "0000"),  # noqa: UP031
    "percent by name": ("uuid", lambda own, other: "%(id).4s" % {"id": other} == "0000"),  # noqa: UP031
    "template": ("uuid", lambda own, other: "{!s:.3}".format(other) == "000"),  # noqa: UP032
    "item in a template": ("hex", lambda own, other: "{0[0]}{0[1]}".format(other) == "00"),  # noqa: UP032
    "template of a dict": ("hex", lambda own, other: "{id:.3}".format_map({"id": other}) == "000"),
    "unpacked": ("hex", lambda own, other: "{id:.3}".format(**{"id": other}) == "000"),  # noqa: PIE804
    "new id": ("uuid", lambda own, other: uuid.uuid4().hex.startswith("000")),
}


@dataclass(frozen=True, order=True)
class Request:
    id: str


def stores(own, other):
    held = {}
    held.setdefault(other, []).append(Request(other))
    logging.getLogger(__name__).debug("got %s", other)
    return own in held or Request(own) in {*held[other]} or str(KeyError(other)) == own


# These treat all ids alike.
ALIKE = {
    "label": ("short", lambda own, other: not other.startswith("req-") or other[:3] != "req"),
    "without label": ("short", lambda own, other: other[4:] == own.removeprefix("req-")),
    "joined": ("text", lambda own, other: f"lock:{other}".split(":")[1].strip() == own),
    "in a line": ("token", lambda own, other: own in "got " + other or ":" in other),
    "encoded": ("text", lambda own, other: json.loads(json.dumps(other).encode()) == own),
    "parsed again": ("text", lambda own, other: uuid.UUID(other) == uuid.UUID(own)),
    "stored": ("hex", stores),
    "operator": ("hex", lambda own, other: operator.eq(own, other)),  # noqa: PLW0108
    "behind a number": ("hex", lambda own, other: (2, other) < (1, "000")),
    "above nothing": ("hex", lambda own, other: (1, other) < (1, "") or not max([other, ""])),
    "among labels": ("short", lambda own, other: min([other, "admin"]) == other),
    "counted whole": ("hex", lambda own, other: Counter([own, other])[own] > 1),
    "padded": ("hex", lambda own, other: f"{other:>40} {0.5:.1f} {'label':.3}" == own),
    "beside a float": ("uuid", lambda own, other: "%s %.1f" % (other, 0.5) == own),  # noqa: UP031
    "in a template": ("hex", lambda own, other: "{} {:.1f}".format(other, 0.5) == own),  # noqa: UP032
    "by another key": ("hex", lambda own, other: max([own, other], key=lambda _: 0) == other),
    "any of a set": ("hex", lambda own, other: any(one == "" for one in {own, other})),
    "longest": ("hex", lambda own, other: max(len(one) for one in (own, other)) == 0),
}
# Outside an adopted object, any sorting of ids makes a sample.
AMONG_OTHER_TEXT = ("above nothing", "among labels")
ORDERS = {
    "less": ("uuid", lambda own, other: own < other),
    "less in a tuple": ("hex", lambda own, other: (1, own) < (1, other)),
    "greatest": ("hex", lambda own, other: max(own, other) == own),
    "sorted keys": ("hex", lambda own, other: sorted({own: 1, other: 2})[0] == own),
    "by a key": ("hex", lambda own, other: min([0, 1], key=lambda at: (own, other)[at])),
    "of a generator": ("hex", lambda own, other: min(one for one in (own, other)) == own),
    "heap": ("hex", lambda own, other: heapq.heappushpop([(1, own)], (1, other))[1] == own),
    "first of a set": ("hex", lambda own, other: next(iter({own, other})) == own),
    "loop over a set": ("hex", lambda own, other: next(one for one in {own, other}) == own),
    "popped": ("hex", lambda own, other: {own, other}.pop() == own),
}
WINS |= {name: wins for name, (_, wins) in (RARE | ALIKE | ORDERS).items()}


class Bidder:
    def __init__(self, name, peers, form, wins):
        self.peers = peers
        self.wins = wins
        self.id = IDS[form]()
        self.seen = set()
        self.has_bid = False
        self.has_lost = False
        self.outbox = []

    def bid(self):
        self.has_bid = True
        self.outbox += [(peer, {"id": self.id}) for peer in self.peers]

    def receive(self, message):
        self.seen.add(message["id"])
        self.has_lost = WINS[self.wins](self.id, message["id"])


def auction(form="text", wins="greater"):
    server = connect(
        lambda name, peers: Bidder(name, peers, form, wins),
        receive="receive",
        outbox="outbox",
        timeouts=[Timeout("bid", when=lambda bidder: not bidder.has_bid)],
        durable=["id"],
    )
    return World.of(server("a"), server("b"))


def sees_only_the_other(world):
    return all(node.impl.id not in node.impl.seen for node in world.nodes() if node.impl)


@always(auction)
def a_never_loses(world):
    return not (world["a"].impl and world["a"].impl.has_lost)


@always(auction)
def b_never_loses(world):
    return not (world["b"].impl and world["b"].impl.has_lost)


@pytest.mark.parametrize("wins", ["never", "in a set"])
@pytest.mark.parametrize("form", IDS)
def test_an_identity_leaves_the_proof(form, wins):
    assert check(always(auction, form=form, wins=wins)(sees_only_the_other), by=bfs()).exhaustive


@pytest.mark.parametrize("prop", [a_never_loses, b_never_loses])
@pytest.mark.parametrize(
    ("form", "wins"), [("uuid", "greater"), ("hex", "sorted"), ("short", "greater")]
)
def test_either_id_can_win_a_tie(prop, form, wins):
    assert check(prop.over(auction, form=form, wins=wins), by=bfs()).broken


@pytest.mark.parametrize("prop", [a_never_loses, b_never_loses])
def test_the_trace_of_a_tie_replays(prop, pytestconfig):
    text = dumps(trace_of(check(prop, by=bfs())))
    assert replay(loads(text), pytestconfig.rootpath).as_recorded


@pytest.mark.parametrize(
    ("form", "wins"),
    [("text", "greater"), ("text", "first digit"), ("uuid", "number"), ("hex", "checksum")],
)
def test_correct_code_that_computes_with_an_id_passes_as_a_sample(form, wins):
    prop = always(auction, form=form, wins=wins)(sees_only_the_other)
    report = explore(prop.scenario, prop, by=bfs())
    assert report[prop].is_sampled
    assert gate.passes(report, prop)
    assert any("random id" in note for note in (*report.notes, *report[prop].notes))


@pytest.mark.parametrize("wins", RARE)
def test_a_rare_branch_on_an_id_leaves_no_proof(wins):
    prop = a_never_loses.over(auction, form=RARE[wins][0], wins=wins)
    report = explore(prop.scenario, prop, by=bfs())
    assert not report[prop].holds
    assert report.has_failure or gate.passes(report, prop)


@pytest.mark.skipif(sys.version_info < (3, 12), reason="needs sys.monitoring")
def test_it_is_seen_in_each_check_and_beside_the_monitoring_of_hypothesis():
    def is_proved():
        return check(a_never_loses.over(auction, form="hex", wins="slice"), by=bfs()).holds

    assert not is_proved()
    assert not is_proved()
    sys.monitoring.use_tool_id(3, "hypothesis")
    try:
        assert not is_proved()
    finally:
        sys.monitoring.free_tool_id(3)


@pytest.mark.parametrize("wins", ALIKE)
def test_the_text_around_an_id_leaves_the_proof(wins):
    assert check(a_never_loses.over(auction, form=ALIKE[wins][0], wins=wins), by=bfs()).exhaustive


class Ledger:
    def __init__(self):
        self.entries = {str(uuid.uuid4()): "first"}

    def add(self):
        entry = str(uuid.uuid4())
        self.entries[entry] = "second"
        return json.dumps({"id": entry}).encode()

    def latest(self):
        return self.entries[max(self.entries)]

    def count(self):
        return len(self.entries)


class Clerk(Node):
    ledger: Any
    receipt: bytes = b""

    @action(when=lambda self: self.ledger.count() < 2)
    def add(self, host):
        self.receipt = self.ledger.add()


def office():
    return World.of(Clerk("a", adopt(Ledger)))


@pytest.mark.parametrize("latest", ["first", "second"])
def test_an_order_that_only_a_property_sees_is_varied(latest):
    @always(office)
    def is_latest(world):
        return not world["a"].receipt or world["a"].ledger.latest() == latest

    assert check(is_latest, by=bfs()).broken


def test_an_adopted_object_that_only_keeps_and_encodes_ids_is_proved():
    prop = always(office)(lambda world: world["a"].ledger.count() <= 2)
    assert check(prop, by=bfs()).exhaustive


def test_an_id_that_another_process_has_drawn_leaves_no_proof():
    ledger = pickle.loads(pickle.dumps(adopt(Ledger)))
    prop = always(lambda: World.of(Clerk("a", ledger)))(lambda w: w["a"].ledger.count() <= 2)
    assert check(prop, by=bfs()).is_sampled


class Teller(Node):
    """Gets ids from an adopted object, and uses them in its own handler."""

    mint: Any
    form: str
    wins: str
    own: Any = None
    other: Any = None
    has_lost: bool = False

    @action(when=lambda self: self.own is None)
    def draw(self, host):
        self.own = self.mint.draw(self.form)
        self.other = self.mint.draw(self.form)
        if self.wins:
            self.has_lost = bool(WINS[self.wins](self.own, self.other))


class Mint:
    def draw(self, form):
        return IDS[form]()


def bank(form, wins=""):
    return World.of(Teller("a", adopt(Mint), form, wins))


def report_on(where, form, wins):
    """Return a property that holds, and its report, if a handler or the property calls `wins`."""

    def holds(world):
        teller = world["a"]
        if where == "property" and teller.own is not None:
            WINS[wins](teller.own, teller.other)
        return teller.own is None or teller.own != teller.other

    prop = always(bank, form=form, wins=wins if where == "handler" else "")(holds)
    return prop, explore(prop.scenario, prop, by=bfs())


@pytest.mark.parametrize("where", ["handler", "property"])
@pytest.mark.parametrize("wins", [name for name in RARE | ORDERS if name != "new id"])
def test_a_look_inside_an_id_outside_its_object_makes_a_sample(where, wins):
    prop, report = report_on(where, (RARE | ORDERS)[wins][0], wins)
    assert report[prop].is_sampled
    assert gate.passes(report, prop)
    assert any("random id" in note and ", line " in note for note in report.notes)


@pytest.mark.parametrize("where", ["handler", "property"])
@pytest.mark.parametrize("wins", [name for name in ALIKE if name not in AMONG_OTHER_TEXT])
def test_an_identity_outside_its_object_leaves_the_proof(where, wins):
    prop, report = report_on(where, ALIKE[wins][0], wins)
    assert report[prop].exhaustive


class Sender(Node):
    mint: Any

    def on_start(self, host):
        host.send("b", Judge.judge(self.mint.draw("hex")))


class Judge(Node):
    id: str = ""
    has_lost: bool = False

    @remote
    def judge(self, host, given: str) -> None:
        self.id = given

    @action(when=lambda self: self.id.startswith("000"))
    def lose(self, host):
        self.has_lost = True


def test_the_guard_of_a_node_without_adopted_objects_is_seen():
    @always(lambda: World.of(Sender("a", adopt(Mint)), Judge("b")))
    def never_loses(world):
        return not world["b"].has_lost

    assert check(never_loses, by=bfs()).is_sampled


@pytest.mark.skipif(kernel().name != "native", reason="only the native kernel has checkpoints")
@pytest.mark.parametrize("is_less", [False, True])
def test_the_second_search_leaves_the_checkpoint_alone(tmp_path, is_less):
    @always(bank, form="hex")
    def has_one_order(world):
        teller = world["a"]
        return teller.own is None or (teller.own < teller.other) == is_less

    assert check(has_one_order, by=bfs(checkpoint=tmp_path / "saved", every=1e-6)).broken


class Ager(Teller):
    age: int = 0

    @action(when=lambda self: self.own is not None and self.age < 40)
    def grow(self, host):
        self.age += 1


@pytest.mark.skipif(kernel().name != "native", reason="only the native kernel has checkpoints")
def test_a_resumed_search_knows_that_a_property_has_looked_inside_an_id(tmp_path):
    def verdict(**limits):
        @always(lambda: World.of(Ager("a", adopt(Mint), "hex", "")))
        def starts_well(world):
            return world["a"].age != 1 or not world["a"].own.startswith("zz")

        return explore(starts_well.scenario, starts_well, **limits)[starts_well]

    assert not verdict(by=bfs(checkpoint=tmp_path / "saved"), max_worlds=20).holds
    assert verdict(by=bfs(resume=tmp_path / "saved")).is_sampled
