"""A check records the user's files once for each import, at little cost if nothing is new."""

import importlib
import sys

import pytest

from happysim.sandbox import loaded_sources as sources


@pytest.fixture
def model_file(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    path = tmp_path / "recorded_model.py"
    path.write_text("SIZE = 1\n")
    importlib.import_module("recorded_model")
    yield path
    del sys.modules["recorded_model"]


def recorded_text() -> bytes:
    return sources.loaded_sources()["recorded_model"].text


def test_an_edit_after_the_record_does_not_count(model_file):
    sources.record_sources()
    model_file.write_text("SIZE = 2\n")
    assert recorded_text() == b"SIZE = 1\n"


def test_a_reload_is_recorded(model_file):
    sources.record_sources()
    model_file.write_text("SIZE = 2\n")
    importlib.reload(sys.modules["recorded_model"])
    sources.record_sources()
    model_file.write_text("SIZE = 3\n")
    assert recorded_text() == b"SIZE = 2\n"


def test_the_modules_are_not_gone_through_again_if_none_is_new(model_file, monkeypatch):
    sources.record_sources()
    looked_at = []
    monkeypatch.setattr(sources, "_record", lambda name, module: looked_at.append(name))
    sources.record_sources()
    assert not looked_at


def test_the_modules_of_python_and_happysim_get_no_record(model_file):
    sources.record_sources()
    assert "recorded_model" in sources._SEEN
    assert not sources._SEEN.keys() & {"importlib", sources.__name__}


def test_a_module_that_is_imported_again_is_recorded_again(model_file):
    sources.record_sources()
    model_file.write_text("SIZE = 22\n")
    del sys.modules["recorded_model"]
    importlib.import_module("recorded_model")
    sources.record_sources()
    model_file.write_text("SIZE = 333\n")
    assert recorded_text() == b"SIZE = 22\n"


def test_a_new_module_is_recorded_even_behind_a_known_one(model_file, monkeypatch):
    sources.loaded_sources()
    monkeypatch.delitem(sources._SEEN, "recorded_model")
    sys.modules["pytest"] = sys.modules.pop("pytest")
    sources.record_sources()
    model_file.write_text("SIZE = 2\n")
    assert recorded_text() == b"SIZE = 1\n"


def test_only_the_user_s_own_files_are_recorded(model_file, monkeypatch):
    monkeypatch.setitem(sys.modules, "not_a_module", object())
    recorded = sources.loaded_sources()
    assert recorded["recorded_model"].path == str(model_file)
    assert not recorded.keys() & {"not_a_module", "importlib", "pytest", sources.__name__}


def test_a_file_that_was_deleted_before_the_record_is_left_out(model_file):
    model_file.unlink()
    assert "recorded_model" not in sources.loaded_sources()
