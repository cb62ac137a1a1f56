"""A failed assertion is shown from the source that has run, wherever that came from."""

import importlib
import sys
import zipfile

import pytest

from happysim import check

MODEL = """
from happysim import Node, World, action, always

class Counter(Node):
    count: int = 0

    @action
    def add(self, host):
        self.count += 1
        assert self.count < 3

def counter():
    return World.of(Counter("a"))

@always(counter)
def is_small(world):
    assert world["a"].count < 2

@always(counter)
def never_raises(world):
    return True
"""


@pytest.fixture
def load(monkeypatch):
    def load(place):
        monkeypatch.syspath_prepend(place)
        return importlib.import_module("counting_model")

    yield load
    sys.modules.pop("counting_model", None)


def assert_both_are_shown(model):
    assert "assert self.count < 3, where self.count = 3" in check(model.never_raises).reason
    assert 'assert world["a"].count < 2, where' in check(model.is_small).reason


@pytest.mark.parametrize("edited", [MODEL.replace(" < ", " > 70 + "), "\n" + MODEL, "def ("])
def test_an_edit_during_the_checks_changes_no_text(tmp_path, load, edited):
    path = tmp_path / "counting_model.py"
    path.write_text(MODEL)
    model = load(tmp_path)
    assert not check(model.is_small, max_worlds=1).broken
    path.write_text(edited)
    assert_both_are_shown(model)


def test_a_reloaded_module_has_its_new_text(tmp_path, load):
    path = tmp_path / "counting_model.py"
    path.write_text(MODEL.replace(" < ", " <= "))
    model = load(tmp_path)
    assert "count <= 2" in check(model.is_small).reason
    path.write_text(MODEL)
    assert_both_are_shown(importlib.reload(model))


def test_a_module_in_an_archive_has_its_text(tmp_path, load):
    path = tmp_path / "models.zip"
    with zipfile.ZipFile(path, "w") as archive:
        archive.writestr("counting_model.py", MODEL)
    assert_both_are_shown(load(path))
