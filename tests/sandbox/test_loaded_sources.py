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
    assert len(looked_at) < len(sys.modules) / 10
