"""A method that waits gives what its coroutine gives, while another handler changes the fields."""

import itertools
import sys
from collections import OrderedDict, deque
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass
from types import SimpleNamespace, coroutine

import pytest

from happysim import Node, ProtocolError, World, always, bfs, check, remote, simulated
from tests.support.compiled_handlers import final


@dataclass(frozen=True)
class Lease:
    holder: str


@dataclass(frozen=True, eq=False)
class Token:
    number: int = 0


@dataclass(frozen=True)
class MovedError(Exception):
    leader: str


@dataclass(slots=True)
class BusyError(Exception):
    seconds: int


NOBODY = Lease("")
SETTINGS = {"peers": ["a"], "key": len}
FIELDS = {
    "items": [1, 2],
    "table": {"a": 1, "b": 2},
    "ordered": OrderedDict(a=1, b=2),
    "members": {1, 2},
    "queue": deque([1, 2], maxlen=2),
    "lease": Lease("a"),
    "pair": (1, 2),
    "twin": (1, 2),
    "other": None,
}


class Fields(Node):
    items: list
    table: dict
    ordered: OrderedDict
    members: set
    queue: deque
    lease: Lease
    pair: tuple
    twin: tuple
    other: object
    pauses: int = 0
    outcome: str = ""


def meddle(node, change):
    """Run the statement `change` at the first pause."""
    node.pauses += 1
    if node.pauses == 1:
        exec(change, {"self": node, "Lease": Lease})


async def outcome_of(self, host, method):
    try:
        return repr(await method(self, host))
    except Exception as error:
        return repr(error)


def in_python(method, change):
    @coroutine
    def pause(host):
        yield
        meddle(node, change)

    node = SimpleNamespace(**deepcopy(FIELDS), pauses=0, pause=pause)
    node.twin = (*node.twin,)[:1] + node.twin[1:]
    node.helper = lambda host: helper(node, host)
    running = outcome_of(node, None, method)
    try:
        while True:
            running.send(None)
    except StopIteration as stop:
        return stop.value


def probe(method, change):
    class Probe(Fields):
        run = method
        helper = helper

        @remote
        def interrupt(self, host):
            meddle(self, change)

        async def pause(self, host):
            await host.call(self.name, Probe.interrupt())

        async def on_start(self, host):
            try:
                self.outcome = repr(await self.run(host))
            except Exception as error:
                self.outcome = repr(error)

    return Probe("n", **deepcopy(FIELDS))


def in_a_search(method, change):
    return final(probe(method, change))["n"].outcome


def in_a_simulation(method, change):
    node = probe(method, change)
    has_not_ended = always(lambda: World.of(node))(lambda world: world["n"].outcome or True)
    return check(has_not_ended, by=simulated(runs=1, until=60), workers=1).reason


ENGINES = pytest.mark.parametrize("engine", [in_a_search, in_a_simulation])


async def helper(self, host):
    await self.pause(host)
    return sys.exception()


# -- loops ---------------------------------------------------------------------------------------


async def keys(self, host):
    return [(key, await self.pause(host)) for key in self.table]


async def entries(self, host):
    return [(item, await self.pause(host)) for item in self.table.items()]


async def reversed_values(self, host):
    return [(value, await self.pause(host)) for value in reversed(self.table.values())]


async def ordered_items(self, host):
    return [(item, await self.pause(host)) for item in enumerate(self.ordered.items(), start=1)]


async def members(self, host):
    return [(item, await self.pause(host)) for item in enumerate(self.members)]


async def queue(self, host):
    return [(item, await self.pause(host)) for item in self.queue]


async def reversed_items(self, host):
    return [(item, await self.pause(host)) for item in reversed(self.items)]


async def zipped(self, host):
    return [(item, await self.pause(host)) for item in zip(self.items, self.table, strict=True)]


async def zipped_with_cycle(self, host):
    return [(item, await self.pause(host)) for item in zip(self.items, itertools.cycle("x"))]


