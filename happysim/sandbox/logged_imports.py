"""An import hook that logs the clock readings of a user's module that a test imports.

The clocks are patched only while that module's code runs, so the test itself sees the real ones.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import partial
from importlib.machinery import ModuleSpec, SourceFileLoader
from types import ModuleType
from typing import Any

from happysim.sandbox.early_bindings import MODULES
from happysim.sandbox.intercept import is_exempt
from happysim.sandbox.other_tools import PACKAGES
from happysim.sandbox.patching import CLOCKS, PATCHES


class LoggedImports:
    """Finds modules through the finders behind it in `sys.meta_path`, and wraps their loaders."""

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        # Such a tool must store the original clocks, also after it has imported its dependencies.
        is_tool = name.partition(".")[0] in PACKAGES or PATCHES.is_lifted
        if PATCHES.level or is_tool or is_exempt(name) or self not in sys.meta_path:
            return None
        others = sys.meta_path[sys.meta_path.index(self) + 1 :]
        specs = (
            each.find_spec(name, path, target) for each in others if hasattr(each, "find_spec")
        )
        spec = next(filter(None, specs), None)
        if spec and type(spec.loader) is SourceFileLoader and "-packages" not in str(spec.origin):
            vars(spec.loader)["exec_module"] = partial(_execute, spec.loader)
        return spec


def _execute(loader: Any, module: ModuleType) -> None:
    vars(loader).pop("exec_module", None)
    execute: Callable[[ModuleType], None] = loader.exec_module
    if PATCHES.level:
        execute(module)
        return
    PATCHES.require(CLOCKS)
    try:
        execute(module)
    finally:
        MODULES.expose(vars(module))
        PATCHES.release(is_between_tests=False)


# `warnings` skips the frames of such a file, so a module's warning still points at its importer.
_execute.__code__ = _execute.__code__.replace(co_filename="<frozen importlib._bootstrap happysim>")
