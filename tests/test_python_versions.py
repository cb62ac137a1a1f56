"""Code that differs on Python 3.14 or 3.15 gets the same results there as before."""

import asyncio
import datetime
import importlib
import itertools
import multiprocessing
import subprocess
import sys
from unittest.mock import Mock

import pytest

from happysim import (
    World,
    always,
    bfs,
    check,
    explore,
    no_deadlock,
    program,
    simulated,
)
from happysim.content.snapshots.snapshot import Snapshot
from happysim.programs.heap.fingerprint import digest
from happysim.sandbox import code_observer, lazy_imports, stacks
from happysim.sandbox.cpython import constants_in, instructions
from happysim.sandbox.lazy_imports import resolve_lazy_imports
from happysim.sandbox.name_uses import name_uses
from happysim.sandbox.ownership import Ownership

# Before Python 3.14, only this import lets an annotation name something that is not defined.
HEAD = "" if sys.version_info >= (3, 14) else "from __future__ import annotations"
HEAD += """
import abc, asyncio, dataclasses, datetime, functools, typing
from happysim import *
from happysim.sans_io import connect
"""
NODES = """
@message
class Vote:
    voter: Undefined
    earlier: tuple[Vote, ...] = ()

@dataclasses.dataclass
class Tally:
    voters: set[str]

class Voter(Node):
    quorum: typing.ClassVar[Undefined] = 2
    votes: list[Undefined] = []
    rival: Voter | None = durable(None)

    def on_start(self, host: Undefined):
        host.send("b", Vote(self.name))

    @on(Vote)
    def vote(self, host, sender: Undefined, vote: Vote) -> Undefined:
        self.votes.append(vote.voter)

def election(size: Undefined = 2) -> Undefined:
    return World.of(*map(Voter, "abc"[:size]))

@always(election)
def a_is_first(world: Undefined) -> Undefined:
    assert world["b"].votes[:1] != ["b"]
"""
CONNECTED = """
class Peer:
    born: datetime.datetime
    now: Undefined

    def __init__(self, name: Undefined, peers, send):
        self.heard = 0
        for peer in peers:
            send(peer, "hello")

    def receive(self, sender, text: Undefined):
        self.heard += 1

Server = connect(Peer, receive="receive")
"""
PROGRAM = """
class Account(abc.ABC):
    opened: list[Account] = []

    @functools.cache
    def fee(self, amount: Undefined) -> Account:
        return amount

async def main() -> Undefined:
    class Local(abc.ABC):
        total: Local = 0

        @functools.cache
        def same(self, amount: Undefined):
            return amount

    async def pay(amount: Undefined):
        await asyncio.sleep(1)
        Account.opened.append(Account().fee(local.same(amount)))

    local, tail, kind = Local(), lambda items: items[1:], int | None
    await asyncio.gather(pay(1), pay(2))
    assert len(Account.opened) == 2, (tail, kind)
"""
ON_WORKERS = """
import multiprocessing, sys
from concurrent.futures import ProcessPoolExecutor
from happysim.cluster.shipping import Shipment, packed
from happysim.sandbox.annotations import annotations_of
with ProcessPoolExecutor(1, multiprocessing.get_context(sys.argv[1])) as pool:
    for executor in pool, None:
        print(check(a_is_first, by=simulated(1, 20, executor=executor)))
    job = packed(lambda: [*annotations_of(Voter)], object())
    print(pool.submit(eval, "job(data).job()", {"job": Shipment, "data": job}).result())
"""


@pytest.fixture
def load(tmp_path, monkeypatch):
    def loaded(source):
        (tmp_path / f"{tmp_path.name}.py").write_text(HEAD + source)
        return importlib.import_module(tmp_path.name)

    monkeypatch.syspath_prepend(tmp_path)
    yield loaded
    del sys.modules[tmp_path.name]


@pytest.mark.parametrize("by", [None, simulated(runs=40)])
def test_a_model_s_annotations_may_name_what_is_not_defined(by, load):
    model = load(NODES)
    assert model.Voter.happysim_fields == ("votes", "rival")
    assert check(model.a_is_first, by=by).broken


