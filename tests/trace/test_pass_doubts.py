"""A replay that could not have failed has the doubt that a check would have."""

from __future__ import annotations

from dataclasses import replace

import pytest

from happysim import check
from happysim.front.reporting.replay_text import doubts_of
from happysim.trace.divergence import other_hash_seeds
from happysim.trace.divergence.other_hash_seeds import _replayed as replayed_in_new_process
from happysim.trace.file.record import trace_of
from happysim.trace.replay import Effort, replay
from tests.support.project import fresh_imports
from tests.support.tables import slow_case
from tests.trace.test_replay import Project

pytestmark = pytest.mark.usefixtures("short_replays")

LOCK = """
from happysim import Node, World, action
from happysim.invariants import mutual_exclusion

class Member(Node):
    tries: int = 0
    holds: bool = False

    @action
    def enter(self, host):
        self.tries += STEP
        self.holds = True

def members():
    return World.of(Member("a"), Member("b"))

safe = mutual_exclusion(members, holds="holds")
"""

SHOP = """
import asyncio
from happysim import World, always, program

stock = [1]

async def sell():
    if stock[0] > 0:
        await asyncio.sleep(1)
        stock[0] -= 1

async def main():
    tasks = [asyncio.create_task(sell()) for _ in range(2)]
    await asyncio.sleep(2)

def shop():
    return World.of(program("shop", main))

@always(shop)
def safe(world):
    return world["shop"].read(lambda: stock[0]) >= 0
"""


@pytest.fixture(autouse=True)
def _no_bytecode(monkeypatch):
    """Python would miss an edit that keeps a file's size, within the same second."""
    monkeypatch.setattr("sys.dont_write_bytecode", True)


def doubt_after(root, source, old, new, accepted=None, is_older=False):
    """Return why the saved bug does not count as fixed after an edit, or ""."""
    project = Project(root)
    project.write(source)
    with project.imported() as module:
        trace = replace(trace_of(check(module.safe)), accepted=accepted)
    if is_older:
        trace.setup.pop("settings", None)
    project.change(old, new)
    with fresh_imports(root):
        replayed = replay(trace, root, Effort.FULL)
        if replayed.broken:
            assert replayed.finds_other_failure
            return replayed.run.wrong
        return "; ".join(doubts_of(replayed))


@pytest.mark.parametrize("step", ["0", slow_case("1")])
def test_a_change_that_leaves_nothing_to_check_is_not_a_fix(tmp_path, step):
    source = LOCK.replace("STEP", step)
    assert "no node ever held the lock" in doubt_after(tmp_path, source, "True", "False")
    assert not doubt_after(tmp_path, source, "True", "self.name == 'a'")
    assert not doubt_after(tmp_path, source, "True", "False", accepted=0)


def test_a_change_that_kills_the_tasks_is_not_a_fix(tmp_path):
    assert "NameError" in doubt_after(tmp_path, SHOP, "sleep(1)", "sleep(delay)")
    assert not doubt_after(tmp_path, SHOP, "stock[0] -= 1", "stock[0] -= stock[0] > 0")


def test_tasks_that_die_under_gather_are_not_a_fix(tmp_path):
    source = SHOP.replace("asyncio.sleep(2)", "asyncio.gather(*tasks, return_exceptions=True)")
    assert "NameError" in doubt_after(tmp_path, source, "sleep(1)", "sleep(delay)")


def test_threads_that_die_are_not_a_fix(tmp_path):
    source = SHOP.replace("asyncio.create_task(sell())", "threading.Thread(target=sell).start()")
    source = source.replace("async ", "").replace("await asyncio", "time")
    source = source.replace("import asyncio", "import threading, time")
    assert "NameError" in doubt_after(tmp_path, source, "sleep(1)", "sleep(delay)")


STORE = """
from happysim import Faults, Node, World, action, always, durable

class Settings:
    writes = 2

SIZES = {"step": 3}
MODE = "busy"

class Store(Node):
    writes: int = 0
    step: int = 0
    mode: str = ""
    told: int = durable(0)
    kept: int = 0

    @action(when=lambda self: self.told < self.writes * self.step and self.mode != "idle")
    def write(self, host):
        self.told += self.step
        self.kept += self.step

def stores():
    first = Store("a", Settings.writes, SIZES["step"], MODE)
    return World.of(first, Store("b"), faults=Faults(crashes=1, crashable=["a"]))

@always(stores)
def safe(world):
    return world["a"].told - world["a"].kept <= 3
"""


@pytest.mark.parametrize("is_older", [False, True])
@pytest.mark.parametrize(
    "change", [('=["a"]', '=["b"]'), ("writes = 2", "writes = 1"), ('"step": 3', '"step": 1')]
)
def test_a_weaker_setting_is_not_a_fix(tmp_path, change, is_older):
    assert "scenario has changed" in doubt_after(tmp_path, STORE, *change, is_older=is_older)


