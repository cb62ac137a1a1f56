"""`connect` runs sans-I/O objects of many shapes, with their timers, crashes and syncs."""

import asyncio
import contextlib
import gc
import io
import json
import logging
import queue
import random
import socket
import sys
import time
import uuid
from collections import deque
from dataclasses import dataclass
from datetime import datetime

import pytest

from happysim import (
    Broken,
    DeterminismError,
    Faults,
    FreezeError,
    Node,
    ProtocolError,
    ScenarioError,
    World,
    action,
    adopt,
    always,
    check,
    explore,
    simulate,
    simulated,
)
from happysim.content.freeze import freeze
from happysim.content.snapshots.snapshot import snapshots_in
from happysim.front.debugging.step_notes import output_of_adopted
from happysim.front.reporting.results import with_approximations
from happysim.sans_io import ALL, PEERS, Connected, Timeout, connect
from happysim.search.schedule import follow
from happysim.trace.changes import table
from happysim.trace.file.record import record
from happysim.trace.render.diagram import diagram


@dataclass
class Note:
    to: object
    text: str


class Greeter:
    """Greets once, through `emit`, and keeps what it hears."""

    def __init__(self, name, peers=(), emit=None, box=None):
        self.name, self.peers, self.emit, self.box, self.heard = name, peers, emit, box, []

    def greet(self):
        return self.emit(self)

    def hear(self, message):
        self.heard.append(message)

    def hear_from(self, message, sender):
        self.heard.append((sender, message))

    def ready(self):
        return self.box


def greeter(emit, box=None, **options):
    def construct(name, peers):
        return Greeter(name, peers, emit, box and box())

    return connect(construct, **{"receive": "hear", "timeouts": "greet", **options})


def delivered(world):
    while world.in_flight:
        world = world.step(next(each for each in world.choices() if each.kind == "deliver"))
    return world


def heard(kind):
    """Let `a` greet, deliver everything, and return what each node has heard."""
    world = delivered(World.of(*map(kind, "abc")).follow("fire a"))
    return {node.name: node.impl.heard for node in world.nodes() if node.impl.heard}


def _generate(it):
    yield from ((peer, "hi") for peer in it.peers)


async def _answer(it):
    return PEERS, "hi"


async def _wait(it):
    await asyncio.sleep(0)


BOTH = {"b": ["hi"], "c": ["hi"]}
SHAPES = {
    "list": (greeter(lambda it: it.box.append(("b", "hi")), list, outbox="box"), {"b": ["hi"]}),
    "deque": (greeter(lambda it: it.box.append((PEERS, "hi")), deque, outbox="box"), BOTH),
    "queue": (greeter(lambda it: it.box.put((["b", "c"], "hi")), queue.Queue, outbox="box"), BOTH),
    "dict": (greeter(lambda it: it.box.update(b=["hi"], c=["hi"]), dict, outbox="box"), BOTH),
    "method": (greeter(lambda it: it.box.append("hi"), list, outbox="ready", route=PEERS), BOTH),
    "pair": (greeter(lambda it: ("c", b"hi"), returns=True), {"c": [b"hi"]}),
    "pairs": (greeter(lambda it: (("b", "hi"), ("c", "hi")), returns=True), BOTH),
    "no reply": (greeter(lambda it: [("b", None), None], returns=True), {}),
    "generator": (greeter(_generate, returns=True), BOTH),
    "coroutine": (greeter(_answer, returns=True), BOTH),
    "extracted": (greeter(lambda it: (7, [({"c", "b"}, "hi")]), returns=lambda r: r[1]), BOTH),
    "all": (greeter(lambda it: "hi", returns=True, route=ALL), {"a": ["hi"], **BOTH}),
    "key": (greeter(lambda it: {"to": "b"}, returns=True, route="to"), {"b": [{"to": "b"}]}),
    "field": (
        greeter(lambda it: Note("b", "x"), returns=True, route="to"),
        {"b": [Note("b", "x")]},
    ),
    "tuple": (
        greeter(lambda it: ("hi", "c", 1), returns=True, route=lambda m: (m[1], m)),
        {"c": [("hi", "c", 1)]},
    ),
    "bytes": (
        greeter(lambda it: b'["b"]', returns=True, route=lambda m: (json.loads(m)[0], m)),
        {"b": [b'["b"]']},
    ),
    "dropped": (greeter(lambda it: ("client", "hi"), returns=True, route=lambda m: None), {}),
    "numbers": (
        greeter(_generate, returns=True, receive="hear_from", ids=lambda at: at + 1),
        {"b": [(1, "hi")], "c": [(1, "hi")]},
    ),
    "addresses": (
        greeter(_generate, returns=True, ids=lambda at: ("host", at)),
        BOTH,
    ),
    "send": (
        connect(
            lambda name, send: Greeter(name, emit=lambda it: send("c", text="hi")),
            receive=lambda it, sender, message: it.hear_from(message, sender),
            timeouts="greet",
        ),
        {"c": [("a", "hi")]},
    ),
    "broadcast": (
        connect(
            lambda me, broadcast: Greeter(me, emit=lambda it: broadcast("hi")),
            receive="hear",
            timeouts="greet",
        ),
        BOTH,
    ),
}


