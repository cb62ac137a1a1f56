"""Lazy exports: a public name is imported when it is first used.

The pytest plugin is loaded into every pytest run, so importing the package must be cheap. This uses
module `__getattr__` (PEP 562), and reads the module of each name from the stub file (PEP 484).
"""

from __future__ import annotations

import ast
import importlib
import sys
from functools import cached_property
from importlib.util import find_spec
from itertools import islice
from opcode import opname
from traceback import walk_stack
from types import FunctionType, ModuleType
from typing import Any

from happysim.content.garbage_collection import rare_collection
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.own_definitions import record_definitions

# More than any import of the package allocates. Hardly any of them become garbage.
_OBJECTS_OF_IMPORTS = 1_000_000


class Topic(ModuleType):
    """A module that answers a name that it does not have with what to write instead."""

    def __getattr__(self, name: str) -> Any:
        __tracebackhide__ = True
        problem = f"module {self.__name__!r} has no attribute {name!r}"
        # `hasattr` and `getattr` only ask, and must stay cheap.
        instruction = "" if name.startswith("_") else _asking_instruction()
        if instruction == "IMPORT_FROM":
            # Python would replace the text of an `AttributeError`.
            problem = f"cannot import name {name!r} from {self.__name__!r}"
            text = _answer("missing_name", self.__name__, name, problem, True)
            raise ImportError(text, name=self.__name__)
        if instruction in ("LOAD_ATTR", "LOAD_METHOD"):
            problem = _answer("missing_name", self.__name__, name, problem, False)
        raise AttributeError(problem)


class Package(Topic):
    """A package whose submodules are imported when they are first accessed."""

    def __getattr__(self, name: str) -> Any:
        __tracebackhide__ = True
        module = f"{self.__name__}.{name}"
        if name.startswith("_") or find_spec(module) is None:
            return super().__getattr__(name)
        return imported(module)

    def __setattr__(self, name: str, value: object) -> None:
        # The import system calls this to bind a submodule in its package.
        if isinstance(value, ModuleType) and value.__name__ == f"{self.__name__}.{name}":
            record_definitions(value)
        if type(value) is ModuleType and hasattr(value, "__path__"):
            value.__class__ = Package
        elif type(value) is ModuleType and self.__name__ == "happysim" and "__all__" in vars(value):
            value.__class__ = Topic
        super().__setattr__(name, value)


class PublicNames(Package):
    """A package with a stub file `__init__.pyi` that imports its public names."""

    def __getattr__(self, name: str) -> Any:
        __tracebackhide__ = True
        if name == "__all__":
            return list(self._homes)
        if name.startswith("_") or name not in self._homes:
            return super().__getattr__(name)
        value = getattr(imported(self._homes[name]), name)
        namesake = f"{self.__name__}.{name}"
        if isinstance(value, FunctionType) and find_spec(namesake) is not None:
            # The function shadows a package of the same name, so it must expose the package's
            # attributes for `import happysim.smt.quorums`.
            value.__dict__ = vars(imported(namesake))
        self.__dict__[name] = value
        return value

    def __setattr__(self, name: str, value: object) -> None:
        super().__setattr__(name, value)
        if isinstance(value, ModuleType):
            # `__getattr__` finds the submodule again, unless a public name shadows it.
            del self.__dict__[name]

    def __dir__(self) -> list[str]:
        # freezegun and pyfakefs get every name that any module lists, which would load them all.
        # So in tests, only code that has imported this package sees the names that are not loaded.
        is_testing = not sys.modules.keys().isdisjoint(("_pytest", "freezegun", "pyfakefs"))
        if is_testing and not any(each is self for each in sys._getframe(1).f_globals.values()):
            return sorted(super().__dir__())
        return sorted({*super().__dir__(), "__all__", *self._homes})

    @cached_property
    def _homes(self) -> dict[str, str]:
        """The module of each public name, in the order of `__all__`."""
        assert self.__spec__ is not None
        assert self.__spec__.loader is not None
        stub = self.__spec__.loader.get_data(f"{self.__path__[0]}/__init__.pyi")  # type: ignore[attr-defined]
        homes, names = dict[str, str](), list[str]()
        for each in ast.parse(stub).body:
            if isinstance(each, ast.ImportFrom):
                homes.update((alias.name, str(each.module)) for alias in each.names)
            elif isinstance(each, ast.Assign):
                names = ast.literal_eval(each.value)
        return {name: homes[name] for name in names}


class MissingModules:
    """The last hook of `sys.meta_path`: it answers `import happysim.x` if there is no `x`."""

    def find_spec(self, name: str, path: object = None, target: object = None) -> None:
        __tracebackhide__ = True
        if not name.startswith("happysim.") or "._" in name:
            return
        # `importlib.util.find_spec` only asks, and `from happysim import x` goes on to `Topic`.
        callers = [frame.f_code.co_name for frame, _ in islice(walk_stack(sys._getframe(1)), 5)]
        if callers[1:2] == ["_find_and_load_unlocked"] and "_handle_fromlist" not in callers:
            raise ModuleNotFoundError(_answer("missing_module", name), name=name)


def _asking_instruction() -> str:
    """Return the name of the instruction that the nearest frame outside this module is running."""
    frame = sys._getframe()
    while frame.f_globals is globals() and frame.f_back is not None:
        frame = frame.f_back
    return opname[frame.f_code.co_code[frame.f_lasti]]


def _answer(function: str, *arguments: object) -> str:
    """Call a `function` of `_wrong_imports`, which reads files, outside any sandbox."""
    text: str = sandboxed(None, getattr(imported("happysim._wrong_imports"), function), *arguments)
    return text


def imported(module: str) -> ModuleType:
    """Import `module` outside any sandbox, in case a handler is the first to use it."""
    with rare_collection(_OBJECTS_OF_IMPORTS):
        return sandboxed(None, importlib.import_module, module)
