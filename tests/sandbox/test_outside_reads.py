"""A search's reads of outside data are observed, and happysim's own are not."""

from __future__ import annotations

import os
from contextlib import ExitStack
from functools import partial
from itertools import chain
from pathlib import Path

import pytest

from happysim import bfs, check
from happysim.cluster import forked_workers
from happysim.sandbox.outside_reads import FirstRead, Keyed, ReadObserver
from tests.support.keyed_designs import loaded
from tests.support.tables import slow_case


@pytest.fixture
def kernel():
    """Run each test once, instead of on both kernels."""


@pytest.fixture(autouse=True)
def data(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("step").write_text("1")


def first_read(design, *parts):
    with loaded(design) as (prop,):
        observer = ReadObserver(Keyed(parts, prop.scenario.function, {}), FirstRead())
        assert observer.run(partial(check, prop, by=bfs())).holds
    return str(observer.first)


def in_property(expression, before=""):
    return f"{before}\nchecked = always(pair)(lambda world: bool([{expression}]))"


@pytest.mark.parametrize(
    ("design", "read"),
    [
        ("def step(): return pathlib.Path('step').read_text()", "step has used open (step)"),
        ("def step(): return pathlib.Path('other').exists()", "(other)"),
        ("def step(): return len(os.listdir())", "os.listdir"),
        ("def step(): return bool(pathlib.Path.home())", "os.environ"),
        ("def step(): return eval('1')", "exec"),
        ("def step(): return __import__('keyed_late').STEP", "import (keyed_late)"),
        (
            in_property("load('keyed_helpers')", "from importlib import import_module as load"),
            "imp",
        ),
        (in_property("pickle.loads(b'ckeyed_helpers\\nSTEP\\n.')", "import pickle"), "find_class"),
        (in_property("sqlite3.connect('db').close()", "import sqlite3"), "sqlite3.connect"),
        (in_property("time.time()"), "the real clock"),
        slow_case(in_property("now()", "from time import time as now"), "the real clock"),
        slow_case(in_property("datetime.datetime.now()", "import datetime"), "the real clock"),
        slow_case(in_property("os.system('exit')"), "os.system"),
        slow_case(in_property("os.access('step', os.R_OK)"), "os.access"),
        slow_case(in_property("numpy.fromfile('step', 'u1')", "import numpy"), "step"),
    ],
)
def test_a_read_is_observed(design, read):
    assert read in first_read(design)


@pytest.mark.parametrize(
    "design",
    [
        "def step(): return 1 if Counter else pathlib.Path('step').read_text()",
        "def step():\n    with mock.patch('math.tau', 1): return math.tau",
        "def step(): import keyed_late; return keyed_late.STEP",
        "def step(): return collections.namedtuple('Sized', 'size')(1).size",
        "def pair(): return World.of(Counter('a', count=os.path.getsize('step')))",
        in_property("logging.getLogger('keyed').error('seen', stack_info=True)"),
    ],
)
def test_this_is_not_a_read(design):
    assert first_read(design) == ""


def test_a_keyed_environment_may_be_read():
    assert first_read("def step(): return os.getenv('KEYED_STEP', 1)", "os.environ") == ""


def test_the_wrappers_are_removed_after_an_error():
    stat = os.stat
    with pytest.raises(FileNotFoundError):
        ReadObserver(Keyed((), dict, {}), FirstRead()).run(Path("other").stat)
    assert os.stat is stat


def reads_in_last_run(number):
    return number == 7 and Path("step").exists()


@pytest.mark.slow
@pytest.mark.parametrize("can_fork", [True, False])
@pytest.mark.parametrize("runs", [7, 8])
def test_a_read_in_a_worker_is_observed(monkeypatch, can_fork, runs):
    if not can_fork:
        monkeypatch.setattr(forked_workers, "can_fork", bool)
    observer = ReadObserver(Keyed((), dict, {}), FirstRead())
    workers = forked_workers.results(reads_in_last_run, runs, workers=2)
    # Through `map`, so that no frame of this test seems to start the workers.
    with ExitStack() as stack:
        made = chain.from_iterable(map(stack.enter_context, [workers]))
        assert observer.run(sum, made) == runs - 7
    assert ("reads_in_last_run" in str(observer.first)) == bool(observer.first) == (runs == 8)