@pytest.mark.parametrize("shape", SHAPES)
def test_each_way_of_sending_reaches_its_receivers_once(shape):
    kind, expected = SHAPES[shape]
    assert heard(kind) == expected


def test_a_constructor_gets_ids_by_name_and_may_send():
    def construct(me, servers, send, peers):
        send(servers[0], (me, peers))
        return Greeter(me)

    kind = connect(construct, receive="hear", ids=int)
    world = World.of(kind("b", ["a"]), kind("a", ["b"])).follow("deliver b -> a", "deliver a -> a")
    assert world["a"].impl.heard == [(1, [0]), (0, [1])]


def test_a_subclass_calls_the_object_and_takes_its_other_messages():
    class Host(greeter(lambda it: ("client", it.name), returns=True)):
        answers: tuple = ()

        @action
        def ask(self, host):
            result = self.call("greet")
            self.answers += (result,)

        def send_elsewhere(self, host, to, message):
            self.answers += (f"{message} for {to}",)

    assert World.of(Host("a")).follow("act a")["a"].answers == ("a for client", ("client", "a"))


class Disk:
    def __init__(self, flush=None):
        self.count, self.on_flush = 0, flush

    def flush(self):
        if self.on_flush:
            self.on_flush()


class Counter:
    """Announces each count. It flushes "before" or "after" that, or "never"."""

    def __init__(self, disk, send=None, flushes="never"):
        self.disk, self.send, self.flushes = disk, send, flushes
        self.count, self.volatile, self.heard, self.started_at = disk.count, 0, 0, None

    def start(self):
        self.started_at = self.count

    def add(self):
        self.count = self.disk.count = self.count + 1
        self.volatile += 1
        if self.flushes == "before":
            self.disk.flush()
        self.send(PEERS, self.count)
        if self.flushes == "after":
            self.disk.flush()

    def hear(self, count):
        self.heard = count


def counter(construct, **options):
    once = Timeout("add", when=lambda it: it.count < 1)
    return connect(construct, receive="hear", timeouts=once, start="start", **options)


@pytest.mark.parametrize(
    ("construct", "durable", "kept"),
    [
        (lambda name, send: Counter(Disk(), send), None, 0),
        (lambda name, send, saved: Counter(saved or Disk(), send), "disk", 1),
        (lambda name, send, saved: Counter(saved or Disk(), send), lambda it: it.disk, 1),
        (lambda name, send, saved: Counter(saved[0] if saved else Disk(), send), ["disk"], 1),
        (lambda name, send: Counter(Disk(), send), ["count", "disk.count"], 1),
    ],
)
def test_a_restart_keeps_only_the_durable_part(construct, durable, kept):
    world = World.of(
        *map(counter(construct, durable=durable), "ab"), faults=Faults(crashes=1, restarts=1)
    )
    down = world.follow("fire a", "crash a")
    assert down["a"].impl is None
    impl = down.follow("restart a")["a"].impl
    assert (impl.count, impl.disk.count, impl.started_at, impl.volatile) == (kept, kept, kept, 0)


