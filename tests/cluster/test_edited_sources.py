"""Workers that are not forked get the source with which a check began."""

import importlib
import inspect
import sys
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context

import pytest

from happysim import check, explore, simulated
from happysim.cluster.shipping import Shipment, packed
from properties.support.sizes import sized
from tests.cluster.test_runs import DICE
from tests.cluster.test_worker_limits import another_thread  # noqa: F401 - a fixture

pytest.importorskip("cloudpickle")

EDITS = {
    "changed": lambda path: path.write_text(DICE.replace("20", "6")),
    "half written": lambda path: path.write_text(DICE + "def unfinished("),
    "deleted": lambda path: path.unlink(),
}
LATE_IMPORT = """
def late_table():
    import edited_rules
    return table()
def sides():
    import edited_rules
    return edited_rules.SIDES
"""


@pytest.fixture
def dice(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    (tmp_path / "edited_dice.py").write_text(DICE + LATE_IMPORT)
    (tmp_path / "edited_rules.py").write_text("SIDES = 20")
    yield importlib.import_module("edited_dice")
    del sys.modules["edited_dice"]
    sys.modules.pop("edited_rules", None)


def on_worker(job):
    shipment = Shipment(packed(job, without=None))
    with shipment.installed():
        return shipment.job()


@pytest.mark.parametrize("edit", sized(["deleted"], EDITS))
def test_an_edit_after_the_start_of_a_check_is_not_sent(dice, tmp_path, edit):
    def sides_and_source():
        module = importlib.import_module("edited_dice")
        return module is dice, module.SIDES, inspect.getsource(module.Die.throw)

    check(dice.no_seven, by=simulated(1, 1, workers=1))
    EDITS[edit](tmp_path / "edited_dice.py")
    shipment = Shipment(packed(None, without=None))
    with shipment.installed():
        is_same_module, sides, source = sides_and_source()
    assert (is_same_module, sides) == (False, 20)
    assert "randrange(SIDES)" in source


@pytest.mark.slow
def test_a_module_that_the_scenario_imports_is_kept_too(dice, tmp_path):
    explore(dice.late_table, max_worlds=1)
    (tmp_path / "edited_rules.py").write_text("SIDES = 6")
    assert on_worker(dice.sides) == 20


@pytest.mark.slow
def test_a_reloaded_module_is_sent_as_it_is_now(dice, tmp_path):
    explore(dice.late_table, max_worlds=1)
    (tmp_path / "edited_rules.py").write_text("SIDES = 6")
    importlib.reload(sys.modules["edited_rules"])
    assert on_worker(dice.sides) == 6


@pytest.mark.slow
@pytest.mark.parametrize("edit", EDITS)
def test_an_executor_finds_the_bug_that_an_edit_removes(dice, tmp_path, edit):
    class Editing(ProcessPoolExecutor):
        def submit(self, *call):
            if not edited:
                edited.append(EDITS[edit](tmp_path / "edited_dice.py"))
            return super().submit(*call)

    edited = []
    with Editing(1, get_context("spawn")) as pool:
        assert check(dice.no_seven, by=simulated(1, 60, executor=pool)).broken
    assert edited


@pytest.mark.slow
@pytest.mark.parametrize("edit", EDITS)
@pytest.mark.usefixtures("another_thread")
def test_new_interpreters_are_used_although_the_file_is_edited(dice, tmp_path, edit, caplog):
    def edit_once(so_far):
        if not edited:
            edited.append(EDITS[edit](tmp_path / "edited_dice.py"))

    edited = []
    assert check(dice.no_seven, by=simulated(1, 60, workers=2), progress=edit_once).broken
    assert edited
    assert "using one process" not in caplog.text
