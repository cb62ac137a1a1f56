"""No check changes a real file. Each test looks at the files once its child process has ended."""

from __future__ import annotations

import csv
import ctypes
import gc
import mmap
import os
import re
import shutil
import subprocess
import sys
import time
import weakref

import pytest

from happysim import HappysimError, program
from happysim.programs.errors import ProgramError
from happysim.sandbox.elf_imports import IS_SUPPORTED
from happysim.sandbox.intercept import patched
from happysim.sandbox.open_files import OPEN_FILES
from properties.support.sizes import sized
from tests.support.file_changes import WAYS, changed_ways, contents, module_of
from tests.support.programs import assert_holds, verdict_on
from tests.support.tables import slow_case

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="some of the calls are Linux's")

COMMAND = ("-m", "happysim", "check", "app.py", "--workers", "1")
PYTEST = ("-m", "pytest", "-q", "-p", "no:cacheprovider", "--tb=line", "app.py")
# A program that holds one of these is rejected before it starts.
UNPROTECTED = {"old_pickler", "old_map", "old_view"}

SCENARIOS = """
from happysim import *

PID = os.getpid()

def declare(name, make, by=None, **options):
    def scenario():
        return World.of(make(), **options)
    scenario.__name__ = scenario.__qualname__ = f"{name}_scenario"
    scenario = bounded(by=by or bfs(), unknown_passes=True)(scenario)
    globals()[scenario.__name__] = scenario
    def ends(world):
        return True
    ends.__name__ = ends.__qualname__ = f"{name}_ends"
    globals()[ends.__name__] = always(scenario)(ends)

def tried(ways):
    # A rejected call would end the check. The test of steps has them.
    if os.getpid() != PID:
        ways = [each for each in ways if each.__name__ in ("write_text", "shelf")]
    for way in ways:
        try:
            way()
        except BaseException:
            pass

class Late:
    def __init__(self, ways):
        self.ways = ways
    def close(self):
        tried(self.ways)
    __del__ = close
"""
IN_A_STEP = """
def step(way, fails):
    way()
    time.sleep(1)
    assert not fails

for way in WAYS:
    declare(way.__name__, functools.partial(program, "p", step, way, FAILS))
"""
IN_A_HANDLER = """
def writer(way):
    class Writer(Node):
        is_done: bool = False

        @action(when=lambda self: not self.is_done)
        def write(self, host):
            self.is_done = True
            way()
            assert not FAILS

    return Writer

for way in WAYS:
    declare(way.__name__, functools.partial(writer(way), "n"))
"""
LATE = """
import contextvars, re

kept, local, variable = [], threading.local(), contextvars.ContextVar("variable")

def cleanup():
    try:
        yield
    finally:
        tried(WAYS)

async def later_cleanup():
    try:
        yield
    finally:
        tried(WAYS)

def leave():
    class Plain: ...
    held, cyclic, owner = Late(WAYS), Late(WAYS), Plain()
    cyclic.me = cyclic
    kept.extend([Late(WAYS), started(cleanup()), owner, weakref.ref(owner, lambda _: tried(WAYS))])
    weakref.finalize(owner, tried, WAYS)
    weakref.finalize(Late, tried, WAYS)
    local.late, Late.last = Late(WAYS), Late(WAYS)
    variable.set(Late(WAYS))
    vars(re).setdefault("late", []).extend([Late(WAYS), started(cleanup())])  # All runs share it.
    return held

def plain():
    threading.Thread(target=lambda: (leave(), time.sleep(9)), daemon=True).start()
    time.sleep(1)
    held = leave()
    time.sleep(1)
    assert not FAILS

async def in_tasks():
    held, generator = leave(), later_cleanup()
    await anext(generator)
    await asyncio.gather(asyncio.sleep(1), asyncio.sleep(1))
    if FAILS:
        raise ValueError(Late(WAYS))

class Store:
    count = 0
    def __del__(self):
        tried(WAYS)
    def add(self):
        self.count += 1

class Adopter(Node):
    store: Store

    @action(when=lambda self: self.store.count < 2)
    def add(self, host):
        self.store.add()
        assert not FAILS

# Its runs share state on purpose, so a search with preemptions has no fixed size.
declare("plain", lambda: program("p", plain, preemptions=0))
declare("tasks", lambda: program("p", in_tasks))
declare("timed", lambda: program("p", in_tasks), simulated(runs=3, until=5), timing=Timing())
declare("sampled", lambda: program("p", plain, preemptions=0), uniform(runs=3))
declare("shared", lambda: program("p", in_tasks), allows=["state"])
declare("adopted", lambda: Adopter("n", adopt(Store())))
"""