@pytest.mark.slow
@pytest.mark.parametrize("flushes", ["before", "after", "never"])
@pytest.mark.parametrize("style", ["method", "callback", "no sync"])
def test_a_crash_loses_what_was_announced_unless_a_sync_came_first(style, flushes):
    def with_callback(name, send, saved, sync):
        return Counter(saved or Disk(sync), send, flushes)

    def plain(name, send, saved):
        return Counter(saved or Disk(), send, flushes)

    sync = "disk.flush" if style == "method" else None
    kind = counter(with_callback if style == "callback" else plain, durable="disk", sync=sync)

    def pair():
        return World.of(
            *map(kind, "ab"),
            faults=Faults(crashes=1, restarts=1, unsynced_loss=True, crashable=["a"]),
        )

    @always(pair)
    def nothing_announced_is_lost(world):
        a = world["a"]
        return not a.is_up or world["b"].impl.heard <= a.impl.count

    is_safe = style == "no sync" or flushes == "before"
    assert isinstance(check(nothing_announced_is_lost), Broken) != is_safe


class Watch:
    def __init__(self, name):
        self.ticks, self.times, self.id, self.outbox = 0, [], uuid.uuid4(), []

    def count(self):
        self.ticks += 1

    def read(self):
        self.times.append(time.monotonic())

    def nothing(self, message=None):
        pass


def watch(**options):
    return connect(Watch, **{"receive": lambda it, message: None, "outbox": "outbox", **options})


def test_a_tick_advances_the_clock_and_a_restart_neither_rewinds_it_nor_repeats_an_id():
    world = World.of(watch(tick="read", seconds=2)("a"), faults=Faults(crashes=1, restarts=1))
    before = world.follow("fire a tick", "fire a tick", "fire a tick")
    after = before.follow("crash a", "restart a", "fire a tick")["a"].impl
    times = [*before["a"].impl.times, *after.times]
    assert [each - times[0] for each in times] == pytest.approx([0, 2, 4, 6], abs=1e-4)
    assert after.id != before["a"].impl.id


def test_a_clock_that_is_never_read_adds_no_states():
    world = World.of(watch(tick="nothing", timeouts="nothing")("a"))
    assert world.follow("fire a tick", "fire a nothing") == world


class Stamper:
    """Stamps its start and each message with `clock`, in the way that `keep` says."""

    def __init__(self, clock, keep):
        self.clock, self.keep, self.last, self.is_later = clock, keep, clock(), True

    def hear(self, message):
        return self.keep(self, self.clock())


def _store(it, now):
    it.is_later, it.last = it.is_later and now > it.last, now


@pytest.mark.parametrize(
    "clock",
    [lambda: time.monotonic(), lambda: time.time_ns(), lambda: datetime.now()],  # noqa: PLW0108
)
def test_a_kept_reading_is_earlier_than_those_of_later_steps(clock):
    def construct(name, send):
        for number in range(3):
            send("a", number)
        return Stamper(clock, _store)

    world = World.of(connect(construct, receive="hear")("a"))
    assert delivered(world)["a"].impl.is_later


def test_a_reading_that_is_only_sent_is_not_repeated():
    class Sender(connect(Greeter, receive="hear", returns=True)):
        @action
        def stamp(self, host):
            self.call(lambda it: ("a", time.time()))

    first, second = delivered(World.of(Sender("a")).follow("act a", "act a"))["a"].impl.heard
    assert first != second


def test_a_call_that_is_repeated_for_its_clock_prints_once():
    run = follow(World.of(watch(tick=lambda it: print(time.time()))("a")), ["fire a tick"])  # noqa: T201
    assert len(output_of_adopted(run)[1]) == 1


