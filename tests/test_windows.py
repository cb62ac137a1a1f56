"""The tests can be collected without the modules and names that Windows lacks."""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.without_unix import MODULES, NAMES

ROOT = Path(__file__).parents[1]
_DOTTED = [rf"{module}\.{name}" for module, names in NAMES.items() for name in names.split()]
_UNIX = re.compile(rf"^(?:\S.*)?\b(?:{'|'.join([*_DOTTED, *MODULES])})\b", re.MULTILINE)
# They import the command line, and the benchmarks that limit CPU time.
_IMPORTERS = (
    "test_mutation.py",
    "quality/test_find_controls.py",
    "quality/test_proofs_benchmark.py",
    "quality/test_tlc_bugs.py",
)


@pytest.mark.slow
def test_the_tests_are_collected_with_unix_hidden() -> None:
    files = sorted(ROOT.glob("tests/**/test_*.py"))
    suspects = [each for each in files if _UNIX.search(each.read_text("utf-8"))]
    paths = [*suspects, *(ROOT / "tests" / each for each in _IMPORTERS)]
    options = "-p", "tests.support.without_unix", "-p", "no:cacheprovider", "--collect-only", "-qq"
    done = subprocess.run(
        [sys.executable, "-m", "pytest", *options, "-rEs", *paths],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert "Windows has no fcntl" in done.stdout


@pytest.mark.slow
def test_a_check_works_if_a_module_is_blocked_in_sys_modules() -> None:
    code = (
        "import sys; sys.modules.update(resource=None, fcntl=None)\n"
        "from happysim import Node, World, always, check\n"
        "idle = lambda: World.of(Node('a'), allows=['no-steps'])\n"
        "assert check(always(idle)(lambda world: True)).holds"
    )
    subprocess.run([sys.executable, "-c", code], cwd=ROOT, check=True)
