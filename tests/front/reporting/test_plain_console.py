"""Control characters and markup in names, messages, reasons and files are shown literally."""

from __future__ import annotations

import io
import re
from pathlib import Path

import pytest
from rich.table import Table

from happysim.front.reporting.plain_console import PlainConsole, cell
from tests.support.project import Project

# Each part has a special meaning somewhere: in a terminal, rich, a browser or matplotlib.
ACTING = r"\x1b[2J\u202e\r[bold red]loud[/bold red] [/] </script><b>b</b> $x^2$ $\\frac{}$"
PROPERTIES = f'''
@always(counting)
def odd(world):
    """Never [bold]two[/bold]: \\x1b[31m"""
    return world["a"].n < 2 or "{ACTING}"

def priced():
    return counting("$x$[red]")

@always(priced)
def dear(world):
    return world["$x$[red]"].n < 2
'''


@pytest.fixture
def project(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Project:
    monkeypatch.chdir(tmp_path)
    made = Project(tmp_path, capsys)
    made.count("properties/odd.py", PROPERTIES)
    raising = f'def raises(world):\n    raise ValueError("{ACTING}")\n'
    made.count("properties/raising.py", f"@always(counting)\n{raising}")
    return made


def assert_plain(text: str) -> None:
    assert re.sub(r"[\n\t]", "", text).isprintable(), ascii(text)


@pytest.mark.slow
def test_every_command_shows_odd_texts_as_they_are(project: Project) -> None:
    said = project.run("check", "properties/odd.py", "--save", "traces")
    assert r"\x1b[2J\u202e\r[bold red]loud[/bold red] [/] </script>" in said.flat
    paths = [str(path) for path in project.root.glob("traces/odd/*.trace")]
    assert paths
    outputs = [said, project.run("list", "properties/odd.py")]
    outputs.append(project.run("check", "properties/raising.py"))
    assert "[bold red]loud" in outputs[-1].err
    for path in paths:
        outputs += [project.run("replay", path), project.run("show", path, "--table")]
    outputs.append(project.run("replay", "\x1b[31m.trace"))
    for each in outputs:
        assert_plain(each.out + each.err)


def test_pages_and_plots_show_odd_texts_as_they_are(project: Project) -> None:
    pytest.importorskip("matplotlib")
    project.run("check", "properties/odd.py::dear", "--save", "traces")
    (path,) = project.root.glob("traces/odd/*.trace")
    assert project.run("show", str(path), "--html", "run.html").code == 0
    page = (project.root / "run.html").read_text()
    assert page.count("</script>") == 1
    assert "\\u202e" not in page.replace("\\\\u202e", "")
    assert project.run("show", str(path), "--plot", "run.svg").code == 0
    # matplotlib writes each text, as it has drawn it, into a comment.
    assert "$x$" in (project.root / "run.svg").read_text()


def test_a_console_reads_no_markup_in_tables() -> None:
    written = io.StringIO()
    console = PlainConsole(file=written, width=80)
    table = Table(box=None)
    table.add_column("")
    table.add_row(cell("[bold]x[/bold] \x1b[2J", "red"))
    console.print(table)
    console.out("\x1b[33m[bold]y", highlight=False)
    assert re.findall(r"\S+", written.getvalue()) == [
        "[bold]x[/bold]", r"\x1b[2J", r"\x1b[33m[bold]y",
    ]  # fmt: skip