def test_readings_that_are_not_kept_leave_a_cycle_finite():
    def forward(it, now):
        print(now)  # noqa: T201
        return PEERS, "token"

    kind = connect(
        lambda name: Stamper(time.time, forward),
        receive="hear",
        returns=True,
        start=lambda it: (PEERS, "token"),
    )
    goal = always(lambda: World.of(*map(kind, "ab"), allows=["time"]))(lambda world: True)
    assert check(goal, max_worlds=200).holds


@pytest.mark.parametrize("by", [None, simulated(runs=1, until=5)])
@pytest.mark.parametrize("method", ["read", "count"])
def test_a_violation_warns_of_the_clock_only_if_that_was_read(method, by):
    kind = watch(timeouts=method)
    goal = always(lambda: World.of(kind("a")))(
        lambda world: not (world["a"].impl.times or world["a"].impl.ticks)
    )
    report = explore(goal.scenario, goal, by=by)
    notes = with_approximations(report[goal], report).notes
    assert any("own clock" in each for each in notes) == (method == "read" and by is None)


@pytest.mark.parametrize("get", [asyncio.get_event_loop, asyncio.get_running_loop])
def test_the_event_loop_shows_the_clock_of_the_object(get):
    def construct(name):
        made = Watch(name)
        made.loop = get()
        return made

    kind = connect(construct, tick=lambda it: it.times.append(it.loop.time()), seconds=2)
    first, second = World.of(kind("a")).follow("fire a", "fire a")["a"].impl.times
    assert second - first == pytest.approx(2, abs=1e-4)
    with pytest.raises(RuntimeError, match="no running event loop"):
        asyncio.get_running_loop()


def _schedule_quietly(it):
    with contextlib.suppress(Exception):
        asyncio.get_running_loop().call_later(1, print)


@pytest.mark.filterwarnings("error", "ignore::ResourceWarning")
@pytest.mark.parametrize("use", [_schedule_quietly, lambda it: asyncio.new_event_loop()])
def test_another_use_of_an_event_loop_names_the_options_for_timers(use):
    with pytest.raises(ProtocolError, match=r"test_connected\.py, line.*timeouts=") as raised:
        _fire(watch(tick=use))
    assert "allows=" not in str(raised.value)
    del raised
    gc.collect(1)


def test_one_error_lists_all_that_is_wrong_or_missing():
    with pytest.raises(ProtocolError, match=r"(?s)`nodes`, `log`.*seconds=0.*ids=3"):
        connect(lambda me, nodes, log: 0, seconds=0, ids=3)
    with pytest.raises(ProtocolError, match=r"(?s)receive=.*outbox=.*`tock`.*`term`"):
        _fire(connect(Watch, tick="tock", durable=["term"]))


def test_a_timeout_runs_only_while_its_condition_holds():
    first = Timeout("count", when=lambda it: not it.ticks and not it.times)
    second = Timeout(lambda it: it.read(), when=lambda it: not it.times)
    world = World.of(watch(timeouts=[first, second])("a"))
    assert world["a"].timers == ("count", "timeout")
    assert world.follow("fire a count")["a"].timers == ("timeout",)
    assert world.follow("fire a timeout")["a"].timers == ()


def test_a_timeout_can_be_named():
    timeouts = [Timeout(lambda it: it.read(), name="poll"), Timeout("count", name="election")]
    world = World.of(watch(timeouts=timeouts)("a"))
    assert sorted(world["a"].timers) == ["election", "poll"]
    assert world.follow("fire a election")["a"].impl.ticks == 1


def test_a_change_is_not_listed_again_under_saved():
    kind = counter(lambda name, send, saved: Counter(saved or Disk(), send), durable="disk")
    world = World.of(*map(kind, "ab"))
    run = follow(world, ["fire a add"])
    for text in diagram(run), repr(record(run, prop="m:p", scenario="m:s").steps):
        assert "impl.disk.count" in text
        assert "saved" not in text
    assert "a.saved.count" in table(run)


