"""The reference lists what users may pass and call, because all of that must keep working."""

from __future__ import annotations

import ast
import importlib
import inspect
import re
from dataclasses import dataclass
from pathlib import Path

import pytest

import happysim

ROOT = Path(__file__).parents[1]


@pytest.fixture
def pages(monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "docs")
    return importlib.import_module("reference_pages")


def test_a_new_parameter_is_listed_only_once_it_is_described(pages):
    @dataclass
    class Search:
        """A search, which stops after `steps`.

        Attributes:
            seed: Its seed.
        """

        name: str
        seed: int = 0
        has_old_rules: bool = False
        steps: int = 9
        _cache: int = 0

    Search.__module__ = "happysim.new"
    shown = "(name: 'str', seed: 'int' = 0, *, steps: 'int' = 9)"
    assert str(pages.shown_signature(Search)) == shown


def test_the_parameters_of_the_engine_are_not_listed(pages):
    def listed(kind):
        return list(pages.shown_signature(kind).parameters)

    assert listed(happysim.Scenario) == ["function", "arguments", "loose"]
    assert listed(happysim.Property) == ["sort", "scenario", "function", "name", "must_break"]
    assert listed(happysim.World) == []
    assert "election_seconds" in listed(happysim.RaftNode)
    assert "next_index" not in listed(happysim.RaftNode)


def test_the_members_of_the_engine_are_not_listed(pages):
    assert pages.is_for_engine("judged", happysim.Simulation.judged)
    assert pages.is_for_engine("afresh", happysim.Scenario.afresh)
    assert pages.is_for_engine("aimed", happysim.Partition.aimed)
    assert not pages.is_for_engine("run", happysim.Simulation.run)


def calls_in_examples():
    """Yield each call of a plain name in the manual and the examples."""
    sources = [path.read_text(encoding="utf-8") for path in ROOT.glob("examples/**/*.py")]
    for page in [ROOT / "README.md", *ROOT.glob("docs/**/*.md")]:
        sources += re.findall(r"(?ms)^```python\n(.*?)^```", page.read_text(encoding="utf-8"))
    for source in sources:
        nodes = list(ast.walk(ast.parse(source)))
        own = {node.name for node in nodes if isinstance(node, ast.ClassDef)}
        for node in nodes:
            is_named = isinstance(node, ast.Call) and isinstance(node.func, ast.Name)
            if is_named and node.func.id not in own:
                yield node


def test_every_keyword_that_an_example_passes_is_listed(pages):
    hidden = set()
    for _, module, name in pages.listed_names():
        kind = getattr(module, name)
        if inspect.isclass(kind) and (shown := pages.shown_signature(kind)) is not None:
            names = inspect.signature(kind).parameters.keys() - shown.parameters.keys()
            hidden |= {(name, parameter) for parameter in names}
    passed = {(call.func.id, word.arg) for call in calls_in_examples() for word in call.keywords}
    assert ("RaftNode", "machine") in passed
    assert not hidden & passed, "describe these in the docstring of their class"
