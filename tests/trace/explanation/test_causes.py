"""A cause is named even beside likelier ones, and a step that is not a cause is not."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

import pytest

from happysim import (
    Faults,
    Node,
    Timing,
    World,
    always,
    bfs,
    check,
    durable,
    eventual_synchrony,
    eventually,
    message,
    on,
    ordered,
    remote,
    replay,
    shrink,
    weakly_fair,
)
from happysim.trace.render.dict_messages import dict_name, short_dict_name, tag_of
from tests.models.stalls import Beat, Rival, both_win
from tests.trace.explanation.test_needs import NEEDS, lines_of


@message
class Price:
    version: int


@message
class Close: ...


class Origin(Node):
    version: int
    closes: tuple = ()

    def on_start(self, host):
        host.send("c1", Price(self.version))
        host.broadcast(Close(), to=self.closes)


class Cache(Node):
    child: str | None = None
    seen: tuple = ()
    is_closed: bool = False

    @on(Price)
    def store(self, host, sender, price):
        if not self.is_closed:
            self.seen += (price.version,)
            if self.child and (host.name != "c1" or len(self.seen) == 2):
                host.send(self.child, price)

    @on(Close)
    def close(self, host, sender, close):
        self.is_closed = True


def test_a_race_of_delivered_messages_comes_before_missing_ones():
    def chain():
        caches = Cache("c1", "c2"), Cache("c2", "c3"), Cache("c3", "c4"), Cache("c4")
        return World.of(Origin("new", 2, ("c2", "c3", "c4")), Origin("old", 1), *caches)

    verdict = check(always(chain)(lambda world: world["c4"].seen != (1,)), by=bfs())
    _, race, *missing = lines_of(verdict)
    assert race == "Price from new (1) to reach c1 before Price from old (2)"
    assert [line.split()[0] for line in missing] == ["Close", "Close"]


class Table(Node):
    touched: float | None = None
    has_lapsed: bool = False
    touches: int = 0

    @remote
    def touch(self, host):
        if self.touched is not None and host.now_seconds > self.touched + 10:
            self.has_lapsed = True
        self.touched = host.now_seconds
        self.touches += 1


class User(Node, client=True):
    async def on_start(self, host):
        for _ in range(3):
            await host.call("table", Table.touch())


def session():
    return World.of(Table("table"), User("user"), timing=Timing(latency=(0, 0.5)))


@pytest.mark.parametrize("touches", [2, 3])
def test_a_long_wait_of_a_client_is_named(touches):
    def stays_alive(world):
        return not world["table"].has_lapsed or world["table"].touches < touches

    heading, need = lines_of(shrink(check(always(session)(stays_alive), workers=1)))
    assert heading == NEEDS
    assert need.startswith("user to wait ")
    assert " s before it calls touch (" in need


@message
class Pulse: ...


class Beating(Node):
    def on_start(self, host):
        host.set_timer("beat", seconds=1)

    @on.timer("beat")
    def beat(self, host):
        host.send("watcher", Pulse())
        host.set_timer("beat", seconds=1)


class Watcher(Node):
    suspects: bool = False

    @on(Pulse)
    def hear(self, host, sender, _):
        host.set_timer("silence", seconds=3.5)

    @on.timer("silence")
    def suspect(self, host):
        self.suspects = True


def test_a_link_that_falls_silent_is_named():
    def watched():
        return World.of(Beating("a"), Watcher("watcher"), timing=Timing())

    trusts = always(watched)(lambda world: not world["watcher"].suspects)
    _, need, *_ = lines_of(shrink(check(trusts, workers=1)))
    assert need.startswith("silence from a to watcher for 2 s: 3 messages in a row, from (")


class Disk(Node):
    writes: int = durable(0)
    is_slow: bool = False

    @remote
    async def write(self, host):
        self.writes += 1
        if self.is_slow:
            await host.sleep(1)

    @remote
    def ping(self, host): ...


class Writer(Node):
    has_given_up: bool = False
    is_done: bool = False

    async def on_start(self, host):
        try:
            await host.call("disk", Disk.write(), timeout=5)
        except TimeoutError:
            self.has_given_up = True
        self.is_done = True


def writer(is_slow=False, **options):
    return lambda: World.of(Disk("disk", is_slow=is_slow), Writer("a"), **options)


def never_gives_up(world):
    return not world["a"].has_given_up


WRITE = "deliver a -> disk write() as call 1"
TIMEOUT = "fire a timeout-of-call 1"


def test_a_timeout_is_named_although_no_answer_is_sent():
    verdict = check(always(writer(is_slow=True))(never_gives_up), by=replay([WRITE, TIMEOUT]))
    assert lines_of(verdict) == [NEEDS, "the timeout of write (2) at a"]


def test_a_timeout_is_named_beside_two_faults():
    def survives(world):
        return never_gives_up(world) or world["x"].is_up or world["y"].is_up

    def cluster():
        return World.of(Disk("disk"), Writer("a"), Disk("x"), Disk("y"), faults=Faults(crashes=2))

    verdict = check(always(cluster)(survives), by=replay(["crash x", "crash y", TIMEOUT]))
    assert lines_of(verdict) == [
        NEEDS,
        "crash x (1)",
        "crash y (2)",
        "the timeout of write (3) at a",
    ]


def test_a_timeout_is_not_named_if_an_answer_fails_too():
    prop = always(writer())(lambda world: not world["a"].is_done)
    assert NEEDS not in lines_of(check(prop, by=replay([TIMEOUT])))


def test_a_timeout_is_not_named_if_the_request_is_lost():
    prop = always(writer(faults=Faults(drops=1)))(never_gives_up)
    verdict = check(prop, by=replay([WRITE.replace("deliver", "drop"), TIMEOUT]))
    assert not any("timeout" in line for line in lines_of(verdict))


def test_a_timeout_is_named_under_a_timing():
    prop = always(writer(timing=Timing(latency=(0, 6), loses=False)))(never_gives_up)
    assert any("the timeout of write" in line for line in lines_of(shrink(check(prop, workers=1))))


def test_a_wait_is_not_named_if_a_crash_could_come_sooner_too():
    class Lazy(Table):
        is_dirty: bool = durable(False)

        @remote
        def touch(self, host):
            self.is_dirty = True
            host.set_timer("flush", seconds=1)

        @on.timer("flush")
        def flush(self, host):
            self.is_dirty = False

    def cluster():
        timing = Timing(latency=(0, 0.5))
        return World.of(Lazy("table"), User("user"), faults=Faults(crashes=1), timing=timing)

    def survives(world):
        return world["table"].is_up or not world["table"].is_dirty

    verdict = shrink(check(always(cluster)(survives), workers=1))
    late = tuple(replace(step, at=step.at + 20 * 10**9) for step in verdict.schedule)
    assert not any(" to wait " in line for line in lines_of(replace(verdict, schedule=late)))


class Patient(Node):
    is_closed: bool = False
    has_gone_on: bool = False

    async def on_start(self, host):
        with suppress(TimeoutError):
            await host.until(lambda: self.is_closed, timeout=1)
        self.has_gone_on = True

    @on(Close)
    def close(self, host, sender, close):
        self.is_closed = True


def test_a_timeout_that_only_saves_steps_is_not_named():
    def cluster():
        return World.of(Patient("a"), Origin("origin", 1, ("a",)), Cache("c1"))

    prop = always(cluster)(lambda world: not world["a"].has_gone_on or bool(world["c1"].seen))
    lines = lines_of(check(prop, by=replay(["fire a timeout-in 'on_start'"])))
    assert not any(line.startswith("the timeout") for line in lines)


ACCEPT = "deliver origin -> c1 Price(version=1)"


class Journal(Node):
    accepted: int = durable(0)
    flushed: int = durable(0)
    tells: bool = False

    @on(Price)
    def accept(self, host, sender, price):
        self.accepted = price.version
        host.start(self.flush(host))
        if self.tells:
            host.send("c2", Close())

    async def flush(self, host):
        self.flushed = self.accepted
        host.send("c2", Price(self.flushed))


def journal(tells=False, **options):
    nodes = Origin("origin", 1), Journal("c1", tells=tells), Cache("c2")
    return lambda: World.of(*nodes, **options)


def test_a_task_that_never_begins_is_named():
    def is_flushed(world):
        return world["c1"].is_up or world["c1"].flushed == world["c1"].accepted

    verdict = check(
        always(journal(faults=Faults(crashes=1)))(is_flushed), by=replay([ACCEPT, "crash c1"])
    )
    assert lines_of(verdict) == [
        NEEDS,
        "crash c1 (2)",
        "the turn of flush (due at c1 since 1) not to come before its crash (2)",
    ]


def test_a_task_may_matter_only_by_its_messages():
    prop = always(journal(tells=True))(lambda w: not w["c2"].is_closed or bool(w["c2"].seen))
    assert lines_of(check(prop, by=bfs())) == [
        NEEDS,
        "the turn of flush (due at c1 since 1) not to take effect before Close from c1 (2) at c2",
    ]


def test_a_task_that_does_not_matter_is_not_named():
    prop = always(journal(tells=True))(lambda world: not world["c2"].is_closed)
    assert NEEDS not in lines_of(check(prop, by=bfs()))


@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("Foreign({'key': 'x', 'op': 'put'})", "put"),
        ("Foreign({'entries': [{'type': 'noop'}], 'type': 'append'})", "append"),
        ("Foreign({'content_type': 'json', 'type': Kind.VOTE})", "Kind.VOTE"),
        ("""Foreign(b'{"term": 1, "msgType": "vote"}')""", "vote"),
        ("Foreign({'candidate': 'a', 'term': 1})", "{'candidate': 'a', 'term': 1}"),
        ("Foreign('{oops')", "'{oops'"),
        ("Foreign(('vote', {}))", None),
        ("Vote(term=1)", None),
    ],
)
def test_a_dict_is_named_by_its_tag_or_else_by_its_value(text, name):
    assert dict_name(text) == name


def test_a_note_does_not_name_a_dict_by_its_first_field():
    assert short_dict_name("Foreign({'candidate': 'a', 'term': 1})") == "a dict"


@message
class Request:
    serial: int
    method: str


class Shelf(Node):
    items: int = 0
    greeted: tuple = ()
    has_lost: bool = False

    @on(Request)
    def serve(self, host, sender, request):
        if request.method == "add":
            self.items += 1
        elif request.method == "sweep":
            self.has_lost = self.items > 0 and self.greeted == ("adder",)
            self.items = 0
        else:
            self.greeted += (sender,)


class Requester(Node):
    methods: tuple

    def on_start(self, host):
        for serial, method in enumerate(self.methods):
            host.send("shelf", Request(serial, method))


def test_a_race_for_one_field_is_named_first_and_by_the_methods_of_its_messages():
    def store():
        users = Requester("adder", ("add", "greet")), Requester("sweeper", ("sweep",))
        return World.of(Shelf("shelf"), *users, network=ordered())

    verdict = check(always(store)(lambda world: not world["shelf"].has_lost), by=bfs())
    race = "Request 'add' from adder (1) to reach shelf before Request 'sweep' from sweeper (3)"
    assert race in lines_of(verdict)


@pytest.mark.parametrize(
    ("text", "tag"),
    [
        ("Call(serial=3, name='add')", "add"),
        ("Rpc(name='a', kind='revoke')", "revoke"),
        ("Request(link=1, call=('create', 'controller'))", "create"),
        ("Put(key='x', value=Row(kind='big'))", None),
        ("Join(name='not a word')", None),
        ("{'type': 'put'}", None),
    ],
)
def test_the_tag_of_a_message_is_an_outermost_field_with_a_usual_name(text, tag):
    assert tag_of(text) == tag


class ShyRival(Rival):
    """Gives way only after a restart."""

    starts: int = durable(0)

    def on_start(self, host):
        self.starts += 1
        super().on_start(host)

    @on(Beat)
    def give_way(self, host, sender, beat):
        if self.starts > 1:
            host.cancel_timer("win")


def test_the_fault_of_a_stall_that_needs_an_offset_between_timers_is_named():
    def rivals():
        return World.of(ShyRival("a"), ShyRival("b"), faults=Faults(crashes=1, crashable=["b"]))

    prop = eventually(rivals, fair=[eventual_synchrony(), weakly_fair("restart")])(both_win)
    verdict = shrink(check(prop, workers=1, max_worlds=20_000))
    assert verdict.stall.depends_on_phase
    heading, need, *_ = lines_of(verdict)
    assert heading == NEEDS
    assert need.startswith("crash b ")