async def generated(self, host):
    seen = []
    for pair in ((a, b) for a in self.items for b in self.table.values() if (a, b) not in seen):
        seen += [pair, (1, 2)]
        await self.pause(host)
        if len(seen) > 6:
            break
    else:
        seen.append("ended")
    return seen


async def products(self, host):
    return [(pair, await self.pause(host)) for pair in itertools.product(self.items, "x")]


async def counted(self, host):
    for number in itertools.count(0.1, 0.7):
        await self.pause(host)
        if number > 5:
            return number


def pending(node):
    yield from (key for key, value in node.table.items() if value)


async def from_a_generator(self, host):
    return [(key, await self.pause(host)) for key in pending(self)]


async def mapped(self, host):
    return [(item, await self.pause(host)) for item in map(str, self.members)]


async def filtered(self, host):
    best = 0
    for item in filter(lambda item: item > best, (2, 1)):
        best = item
        await self.pause(host)


LOOPS = [
    (keys, "self.table['c'] = 3"),
    (keys, "self.table = {}"),
    (keys, "self.table['c'] = 3; del self.table['c']"),
    (entries, "self.table['b'] = 7"),
    (entries, "del self.table['a']"),
    (reversed_values, "self.table['a'] = 7"),
    (ordered_items, "self.ordered['b'] = 7"),
    (ordered_items, "self.ordered.move_to_end('a')"),
    (members, "self.members.add(3)"),
    (members, "self.members.add(1)"),
    (queue, "self.queue[1] = 7"),
    (queue, "self.queue.append(3)"),
    (queue, "self.queue.rotate(); self.queue.rotate()"),
    (reversed_items, "self.items.insert(0, 7)"),
    (reversed_items, "self.items.clear()"),
    (zipped, "self.items[1] = 7"),
    (zipped, "self.items.append(3)"),
    (zipped, "self.items.pop()"),
    (zipped_with_cycle, "self.table.clear()"),
    (generated, "self.items[1] = 7"),
    (generated, "self.items.append(7)"),
    (products, "self.items.clear()"),
    (counted, "pass"),
    (from_a_generator, "self.items.clear()"),
    (mapped, "self.items.clear()"),
]


@ENGINES
@pytest.mark.parametrize(("method", "change"), LOOPS)
def test_a_loop_sees_what_another_handler_does(engine, method, change):
    assert engine(method, change) == in_python(method, change)


@pytest.mark.parametrize(
    ("method", "change", "problem"),
    [
        (keys, "self.table['c'] = self.table.pop('b')", "depending on its hash table"),
        (from_a_generator, "self.table['b'] = 0", "the field `table`, which it reads"),
        (zipped_with_cycle, "self.items.pop()", "a list that it reads has changed"),
        (mapped, "self.members.add(3)", "that it reads has changed"),
        (filtered, "pass", "`best`, which the loop assigns"),
    ],
)
def test_a_loop_that_could_differ_is_rejected(method, change, problem):
    with pytest.raises(ProtocolError, match=rf"line \d+, in {method.__name__}: .*{problem}.*list"):
        in_a_search(method, change)


# -- identity ------------------------------------------------------------------------------------


async def record(self, host):
    lease = self.lease
    await self.pause(host)
    await self.pause(host)
    return lease is self.lease, lease is self.other


async def tuples(self, host):
    await self.pause(host)
    pair = self.pair
    await self.pause(host)
    return pair is self.pair, pair is self.twin


async def inside_containers(self, host):
    lease = self.lease
    self.other = {lease: (lease,)}, {lease}
    error = ValueError(lease)
    await self.pause(host)
    table, elements = self.other
    return [found is lease for found in (*table, *table[lease], *elements, *error.args)]


async def two_fields(self, host):
    self.other = self.lease
    await self.pause(host)
    return self.other is self.lease


async def constant(self, host):
    self.lease = NOBODY
    equal = Lease("")
    await self.pause(host)
    return self.lease is NOBODY, equal is NOBODY


async def mutable_constant(self, host):
    settings = SETTINGS
    peers = settings["peers"]
    await self.pause(host)
    return settings is SETTINGS, peers is SETTINGS["peers"]


