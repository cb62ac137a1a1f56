"""The guard against hidden state watches each function that a handler is seen to call."""

import cProfile
import functools
import logging
import sys
from dataclasses import dataclass
from typing import NamedTuple

import pytest

from happysim import (
    DeterminismError,
    Faults,
    Node,
    Script,
    World,
    action,
    adopt,
    always,
    bfs,
    check,
    margin,
    message,
    on,
    simulated,
    smt,
    state_sets,
    uniform,
)
from happysim.sim import run_series
from happysim.suites.clients import send_requests
from tests.support.tables import slow_case

MODEL = """
import functools, importlib, types, weakref
from dataclasses import dataclass
from happysim import *

HOLDERS = set()

def claim(name):
    is_first = not HOLDERS - {{name}}
    HOLDERS.add(name)
    return is_first

{definitions}

class Worker(Node):
    tool: object = None
    has_lost: bool = False

    def on_start(self, host):
        host.set_timer("claim", seconds=1)

    @on.timer("claim")
    def try_it(self, host):
        self.has_lost = not {call}

def workers():
    return World.of(Worker("a", tool={tool}), Worker("b", tool={tool}), {options})

@always(workers)
def a_never_loses(world):
    return not world["a"].has_lost
"""
DISPATCHED = """
@functools.singledispatch
def dispatched(value): ...
dispatched.register(str, {})
"""


class Way(NamedTuple):
    """The parts of a `MODEL`, and the variable that its error must name."""

    definitions: str = ""
    call: str = "True"
    tool: str = "None"
    named: str = "HOLDERS"


# No name in the node's class leads to the function that each of these calls.
WAYS = {
    "a method of a field's value": Way(
        definitions="@dataclass(frozen=True)\nclass Lease:\n    def take(self, x): return claim(x)",
        call="self.tool.take(self.name)",
        tool="Lease()",
    ),
    "singledispatch": Way(definitions=DISPATCHED.format("claim"), call="dispatched(self.name)"),
    "a mapping proxy": Way(
        definitions="TABLE = types.MappingProxyType({'x': claim})", call="TABLE['x'](self.name)"
    ),
    "a weak reference": Way(definitions="weak = weakref.ref(claim)", call="weak()(self.name)"),
    "a computed name": Way(
        call="getattr(importlib.import_module(__name__), 'cl' + 'aim')(self.name)"
    ),
    "globals()": Way(call="globals()['HOLDERS'].add(self.name)"),
    "a subclass": Way(
        definitions="class Base: ...\nclass Plugin(Base):\n    def take(self, x): return claim(x)",
        call="Base.__subclasses__()[0]().take(self.name)",
    ),
    "a default argument": Way(
        definitions=DISPATCHED.format("lambda name, seen=set(): seen.add(name)"),
        call="dispatched(self.name)",
        named="a default argument",
    ),
    "the second of two closures": Way(
        definitions="def counter():\n    count = 0\n    def add(by):\n        nonlocal count\n"
        "        count = max(count, by)\n    return add\n"
        "kept = [counter(), counter()]\nweak = [weakref.ref(each) for each in kept]",
        call="(weak[0]()(0), weak[1]()(1))",
        named="`count` in the closure",
    ),
    "a class attribute, through self": Way(
        definitions="class Base: ...\nclass Plugin(Base):\n    seen = set()\n"
        "    def take(self, name): self.seen.add(name)",
        call="Base.__subclasses__()[0]().take(self.name)",
        named="Plugin.seen",
    ),
    "a class attribute of a field's value": Way(
        definitions="@dataclass(frozen=True)\nclass Lease:\n    seen = set()",
        call="self.tool.seen.add(self.name)",
        tool="Lease()",
        named="Lease.seen",
    ),
    "an import inside a function": Way(
        definitions="def take(name):\n    import planted\n    planted.HOLDERS.add(name)",
        call="take(self.name)",
    ),
    "a global after a large table": Way(
        definitions="A_TABLE = [[n] for n in range(3000)]\n"
        "def take(name): return A_TABLE and HOLDERS.add(name)",
        call="take(self.name)",
    ),
    "the end of a long list": Way(
        definitions="SLOTS = [0] * 5000", call="SLOTS.__setitem__(4000, 1)", named="SLOTS"
    ),
    "the last of many rows": Way(
        definitions="ROWS = {n: [] for n in range(3000)}", call="ROWS[2999].append(1)", named="ROWS"
    ),
    "one of two shared parts": Way(
        definitions="LINKS = [0] * 3000 + [[[1]], [[2]]]\nLINKS.append(LINKS[3000])",
        call="LINKS.__setitem__(3002, LINKS[3001])",
        named="LINKS",
    ),
    "a deep value": Way(
        definitions="TREE = [[[[[[[[[[]]]]]]]]]]",
        call="TREE[0][0][0][0][0][0][0][0][0].append(1)",
        named="TREE",
    ),
}