def test_an_annotation_does_not_make_a_connected_object_read_the_clock(load):
    server = load(CONNECTED).Server
    anything = always(lambda: World.of(server("a"), server("b")))(lambda world: world is not None)
    # Each of two messages has been delivered or not.
    assert explore(anything.scenario, anything, by=bfs()).worlds == 4


def test_a_program_s_annotations_are_not_part_of_its_state(load):
    main = load(PROGRAM).main
    verdict = check(no_deadlock(lambda: World.of(program("bank", main))), by=bfs())
    assert verdict.holds
    assert not [note for note in verdict.notes if "cannot be hashed" in note]


@pytest.mark.slow
@pytest.mark.parametrize("method", multiprocessing.get_all_start_methods())
def test_a_script_s_classes_reach_an_executor_with_their_annotations(method):
    command = [sys.executable, "-c", HEAD + NODES + ON_WORKERS, method]
    output = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
    there, here, names = output.splitlines()
    assert there == here
    assert here.startswith("Broken")
    assert names == "['quorum', 'votes', 'rival']"


def test_instructions_have_the_same_names_on_each_version():
    code = compile("assert items[7]", "<test>", "exec")
    names = {step.opname for step in instructions(code)}
    assert {"BINARY_SUBSCR", "LOAD_ASSERTION_ERROR"} <= names
    assert {5, 7} <= {*constants_in(compile("sleep(5); sleep(7)", "<test>", "exec"))}


ITERATORS = {
    "count": lambda: itertools.count(3, 2),
    "cycle": lambda: itertools.cycle([1, 2, 3]),
    "islice": lambda: itertools.islice(range(20), 1, 12, 2),
    "endless islice": lambda: itertools.islice(itertools.count(), 2, None),
    "repeat": lambda: itertools.repeat("a", 6),
}


@pytest.mark.parametrize("make", ITERATORS.values(), ids=ITERATORS)
def test_an_iterator_of_itertools_is_copied_and_hashed_with_its_position(make):
    expected, iterator = [*itertools.islice(make(), 20)], make()
    futures = {}
    for position in range(8):
        future = expected[position : position + 10]
        snapshot = Snapshot.of(iterator)
        assert not snapshot.uncopied
        assert [*itertools.islice(snapshot.copy(), 10)] == future
        assert futures.setdefault(digest(iterator)[0], future) == future
        next(iterator, None)


@pytest.mark.parametrize("items", [[0, 0, 0], (0, 0, 0), "aaa", b"aaa"], ids=type)
def test_the_position_of_a_loop_is_part_of_a_generator_s_state(items):
    def by_loop():
        for _ in items:
            yield

    def by_delegation():
        yield from items

    for generator in by_loop(), by_delegation(), (item for item in items):
        states = [(digest(generator)[0], Snapshot.of(generator)) for _ in generator]
        assert [len(set(column)) for column in zip(*states, strict=True)] == [3, 3]


def test_a_bug_after_equal_rounds_of_a_loop_is_found():
    async def main():
        for delay in [1, 1, 1, 1]:
            await asyncio.sleep(delay)
        raise LookupError

    verdict = check(always(lambda: World.of(program("p", main)))(lambda _: True), by=bfs())
    assert "LookupError" in verdict.reason


def test_a_comprehension_only_reads_its_iterable():
    code = compile("lambda: ([x for x in one], (x for x in two), three())", "<test>", "eval")
    assert name_uses(code).passed_on == {"three"}


TODAY = datetime.date.today


def test_today_is_a_virtual_date():
    async def main():
        for today in datetime.date.today, TODAY, datetime.datetime.today:
            before = today()
            await asyncio.sleep(3 * 86_400)
            assert (today() - before).days == 3
        assert type(datetime.date.today()) is datetime.date

    assert check(no_deadlock(lambda: World.of(program("p", main))), by=bfs()).holds


@pytest.mark.skipif(sys.version_info < (3, 13), reason="`f_locals` writes old values back")
def test_variables_are_read_on_an_unknown_python(monkeypatch):
    monkeypatch.setattr(stacks, "is_supported", lambda: False)
    assert stacks.variables_of(sys._getframe())["monkeypatch"] is monkeypatch


AUDITED_IMPORT = """
import importlib, sys
from happysim.sandbox.intercept import patched

def import_module(name, real=importlib.import_module):
    if name not in sys.modules:
        sys.audit("import", name, None, sys.path, sys.meta_path, sys.path_hooks)
    return real(name)

importlib.import_module = import_module
with patched():
    assert "socket" not in sys.modules
    import socket
"""


