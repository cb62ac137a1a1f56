"""A property in a test module is checked once: by the plugin, or by the tests that use it."""

from __future__ import annotations

import pytest

from properties.support.sizes import sized
from tests.support.tables import slow_case

HEAD = """
import sys
import pytest
from happysim import check, monitor

def test_other():
    pass
"""
BROKEN = """
@always(counting)
def small(world):
    return world["a"].n < 2
"""


@pytest.mark.parametrize(
    "options", [(), slow_case(("tests/test_p.py",)), slow_case(("--import-mode=importlib",))]
)
def test_a_broken_property_fails_the_run(project, run, options):
    project.count("tests/test_p.py", HEAD + BROKEN)
    result = run(*options)
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["small: Broken (in 2 steps*"])


@pytest.mark.slow
def test_it_is_selected_by_its_id_and_fails_again_by_its_saved_trace(project, run):
    project.count("tests/test_p.py", HEAD + BROKEN)
    for _ in range(2):
        run("tests/test_p.py::small").assert_outcomes(failed=1)
    (trace,) = project.root.glob(".happysim/**/*.trace")
    assert project.run("replay", str(trace)).code == 1


COLLECTED = {
    "a local variable of its name": ("def test_a():\n    small = 1\n    assert small", ["small"]),
    "an attribute of its name": ("def helper(x):\n    return x.small, 'small'", ["small"]),
    "a variant": ("b = small.over(counting, name='a')", ["small", "b"]),
    "an alias": ("alias = small", ["small"]),
    "a list that nothing reads": ("ALL = [small]", ["small"]),
    "a run as a script": ("if __name__ == '__main__':\n    check(small)", ["small"]),
    "variants in a list": ("b = [small.over(counting) for _ in 'ab']", ["small", "b[0]", "b[1]"]),
    "variants in a dict": ("many = {'x': small.over(counting)}", ["small", "many[x]"]),
    "a name like a test's": ("test_b = small.over(counting)", ["small", "test_b"]),
    "a test's name, though used": (
        "test_b = small.over(counting)\ndef helper():\n    return test_b, small", ["test_b"]
    ),
    "generated globals": (
        "for n in 'bc':\n    globals()[n * 2] = small.over(counting)", ["small", "bb", "cc"]
    ),
    "globals in a handler": ("class N(Node):\n    def go(self, f): globals()[f]()", ["small"]),
    "a patched global": (
        "def test_a(monkeypatch): monkeypatch.setitem(globals(), 'X', 1)", ["small"]
    ),
    "another global": ("def test_a(): assert globals()['counting']", ["small"]),
    "a static method": (
        "class TestC:\n    b = staticmethod(small.over(counting))", ["small", "TestC::b"]
    ),
    "in a plain class": ("class Group:\n    b = small.over(counting)", ["small", "Group[b]"]),
    "a private variant": ("_b = small.over(counting)", ["small"]),
    "in a test class": ("class TestC:\n    b = small.over(counting)", ["small", "TestC::b"]),
    "a monitor": (
        "@monitor(counting)\nclass M:\n    def __call__(self, w, name): return small(w)",
        ["small", "M"],
    ),
    "opted in": (
        "pytest.mark.happysim(collect=True)(small)\ndef helper():\n    return small", ["small"]
    ),
    "opted out": ("pytestmark = pytest.mark.happysim(collect=False)", []),
    "expected to break": ("caught = must_break(small)", ["caught"]),
}  # fmt: skip


@pytest.mark.parametrize("name", sized(["globals in a handler", "a monitor"], COLLECTED))
def test_what_is_collected(project, run, name):
    rest, wanted = COLLECTED[name]
    project.count("test_p.py", f"{HEAD}{BROKEN}\n{rest}\n")
    # Running them adds little to the cases above, so only `make soak` does.
    options = sized(["--collect-only"], [])
    result = run(*options)
    items = result.reprec.getcall("pytest_collection_finish").session.items
    found = [each.nodeid.partition("::")[2] for each in items]
    assert [each for each in found if each not in ("test_a", "test_other")] == wanted
    failed = 0 if options else sum(each != "caught" for each in wanted)
    assert len(result.reprec.getfailures()) == failed


USES = {
    "a test": "def test_a():\n    assert check(small).broken",
    "a method": "class TestA:\n    def test_a(self):\n        assert check(small).broken",
    "a fixture": "@pytest.fixture\ndef p(): return small\ndef test_a(p): assert check(p).broken",
    "a mark": "@pytest.mark.parametrize('p', [small])\ndef test_a(p):\n    assert check(p).broken",
    "a list": "ALL = [small]\ndef test_a():\n    assert check(ALL[0]).broken",
    "a variant": "b = small.over(counting)\ndef test_a():\n    assert check(b).broken",
    "a verdict": "V = check(small)\ndef test_a():\n    assert V.broken",
    "globals": "def test_a():\n    assert check(globals()['small']).broken",
    "a lookup": "def get(n): return globals()[n]\ndef test_a(): assert check(get('small')).broken",
    "its module": "def test_a():\n    assert check(getattr(sys.modules[__name__], 'small')).broken",
    "a target": "def test_a():\n    assert f'{__file__}::small'",
}  # fmt: skip