@pytest.fixture
def planted(pytester):
    def load(way, options=""):
        source = MODEL.format(**way._asdict(), options=options)
        pytester.makepyfile(planted=source)
        pytester.syspathinsert()
        return __import__("planted").a_never_loses

    return load


def rejects(named="HOLDERS"):
    return pytest.raises(DeterminismError, match=f"Worker changes .*{named}")


@pytest.mark.parametrize("way", WAYS)
def test_no_way_to_a_global_is_missed(way, planted):
    with rejects(WAYS[way].named):
        check(planted(WAYS[way]), by=bfs())


@pytest.mark.parametrize(
    "by",
    [
        None,
        state_sets(),
        uniform(1),
        simulated(runs=2),
        slow_case(simulated(runs=6, workers=2)),
        slow_case(smt()),
    ],
    ids=str,
)
def test_each_strategy_observes(by, planted):
    with rejects():
        check(planted(WAYS["singledispatch"]), by=by)


def test_a_simulation_compares_all_of_a_large_value(planted):
    with rejects("SLOTS"):
        check(planted(WAYS["the end of a long list"]), by=simulated(runs=3))


def test_a_large_value_with_a_cycle_may_get_an_equal_part(planted):
    table = "TABLE = [[n, float('nan')] for n in range(3000)]\nTABLE.append(TABLE)"
    way = Way(definitions=table, call="not TABLE.__setitem__(2999, list(TABLE[2999]))")
    assert check(planted(way), by=bfs()).holds


@pytest.mark.parametrize("way", ["singledispatch", "a weak reference", "a computed name"])
def test_each_simulated_run_is_observed_if_the_code_looks_functions_up(way, planted, monkeypatch):
    observed = []
    run_once = run_series.run_once

    def recording(*arguments, **options):
        observed.append(options.get("observes_code"))
        return run_once(*arguments, **options)

    monkeypatch.setattr(run_series, "run_once", recording)
    never_called = WAYS[way]._replace(call=f"(self.name or {WAYS[way].call})")
    check(planted(never_called), by=simulated(runs=3, workers=1))
    assert observed[:3] == [True, True, True]


def test_a_late_call_among_the_cached_elements_of_one_node_is_observed():
    late = []

    @functools.singledispatch
    def note(value): ...

    @note.register(int)
    def note_number(value):
        late.append(value)

    class Counters(Node):
        counts: list[int]

        @action(over=range(3), when=lambda self, at: self.counts[at] < 9)
        def add(self, host, at):
            self.counts[at] += 1
            if at == 1 and self.counts[0] == 6 and self.counts[1] == 7:
                note(at)

    prop = always(lambda: World.of(Counters("a", counts=[0] * 3)))(lambda world: True)
    with pytest.raises(DeterminismError, match="`late` in the closure"):
        check(prop, by=bfs())


def test_a_simulation_observes_a_function_that_is_looked_up_late():
    late = []

    @functools.singledispatch
    def note(value): ...

    @note.register(int)
    def note_number(value):
        late.append(value)

    class Ticker(Node):
        ticks: int = 0

        def on_start(self, host):
            host.set_timer("tick", seconds=0.0001)

        @on.timer("tick")
        def tick(self, host):
            self.ticks += 1
            if self.ticks < 2100:
                self.on_start(host)
            else:
                note(self.ticks)

    prop = always(lambda: World.of(Ticker("a")))(lambda world: True)
    with pytest.raises(DeterminismError, match="`late` in the closure"):
        check(prop, by=simulated(runs=1))


@pytest.mark.slow
def test_a_margin_observes(planted):
    with rejects():
        margin(planted(WAYS["singledispatch"], options="timing=Timing(drift=0.1)"), "drift")


