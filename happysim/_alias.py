"""The modules below the alias `happysimulator` are those of `happysim`."""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import ModuleType

_ALIAS = "happysimulator."


def _real_path(name: str) -> str:
    return f"happysim.{name.removeprefix(_ALIAS)}"


class AliasModules:
    """An import hook for `sys.meta_path` that resolves the paths below the alias."""

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        if name.startswith(_ALIAS) and find_spec(_real_path(name)) is not None:
            return ModuleSpec(name, self)  # type: ignore[arg-type]
        return None

    def create_module(self, spec: ModuleSpec) -> None:
        """Return None, for a default module, which `exec_module` replaces by the real one."""

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(_real_path(module.__name__))
