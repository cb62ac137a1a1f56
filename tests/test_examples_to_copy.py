"""The examples to copy: each prints the counterexample in its docstring, and its fix is proved."""

from __future__ import annotations

import ast
import re
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from happysim.front.cli import main
from properties.support.sizes import sized

EXAMPLES = Path(__file__).parents[1] / "examples"
# The safety property of each example. That of its buggy variant has the suffix `_with_bug`.
SAFETY = {
    "two_phase_commit.py": "atomicity",
    "paxos.py": "agreement",
    "replicated_register.py": "linearizability",
}
COUNTEREXAMPLE = re.compile(r"^\w+: Broken .*?^this run needs:\n(?:  [^\n]*\n)+", re.M | re.S)

# Takes a text and the target to check, and returns the exit code and the output.
Check = Callable[[str, str], tuple[int, str]]


@pytest.fixture
def check(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Iterator[Check]:
    """Yield a function that saves a text in an empty folder, and checks it with `--strict`."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("COLUMNS", "100")
    monkeypatch.setenv("NO_COLOR", "1")
    monkeypatch.setattr(sys, "path", list(sys.path))
    modules = [Path(name).stem for name in SAFETY]
    for module in modules:
        monkeypatch.delitem(sys.modules, module, raising=False)

    def run(text: str, target: str) -> tuple[int, str]:
        Path(target.partition("::")[0]).write_text(text, encoding="utf-8")
        code = main(["check", "--strict", target])
        return code, capsys.readouterr().out

    yield run
    for module in modules:
        sys.modules.pop(module, None)


def source(name: str) -> str:
    return (EXAMPLES / name).read_text(encoding="utf-8")


def edited(name: str, old: str, new: str) -> str:
    assert source(name).count(old) == 1
    return source(name).replace(old, new)


@pytest.mark.parametrize("name", sized(["two_phase_commit.py", "replicated_register.py"], SAFETY))
def test_the_docstring_has_the_counterexample_that_is_printed(name: str, check: Check) -> None:
    code, output = check(source(name), f"{name}::{SAFETY[name]}_with_bug")
    assert code == 1, output
    docstring = ast.get_docstring(ast.parse(source(name))) or ""
    (printed,) = COUNTEREXAMPLE.findall(output)
    assert COUNTEREXAMPLE.findall(docstring) == [printed], f"paste this into {name}:\n{printed}"


@pytest.mark.parametrize(
    "name",
    [
        "two_phase_commit.py",
        pytest.param("paxos.py", marks=pytest.mark.slow),
        pytest.param("replicated_register.py", marks=pytest.mark.slow),
    ],
)
def test_without_its_buggy_variant_an_example_is_proved(name: str, check: Check) -> None:
    correct, _ = source(name).split("# The buggy variant.")
    code, output = check(correct, name)
    assert code == 0, output
    assert re.search(rf"{SAFETY[name]} +Holds \(exhaustive\)", output), output
    assert "Holds (reached in" in output


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "old", "new"),
    [
        ("two_phase_commit.py", "str | None = durable(None)", "str | None = None"),
        ("two_phase_commit.py", 'durable("working")', '"working"'),
        ("two_phase_commit.py", "decide(host)\n            host.sync()", "decide(host)"),
        ("two_phase_commit.py", "all(votes.values())", "any(votes.values())"),
        ("paxos.py", "max(accepted).value if accepted else self.value", "self.value"),
        ("paxos.py", "Proposal | None = durable(None)", "Proposal | None = None"),
        ("paxos.py", "= ballot\n        host.sync()", "= ballot"),
        ("paxos.py", "if proposal.ballot < self.promised", "if False"),
        ("replicated_register.py", "if entry.version > self.entry.version", "if True"),
        ("replicated_register.py", "put(entry), quorum=MAJORITY", "put(entry), quorum=1"),
    ],
)
def test_the_scenario_catches_other_bugs(name: str, old: str, new: str, check: Check) -> None:
    code, output = check(edited(name, old, new), f"{name}::{SAFETY[name]}")
    assert code == 1, output
    assert f"{SAFETY[name]}: Broken" in output


@pytest.mark.slow
def test_the_register_survives_the_restart_that_its_docstring_suggests(check: Check) -> None:
    name = "replicated_register.py"
    (faults,) = re.findall(r"`(faults=.*?)`", source(name))
    text = edited(name, 'reader("reader"))', f'reader("reader"), {faults})')
    text = text.replace("from happysim import ", "from happysim import Faults, ")
    code, output = check(text, f"{name}::linearizability")
    assert code == 0, output
    assert "Holds (exhaustive)" in output