@pytest.mark.slow
def test_import_module_may_raise_the_audit_event():
    assert subprocess.run([sys.executable, "-c", AUDITED_IMPORT], check=False).returncode == 0


LAZY = """
lazy from strides import STRIDE
lazy import not_installed

class Walker(Node):
    position: int = 0

    @action(when=lambda self: self.position < 4)
    def walk(self, host):
        self.position += STRIDE

is_even = always(lambda: World.of(Walker("w")))(lambda world: world["w"].position % 2 == 0)
"""


@pytest.mark.skipif(sys.version_info < (3, 15), reason="needs lazy imports")
def test_a_lazy_import_is_not_hidden_state(load, tmp_path):
    (tmp_path / "strides.py").write_text("STRIDE = 2")
    assert check(load(LAZY).is_even, by=bfs()).holds


def test_a_cap_that_interrupts_the_look_for_lazy_imports_spoils_no_later_one(monkeypatch):
    modules = lazy_imports._Modules()
    with monkeypatch.context() as patch:
        patch.setattr(lazy_imports, "dict_of", Mock(side_effect=KeyboardInterrupt))
        with pytest.raises(KeyboardInterrupt):
            modules.candidates()
    assert "__main__" in modules.candidates()


@pytest.mark.skipif(sys.version_info < (3, 15), reason="needs lazy imports")
def test_a_lazy_import_that_an_edit_adds_is_resolved_after_a_reload(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    names = ["edited_first", "edited_second"]
    for name in names:
        (tmp_path / f"{name}.py").write_text("tau = 0")
        monkeypatch.setitem(sys.modules, name, None)
        del sys.modules[name]
    modules = [*map(importlib.import_module, names)]
    resolve_lazy_imports(Ownership())
    for module in modules:
        (tmp_path / f"{module.__name__}.py").write_text("lazy import colorsys as tau")
        importlib.reload(module)
    resolve_lazy_imports(Ownership())
    assert [type(vars(module)["tau"]) for module in modules] == [type(sys)] * 2


LAZY_AFTER_A_CHECK = """
check(always(lambda: World.of(Node("a")))(lambda world: True), by=bfs())
lazy import colorsys
"""


@pytest.mark.skipif(sys.version_info < (3, 15), reason="needs lazy imports")
def test_a_lazy_import_below_a_check_is_resolved_by_the_next(load):
    module = load(LAZY_AFTER_A_CHECK)
    resolve_lazy_imports(Ownership())
    assert type(vars(module)["colorsys"]) is type(sys)


@pytest.mark.skipif(sys.version_info < (3, 12), reason="needs sys.monitoring")
def test_the_monitoring_id_of_hypothesis_stays_free():
    assert 3 not in (code_observer.monitoring_tool(), code_observer.shim_tool())


LATE_IMPORT = """
import sys
from happysim.sandbox.intercept import patched

assert "uuid" not in sys.modules
finders = list(sys.meta_path)
with patched():
    import uuid

    print(type(uuid.uuid4).__name__, uuid.__spec__.origin == uuid.__file__)
print(type(uuid.uuid4).__name__, sys.meta_path == finders)
"""


def test_a_module_that_is_first_imported_during_a_check_is_patched():
    command = [sys.executable, "-c", LATE_IMPORT]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    assert done.stdout.split() == ["_Interceptor", "True", "function", "True"]


# A check that is still under way at exit, as in a daemon thread, has not turned its events off.
AT_EXIT = """
import atexit, sys
from happysim.sandbox import code_observer

atexit.register(lambda: print(sys.monitoring.get_events(code_observer.monitoring_tool())))
code_observer.CodeObserver(bool, int).run(int)
print(bool(sys.monitoring.get_events(code_observer.monitoring_tool())))
"""


@pytest.mark.skipif(sys.version_info < (3, 12), reason="needs sys.monitoring")
def test_monitoring_stops_before_python_clears_the_globals_of_its_callbacks():
    done = subprocess.run(
        [sys.executable, "-c", AT_EXIT], capture_output=True, text=True, check=True
    )
    assert (done.stdout.split(), done.stderr) == (["True", "0"], "")