@pytest.mark.parametrize("name", sized(["a test"], USES))
def test_a_property_that_the_module_uses_is_left_to_it_and_named(project, run, name):
    rest = USES[name]
    project.count("test_p.py", f"{HEAD}{BROKEN}\n{rest}\n")
    result = run("-v")
    result.assert_outcomes(passed=2)
    result.stdout.fnmatch_lines(
        ["happysim: test_p.py::small was not collected, because tests use it"]
    )
    is_named = "no test has checked test_p.py::small" in result.stdout.str()
    assert is_named == (name == "a target")


@pytest.mark.slow
@pytest.mark.parametrize("line", ["from test_p import small", "from test_p import *"])
def test_an_imported_property_is_collected_only_where_it_is_defined(project, run, line):
    project.count("test_p.py", BROKEN)
    project.write("test_a.py", line)
    assert run.collected() == ["test_p.py::small"]


@pytest.mark.slow
def test_marks_and_fixtures_apply(project, run):
    marks = "@pytest.mark.parametrize('name', ['a', pytest.param('b', marks=pytest.mark.skip)])"
    project.count("test_p.py", HEAD + marks + BROKEN)
    run().assert_outcomes(passed=1, failed=1, skipped=1)


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("@always\ndef bare(world):\n    return False", "*bare: a property needs a*"),
        slow_case(
            f"import unittest{BROKEN}class Case(unittest.TestCase):\n    b = small.over(counting)",
            "Case.b: pytest cannot collect a property from a unittest.TestCase*",
        ),
        slow_case(
            "@pytest.mark.happysim" + BROKEN, "small: write @pytest.mark.happysim(collect=True)*"
        ),
    ],
)
def test_a_property_that_cannot_be_collected_is_an_error(project, run, text, said):
    project.count("test_p.py", HEAD + text)
    result = run()
    result.assert_outcomes(errors=1)
    result.stdout.fnmatch_lines([said])


@pytest.mark.slow
def test_the_command_checks_variants_in_a_list(project, run):
    project.count("p.py", "many = [always(counting)(lambda world: world['a'].n < 2)]")
    said = project.run("check", "p.py")
    assert said.code == 1
    assert "many[0]" in said.out


@pytest.mark.slow
def test_a_property_is_checked_under_each_case_of_a_fixture(project, run):
    project.count(
        "test_p.py",
        """
import pytest
LIMIT = 0

@pytest.fixture(autouse=True, params=[9, 2])
def limit(request, monkeypatch):
    monkeypatch.setitem(request.module.__dict__, "LIMIT", request.param)

@always(counting)
def small(world):
    return world["a"].n < LIMIT
""",
    )
    run().assert_outcomes(passed=1, failed=1)


@pytest.mark.slow
def test_parameters_of_the_tests_of_a_module_are_not_given_to_a_scenario(project, run):
    marks = "import pytest\npytestmark = pytest.mark.parametrize('size', [1])"
    project.count("test_p.py", marks + BROKEN.replace("< 2", "< 9"))
    run().assert_outcomes(passed=1)


@pytest.mark.slow
def test_an_imported_property_with_the_name_of_a_test_is_collected(project, run):
    project.count("shared.py", BROKEN.replace("small", "test_small"))
    project.write("test_p.py", "from shared import test_small")
    run().assert_outcomes(failed=1)


@pytest.mark.slow
def test_an_attribute_that_an_inherited_test_uses_is_left_to_it(project, run):
    test = "class Caught:\n    def test_it(self):\n        assert check(self.prop).broken"
    project.count("shared.py", f"from happysim import check{BROKEN}{test}")
    text = "from shared import *\nclass TestIt(Caught):\n    prop = small.over(counting)"
    project.write("test_p.py", text)
    run().assert_outcomes(passed=1)


@pytest.mark.slow
def test_a_property_file_that_imports_through_a_helper_is_collected(project, run):
    project.count("model.py")
    project.write("properties/p.py", f"from model import always, counting{BROKEN}")
    run().assert_outcomes(failed=1)


@pytest.mark.slow
def test_the_properties_that_are_left_to_tests_are_listed_with_xdist_too(project, run):
    pytest.importorskip("xdist")
    project.count("test_p.py", f"{HEAD}{BROKEN}{USES['a test']}")
    run("-n1", "-v").stdout.fnmatch_lines(["happysim: * not collected, because tests use it"])
