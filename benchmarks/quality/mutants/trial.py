"""Two ways to mutate a module in this process.

`swap` patches a change inside a function into the existing function objects. That is cheap, because
the checks are already collected. `load` reloads the module for any other change, before the checks
are collected.
"""

from __future__ import annotations

import gc
import importlib
import sys
from collections.abc import Collection, Sequence
from functools import cache
from pathlib import Path
from types import CodeType, FunctionType
from typing import Any

import happysim
from happysim.front.commands.mutate.loading import substitute

_LOADED_ANEW = ("happysim.protocols", "happysim.suites", "properties", "tests.")


def load(module: str, source: str, file: str) -> None:
    """Make later imports of `module` use `source`.

    Modules that may have imported it are reloaded. Raises `ImportError` if running `source` raises.
    """
    for name in [each for each in sys.modules if each.startswith(_LOADED_ANEW)]:
        del sys.modules[name]
    vars(happysim).pop("suites", None)
    substitute(Path(file), source)
    try:
        importlib.import_module(module)
    except Exception as error:
        raise ImportError(f"{type(error).__name__}: {error}") from error
    importlib.reload(happysim)


# -- patching existing functions -------------------------------------------------------------------

# A function's position in its module: the enclosing names, each numbered among its namesakes.
_Place = tuple[tuple[str, int], ...]


def functions_of(files: Collection[str]) -> dict[str, list[FunctionType]]:
    """Return the live function objects from `files`, including lambdas and wrapped functions."""
    gc.unfreeze()  # `gc.get_objects` does not list frozen objects.
    found: dict[str, list[FunctionType]] = {file: [] for file in files}
    for each in gc.get_objects():
        if type(each) is FunctionType and each.__code__.co_filename in found:
            found[each.__code__.co_filename].append(each)
    return found


def swap(functions: Sequence[FunctionType], source: str, changed: str, file: str) -> bool:
    """Give `functions` the code that they have in the `changed` version of `source`.

    Return False, and change nothing, if that is impossible or would not apply the whole change.
    """
    before, after = codes_of(source, file), codes_of(changed, file)
    places: dict[tuple[str, int], list[_Place]] = {}
    for place, code in before.items():
        places.setdefault((code.co_qualname, code.co_firstlineno), []).append(place)
    new: list[tuple[FunctionType, CodeType]] = []
    for function in functions:
        code = function.__code__
        found = places.get((code.co_qualname, code.co_firstlineno), [])
        if len(found) != 1 or found[0] not in after:
            return False
        if _says(after[found[0]]) != _says(before[found[0]]):
            if after[found[0]].co_freevars != code.co_freevars:
                return False
            new.append((function, after[found[0]]))
    for function, code in new:
        function.__code__ = code
    return bool(new)


@cache
def codes_of(source: str, file: str) -> dict[_Place, CodeType]:
    """Return the code object of every function in `source`."""
    return _codes(compile(source, file, "exec", dont_inherit=True))


def _codes(code: CodeType, place: _Place = ()) -> dict[_Place, CodeType]:
    """Return every code object nested in `code`, at any depth."""
    found: dict[_Place, CodeType] = {}
    names: dict[str, int] = {}
    for inner in code.co_consts:
        if isinstance(inner, CodeType):
            names[inner.co_name] = names.get(inner.co_name, 0) + 1
            here = (*place, (inner.co_name, names[inner.co_name]))
            found |= {here: inner, **_codes(inner, here)}
    return found


def _says(code: CodeType) -> tuple[Any, ...]:
    """Return a key for the behaviour of `code` that ignores its position in the file."""
    consts = tuple(
        _says(each) if isinstance(each, CodeType) else (type(each), each) for each in code.co_consts
    )
    names = code.co_names, code.co_varnames, code.co_freevars
    return code.co_code, code.co_exceptiontable, consts, names
