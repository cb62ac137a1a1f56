"""Runs on an executor give the same results as one process, and use the current code."""

import importlib
import multiprocessing
import os
import subprocess
import sys
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor

import pytest

from happysim import ClusterError, DeterminismError, ScenarioError, explore, simulated
from happysim.cluster.versions import run_task
from happysim.sandbox.determinism import run_shifted

pytest.importorskip("cloudpickle")

DICE = """
import time
from happysim import Node, World, always, on
SIDES = 20
class Die(Node):
    shows: int = 0
    def on_start(self, host):
        host.set_timer("throw", 1)
    @on.timer("throw")
    def throw(self, host):
        self.shows = host.random.randrange(SIDES)
def table():
    return World.of(Die("d"))
@always(table)
def no_seven(world):
    return world["d"].shows != 7
"""


def new_pool():
    return ProcessPoolExecutor(1, multiprocessing.get_context("spawn"))


@pytest.fixture(scope="module")
def pool():
    with new_pool() as made:
        made.submit(int).result()  # start it now, before any test's folder is on its path
        yield made


@pytest.fixture
def load(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)

    def loaded(text=DICE):
        (tmp_path / "dice.py").write_text(text)
        sys.modules.pop("dice", None)
        importlib.invalidate_caches()
        return importlib.import_module("dice")

    yield loaded
    del sys.modules["dice"]


def outcome_of(dice, progress=None, **how):
    report = explore(dice.table, dice.no_seven, by=simulated(1, 60, **how), progress=progress)
    verdict = report[dice.no_seven]
    return report.steps, report.depth, str(verdict), verdict.notes


@pytest.mark.slow
def test_a_worker_runs_the_current_code_without_having_its_file(pool, load):
    found = []
    for text in (DICE, DICE.replace("20", "6")):
        dice = load(text)
        found.append(outcome_of(dice, executor=pool))
        assert found[-1] == outcome_of(dice, workers=1)
    assert [each[2][:6] for each in found] == ["Broken", "Unknow"]


@pytest.mark.slow
def test_a_failure_is_reported_while_the_runs_continue(load):
    class Listener(list):
        def __call__(self, so_far):
            self.append(so_far.depth)

        def found(self, prop, verdict):
            self.early = len(self) + 1, verdict().notes

    dice, heard = load(), Listener()
    with ThreadPoolExecutor(2) as threads:
        outcome_of(dice, heard, executor=threads, keep_going=True)
    assert heard == list(range(1, 61))
    assert heard.early == outcome_of(dice, workers=1)[1::2]


@pytest.mark.slow
def test_a_pool_whose_worker_dies_costs_only_time(load, caplog):
    dice = load()
    with new_pool() as dying:
        dying.submit(os._exit, 1)
        assert outcome_of(dice, executor=dying) == outcome_of(dice, workers=1)
    assert "continuing without it" in caplog.text


@pytest.mark.slow
def test_an_exception_in_a_later_run_is_raised_locally(pool, load):
    dice = load(DICE.replace("(SIDES)", "(SIDES) == 7 and time.time()"))
    with pytest.raises(DeterminismError, match=r"time\.time"):
        outcome_of(dice, executor=pool)


@pytest.mark.slow
def test_code_that_differs_from_its_file_is_detected(pool, load):
    dice = load()
    dice.Die.on_start = lambda self, host: None
    with pytest.raises(ClusterError, match="run 0 behaved differently"):
        outcome_of(dice, executor=pool)


SCRIPT = """
import multiprocessing, sys
from concurrent.futures import ProcessPoolExecutor
from happysim import check, simulated
with ProcessPoolExecutor(1, multiprocessing.get_context(sys.argv[1])) as pool:
    print(check(no_seven, by=simulated(1, 60, executor=pool), seconds=float(sys.argv[2])))
"""


def printed(source, *arguments):
    command = [sys.executable, "-c", source + SCRIPT, *arguments]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


@pytest.mark.slow
def test_classes_without_a_source_file_are_shipped():
    assert printed(DICE, "spawn", "600").startswith("Broken")


@pytest.mark.slow
def test_a_budget_ends_a_handler_in_a_worker_that_was_forked_for_it():
    endless = DICE.replace("self.shows = host", "while True: pass  # ")
    assert "the time ran out" in printed(endless, "fork", "1")


def test_another_version_of_happysim_is_rejected():
    with pytest.raises(ClusterError, match="install the same versions"):
        run_task("Python 3.11 with happysim 0", int)


def test_the_check_of_determinism_leaves_the_threads_of_an_executor_alone():
    with ThreadPoolExecutor(1) as threads:
        there = run_shifted(lambda: threads.submit(lambda: (id(sys), hash("a"))).result())
    assert there == (id(sys), hash("a"))


@pytest.mark.parametrize("executor", [4, "dask:", "processes", ThreadPoolExecutor])
def test_an_invalid_executor_is_rejected(executor):
    with pytest.raises(ScenarioError, match=r"expected a concurrent\.futures\.Executor"):
        simulated(executor=executor)
