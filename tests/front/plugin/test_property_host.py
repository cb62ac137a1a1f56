"""A trace that pytest saves replays with the printed command, and with its test's setup."""

from __future__ import annotations

import os
import re
import shlex
from pathlib import Path, PureWindowsPath

import pytest

from properties.support.sizes import sized
from tests.front.plugin.conftest import Runner
from tests.support.project import Project, Said
from tests.support.tables import slow_case

SHOP = """
import os, pytest
from happysim import Node, World, action, always, must_break

PRICE = 1

class Till(Node):
    total: int = 0

    @action(when=lambda self: not self.total)
    def sell(self, host):
        self.total = int(os.environ.get("TILL_PRICE", PRICE))

def till(extra=None):
    return World.of(Till("a"))

def small(world):
    return world["a"].total < 5
"""
DEAR = SHOP.replace("PRICE = 1", "PRICE = 9")
SMALL = "@always(till)\ndef test_small(world):\n    return small(world)\n"
FIXTURE = """
import pytest

@pytest.fixture({})
def dear(monkeypatch, request, tmp_path):
    monkeypatch.setenv("TILL_PRICE", getattr(request, "param", "9"))
    monkeypatch.chdir(tmp_path)
"""
AUTOUSE = FIXTURE.format("autouse=True")
CLASS = """
class Test{0}:
    @pytest.fixture(autouse=True)
    def dear(self, monkeypatch):
        monkeypatch.setenv("TILL_PRICE", "{0}")

    test_small = always(till)(small)
"""
SAVE = "--happysim-save", "traces", "--happysim-full"
USES = "@pytest.mark.usefixtures('dear')\n"
SETUP = "def setup_module():\n    global PRICE\n    PRICE = 9\n"
PROJECTS = {
    "usefixtures": {"test_it.py": SHOP + FIXTURE.format("") + USES + SMALL},
    "autouse": {"properties/conftest.py": AUTOUSE, "properties/it.py": SHOP + SMALL},
    "parameters": {"test_it.py": SHOP + FIXTURE.format("autouse=True, params='192'") + SMALL},
    "classes": {"test_it.py": SHOP + "".join(map(CLASS.format, (1, 9, 2)))},
    "setup_module": {"test_it.py": SHOP + SETUP + SMALL},
    "conftest": {
        "conftest.py": "import shop\nshop.PRICE = 9\n",
        "shop.py": SHOP,
        "test_it.py": "from shop import *\n" + SMALL,
    },
    "pythonpath": {
        "tox.ini": "[pytest]\npythonpath = src\n",
        "src/shop.py": DEAR,
        "properties/it.py": "from happysim import always\nfrom shop import *\n" + SMALL,
    },
    "odd folder": {"my shop/properties/it.py": DEAR + SMALL},
    "object": {"test_it.py": DEAR + "@pytest.mark.parametrize('extra', [object()])\n" + SMALL},
    "raises": {
        "conftest.py": AUTOUSE,
        "test_it.py": SHOP.replace("= int(", "= {1: 1}.pop(") + SMALL,
    },
}


