"""A set that a handler builds iterates in sorted order, whatever the hash seed."""

import asyncio
import heapq
import itertools
import json
import operator
import pprint
import sys
import threading
import time
from collections import Counter, UserDict, UserList, deque
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from copy import deepcopy
from functools import partial, reduce, update_wrapper
from graphlib import TopologicalSorter
from types import MappingProxyType
from typing import Any
from unittest.mock import create_autospec

import pytest

from happysim import (
    Node,
    World,
    action,
    adopt,
    always,
    bfs,
    check,
    explore,
    no_deadlock,
    program,
    remote,
    simulate,
    spawn,
)
from happysim.errors import DeterminismError
from happysim.sandbox import direct_set_reads
from happysim.sandbox.code_observer import shim_tool
from happysim.sandbox.patching import PATCHES
from happysim.spec import gate
from happysim.worlds.past import Past

# Enough strings that the order of their hashes is almost never the sorted one.
WORDS = [f"word{number:02}" for number in range(12)]
CONSTANT = set(WORDS)


class Words(set):
    pass


class WordList(list):
    pass


def looped(words):
    found = []
    for word in words:
        found.append(word)
    return found


def popped(words):
    left = set(words)
    return [left.pop() for _ in words]


def extended(words):
    found = []
    found.extend(words)
    return found


def added(words):
    found = []
    found += words
    return found


def added_unless_empty(words):
    found = []
    found += words or []
    return found


def after_failed_read(words):
    kind = type(words)
    with suppress(TypeError):
        list(words, unknown=1)
    return type(words) is kind and list(words)


def unpacked(words):
    first, *rest = words
    return [first, *rest]


def through_an_alias(words):
    listed = []
    add_all = listed.extend
    add_all(words)
    return listed


def passed_on(use):
    def read(words):
        listed = []
        use(listed, words)
        return listed

    return read


def called(function, *arguments):
    function(*arguments)


def extend_user_list(listed, words):
    wrapper = UserList()
    wrapper.data = listed
    wrapper.extend(words)


STORED = {"extend": list.extend, "add": list.__iadd__, "pop": set.pop, "keys": dict.fromkeys}
READ_ONLY = MappingProxyType({"keys": dict.fromkeys})
BESIDE_CLOCK = time.monotonic, dict.fromkeys
CONCATENATE = partial(reduce, list.__iadd__)
NESTED = partial(lambda methods, words: list(methods[0](words)), (dict.fromkeys,))
REGISTRY = type("Registry", (dict,), {})(unique=dict.fromkeys)
WRAPPED = UserDict(unique=dict.fromkeys)
ITERATORS = {set: set.__iter__, frozenset: frozenset.__iter__}
TEXTS = {set: set.__repr__, frozenset: frozenset.__repr__}
FILL = list.__init__


def through(methods, words):
    """Return what the method for the class of the built-in set `words` gives, or else `words`."""
    return methods[type(words)](words) if type(words) in methods else words


class Queue(list):
    __iadd__ = list.__iadd__


class Batch(list):
    add_all = list.extend

    def __iadd__(self, words):
        return super().__iadd__(words)


def batched(words):
    batch = Batch()
    batch.add_all(words)
    return batch


def popped_by_default(words, pop=set.pop):
    left = set(words) if isinstance(words, set | frozenset) else None
    return [pop(left) for _ in words] if left else words