def test_a_crash_that_loses_a_write_shows_what_is_saved():
    kind = counter(
        lambda name, send, saved: Counter(saved or Disk(), send), durable="disk", sync="disk.flush"
    )
    world = World.of(*map(kind, "ab"), faults=Faults(crashes=1, unsynced_loss=True))
    assert "saved.count" in diagram(follow(world, ["fire a add", "crash a losing 1"]))


def test_a_simulation_fires_ticks_and_timeouts_at_their_periods():
    kind = watch(tick="count", seconds=0.5, timeouts=Timeout("read", seconds=3))
    impl = simulate(World.of(kind("a")), until=10).world["a"].impl
    assert 10 / 0.6 - 1 <= impl.ticks <= 10 / 0.4
    assert len(impl.times) == 3
    assert impl.times[2] - impl.times[0] == pytest.approx(6, abs=2)


@pytest.mark.slow
def test_the_seed_of_a_simulation_decides_the_draws_of_a_constructor():
    kind = connect(lambda name: Greeter(random.randrange(64)), receive="hear", returns=True)
    runs = [simulate(World.of(kind("a")), seed=seed, until=1) for seed in range(8)]
    assert len({each.world["a"].impl.name for each in runs}) > 1


class Suspended:
    """Holds a generator, so it is rebuilt by repeating its calls."""

    def __init__(self, name, send):
        self.steps, self.heard = self.run(send), []

    def run(self, send):
        for number in range(9):
            send("b", (number, random.randrange(1000)))
            yield

    def hear(self, message):
        self.heard.append(message[0])


def test_an_object_that_is_rebuilt_by_its_calls_sends_each_message_once():
    kind = connect(Suspended, receive="hear", timeouts=lambda it: next(it.steps))
    world = delivered(World.of(kind("a"), kind("b")).follow("fire a", "fire a"))
    assert sorted(world["b"].impl.heard) == [0, 1]


class Noisy:
    count = 0

    def add(self):
        self.count += 1
        print("printed")  # noqa: T201
        print("printed", file=sys.stderr)  # noqa: T201
        logging.getLogger("noisy").warning("logged")


def test_an_adopted_object_prints_and_logs_only_outside_a_search(monkeypatch):
    class Holder(Node):
        noisy: Noisy = adopt(Noisy())

        @action(when=lambda self: self.noisy.count < 3)
        def add(self, host):
            self.noisy.add()

    output = io.StringIO()
    monkeypatch.setattr(logging.getLogger("noisy"), "handlers", [logging.StreamHandler(output)])
    with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
        explore(World.of(Holder("a")))
        simulate(World.of(Holder("a")), until=10)
        assert not output.getvalue()
        adopt(Noisy()).add()
    assert output.getvalue().split() == ["printed", "printed", "logged"]


class Shared:
    log = []

    def __init__(self, name):
        self.outbox = []

    def add(self):
        self.log.append(0)


def test_a_class_attribute_that_changes_is_reported():
    kind = connect(Shared, receive=lambda it, message: None, outbox="outbox", timeouts="add")
    with pytest.raises(DeterminismError, match="set an attribute in its constructor"):
        explore(World.of(kind("a")))


def _fire(kind):
    return World.of(*map(kind, "ab")).follow("fire a")


def _direct_call():
    class Direct(SHAPES["send"][0]):
        @action
        def greet(self, host):
            self.impl.greet()

    World.of(Direct("a"), Direct("c")).follow("act a")


