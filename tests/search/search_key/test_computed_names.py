"""Which uses of a module let it escape, so that a computed name could read one of its variables."""

import sys
from types import ModuleType

import pytest

from happysim.search.search_key.computed_names import ComputedNames
from happysim.search.search_key.outside_data import CannotKey


@pytest.fixture(autouse=True)
def _settings(monkeypatch, tmp_path):
    """Install the user's package `settings`, with the modules `inner` and `inner.deep`."""
    parent = None
    for name in "settings", "settings.inner", "settings.inner.deep":
        module = ModuleType(name)
        vars(module).update(__file__=str(tmp_path / f"{name}.py"), __path__=[], SIZE=1, run=eval)
        monkeypatch.setitem(sys.modules, name, module)
        if parent is not None:
            setattr(parent, name.rpartition(".")[2], module)
        parent = module


def names_after(*lines):
    """Analyze a function with these `lines`, in a module that has imported `settings`."""
    scope = {"__name__": "design", "settings": sys.modules["settings"], "DEFAULT": 0}
    exec("\n    ".join(["def step(name):", *lines]), scope)
    names = ComputedNames()
    names.add_function(scope["step"])
    return names


@pytest.mark.parametrize(
    "lines",
    [
        ["return settings.SIZE + settings.inner.deep.SIZE"],
        ["alias = settings.inner", "return alias.SIZE"],
        ["alias = settings", "return lambda: alias.SIZE"],
        ["import settings.inner.deep as deep", "return deep.SIZE"],
        ["from settings import SIZE, inner", "return SIZE + inner.SIZE"],
        ["settings.SIZE = 2"],
        ["del settings.SIZE"],
        ["if settings: return 1"],
        ["return settings is None"],
        ["return name is settings"],
        ["return getattr(settings, 'SIZE')"],
        ["return getattr(settings, 'SIZE', None)"],
        ["return getattr(settings, 'SIZE', name)"],
        ["return getattr(settings, 'SIZE', DEFAULT)"],
        ["from . import missing", "return missing"],
    ],
    ids="; ".join,
)
def test_a_module_that_is_only_read_by_written_names_does_not_escape(lines):
    names_after(*lines).check(names_reflection=True)


@pytest.mark.parametrize(
    ("lines", "module"),
    [
        (["return settings"], "settings"),
        (["return [settings.inner]"], "settings.inner"),
        (["first = settings", "second = first.inner", "return second"], "settings.inner"),
        (["for _ in 1, 2:", "    name(alias)", "    alias = settings"], "settings"),
        (["alias = settings", "return alias, name"], "settings"),
        (["alias = settings", "return lambda: alias"], "settings"),
        (["import settings.inner", "return settings"], "settings"),
        (["import settings.inner.deep as deep", "return deep"], "settings.inner.deep"),
        (["from settings import inner", "return inner"], "settings.inner"),
        (["return getattr(settings, name)"], "settings"),
        (["return getattr(settings, 'inner')"], "settings"),
        (["return getattr(settings, '__dict__')"], "settings"),
        (["return getattr(settings, 'SI' + name)"], "settings"),
        (["return name(settings, 'SIZE')"], "settings"),
    ],
    ids=str,
)
def test_a_module_that_escapes_rejects_the_key_only_together_with_reflection(lines, module):
    names = names_after(*lines)
    names.check(names_reflection=False)
    with pytest.raises(CannotKey, match=f"the module {module}, which design.step has as a value"):
        names.check(names_reflection=True)


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("return settings.__dict__[name]", "the module settings by a computed name"),
        ("return settings.inner.__getattribute__(name)", "settings.inner by a computed name"),
        ("return settings.run(name)", "uses eval"),
        ("return getattr(settings, 'run')(name)", "uses eval"),
        ("import json; return json", "the module json by a computed name"),
    ],
)
def test_some_uses_reject_the_key_at_once(line, reason):
    with pytest.raises(CannotKey, match=reason):
        names_after(line)


def test_data_may_hold_both_the_module_and_the_reflection():
    names = ComputedNames()
    names.add_definition(sys.modules["settings"], "design.TABLE")
    names.add_definition(len, "design.TABLE")
    names.check(names_reflection=False)
    names.add_definition(getattr, "design.TABLE")
    with pytest.raises(CannotKey, match=r"the module settings, which design\.TABLE has"):
        names.check(names_reflection=False)