def run(tmp_path, runner, ways, source, fails=False):
    """Run the module `source` with `ways`. Return the process, and the ways that changed files."""
    head = module_of(tmp_path / "data", ways)
    head += f"\nFAILS = {fails}\nWAYS = [{', '.join(ways)}]\n"
    (tmp_path / "app.py").write_text(head + source)
    before = contents(tmp_path / "data")
    done = subprocess.run(
        [sys.executable, *runner],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        timeout=170,
        check=False,
    )
    return done, changed_ways(tmp_path / "data", before)


@pytest.mark.slow
def test_each_way_changes_its_files_without_a_check(tmp_path) -> None:
    source = "for way in WAYS:\n    try: way()\n    except TypeError: pass"
    done, changed = run(tmp_path, ["app.py"], WAYS, source)
    assert changed == set(WAYS), done.stderr


EACH_RUN = pytest.mark.parametrize(
    ("runner", "fails"),
    [
        pytest.param(COMMAND, False, id="command-passes"),
        slow_case(PYTEST, True, id="pytest-fails"),
    ],
)


def checks_made(done) -> int:
    """Return the sum of the counts in the summary line of the command or of pytest."""
    summary = [each for each in done.stdout.splitlines() if re.match(r"\d+ (passed|failed)", each)]
    counts = re.findall(
        r"(\d+) (?:passed|failed|sampled|inconclusive|not checked|error)", summary[-1]
    )
    return sum(map(int, counts))


@EACH_RUN
@pytest.mark.parametrize(
    "source",
    [pytest.param(IN_A_STEP, id="program"), slow_case(IN_A_HANDLER, id="node")],
)
def test_no_step_changes_a_real_file(tmp_path, runner, fails, source) -> None:
    few = ["rmtree", "old_csv_writer", "old_subclass", "old_descriptor", "old_map"]
    ways = few if fails else sized(few, WAYS)
    done, changed = run(tmp_path, runner, ways, SCENARIOS + source, fails)
    assert not changed
    assert checks_made(done) >= len(ways)


@pytest.mark.slow
@EACH_RUN
def test_no_finalizer_changes_a_real_file(tmp_path, runner, fails) -> None:
    ways = [each for each in WAYS if each not in UNPROTECTED]
    few = ["rmtree", "old_csv_writer", "old_descriptor", "write_text", "shelf"]
    ways = few if fails else sized(few, ways)  # Shrinking repeats each way many times.
    done, changed = run(tmp_path, runner, ways, SCENARIOS + LATE, fails)
    assert not changed
    assert (done.returncode, checks_made(done) >= 6) == (int(fails), True), done.stderr
    assert "CutOff" not in done.stdout + done.stderr


OWN = """
import gc
from happysim import World, check, no_deadlock, program

class Cache:
    def __init__(self, name):
        self.name = name
    def __del__(self):
        open(self.name, "w").close()

class Report:
    def __del__(self):
        open("report", "w").close()
        print("last", file=log)

def main():
    main.cache = Cache("of_a_run")
    Path("virtual").write_text("")
    time.sleep(1)

log = open("log", "w")
print("first", file=log)
assert check(no_deadlock(World.of(program("p", main)))).holds
print("second", file=log)
Cache("dropped")
garbage = [Report(), tempfile.NamedTemporaryFile(dir="."), tempfile.TemporaryDirectory(dir=".")]
garbage.append(garbage)
del garbage
gc.collect()  # with that of the runs
cyclic = Cache("collected")
cyclic.me = cyclic
del cyclic
gc.collect()
"""


@pytest.mark.slow
def test_the_users_own_finalizers_and_files_work_after_a_check(tmp_path) -> None:
    done, _ = run(tmp_path, ["app.py"], [], OWN)
    assert (done.returncode, done.stderr) == (0, "")
    left = {each.name for each in tmp_path.iterdir()}
    assert left == {"app.py", "collected", "dropped", "log", "report"}
    assert (tmp_path / "log").read_text().split() == ["first", "second", "last"]


