"""The table of third-party libraries is complete, and costs no import of any of them."""

from __future__ import annotations

import importlib
import pkgutil
import subprocess
import sys

import pytest

from happysim.programs import libraries
from happysim.programs.library import LIBRARIES


def test_each_declaration_is_in_the_table_once() -> None:
    found = pkgutil.walk_packages(libraries.__path__, f"{libraries.__name__}.")
    modules = [importlib.import_module(each.name) for each in found]
    names = [each.name for module in modules for each in getattr(module, "DECLARED", ())]
    assert sorted(names) == sorted(LIBRARIES)


@pytest.mark.slow
def test_filling_the_table_imports_no_library() -> None:
    code = (
        "import sys; before = set(sys.modules)\n"
        "from happysim.programs.library import LIBRARIES\n"
        "assert LIBRARIES\n"
        "print(*LIBRARIES.keys() & sys.modules.keys() - before)"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert done.stdout.split() == []