STORED_READS = {
    "stored extend": passed_on(lambda listed, words: STORED["extend"](listed, words)),  # noqa: PLW0108
    "stored keys": lambda words: list(STORED["keys"](words)),
    "stored add": lambda words: STORED["add"]([], words),
    "read-only keys": lambda words: list(READ_ONLY["keys"](words)),
    "keys beside a clock": lambda words: list(BESIDE_CLOCK[1](words)),
    "argument of a partial": lambda words: CONCATENATE([words], []),
    "tuple in a partial": NESTED,
    "in a subclass of dict": lambda words: list(REGISTRY["unique"](words)),
    "in a user dict": lambda words: list(WRAPPED["unique"](words)),
    "stored iterator": lambda words: list(through(ITERATORS, words)),
    "stored text": lambda words: str(through(TEXTS, words)).split("'")[1::2],
    "stored constructor": passed_on(lambda listed, words: FILL(listed, words)),  # noqa: PLW0108
    "special method": lambda words: operator.iadd(Queue(), words),
    "stored pop": popped_by_default,
    "in a class": batched,
}
INDIRECT_READS = {
    **STORED_READS,
    "callback": passed_on(lambda listed, words: called(listed.extend, words)),
    "unbound": passed_on(lambda listed, words: called(list.extend, listed, words)),
    "mapped extend": passed_on(lambda listed, words: next(map(listed.extend, [words]))),
    "by name": passed_on(lambda listed, words: getattr(listed, "EXTEND".lower())(words)),
    "method caller": passed_on(
        lambda listed, words: operator.methodcaller("extend", words)(listed)
    ),
    "on the class": passed_on(lambda listed, words: list.extend(listed, words)),  # noqa: PLW0108
    "iconcat": lambda words: reduce(operator.iconcat, [words], []),
    "__iadd__": lambda words: [].__iadd__(words),  # noqa: PLW0108
    "__iadd__ as a value": lambda words: reduce(list.__iadd__, [words], []),
    "__iadd__ of a base": lambda words: operator.iadd(Batch(), words),
    "iadd of a subclass": lambda words: operator.iadd(WordList(), words),
    "in a user list": passed_on(extend_user_list),
    "in a graph": lambda words: list(TopologicalSorter({"last": words}).static_order())[:-1],
    "spread": passed_on(lambda listed, words: listed.extend(*[words])),
}
BY_LENGTH = partial(sorted, key=len)
READS = {
    **INDIRECT_READS,
    "partial": BY_LENGTH,
    "keywords": lambda words: sorted(words, **{"key": len}),  # noqa: PIE804
    "alias of extend": through_an_alias,
    "iadd": lambda words: reduce(operator.iadd, [words], []),
    "mapped partial": lambda words: next(map(BY_LENGTH, [words])),
    "loop": looped,
    "pop": popped,
    "extend": extended,
    "+=": added,
    "+= or": added_unless_empty,
    "star or": lambda words: [*(words or ())],
    "failed": after_failed_read,
    "unpack": unpacked,
    "list": lambda words: list(words),  # noqa: PLW0108
    "star": lambda words: [*words],
    "tuple": lambda words: list(tuple(words)),  # noqa: C414
    "arguments": lambda words: (lambda _, *given: list(given))(0, *words),  # noqa: PLC3002
    "ties": lambda words: sorted(words, key=len),
    "keys": lambda words: list(dict.fromkeys(words)),
    "join": lambda words: " ".join(words).split(),
    "text": lambda words: f"{words}".split("'")[1::2],
    "deque": lambda words: list(deque(words)),
    "counter": lambda words: list(Counter(words)),
    "heap": lambda words: heapq.nsmallest(11, words, key=len) + WORDS[-1:],
    "whole heap": lambda words: heapq.nsmallest(20, words, key=len),
    "chain": lambda words: list(itertools.chain(words)),
    "alias": lambda words, convert=list: convert(words),
    "generic": list[str],
    "map": lambda words: next(map(list, [words])),
    "json": lambda words: json.loads(json.dumps(words, default=list)),
    "subclass of list": WordList,
    "user list": lambda words: UserList(words).data,
}
if sys.version_info >= (3, 15):
    FROZEN = frozendict(keys=dict.fromkeys)  # noqa: F821
    READS["in a frozen dict"] = lambda words: list(FROZEN["keys"](words))
    READS["frozen keys"] = lambda words: list(frozendict.fromkeys(words))  # noqa: F821
SETS = {
    "set": lambda: set(WORDS),
    "frozenset": lambda: frozenset(WORDS),
    "comprehension": lambda: {word.lower() for word in WORDS},
    "views": lambda: dict.fromkeys(WORDS).keys() - {"other"},
    "constant": lambda: CONSTANT,
    "subclass": lambda: Words(WORDS),
}


def misread():
    """Return the reads that do not give the sorted order, or that change their set."""
    wrong = []
    for (kind, build), (name, read) in itertools.product(SETS.items(), READS.items()):
        words = build()
        if read(words) != WORDS or type(words) is not type(build()):
            wrong.append(f"{name} of a {kind}")
    return tuple(wrong)


class Reader(Node):
    wrong: tuple[str, ...] | None = None

    @action(when=lambda self: self.wrong is None and next(iter(set(WORDS))) == WORDS[0])
    def read(self, host):
        self.wrong = misread()


def reader():
    return World.of(Reader("a"))


