"""Gives an `lru_cache` the entries of a run's copy, without running its function again.

Only a call adds an entry. So for a moment, the function gets code that returns a given result.
"""

from __future__ import annotations

import gc
import inspect
from types import CodeType, FunctionType
from typing import Any

from happysim.content.overriding import overriding
from happysim.programs.heap.copies import CACHED, cache_entries, call_of

_SUSPENDS = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR
# The code of a function needs as many free variables as its closure has cells.
_STUB = """
def outer({names}):
    def stub(*args, **kwargs):
        if False:
            [{names}]
        return "holder".result
"""


class _Holder:
    result: Any = None


def can_refill(value: Any) -> bool:
    """Return whether `value` is the cache of an ordinary function."""
    function = vars(value).get("__wrapped__") if type(value) is CACHED else None
    if type(function) is not FunctionType or function.__code__.co_flags & _SUSPENDS:
        return False
    return any(each is function for each in gc.get_referents(value))


def refill(cached: Any, copy: Any) -> None:
    """Replace the entries of `cached` by those of its `copy`."""
    function = cached.__wrapped__
    is_typed = cached.cache_parameters()["typed"]
    holder = _Holder()
    cached.cache_clear()
    with overriding(function, "__code__", _stub(holder, len(function.__closure__ or ()))):
        for key, result in cache_entries(copy):
            holder.result = result
            args, kwargs = call_of(key, is_typed)
            cached(*args, **kwargs)


def _stub(holder: _Holder, cells: int) -> CodeType:
    """Return code with this many `cells`, which returns the result that `holder` has."""
    names = ", ".join(f"cell{number}" for number in range(cells))
    code = _inner(_inner(compile(_STUB.format(names=names), __file__, "exec")))
    constants = tuple(holder if each == "holder" else each for each in code.co_consts)
    return code.replace(co_consts=constants)


def _inner(code: CodeType) -> CodeType:
    return next(each for each in code.co_consts if type(each) is CodeType)