def test_a_lost_fault_shows_even_in_a_trace_without_the_header_setup(tmp_path):
    project = Project(tmp_path)
    project.write(STORE)
    with project.imported() as module:
        trace = replace(trace_of(check(module.safe)), setup={})
    project.change('crashes=1, crashable=["a"]', "")
    with fresh_imports(tmp_path):
        (found,) = doubts_of(replay(trace, tmp_path, Effort.FULL))
    assert "its budget of crashes" in found


def test_a_fix_that_needs_a_new_number_from_the_scenario_passes(tmp_path):
    project = Project(tmp_path)
    project.write(STORE)
    with project.imported() as module:
        trace = trace_of(check(module.safe))
    project.change("kept: int = 0", "kept: int = durable(0)\n    copies: int = 0")
    project.change('Store("b")', 'Store("b", copies=2)')
    project.change("MODE)", "MODE, copies=2)")
    with fresh_imports(tmp_path):
        replayed = replay(trace, tmp_path, Effort.FULL)
        assert replayed.changed_setup
        assert not replayed.broken
        assert not replayed.is_doubtful


def test_a_word_is_a_setting_too(tmp_path):
    assert "its settings" in doubt_after(tmp_path, STORE, '"busy"', '"idle"')


@pytest.mark.parametrize("is_older", [False, True])
def test_a_fix_that_leaves_the_settings_alone_is_quiet(tmp_path, is_older):
    fix = "kept: int = 0", "kept: int = durable(0)"
    assert not doubt_after(tmp_path, STORE, *fix, is_older=is_older)


@pytest.mark.slow
@pytest.mark.parametrize("change", [('"tea", "tea"', '"tea", "jam"'), ("ITEMS, 1", "ITEMS, 0")])
def test_other_arguments_of_a_program_are_not_a_fix(tmp_path, change):
    source = SHOP.replace("main))", "main, ITEMS, 1))") + 'ITEMS = ["tea", "tea"]\n'
    source = source.replace("main()", "main(items, amount)").replace("-= 1", "-= amount")
    source = source.replace("def sell()", "def sell(amount)")
    source = source.replace(
        "sell()) for _ in range(2)", "sell(amount * (x == 'tea'))) for x in items"
    )
    assert "scenario has changed" in doubt_after(tmp_path, source, *change)


PAYMENTS = """
import asyncio
from happysim import World, always, program

EVENTS = ["order 1 paid", "order 1 paid"]
charged = []

async def charge(event):
    if event not in charged:
        await asyncio.sleep(1)
        charged.append(event)

async def main(events):
    await asyncio.gather(*map(charge, events), return_exceptions=True)

def shop():
    return World.of(program("shop", main, EVENTS))

@always(shop)
def safe(world):
    return world["shop"].read(lambda: len(charged) == len(set(charged)))
"""


@pytest.mark.parametrize(
    ("typo", "name"), [("slep(1)", "AttributeError"), ("sleep()", "TypeError")]
)
def test_a_likely_bug_that_gather_returns_is_not_a_fix(tmp_path, typo, name):
    assert name in doubt_after(tmp_path, PAYMENTS, "sleep(1)", typo)


def test_a_fix_that_raises_on_purpose_is_quiet_also_under_another_hash_seed(tmp_path, monkeypatch):
    monkeypatch.setattr(other_hash_seeds, "_replayed", replayed_in_new_process)
    racy = "if event not in charged:\n        await asyncio.sleep(1)\n    "
    fixed = "if event in charged:\n        raise KeyError(event)\n"
    assert not doubt_after(tmp_path, PAYMENTS, racy, fixed)


def test_a_workload_of_several_words_is_a_setting(tmp_path):
    assert "its settings" in doubt_after(tmp_path, PAYMENTS, '1 paid"]', '2 paid"]')


def test_paths_messages_and_computed_texts_are_not_settings(tmp_path):
    lines = """
HOST = "old".upper() + ".local"

def stores():
    places = "/old/data", "http://old", HOST
    assert places, "an old message"
    if not places:
        print("an old message")
        raise ValueError("an old message")
"""
    setups = []
    for word in "old", "new":
        project = Project(tmp_path)
        project.write(STORE.replace("def stores():\n", lines.replace("old", word)))
        with project.imported() as module:
            setups.append(trace_of(check(module.safe)).setup)
    assert setups[0] == setups[1]


POOL = """import concurrent.futures
    pool = concurrent.futures.ProcessPoolExecutor()
    await asyncio.get_running_loop().run_in_executor(pool, abs, 1)
    await sell()"""


def test_a_doubt_of_the_check_takes_its_own_answer_and_no_acceptance(tmp_path):
    tasks = "tasks = [asyncio.create_task(sell()) for _ in range(2)]"
    assert "process" in doubt_after(tmp_path, SHOP, tasks, POOL, accepted=0)
    allowed = SHOP.replace('"shop", main', '"shop", main, allows=["process-pools"]')
    assert not doubt_after(tmp_path, allowed, tasks, POOL)
