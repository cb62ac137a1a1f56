"""Public names are imported lazily, and load only the modules that they need."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

import happysim
from tests.lint.test_layers import is_extension

ROOT = Path(__file__).resolve().parents[1]


def run(code: str) -> str:
    """Run `code` in a new process, and return its output."""
    command = [sys.executable, "-c", code]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert not done.returncode, done.stderr
    return done.stdout.strip()


LOADED = "\nimport sys; print(*sys.modules)"


@pytest.mark.slow
def test_the_pytest_plugin_imports_almost_nothing() -> None:
    loaded = {*run(f"import happysim.front.pytest_plugin{LOADED}").split()}
    assert {name for name in loaded if name.startswith("happysim")} == {
        "happysim",
        "happysim._alias",
        "happysim._command_start",
        "happysim._lazy",
        "happysim.content",
        "happysim.content.garbage_collection",
        "happysim.sandbox",
        "happysim.sandbox.clock_log",
        "happysim.sandbox.descriptors",
        "happysim.sandbox.entropy_log",
        "happysim.sandbox.error_marks",
        "happysim.sandbox.exits",
        "happysim.sandbox.imported_ahead",
        "happysim.sandbox.intercept",
        "happysim.sandbox.other_tools",
        "happysim.sandbox.own_definitions",
        "happysim.sandbox.ownership",
        "happysim.sandbox.patching",
        "happysim.sandbox.today",
        "happysim.errors",
        "happysim.front",
        "happysim.front.pytest_plugin",
        "happysim.front.plugin",
        "happysim.front.plugin.checked_tests",
        "happysim.front.plugin.collection",
        "happysim.front.plugin.keys",
        "happysim.front.plugin.options",
        "happysim.front.plugin.session_summary",
        "happysim.front.plugin.verified_rows",
        "happysim.front.discovery",
        "happysim.front.discovery.source_files",
    }
    assert not loaded & {"rich", "z3", "hypothesis"}


@pytest.mark.slow
def test_a_first_file_imports_no_simulation_solver_or_protocol() -> None:
    names = "Faults, Host, Node, World, always, call, check, message, on, quiescent"
    loaded = {*run(f"from happysim import {names}{LOADED}").split()}
    assert not loaded & {"happysim.sim", "happysim.smt", "happysim.protocols", "happysim.trace"}
    assert not loaded & {"z3", "hypothesis", "pytest", "rich"}
    assert not loaded & {"happysim.spec.linearizability", "happysim.spec.objects"}


LAMP = """
from happysim import Node, World, action, always

class Lamp(Node):
    lit: bool = False

    @action(when=lambda self: not self.lit)
    def light(self, host):
        print("click")
        self.lit = True

@always(lambda: World.of(Lamp("a")))
def dark(world):
    return not world["a"].lit
"""


@pytest.mark.slow
def test_plain_nodes_are_checked_and_replayed_without_an_extension(tmp_path: Path) -> None:
    (tmp_path / "lamp.py").write_text(LAMP)
    *output, loaded = run(
        f"import os, pytest; os.chdir({str(tmp_path)!r})\n"
        "os.environ['PYTEST_DISABLE_PLUGIN_AUTOLOAD'] = '1'\n"
        "from happysim.front.cli import main\n"
        "assert main(['check', 'lamp.py', '--save', 'traces']) == 1\n"
        "assert main(['replay', 'traces']) == 1\n"
        "assert pytest.main(['-p', 'happysim.front.pytest_plugin', 'lamp.py', 'traces']) == 1"
        + LOADED
    ).splitlines()
    assert any("stdout: click" in line for line in output)
    # The package `every_order` is empty, and holds two modules of the core.
    assert [*filter(is_extension, loaded.split())] == ["happysim.front.plugin.every_order"]


EARLY_CLOCK = """
import time
DEADLINE = time.time() + 745.5
from happysim import World, always, program

async def main():
    assert time.time() + 1000 < DEADLINE

safe = always(lambda: World.of(program("main", main)))(lambda world: True)
"""


@pytest.mark.slow
def test_a_replay_logs_clock_readings_before_programs_are_imported(tmp_path: Path) -> None:
    (tmp_path / "early.py").write_text(EARLY_CLOCK)
    start = f"import os; os.chdir({str(tmp_path)!r}); from happysim.front.cli import main"
    run(f"{start}; assert main(['check', 'early.py', '--save', 'traces']) == 1")
    run(f"{start}; assert main(['replay', 'traces']) == 1")
    run(f"{start}; import pytest; assert pytest.main(['traces']) == 1")


@pytest.mark.slow
@pytest.mark.parametrize(
    "code",
    [
        "import happysim; print(happysim.protocols.raft.RaftNode is happysim.RaftNode)",
        "import happysim.smt.prove; print(happysim.smt is happysim.smt.prove.smt)",
        "import happysim; print(happysim.smt is happysim.smt.prove.smt)",
        "from happysim import smt; import happysim.smt.quorums as q; print(smt.quorums is q)",
        "import happysim; print(hasattr(happysim, 'smt') and not hasattr(happysim, 'nothing'))",
        "from happysim import *; print(callable(check) and callable(smt))",
        "import happysim; print({*happysim.__all__} < {*dir(happysim)})",
    ],
)
def test_every_way_to_import_a_name_works(code: str) -> None:
    assert run(code) == "True"


def test_a_missing_name_is_named_in_the_error() -> None:
    with pytest.raises(AttributeError, match="module 'happysim' has no attribute 'chek'"):
        _ = happysim.chek  # type: ignore[attr-defined]


@pytest.mark.slow
def test_a_handler_may_be_the_first_to_use_a_name(tmp_path: Path) -> None:
    # The lazy import must not be reported as file access by the handler.
    (tmp_path / "first.py").write_text(
        "import happysim as h\n"
        "class A(h.Node):\n"
        "    n: int = 0\n"
        "    @h.action(when=lambda self: self.n < 1)\n"
        "    def go(self, host): self.n = len(h.Append.__name__)\n"
        "prop = h.always(lambda: h.World.of(A('a')))(lambda world: True)\n"
    )
    code = f"import sys; sys.path.insert(0, {str(tmp_path)!r}); import first, happysim"
    assert run(f"{code}; print(happysim.check(first.prop))") == "Holds (exhaustive)"