def test_each_read_is_sorted_in_a_step():
    assert reader().follow("act a read")["a"].wrong == ()


def test_each_read_is_sorted_in_each_search():
    for _ in range(2):
        assert check(always(reader)(lambda world: not world["a"].wrong), by=bfs()).exhaustive


def test_each_read_is_sorted_in_a_property():
    assert check(always(reader)(lambda world: not misread()), by=bfs()).exhaustive


def test_each_read_is_sorted_in_a_past():
    past = Past((), lambda value, node: misread())
    prop = always(reader)(past.reader(lambda world: not past.of(world, "a")))
    assert check(prop, by=bfs()).exhaustive


class Lister:
    def __init__(self):
        self.listed = None

    def list(self):
        self.listed = list(CONSTANT)


class Adopter(Node):
    lister: Any

    @action(when=lambda self: self.lister.listed is None)
    def read(self, host):
        self.lister.list()


@pytest.mark.usefixtures("finer_steps")
def test_a_property_sees_the_order_that_an_adopted_object_saw():
    @always(lambda: World.of(Adopter("a", adopt(Lister()))))
    def is_in_order(world):
        return world["a"].lister.listed in (None, list(CONSTANT))

    assert check(is_in_order, by=bfs()).is_sampled


class Careless(Node):
    @action
    def read(self, host):
        list(None)


def test_a_wrong_call_of_list_is_shown_at_its_line():
    verdict = check(always(lambda: World.of(Careless("a")))(lambda world: True), by=bfs())
    assert "TypeError" in verdict.reason
    assert "set_reads" not in str(verdict)


@pytest.mark.parametrize(("module", "name"), [("os", "urandom"), ("time", "sleep")])
def test_a_call_from_inside_list_is_rejected_at_the_handlers_line(module, name):
    class Mapper(Node):
        @action
        def read(self, host):
            list(map(getattr(sys.modules[module], name), [0]))

    with pytest.raises(DeterminismError, match=rf"calls {module}.{name}\(\) \(test_built_sets"):
        check(always(lambda: World.of(Mapper("a")))(lambda world: True), by=bfs())


def test_a_tracer_sees_no_frame_of_list():
    def caller():
        yield sys._getframe(1).f_code.co_name
        raise KeyError

    def trace(frame, event, argument):
        events.append((event, frame.f_code.co_name))
        return trace

    def traced():
        with suppress(KeyError):
            list(map(names.append, caller()))

    def watch(world):
        before = sys.gettrace()
        sys.settrace(trace)
        traced()
        sys.settrace(before)
        return True

    events = []
    names = []
    assert check(always(reader)(watch), by=bfs()).exhaustive
    assert set(names) == {"traced"}
    assert events.count(("call", "traced")) == events.count(("return", "traced"))


def test_each_read_is_sorted_in_a_simulation():
    assert simulate(reader(), until=10).world["a"].wrong == ()


class Pairer(Node):
    kind: str
    pairs: tuple[tuple[str, int], ...] = ()

    @action
    def pair(self, host):
        build = {"set": set, "subclass": Words}[self.kind]
        self.pairs = tuple([*build((word, 0) for word in WORDS)])  # noqa: C409


@pytest.mark.parametrize("kind", ["set", "subclass"])
def test_tuples_are_sorted(kind):
    @always(lambda: World.of(Pairer("a", kind)))
    def is_sorted(world):
        return [word for word, _ in world["a"].pairs] in ([], WORDS)

    assert check(is_sorted, by=bfs()).exhaustive


class Asked(Node):
    @remote
    def read(self, host) -> tuple[str, ...]:
        return misread()


def test_each_read_is_sorted_under_spawn():
    async def main():
        async with spawn(World.of(Asked("a"))) as cluster:
            return await cluster.call("a", Asked.read())

    assert asyncio.run(main()) == ()


@pytest.mark.skipif(sys.version_info < (3, 13), reason="no instruction is observed before 3.13")
def test_a_spawned_node_does_not_slow_code_that_it_cannot_reach():
    application = {}
    exec(compile("def listed(names): return list(names)", "application.py", "exec"), application)
    listed = application["listed"]

    async def main():
        async with spawn(World.of(Asked("a"))) as cluster:
            await cluster.call("a", Asked.read())
            listed(CONSTANT)
            return sys.monitoring.get_local_events(shim_tool(), listed.__code__)

    assert not asyncio.run(main())


