"""Lets an import that is under way return a module that its audit hook has imported meanwhile.

From Python 3.15 on, the event `import` comes after the look into `sys.modules`. The import would
then load a second copy of the module, which lacks our patches.
"""

from __future__ import annotations

import sys
from importlib.machinery import ModuleSpec
from types import ModuleType


class _Loaded:
    """Finds and loads the existing `module` for the next import of `name`."""

    def __init__(self, name: str, module: ModuleType) -> None:
        self._name = name
        self._module = module
        self._spec = module.__spec__

    def find_spec(self, name: str, path: object, target: object = None) -> ModuleSpec | None:
        if name != self._name:
            return None
        sys.meta_path.remove(self)
        return ModuleSpec(name, self)  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        return self._module

    def exec_module(self, module: ModuleType) -> None:
        module.__spec__ = self._spec  # The import has replaced it.


def keep_imported(name: str) -> None:
    """Keep the import of `name`, whose audit event is being handled, from loading it again."""
    # For a submodule, Python itself looks into `sys.modules` once more.
    if sys.version_info >= (3, 15) and "." not in name and name in sys.modules:
        sys.meta_path.insert(0, _Loaded(name, sys.modules[name]))