def test_the_advice_allows_an_observed_global(planted):
    way = WAYS["singledispatch"]._replace(call="(dispatched(self.name) or True)")
    assert check(planted(way, options="allows=['state:HOLDERS']")).holds


def test_a_tracer_and_a_profiler_go_on_beside_it(planted):
    prop = planted(WAYS["singledispatch"])
    traced = []
    before = sys.gettrace()

    def tracer(frame, event, argument):
        traced.append(frame.f_code.co_name)

    sys.settrace(tracer)
    try:
        with cProfile.Profile(), rejects():
            check(prop, by=bfs())
        assert sys.gettrace() is tracer
    finally:
        sys.settrace(before)
    assert "claim" in traced


def test_nothing_is_observed_after_a_check(planted):
    before = sys.gettrace(), sys.getprofile()
    assert check(planted(Way()), by=bfs()).holds
    assert (sys.gettrace(), sys.getprofile()) == before
    for tool in range(6) if sys.version_info >= (3, 12) else ():
        if sys.monitoring.get_tool(tool) == "happysim handlers":
            assert not sys.monitoring.get_events(tool)


SEEN = set()


@dataclass(frozen=True)
class Payload:
    def apply(self):
        SEEN.add(1)


@message
class Carry:
    payload: object


def test_a_method_of_a_payload_is_observed():
    class Worker(Node):
        @on(Carry)
        def receive(self, host, sender, message):
            message.payload.apply()

    def scenario():
        return World.of(Worker("a"), Script("c", send_requests, ("a", Carry(Payload()))))

    SEEN.clear()
    with rejects("SEEN"):
        check(always(scenario)(lambda world: True))


def once(handler, **fields):
    class Worker(Node):
        tool: object = None

        def on_start(self, host):
            host.set_timer("go")

        @on.timer("go")
        def go(self, host):
            handler(self)

    world = World.of(Worker("a", **fields), Worker("b", **fields), faults=Faults(crashes=1))
    return always(lambda: world)(lambda world: True)


def test_a_closure_that_a_step_makes_may_change_its_variables():
    def count(node):
        found = []

        def add(value):
            found.append(value)

        add(1)
        add(2)

    assert check(once(count)).holds


def test_a_closure_of_an_adopted_object_may_change_its_variables():
    def make_callback():
        calls = []
        return lambda: calls.append(1)

    class Holder:
        def __init__(self):
            self.callback = make_callback()

        def run(self):
            self.callback()

    assert check(once(lambda node: node.tool.run(), tool=adopt(Holder))).holds


def test_a_log_handler_may_keep_its_records():
    records = []

    class Keeping(logging.Handler):
        def emit(self, record):
            records.append(record)

    handler = Keeping()
    logging.getLogger("observed").addHandler(handler)
    try:
        assert check(once(lambda node: logging.getLogger("observed").error("a step"))).holds
    finally:
        logging.getLogger("observed").removeHandler(handler)
    assert records


LIBRARY = """
HOLDERS = set()
SQUARES = {}

def claim(name):
    is_first = not HOLDERS - {name}
    HOLDERS.add(name)
    return is_first

def square(number):
    return SQUARES.setdefault(number, number * number)
"""


@pytest.fixture
def library(pytester):
    folder = pytester.mkdir("site-packages")
    (folder / "leases.py").write_text(LIBRARY)
    pytester.syspathinsert(folder)


def test_a_step_that_depends_on_the_state_of_a_library_is_rejected(library, planted):
    prop = planted(Way("import leases", "leases.claim(self.name)"))
    with pytest.raises(DeterminismError, match="probably in the global `HOLDERS` of leases"):
        check(prop)


def test_a_library_may_keep_a_cache(library, planted):
    assert check(planted(Way("import leases", "leases.square(ord(self.name))"))).holds


def test_a_step_that_depends_on_the_cache_of_a_method_is_rejected(planted):
    definitions = """
class Table:
    @functools.cache
    def holders(self, *, of): return set()
TABLE = Table()
def take(name):
    TABLE.holders(of="x").add(name)
    return len(TABLE.holders(of="x")) == 1
"""
    with pytest.raises(DeterminismError, match=r"the cache of `Table\.holders`"):
        check(planted(Way(definitions, "take(self.name)")))
