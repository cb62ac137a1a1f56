"""No option that names an output replaces a file that its command has not written."""

import argparse
import re
from unittest.mock import Mock

import pytest

from happysim import Node, World, action
from happysim._files import OutputError
from happysim.front import cli, pytest_plugin
from happysim.front.hypothesis_strategies import runs, save_itf

NOTES = b"# happysim show, check and history check\n\nThe results of last week.\n"
HISTORY = "client,op,value,start,end,result\nann,write,1,0.10,0.25,\nbob,read,,0.61,0.70,1\n"
LOCK = "properties/lock.py::unfenced"

# The other arguments of each option that writes.
OUTPUTS = {
    "check --checkpoint": LOCK,
    "check --resume": LOCK,
    "check --disk": LOCK,
    "check --markdown": f"{LOCK} --for 1h",
    "check --save": LOCK,
    "explore --save": LOCK,
    "history check --html": "calls.csv",
    "log --save": f"{LOCK} calls.csv",
    "realise --save": "any.trace",
    "show --html": "any.trace",
    "show --plot": "any.trace",
    "shrink --save": "any.trace",
    "try --save": "app:app",
}
PYTEST_OUTPUTS = ["--happysim-save"]
ONLY_READ = {"try --folder", "try --replay"}
_PATH_WORD = re.compile("FILE|FOLDER|PATH|DIR|TRACE|OUT")


def takes_a_path(metavar, kind):
    name = getattr(kind, "__name__", "").lower()
    return bool(_PATH_WORD.search(str(metavar)) or re.search("path|file|folder", name))


def path_options(parser, words=()):
    for option in parser._actions:
        has_value = option.option_strings and option.nargs != 0
        if isinstance(option, argparse._SubParsersAction):
            for name, command in option.choices.items():
                yield from path_options(command, (*words, name))
        elif has_value and takes_a_path(option.metavar or option.dest.upper(), option.type):
            yield " ".join([*words, option.option_strings[-1]])


def test_each_option_that_takes_a_path_has_a_row():
    assert set(path_options(cli.parser())) == {*OUTPUTS, *ONLY_READ}


def test_each_option_of_pytest_that_takes_a_path_has_a_row():
    parser = Mock()
    pytest_plugin.pytest_addoption(parser)
    options = [
        call.args[-1]
        for call in parser.getgroup.return_value.addoption.call_args_list
        if takes_a_path(call.kwargs.get("metavar"), call.kwargs.get("type"))
    ]
    assert options == PYTEST_OUTPUTS


@pytest.mark.parametrize("name", ["notes.md", "notes.html", "notes.svg"])
@pytest.mark.parametrize("option", OUTPUTS)
def test_a_foreign_file_is_rejected_and_stays(lock, option, name):
    lock.write("calls.csv", HISTORY)
    (lock.root / name).write_bytes(NOTES)
    said = lock.run(*option.split(), name, *OUTPUTS[option].split())
    assert (lock.root / name).read_bytes() == NOTES
    assert said.code == 2
    assert name in said.err.splitlines()[-1]
    assert not [*lock.root.rglob("*.trace")]


@pytest.mark.parametrize("option", PYTEST_OUTPUTS)
def test_pytest_rejects_a_foreign_file_which_stays(pytester, option):
    (pytester.path / "notes").write_bytes(NOTES)
    result = pytester.runpytest(f"{option}=notes")
    assert result.ret == pytest.ExitCode.USAGE_ERROR
    result.stderr.fnmatch_lines(["*notes is a file, and not a folder*"])
    assert (pytester.path / "notes").read_bytes() == NOTES


@pytest.mark.parametrize(
    "output",
    [
        "--html run.html",
        pytest.param("--plot run.png", marks=pytest.mark.slow),
        pytest.param("--plot run.svg", marks=pytest.mark.slow),
        pytest.param("--plot run.pdf", marks=pytest.mark.slow),
    ],
)
def test_show_replaces_its_own_file(lock, output):
    option, name = output.split()
    command = ["show", str(lock.trace()), option, name]
    assert lock.run(*command).code == 0
    with (lock.root / name).open("ab") as file:
        file.write(b"an older version")
    assert lock.run(*command).code == 0
    assert b"an older version" not in (lock.root / name).read_bytes()


def test_the_page_of_a_history_is_replaced_only_by_another_one(lock):
    lock.write("calls.csv", HISTORY)
    for _ in range(2):
        assert lock.run("history", "check", "calls.csv", "--html", "page.html").code == 0
    said = lock.run("show", str(lock.trace()), "--html", "page.html")
    assert said.code == 2
    assert said.err == (
        "happysim: page.html exists, and is not a page of `happysim show`; "
        "name another file, or delete it\n"
    )


def test_the_summary_of_a_github_step_may_hold_the_text_of_other_commands(project, monkeypatch):
    summary = project.write("summary", "# Nightly")
    monkeypatch.setenv("GITHUB_STEP_SUMMARY", str(summary))
    project.run("check", "missing.py", "--for", "1h", "--markdown", str(summary))
    assert summary.read_text().startswith("# Nightly\n\n## happysim findings")
    monkeypatch.delenv("GITHUB_STEP_SUMMARY")
    project.run("check", "missing.py", "--for", "1h", "--markdown", str(summary))
    assert summary.read_text().count("## happysim findings") == 2


class Dial(Node):
    turns: int = 0

    @action
    def turn(self, host):
        self.turns += 1


def test_save_itf_replaces_only_its_own_runs(tmp_path):
    strategy = runs(World.of(Dial("a"), Dial("b")))
    first, second = save_itf(strategy, tmp_path, count=2)
    assert save_itf(strategy, tmp_path, count=2) == [first, second]
    first.unlink()
    second.write_text('{"#meta": {"format": "ITF", "description": "Created by Quint"}}')
    with pytest.raises(OutputError, match=r"run-2\.itf\.json exists, and is not a run"):
        save_itf(strategy, tmp_path, count=2)
    assert "Quint" in second.read_text()
    assert not first.exists()