@pytest.mark.skipif(sys.version_info < (3, 13), reason="no instruction is observed before 3.13")
def test_a_check_may_end_while_another_thread_begins_a_function(monkeypatch):
    code = extended.__code__
    reads = direct_set_reads.DirectReads(lambda elements, frame: None)
    reads._tool = shim_tool()
    find_reads = direct_set_reads._possible_reads

    def end_meanwhile(found):
        if found is code:
            reads.stop()
        return find_reads(found)

    PATCHES.release(is_between_tests=False)
    monkeypatch.setattr(direct_set_reads, "_possible_reads", end_meanwhile)
    reads._on_start(code, 0)
    assert not sys.monitoring.get_local_events(shim_tool(), code)


class Sharer(Node):
    @remote
    def read(self, host) -> bool:
        references = sys.getrefcount(CONSTANT)
        is_sorted = all(list(CONSTANT) == WORDS for _ in range(2000))
        return is_sorted and sys.getrefcount(CONSTANT) <= references + 10


def test_another_thread_may_read_a_set_that_a_spawned_node_reads():
    is_over = threading.Event()
    before = list(CONSTANT)

    def keeps_order():
        while not is_over.is_set():
            if type(CONSTANT) is not set or list(iter(CONSTANT)) != before:
                return False
        return True

    async def main():
        async with spawn(World.of(Sharer("a"))) as cluster:
            return await cluster.call("a", Sharer.read())

    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-5)
    with ThreadPoolExecutor(1) as pool:
        other = pool.submit(keeps_order)
        try:
            assert asyncio.run(main())
        finally:
            is_over.set()
            sys.setswitchinterval(interval)
    assert other.result()


def test_other_code_keeps_the_order_of_python():
    before = list(CONSTANT)
    reader().follow("act a read")  # A single step leaves the patches in place.
    assert list(CONSTANT) == before


class Echo(Node):
    @remote
    def ping(self, host) -> str:
        return self.name


class Caller(Node):
    heard: tuple[str, ...] = ()

    async def on_start(self, host):
        for peer in set(WORDS) - set(self.heard):
            self.heard += (await host.call(peer, Echo.ping()),)
        for peer in map(str, set(WORDS)):
            self.heard += (await host.call(peer, Echo.ping()),)
        for peer in [*set(WORDS)]:
            self.heard += (await host.call(peer, Echo.ping()),)


def test_a_loop_that_waits_is_sorted():
    @always(lambda: World.of(Caller("a"), *map(Echo, WORDS)))
    def is_sorted(world):
        heard = list(world["a"].heard)
        return heard == (WORDS * 3)[: len(heard)]

    assert check(is_sorted, by=bfs()).exhaustive


def copied(items):
    return list(items)


def built():
    return {*WORDS}


class Copier(Node):
    copies: int = 0
    last: tuple[str, ...] = ()

    @action(when=lambda self: self.copies < 3)
    def copy(self, host):
        self.copies += 1
        self.last = tuple(copied(built() if self.copies == 3 else WORDS))


def test_a_read_that_has_met_only_lists_is_sorted_in_each_check():
    prop = always(lambda: World.of(Copier("a")))(lambda w: w["a"].last in ((), tuple(WORDS)))
    for _ in range(3):
        assert check(prop.over(lambda: World.of(Copier("a"))), by=bfs()).exhaustive


class Constant(Node):
    last: tuple[str, ...] = ()

    @action
    def copy(self, host):
        self.last = tuple(copied(CONSTANT))


def test_a_constant_is_sorted_if_no_handler_builds_a_set():
    assert World.of(Constant("a")).follow("act a copy")["a"].last == tuple(WORDS)


class Grower(Node):
    @action
    def grow(self, host):
        words = set(WORDS)
        for word in words:
            words.add(word * 2)


def test_a_set_that_grows_during_a_loop_raises():
    verdict = check(always(lambda: World.of(Grower("a")))(lambda world: True), by=bfs())
    assert "Set changed size" in verdict.reason


class Ticket:
    def __init__(self, number):
        self.number = number


class Drawer(Node):
    takes_first: bool
    number: Any = None

    @action(when=lambda self: self.number is None)
    def draw(self, host):
        tickets = {Ticket(1), Ticket(2)}
        if self.takes_first:
            self.number = next(iter(tickets)).number > 0
        else:
            self.number = min(ticket.number for ticket in tickets)


def drawer(takes_first):
    return World.of(Drawer("a", takes_first))