MISTAKES = {
    "say how the object sends": lambda: _fire(connect(Watch, receive="nothing")),
    "parameter `nodes`.*peers, servers": lambda: connect(lambda me, nodes: 0, receive="x"),
    "not a constructor": lambda: connect(Watch("a"), receive="x"),
    "pass receive=": lambda: _fire(watch(receive=None)),
    "got a message.*receive=": lambda: delivered(
        World.of(connect(lambda me, send: send(me, "hi") and Watch(me))("a"))
    ),
    "give the constructor a parameter `saved`": lambda: watch(durable="ticks"),
    "need durable=": lambda: watch(sync="count"),
    "positive number of seconds": lambda: watch(tick="count", seconds=0),
    "is not a delay": lambda: watch(timeouts=Timeout("count", seconds=-1)),
    "`name` must be an identifier": lambda: watch(timeouts=Timeout("count", name="a b")),
    "another timer is named tick": lambda: watch(tick="count", timeouts=Timeout("a", name="tick")),
    "function of a server's index": lambda: watch(ids=[1, 2]),
    "another hashable id": lambda: _fire(watch(ids=lambda at: 0)),
    "no attribute `tick`; it has count, id": lambda: _fire(watch(tick="tick")),
    "no attribute `sent`": lambda: _fire(watch(outbox="sent")),
    "no attribute `term`": lambda: _fire(watch(durable=["term"])),
    "this is a list; name a method": lambda: _fire(watch(receive="outbox")),
    "must take a message": lambda: _fire(watch(receive="count")),
    "takes the arguments now": lambda: _fire(watch(tick=lambda it, now: 0)),
    "outbox=.* gave a int": lambda: _fire(watch(outbox="ticks")),
    'not a pair.*route="dst"': lambda: _fire(greeter(lambda it: {"dst": "b"}, returns=True)),
    "raised KeyError": lambda: _fire(greeter(lambda it: {"x": 1}, returns=True, route="to")),
    "servers are 'a', 'b'.*PEERS": lambda: _fire(greeter(lambda it: (None, 1), returns=True)),
    r"self\.call\(function": _direct_call,
    "only in a handler": lambda: _fire(watch(tick="count"))["a"].call("count"),
    "waits for an event loop": lambda: _fire(greeter(_wait, returns=True)),
    "only a base class": lambda: Connected("a"),
    "names of the other servers": lambda: watch()("a", ["a", "b"]),
    "different sets of servers": lambda: World.of(
        *map(watch(ids=int), "abc", (["b", "c"], ["a"], ["a"]))
    ),
    "holds the whole object": lambda: _fire(
        connect(
            lambda me, saved: Greeter(me), receive="hear", returns=True, durable=lambda it: [it]
        )
    ),
    "replace the adopted object's transport": lambda: _fire(watch(tick=lambda it: socket.socket())),
}


@pytest.mark.parametrize("error", MISTAKES)
def test_a_mistake_in_the_description_names_its_remedy(error):
    with pytest.raises((ProtocolError, ScenarioError, FreezeError), match=error):
        MISTAKES[error]()


@pytest.mark.parametrize("box", [queue.Queue, asyncio.Queue, queue.SimpleQueue])
def test_a_queue_that_was_drained_is_the_same_state_as_before(box):
    kind = greeter(lambda it: it.box.put_nowait(("b", "hi")), box, outbox="box")
    world = World.of(*map(kind, "ab")).follow("fire a")
    before, after = (freeze(each["a"].impl) for each in (world, world.follow("fire a")))
    assert [*snapshots_in(before)] == [*snapshots_in(after)]


@pytest.mark.parametrize(("own", "left"), [("get_nowait", 1), ("task_done", 0)])
def test_only_the_tasks_that_were_drained_are_marked_as_done(own, left):
    def emit(it):
        it.box.put(("b", "one"))
        it.box.put(("b", "two"))
        getattr(it.box, own)()

    world = World.of(*map(greeter(emit, queue.Queue, outbox="box"), "ab")).follow("fire a")
    assert world["a"].impl.box.unfinished_tasks == left


def test_reading_an_object_that_holds_a_lambda_does_not_count_as_changing_it():
    class Sorter:
        def __init__(self, name):
            self.key = lambda entry: entry
            self.entries = []

    def world():
        return World.of(connect(Sorter)("a"))

    is_empty = always(world)(lambda world: not world["a"].impl.entries)
    assert not check(is_empty, by=simulated(runs=1)).broken
