"""Input past a limit of `docs/input-limits.md` is rejected in a line; input at the limit works."""

from __future__ import annotations

import json
import os

import pytest

from happysim.logs import LogError, check_log
from happysim.trace.file.storage import read
from tests.support.project import Project

MIB = 1 << 20
MODEL = """
from happysim import Node, World, action, always

class Dial(Node):
    n: int = 0

    @action(when=lambda self: self.n < 2)
    def turn(self, host):
        self.n += 1

def dial(label=None):
    return World.of(Dial("d"))

@always(dial)
def small(world):
    return world["d"].n < 2
"""


@pytest.fixture(autouse=True)
def _model(project: Project) -> None:
    project.write("dial.py", MODEL)


def nested(levels: int) -> str:
    return "[" * levels + "]" * levels


def rejection(project: Project, *arguments: str) -> str:
    code, out, err = project.run(*arguments)
    assert code == 2
    (line,) = [line for line in (out + err).splitlines() if "which is the limit" in line]
    assert len(out + err) < 500
    return line


def event_of(levels: int) -> str:
    return f'{{"node": "d", "name": "turn", "state": {{"n": {nested(levels - 2)}}}}}\n'


@pytest.mark.parametrize("levels", [101, 1000, 100_000])
def test_a_deep_log_is_rejected(project: Project, levels: int) -> None:
    project.write("d.log", "Started\n" + event_of(levels))
    said = rejection(project, "log", "dial.py::dial", "d.log")
    assert "d.log, line 2: a value is nested more than 100 levels" in said


def test_a_log_at_the_limit_of_nesting_is_checked(project: Project) -> None:
    project.write("d.log", event_of(100))
    assert project.run("log", "dial.py::dial", "d.log", "--json").code == 1


def test_a_list_of_dicts_has_the_same_limit(project: Project) -> None:
    with project.imported("dial.py") as module:
        assert check_log(module.dial, [json.loads(event_of(100))]).broken
        with pytest.raises(LogError, match="line 1: a value is nested more than 100 levels"):
            check_log(module.dial, [json.loads(event_of(101))])


@pytest.mark.parametrize("start", ["", "2026-03-01T10:00:00.123456789Z stdout P "])
def test_a_long_line_of_a_log_is_rejected_also_in_pieces(project: Project, start: str) -> None:
    piece = start + "x" * MIB + ("\n" if start else "")
    project.write("d.log", "Started\n" + piece * 17)
    said = rejection(project, "log", "dial.py::dial", "d.log")
    assert "d.log, line 2: it has more than 16,777,216 characters" in said


@pytest.mark.parametrize(
    ("name", "mib", "command"),
    [
        ("d.log", 1024, "log dial.py::dial d.log"),
        ("d.trace", 1024, "replay d.trace"),
        ("happysim.toml", 4, "check dial.py"),
        ("pyproject.toml", 4, "check dial.py"),
    ],
)
def test_a_large_file_is_rejected(project: Project, name: str, mib: int, command: str) -> None:
    os.truncate(project.write(name, "happysim trace 2\n"), mib * MIB + 1)
    said = rejection(project, *command.split())
    assert name in said
    assert f"more than {mib:,} MiB" in said


@pytest.mark.parametrize("name", ["happysim.toml", "pyproject.toml", "old.toml"])
@pytest.mark.parametrize(
    "text",
    [f"a = {nested(100)}", f"a = {nested(1000)}", "a" + ".a" * 100_000 + " = 1"],
    ids=["past the limit", "past the parser's", "a dotted key"],
)
def test_deep_settings_are_rejected(project: Project, name: str, text: str) -> None:
    project.write("happysim.toml", 'renames = "old.toml"')
    project.write("old.toml", "")
    project.write(name, f"# pythonpath\n{text}")
    said = rejection(project, "check", "dial.py")
    assert f"{name}: a value is nested more than 100 levels" in said


def test_settings_are_rejected_also_if_no_trace_is_saved(
    project: Project, pytester: pytest.Pytester
) -> None:
    text = MODEL.replace('world["d"].n < 2', 'world["d"].n < 3')
    settings = f"a = {nested(101)}"
    path = pytester.makepyfile(test_dial=text)
    pytester.makefile(".toml", happysim=settings)
    result = pytester.runpytest()
    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(["*happysim.toml: a value is nested more than 100 levels*"])
    assert "happysim.toml: a value is nested" in rejection(project, "check", str(path))


def test_settings_at_the_limit_of_nesting_are_read(project: Project) -> None:
    project.write("pyproject.toml", f"a = {nested(99)}\n[tool.pytest]\npythonpath = ['.']")
    assert project.run("check", "dial.py").code == 1


def test_a_name_may_be_renamed_a_hundred_times(project: Project) -> None:
    renames = [f'"m{number}" = "m{number - 1}"' for number in range(2, 102)]
    project.write("happysim.toml", "\n".join(["[renames]", 'm1 = "dial"', *renames[:-1]]))
    assert project.run("check", "dial.py").code == 1
    project.write("happysim.toml", "\n".join(["[renames]", 'm1 = "dial"', *renames]))
    assert "m101 is renamed more than 100 times" in rejection(project, "check", "dial.py")


@pytest.mark.parametrize(
    ("old", "new", "levels"),
    [("d.n = 1", "d.n = {}", 1000), ("found:", "argument: label = {}\nfound:", 200)],
    ids=["field", "argument"],
)
def test_a_trace_is_nested_up_to_its_limit(
    project: Project, old: str, new: str, levels: int
) -> None:
    text = project.trace("dial.py::small").read_text(encoding="utf-8")
    assert old in text
    path = project.write("a.trace", text.replace(old, new.format(nested(levels))))
    assert read(path).steps
    project.write("a.trace", text.replace(old, new.format(nested(levels + 1))))
    assert f"nested more than {levels:,} levels" in rejection(project, "replay", "a.trace")


def test_brackets_in_a_string_of_a_trace_are_not_nesting(project: Project) -> None:
    text = project.trace("dial.py::small").read_text(encoding="utf-8")
    path = project.write("a.trace", text.replace("d.n = 1", f"d.n = {'[' * 2000!r}"))
    assert read(path).steps


def test_a_trace_in_utf16_without_a_mark_is_not_skipped_in_its_folder(project: Project) -> None:
    path = project.trace("dial.py::small")
    path.write_bytes(path.read_text(encoding="utf-8").encode("utf-16-le"))
    code, out, err = project.run("replay", "traces")
    assert code == 2
    assert "UTF-16 without a byte order mark" in " ".join((out + err).split())