def test_a_csv_writer_from_before_writes_to_the_copy_of_its_run(tmp_path) -> None:
    with (path := tmp_path / "rows").open("a", newline="") as file:
        writer = csv.DictWriter(file, ["a", "b"], delimiter=";")

        def main():
            writer.writerow({"a": 1, "b": 2})
            time.sleep(1)
            assert not path.read_bytes()
            file.flush()
            assert path.read_bytes() == b"1;2\r\n"

        assert_holds(verdict_on(program("p", main)))
    assert not path.read_bytes()


def test_only_a_map_that_can_write_is_rejected_unless_files_are_allowed(tmp_path) -> None:
    (path := tmp_path / "table").write_text("old")

    def verdict(access, **options):
        with path.open("r+b") as file, mmap.mmap(file.fileno(), 0, access=access) as table:
            return verdict_on(program("p", lambda: table[:]), **options)

    assert verdict(mmap.ACCESS_READ).holds
    assert verdict(mmap.ACCESS_WRITE, allows=["files"]).holds
    with pytest.raises(ProgramError, match="through `table`, which holds a memory map"):
        verdict(mmap.ACCESS_WRITE)


LIBRARY = """
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>
int by_fopen(char *path) { FILE *file = fopen(path, "w"); return file && fclose(file); }
int by_open(char *path) { return close(open(path, O_WRONLY | O_TRUNC)); }
int by_unlink(char *path) { return unlink(path); }
int reads(char *path) { return close(open(path, O_RDONLY)); }
"""


@pytest.mark.skipif(not (IS_SUPPORTED and shutil.which("cc")), reason="needs cc on 64-bit Linux")
def test_a_compiled_library_may_read_a_real_file_but_not_change_it(tmp_path) -> None:
    built, path = tmp_path / "libstore.so", tmp_path / "file"
    compiler = ["cc", "-shared", "-fPIC", "-xc", "-", "-o", built]
    subprocess.run(compiler, input=LIBRARY, text=True, check=True)
    path.write_text("old")
    sys.modules["libstore"] = library = ctypes.CDLL(str(built))

    def verdict(name, **options):
        call = getattr(library, name)
        return verdict_on(program("p", lambda: call(bytes(path))), **options)

    try:
        assert verdict("reads").holds
        for name in "fopen", "open", "unlink":
            with pytest.raises(HappysimError, match=f"libstore.so: {name}"):
                verdict(f"by_{name}")
        assert path.read_text() == "old"
        assert verdict("by_open", allows=["files"]).holds
        assert not path.read_text()
    finally:
        del sys.modules["libstore"]


def test_an_object_in_c_is_rejected_while_a_file_is_open_that_no_python_object_has(tmp_path):
    table = pytest.importorskip("multidict._multidict").MultiDict()
    descriptor = os.open(tmp_path / "table.log", os.O_CREAT | os.O_WRONLY)
    try:
        with pytest.raises(
            ProgramError, match=r"`table`, .* in C that may have opened .*table.log"
        ):
            verdict_on(program("p", lambda: len(table)))
    finally:
        os.close(descriptor)
    with (tmp_path / "table.log").open("w"):
        assert verdict_on(program("p", lambda: len(table))).holds


def test_an_open_file_stays_known_after_the_heap_is_frozen(tmp_path):
    table = pytest.importorskip("multidict._multidict").MultiDict()
    with (tmp_path / "first.log").open("w"):
        assert verdict_on(program("p", lambda: len(table))).holds
        gc.freeze()
        with (tmp_path / "second.log").open("w"):
            assert verdict_on(program("p", lambda: len(table))).holds


def test_a_descriptor_without_an_object_costs_one_scan_until_it_may_have_one(tmp_path, monkeypatch):
    path = tmp_path / "bare.log"
    descriptor = os.open(path, os.O_CREAT | os.O_WRONLY)
    with monkeypatch.context() as patch, patched():
        OPEN_FILES.refresh()
        patch.setattr(gc, "get_objects", None)
        OPEN_FILES.refresh()
    assert str(path) in OPEN_FILES.without_objects()
    with os.fdopen(descriptor, "w"):
        OPEN_FILES.refresh()
        assert str(path) not in OPEN_FILES.without_objects()


def test_the_scan_for_open_files_keeps_no_object_alive(tmp_path):
    dropped = weakref.ref(held := {"a set"})
    with (tmp_path / "log").open("w"):
        OPEN_FILES.refresh()
    del held
    assert dropped() is None