@pytest.fixture(autouse=True)
def _only_our_plugin(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep each replay from looking for the installed plugins, which takes most of its time."""
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PYTEST_PLUGINS", "happysim.front.pytest_plugin")


def replay_lines(result: pytest.RunResult) -> list[str]:
    return [*dict.fromkeys(re.findall(r"^replay: (.*)", result.stdout.str(), re.MULTILINE))]


def typed(project: Project, command: str) -> Said:
    """Run the shell command `command`, which may begin with `cd`."""
    words = shlex.split(command, posix=os.name != "nt")
    words = [each.strip('"') for each in words]
    with pytest.MonkeyPatch.context() as patch:
        if words[0] == "cd":
            patch.chdir(words[1])
            del words[:3]
        return project.run(*words[1:])


def failing(project: Project, run: Runner, name: str) -> str:
    """Write and check the project `name`, and return the command that replays its one failure."""
    for path, text in PROJECTS[name].items():
        project.write(path, text)
    result = run(*SAVE)
    assert result.parseoutcomes()["failed"] == 1
    (command,) = replay_lines(result)
    return command


@pytest.mark.parametrize("name", sized(["usefixtures"], PROJECTS))
def test_the_printed_command_fails_as_the_test_did(
    project: Project, run: Runner, name: str
) -> None:
    said = typed(project, failing(project, run, name))
    assert (said.code, "as recorded" in said.flat) == (1, True), said


@pytest.mark.slow
@pytest.mark.parametrize("folder", ["properties", "../elsewhere"])
def test_the_command_works_in_the_folder_of_the_user(
    project: Project, run: Runner, monkeypatch: pytest.MonkeyPatch, folder: str
) -> None:
    project.write("shop/pytest.ini", "[pytest]\n")
    path = project.write("shop/properties/it.py", DEAR + SMALL)
    (here := path.parents[1] / folder).mkdir(exist_ok=True)
    monkeypatch.chdir(here)
    (command,) = replay_lines(run(str(path), *SAVE))
    assert typed(project, command).code == 1


@pytest.mark.slow
def test_a_file_outside_the_import_path_is_replayed_in_its_folder(project: Project) -> None:
    project.write("my-shop/it.py", DEAR + SMALL)
    said = project.run("check", "my-shop/it.py", "--save", "traces")
    assert typed(project, re.findall("replay: (.*)", said.out)[0]).code == 1


@pytest.mark.slow
def test_odd_names_get_portable_files_of_their_own(project: Project, run: Runner) -> None:
    names = ["a/b", "a b", "A b", "'\"$x", "c::<d>", "\xe9\u2713" * 200, "\n", "../../z"]
    made = "always(till)(lambda world, name=name: small(world))"
    source = f"named = {{name: {made} for name in {names!a}}}\n"
    project.write("properties/aux.py", DEAR + source)
    commands = replay_lines(run(*SAVE))
    paths = [each.relative_to(project.root) for each in project.root.glob("traces/*/*")]
    assert len({str(each).casefold() for each in paths}) == len(commands) == len(names)
    for path in paths:
        assert not re.search(r'[<>:"|?*\n]', str(path))
        assert len(path.name.encode()) < 130
        assert PureWindowsPath(path).parent.name != "aux"
        assert "\ntest: " not in path.read_text("utf-8")
    assert [typed(project, each).code for each in commands] == [1] * len(names)


@pytest.mark.slow
def test_a_trace_with_a_similar_name_does_not_fail_another_property(
    project: Project, run: Runner
) -> None:
    source = "named = {'a/b': always(till)(small), 'a b': always(till)(lambda world: True)}\n"
    project.write("properties/it.py", DEAR + source)
    for _ in range(2):
        run(*SAVE[:2], "properties").assert_outcomes(failed=1, passed=1)


@pytest.mark.slow
def test_a_trace_is_shrunk_compared_and_fixed_with_its_fixture(
    project: Project, run: Runner
) -> None:
    command = failing(project, run, "autouse")
    (path,) = map(str, Path("traces").glob("*/*.trace"))
    assert project.run("shrink", "--update", path).code == 0
    assert project.run("diff", path, path).out.count("is violated") == 2
    assert typed(project, command).code == 1
    project.edit("properties/it.py", ("< 5", "< 10"))
    assert typed(project, command).code == 0


@pytest.mark.slow
def test_each_trace_of_a_command_gets_fresh_modules(project: Project, run: Runner) -> None:
    fixture = (
        "@pytest.fixture(autouse=True)\ndef dear():\n    PRICES.append(9); yield; PRICES.pop()"
    )
    project.write("conftest.py", f"import pytest\nPRICES = [1]\n{fixture}")
    source = "from conftest import PRICES\n" + SHOP.replace("PRICE))", "PRICES[-1]))") + SMALL
    project.write("test_it.py", source)
    (command,) = replay_lines(run(*SAVE))
    assert "0 passed, 2 failed" in typed(project, f"{command} {command.split()[-1]}").out


@pytest.mark.slow
def test_a_trace_follows_the_renames_of_its_test(project: Project, run: Runner) -> None:
    command = failing(project, run, "autouse")
    Path("properties/it.py").unlink()
    project.write("properties/till.py", SHOP + SMALL.replace("test_small", "cheap"))
    assert "there is no file 'properties/it.py'" in typed(project, command).err
    renames = '"properties.it" = "properties.till"\n"properties.it:test_small" = ":cheap"'
    project.write("happysim.toml", f"[renames]\n{renames}\n")
    assert typed(project, command).code == 1


@pytest.mark.slow
def test_a_trace_does_not_pass_without_an_option_of_the_project(
    project: Project, run: Runner
) -> None:
    option = "def pytest_addoption(parser):\n    parser.addoption('--price', default='1')\n"
    fixture = AUTOUSE.replace('"9"', "request.config.option.price")
    project.write("conftest.py", option + fixture)
    project.write("test_it.py", SHOP + SMALL)
    (command,) = replay_lines(run(*SAVE, "--price", "9"))
    assert typed(project, command).code == 1
    said = project.run("replay", "traces")
    assert (said.code, "--price" in said.err) == (2, True)
    run().assert_outcomes(passed=1, failed=1)


@pytest.mark.slow
def test_the_trace_of_a_skipped_test_does_not_pass(project: Project, run: Runner) -> None:
    command = failing(project, run, "usefixtures")
    project.edit("test_it.py", (USES, USES + "@pytest.mark.skip(reason='no shop')\n"))
    said = typed(project, command)
    assert (said.code, "no shop" in said.out) == (3, True)
    run().assert_outcomes(skipped=2)


@pytest.mark.parametrize(
    "file",
    [
        slow_case("script.py"),
        slow_case("odd.name.py"),
        "../test_above.py",
        slow_case("{}/test_above.py"),
    ],
)
def test_a_trace_cannot_have_pytest_import_any_file(
    project: Project, run: Runner, monkeypatch: pytest.MonkeyPatch, file: str
) -> None:
    failing(project, run, "usefixtures")
    text = next(Path("traces").glob("*/*.trace")).read_text()
    for name in "test_above.py", "in/script.py", "in/odd.name.py":
        project.write(name, "open('imported', 'w').close()\n")
    project.write("in/pytest.ini", "")
    named = file.format(project.root.as_posix())
    project.write("in/a.trace", text.replace("test_it.py::", f"{named}::"))
    monkeypatch.chdir("in")
    assert project.run("replay", "a.trace").code == 2
    assert not Path("imported").exists()


@pytest.mark.slow
@pytest.mark.parametrize("name", sized(["parameters"], ["autouse", "parameters", "classes"]))
def test_a_trace_uses_the_fixtures_and_the_search_of_its_collected_test(
    project: Project, run: Runner, name: str
) -> None:
    failing(project, run, name)
    result = run(*SAVE)
    assert result.parseoutcomes()["failed"] == 2
    result.stdout.fnmatch_lines(["FAILED traces/*.trace::replay*"])
    project.edit([*PROJECTS[name]][-1], ("< 5", "< 10"))
    result = run(*SAVE, "-rP")
    assert result.ret == 0
    result.stdout.fnmatch_lines(["*in the test of its property: exhaustive"])


@pytest.mark.slow
def test_pytest_replays_a_trace_with_its_fixture_if_the_test_is_not_collected(
    project: Project, run: Runner
) -> None:
    failing(project, run, "usefixtures")
    result = run("traces")
    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(["*violated in 1 step, as recorded*"])
