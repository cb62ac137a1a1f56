"""Which modules look as if they define a property, and which values they declare for a scenario."""

from __future__ import annotations

from types import ModuleType

import pytest

from happysim import always
from happysim.trace.file.declared_arguments import declared_values, is_among
from happysim.trace.file.source_check import SourceCheck, file_of
from tests.trace.export.test_formats import dials

FILES = {
    "pkg/__init__.py": "from .rules import safe",
    "pkg/rules.py": "from happysim import always",
    "pkg/plain.py": "import os, script",
    "pkg/deep/__init__.py": "",
    "script.py": "import pkg.plain",
    "nodes.py": "import happysim",
}


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    root = tmp_path_factory.mktemp("project")
    (root / "pkg" / "deep").mkdir(parents=True)
    (root / "properties").mkdir()
    for name, source in FILES.items():
        (root / name).write_text(source)
    return root


@pytest.mark.parametrize(
    ("module", "source", "passes"),
    [
        ("own", "import happysim; happysim.always", True),
        ("own", "import nodes; always", True),
        ("own", "import missing_package; x.over", True),
        ("own", "from happysim.suites import x", True),
        ("own", "import happysim", False),
        ("own", "import os, script; always", False),
        ("own", "not python (", True),
        ("own", "from pkg import safe", True),
        ("own", "from pkg.rules import *", True),
        ("own", "from pkg.rules import other as safe", True),
        ("own", "from pkg.rules import other", False),
        ("own", "from script import safe", False),
        ("own", "from own import safe", False),
        ("own", "from os import safe", False),
        ("own", "from pkg.rules import make\nsafe = make(1)", True),
        ("own", "from pkg.rules import make\nsafe: int = make[1]", True),
        ("own", "from pkg.rules import make\nsafe: int\nother = make(1)", False),
        ("own", "from pkg.rules import make\nsafe = print(make)", False),
        ("own", "from pkg.rules import make\n@make\ndef safe(): ...", True),
        ("own", "from pkg.rules import make\n@make\ndef other(): ...", False),
        ("pkg.own", "from .rules import safe", True),
        ("pkg.deep.own", "from ..rules import safe", True),
        ("pkg.deep.own", "from .rules import safe", False),
        ("properties.own", "import nodes", True),
        ("properties.own", "import script", False),
    ],
)
def test_a_module_passes_if_it_makes_or_imports_the_property(root, module, source, passes):
    root.joinpath(*module.split(".")).with_suffix(".py").write_text(source)
    assert SourceCheck(root).may_define(module, "safe") == passes


def test_the_project_s_own_imports_are_followed_unless_they_are_relative(root):
    (root / "top.py").write_text("import os, script\nfrom . import nodes")
    assert SourceCheck(root).own_imports("top") == ["script", "pkg"]
    assert file_of(root, "x" * 5000) is None


def test_a_module_declares_the_values_of_its_defaults_properties_and_marks():
    def holds(world):
        return True

    module = ModuleType("declaring")
    module.pytestmark = [
        pytest.mark.parametrize("count", [4, pytest.param(5)]),
        pytest.mark.parametrize("jams, count", [(True, 6)]),  # noqa: PT006 - a form that users write
        pytest.mark.parametrize(["count"], [(7,)]),  # noqa: PT006 - a form that users write
        pytest.mark.parametrize("jams", [True]),
        pytest.mark.skip("count", [8]),
    ]
    module.same = always(dials, count=3, jams=True)(holds)
    module.other = always(lambda count: dials(), count=9)(holds)
    prop = always(dials, count=2, jams=True)(holds)
    assert list(declared_values("count", module, prop)) == [2, 1, 3, 4, 5, 6, 7]
    assert list(declared_values("unknown", module, prop)) == []
    assert [is_among(value, [1]) for value in (1, True, 2)] == [True, False, False]