async def equal_only_to_itself(self, host):
    token = self.other = Token()
    await self.pause(host)
    return token == self.other


async def not_a_number(self, host):
    number = float("nan")
    numbers = [number]
    await self.pause(host)
    return number in numbers


IDENTITIES = [
    (record, "pass"),
    (record, "self.lease = Lease('a')"),
    (record, "self.other = self.lease"),
    (record, "self.other, self.lease = self.lease, Lease('a')"),
    (tuples, "pass"),
    (tuples, "self.twin = self.pair"),
    (inside_containers, "pass"),
    (two_fields, "pass"),
    (constant, "pass"),
    (mutable_constant, "pass"),
    (equal_only_to_itself, "pass"),
    (not_a_number, "pass"),
]


@ENGINES
@pytest.mark.parametrize(("method", "change"), IDENTITIES)
def test_an_object_stays_itself(engine, method, change):
    assert engine(method, change) == in_python(method, change)


def test_identity_adds_no_states_unless_the_code_can_observe_it():
    class Blind(Node):
        lease: Lease = Lease("a")

        async def on_start(self, host):
            lease = self.lease if host.choose([True, False]) else Lease("a")
            await host.sleep(1)
            assert lease is not None
            assert self.is_current(lease)

        def is_current(self, lease):
            return lease == self.lease

    class Seeing(Blind):
        def is_current(self, lease):
            return lease is self.lease

    def verdict(kind):
        return check(always(lambda: World.of(kind("n")))(lambda world: True), by=bfs(), workers=1)

    start = World.of(Blind("n"))
    assert len({start.step(choice) for choice in start.choices()}) == 1
    assert verdict(Blind).holds
    assert verdict(Seeing).broken


# -- exceptions and variables --------------------------------------------------------------------


async def fields_of_exceptions(self, host):
    errors = [MovedError(leader="b"), BusyError(seconds=3), FileNotFoundError(2, "gone", "file")]
    try:
        raise errors[0] from errors[1]
    except MovedError as error:
        await self.pause(host)
        return error.leader, error.__cause__.seconds, errors[2].errno, errors[2].filename


async def context(self, host):
    try:
        try:
            raise KeyError("k")
        finally:
            await self.pause(host)
            int("x")
    except ValueError as error:
        await self.pause(host)
        return error.__context__


async def current_exception(self, host):
    seen = []
    try:
        raise KeyError("outer")
    except KeyError:
        with suppress(IndexError):
            try:
                raise ValueError("inner")
            except ValueError:
                seen.append(await self.helper(host))
                [].pop()
        await self.pause(host)
        seen.append(sys.exception())
    return seen, sys.exception()


async def stop_iteration(self, host):
    await self.pause(host)
    return next(iter(()))


async def variables(self, host):
    first = 1
    for second in (2,):  # noqa: B007
        await self.pause(host)
    return sorted(locals()), eval("first + second")


@ENGINES
@pytest.mark.parametrize(
    "method", [fields_of_exceptions, context, current_exception, stop_iteration, variables]
)
def test_exceptions_and_variables_outlive_an_await(engine, method):
    assert engine(method, "pass") == in_python(method, "pass")


@pytest.mark.parametrize(
    ("error", "field", "text"),
    [
        (lambda: MovedError(leader="b"), "leader", "MovedError(leader='b')"),
        (lambda: BusyError(seconds="b"), "seconds", "BusyError()"),
        (lambda: FileNotFoundError(2, "gone", "b"), "filename", "FileNotFoundError(2, 'gone')"),
    ],
)
def test_an_answer_has_the_whole_exception_and_its_old_text(error, field, text):
    class Caller(Node):
        seen: str = ""

        @remote(raises=Exception)
        def fail(self, host):
            raise error()

        async def on_start(self, host):
            try:
                await host.call("n", Caller.fail())
            except Exception as raised:
                self.seen = getattr(raised, field)

    world = World.of(Caller("n"))
    (answer,) = world.step(*world.choices()).choices()
    assert answer.what == f"fail.raises({text}) to call 1"
    assert final(Caller("n"))["n"].seen == "b"
