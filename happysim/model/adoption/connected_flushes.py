"""Sees the flushes of a connected object that bypass the wrapper which `sync=` puts on its storage.

The object may keep a bound method, call an alias, or replace its storage. All of these run the same
code, so a profile function waits for that code to return.
"""

from __future__ import annotations

import dis
import inspect
from collections.abc import Callable
from contextlib import nullcontext
from functools import partial
from operator import attrgetter
from types import CodeType, FrameType, FunctionType, MethodType
from typing import Any

from happysim.errors import ProtocolError
from happysim.sandbox.cpython import profiling

# A frame also "returns" if it raises or yields, but then at another instruction.
_RETURNS = {dis.opmap[name] for name in ("RETURN_VALUE", "RETURN_CONST") if name in dis.opmap}
_REMEDY = "give the constructor a parameter `sync` instead, and let the storage call that"


class FlushWatch:
    """Calls `sync` whenever the method at `path` of the object `made` returns, inside `run`.

    `wrapper` is the function that `connect` has put around that method, which syncs by itself.
    """

    def __init__(
        self, made: Any, path: str, wrapper: Callable[..., Any], sync: Callable[[], None]
    ) -> None:
        self._made, self._path, self._wrapper, self._sync = made, path, wrapper, sync
        self._error: Exception | None = None
        # The instances that were flushed while they were not the object's storage.
        self._others: list[Any] = []
        self._function = _function_of(self._method())

    def run(self, call: Callable[[], Any]) -> Any:
        """Return `call()`. Raises `ProtocolError` if a flush cannot be placed or seen."""
        with profiling(self._see if self._function else None):
            result = call()
        if self._error is not None:
            raise self._error
        method = self._method()
        if any(each is getattr(method, "__self__", self) for each in self._others):
            raise self._rejected("flushed a new storage before it assigned it")
        is_wrapped = method is None or self._is_wrapper(attrgetter(self._path)(self._made))
        code = getattr(self._function, "__code__", self)
        if not (is_wrapped or getattr(_function_of(method), "__code__", None) is code):
            raise self._rejected("has replaced that method by another one")
        return result

    def _rejected(self, what: str) -> ProtocolError:
        return ProtocolError(
            f"connect(sync={self._path!r}) would miss a flush, because the object {what}; {_REMEDY}"
        )

    def _method(self) -> Any:
        """Return the method at `path` without the wrapper, or None if there is none just now."""
        try:
            found = attrgetter(self._path)(self._made)
        except AttributeError:
            return None
        return found.args[0] if self._is_wrapper(found) else found

    def _is_wrapper(self, method: Any) -> bool:
        return type(method) is partial and method.func is self._wrapper

    def _see(self, frame: FrameType, event: str, argument: Any) -> None:
        function: Any = self._function
        if event != "return" or (code := frame.f_code) is not function.__code__:
            return
        if code.co_code[frame.f_lasti] not in _RETURNS:
            return
        if _is_called_by(self._wrapper, frame, FlushWatch.run):
            return
        method, values = self._method(), frame.f_locals
        # The methods under one decorator share their code, and differ in their closures.
        for name, cell in zip(code.co_freevars, function.__closure__ or (), strict=True):
            if type(cell.cell_contents) is FunctionType and values[name] is not cell.cell_contents:
                return
        first = values.get(code.co_varnames[0]) if code.co_varnames else None
        owner = first[0] if not code.co_argcount and type(first) is tuple and first else first
        if method is None or (type(method) is MethodType and owner is not method.__self__):
            self._others.append(owner)
            return
        try:
            self._sync()
        except Exception as error:  # The object must not get it from its own method.
            self._error = error


class ConstructorWatch:
    """Calls `sync` whenever the method at `path` of the object under construction returns.

    `wrapper` is as for `FlushWatch`. A saved storage has it already.
    """

    def __init__(
        self, path: str | None, wrapper: Callable[..., Any], sync: Callable[[], None]
    ) -> None:
        self._path = path
        self._name = (path or "").rpartition(".")[2]
        self._wrapper = wrapper
        self._sync = sync
        self._error: Exception | None = None
        # The code of the functions of another name that have returned.
        self._others: set[CodeType] = set()
        # The code and the first argument of each call of that name that was not the object's.
        self._unplaced: list[tuple[CodeType, Any]] = []

    def run(self, create: Callable[[], None]) -> None:
        """Run `create`, which constructs the object."""
        with nullcontext() if self._path is None else profiling(self._see):
            create()
        if self._error is not None:
            raise self._error

    def has_missed_flush(self, made: Any) -> bool:
        """Return whether the method of the finished object `made` has run without a sync."""
        method = self._method_of(made)
        if type(method) is partial and method.func is self._wrapper:
            method = method.args[0]
        function = _function_of(method)
        if function is None:
            return False
        if function.__code__ in self._others:
            return True
        owners = [owner for code, owner in self._unplaced if code is function.__code__]
        if type(method) is MethodType:
            return any(owner is method.__self__ for owner in owners)
        return bool(owners)

    def _method_of(self, made: Any) -> Any:
        try:
            return attrgetter(self._path)(made) if self._path else None
        except AttributeError:  # The object has no storage yet.
            return None

    def _see(self, frame: FrameType, event: str, argument: Any) -> None:
        code = frame.f_code
        if event != "return" or code in self._others:
            return
        if code.co_code[frame.f_lasti] not in _RETURNS:
            return
        if _is_called_by(self._wrapper, frame, ConstructorWatch.run):
            return
        if code.co_name != self._name:
            self._others.add(code)
            return
        method = self._method_of(under_construction(frame))
        if type(method) is not MethodType or method.__self__ is not _first_argument(frame):
            self._unplaced.append((code, _first_argument(frame)))
            return
        try:
            self._sync()
        except Exception as error:  # The object must not get it from its own method.
            self._error = self._error or error


def _is_called_by(
    caller: Callable[..., Any], frame: FrameType | None, outermost: Callable[..., Any]
) -> bool:
    """Return whether `frame` runs inside a call of `caller`, and that inside one of `outermost`."""
    while frame is not None and frame.f_code is not outermost.__code__:
        if frame.f_code is caller.__code__:
            return True
        frame = frame.f_back
    return False


def under_construction(frame: FrameType | None) -> Any:
    """Return `self` of the outermost `__init__` from `ConstructorWatch` to `frame`, or None."""
    found = None
    while frame is not None and frame.f_code is not ConstructorWatch.run.__code__:
        if frame.f_code.co_name in ("__init__", "__post_init__"):
            found = _first_argument(frame)
        frame = frame.f_back
    return found


def _first_argument(frame: FrameType) -> Any:
    code = frame.f_code
    return frame.f_locals.get(code.co_varnames[0]) if code.co_argcount else None


def _function_of(method: Any) -> FunctionType | None:
    """Return the Python function that `method` runs, without its decorators, or None."""
    while type(method) in (partial, MethodType):
        method = method.func if type(method) is partial else method.__func__
    method = inspect.unwrap(method) if callable(method) else None
    return method if type(method) is FunctionType else None
