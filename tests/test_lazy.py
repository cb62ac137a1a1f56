"""Public names are imported lazily, and load only the modules that they need."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

import happysim
from properties.support.sizes import sized

ROOT = Path(__file__).resolve().parents[1]


def run(code: str) -> str:
    """Run `code` in a new process, and return its output."""
    command = [sys.executable, "-c", code]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert not done.returncode, done.stderr
    return done.stdout.strip()


LOADED = "\nimport sys; print(*sys.modules)"


def test_the_pytest_plugin_imports_almost_nothing() -> None:
    loaded = {*run(f"import happysim.front.pytest_plugin{LOADED}").split()}
    assert {name for name in loaded if name.startswith("happysim")} == {
        "happysim",
        "happysim._lazy",
        "happysim._moved",
        "happysim.content",
        "happysim.content.garbage_collection",
        "happysim.sandbox",
        "happysim.sandbox.clock_log",
        "happysim.sandbox.descriptors",
        "happysim.sandbox.entropy_log",
        "happysim.sandbox.intercept",
        "happysim.sandbox.other_tools",
        "happysim.sandbox.patching",
        "happysim.front",
        "happysim.front.pytest_plugin",
        "happysim.front.discovery",
        "happysim.front.discovery.source_files",
    }
    assert not loaded & {"rich", "z3", "hypothesis"}


def test_a_first_file_imports_no_simulation_solver_or_protocol() -> None:
    names = "Faults, Host, Node, World, always, call, check, message, on, quiescent"
    loaded = {*run(f"from happysim import {names}{LOADED}").split()}
    assert not loaded & {"happysim.sim", "happysim.smt", "happysim.protocols", "happysim.trace"}
    assert not loaded & {"z3", "hypothesis", "pytest", "rich"}
    assert not loaded & {"happysim.spec.linearizability", "happysim.spec.objects"}


@pytest.mark.parametrize(
    "code",
    [
        "import happysim; print(happysim.protocols.raft.RaftNode is happysim.RaftNode)",
        "import happysim.smt.prove; print(happysim.smt is happysim.smt.prove.smt)",
        "import happysim; print(happysim.smt is happysim.smt.prove.smt)",
        "from happysim import smt; import happysim.smt.quorums as q; print(smt.quorums is q)",
        "import happysim; print(hasattr(happysim, 'smt') and not hasattr(happysim, 'nothing'))",
        "import happysim as h; print(h.spec.property.linearizable is h.linearizable)",
        "from happysim import *; print(callable(check) and callable(smt))",
        "import happysim; print({*happysim.__all__} < {*dir(happysim)})",
    ][:: sized(8, 1)],
)
def test_every_way_to_import_a_name_works(code: str) -> None:
    assert run(code) == "True"


def test_a_missing_name_is_named_in_the_error() -> None:
    with pytest.raises(AttributeError, match="module 'happysim' has no attribute 'chek'"):
        _ = happysim.chek  # type: ignore[attr-defined]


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