@pytest.mark.usefixtures("finer_steps")
def test_objects_without_an_order_make_a_sample_that_says_where():
    prop = always(drawer, takes_first=True)(lambda world: world["a"].number != 0)
    report = explore(prop.scenario, prop, by=bfs())
    assert report[prop].is_sampled
    assert gate.passes(report, prop)
    assert any("test_built_sets.py, line" in note for note in report.notes)
    assert check(prop.over(drawer, takes_first=False), by=bfs()).exhaustive


def test_a_built_in_keeps_its_place_in_a_table():
    table = {sorted: 1, operator.iadd: 2, hash: 3, len: 4}

    async def main():
        assert [table[function] for function in (sorted, operator.iadd, hash, len)] == [1, 2, 3, 4]

    assert check(no_deadlock(lambda: World.of(program("p", main))), by=bfs()).holds


@pytest.mark.usefixtures("finer_steps")
@pytest.mark.parametrize("read", INDIRECT_READS.values(), ids=INDIRECT_READS)
def test_a_program_with_an_indirect_read_is_only_proved_without_a_set(read):
    def verdict_with(kind):
        async def main():
            assert len(read(kind(WORDS))) == len(WORDS)

        return check(no_deadlock(lambda: World.of(program("p", main))), by=bfs())

    assert verdict_with(set).is_sampled
    assert verdict_with(tuple).holds


def test_extend_is_still_a_method_of_its_list():
    def is_method():
        listed = []
        method = listed.extend
        create_autospec(list, instance=True).extend([1])
        deepcopy(method)([1])
        assert listed == [1]
        assert STORED["keys"].__name__ == "fromkeys"
        assert list.extend is STORED["extend"]
        names = method.__name__, list.extend.__name__
        return method == listed.extend and method.__self__ is listed and set(names) == {"extend"}

    prop = always(reader)(lambda world: is_method() and not world["a"].wrong)
    assert check(prop, by=bfs()).holds


def retry(sleep):
    return sleep


RETRY = update_wrapper(partial(retry, time.sleep), retry)
HOOKS = [RETRY]
METHODS = (dict.fromkeys, len)


def keeps_identities(methods=METHODS):
    return RETRY in HOOKS and RETRY.__name__ == "retry" and methods is METHODS


def test_the_holders_of_stored_methods_stay_the_same_objects():
    before = METHODS
    for _ in range(2):
        assert check(always(reader)(lambda world: keeps_identities()), by=bfs()).holds
    PATCHES.release(is_between_tests=False)
    assert keeps_identities()
    assert METHODS is before
    assert RETRY() is time.sleep


def test_pprint_still_breaks_the_lines_of_a_set():
    def texts():
        return [pprint.pformat(kind(WORDS), width=20) for kind in (set, frozenset)]

    PATCHES.release(is_between_tests=False)
    expected = texts()
    assert check(always(reader)(lambda world: texts() == expected), by=bfs()).holds


def test_a_list_class_that_a_check_defines_concatenates_in_place():
    kinds = []

    def is_in_place(kind):
        rows = kind()
        return operator.iconcat(rows, [1]) is rows

    @always(lambda: World.of(Constant("a")))
    def defines_a_class(world):
        kinds.append(type("Rows", (list,), {}))
        return is_in_place(kinds[-1]) and world["a"].last is not None

    assert check(defines_a_class, by=bfs()).holds
    PATCHES.release(is_between_tests=False)
    assert all(map(is_in_place, kinds))


def test_a_method_that_only_a_property_has_stored_sorts_a_set():
    PATCHES.release(is_between_tests=False)
    stored = [dict.fromkeys]

    @always(lambda: World.of(Constant("a")))
    def is_sorted(world):
        return list(stored[0](set(world["a"].last))) == list(world["a"].last)

    assert check(is_sorted, by=bfs()).holds


class Collector:
    def __init__(self):
        self.items = []
        self.add = self.items.extend


class Collecting(Node):
    collector: Any

    @action(when=lambda self: len(self.collector.items) < 3)
    def collect(self, host):
        self.collector.add([1])


def test_an_adopted_object_may_store_the_extend_of_its_list():
    def collecting():
        return World.of(Collecting("a", adopt(Collector())))

    verdict = check(always(collecting)(lambda world: len(world["a"].collector.items) < 3), by=bfs())
    assert len(verdict.schedule) == 3
