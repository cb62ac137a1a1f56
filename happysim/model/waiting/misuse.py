"""The usage errors that show only while a handler runs, such as a forgotten `await`."""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterator, MappingView
from functools import lru_cache
from itertools import chain
from pathlib import Path
from types import CodeType, CoroutineType, FrameType, GeneratorType
from typing import Any, NamedTuple

from happysim.model.waiting.requests import RemoteRequest
from happysim.model.waiting.waits import Lock, Wait
from happysim.sandbox import error_marks
from happysim.sandbox.cpython import instructions
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.source_files import nodes_in, source_of

RESULT_OF_START = (
    "it returns no task; to stop the method, write `host.cancel(self.method)`, and to wait for it, "
    "`await self.method(host)` in an `async def` method"
)
_AWAITABLE = (
    "a handler awaits host.call, call_all, gather, sleep and until, and its node's `async def` "
    "methods, as in `await self.method(host, ...)`"
)
_INSTEAD_OF_ASYNCIO = {
    "sleep": "write `await host.sleep(seconds)`",
    "wait_for": "pass timeout= to host.call, call_all or until",
    "wait": "use host.gather, host.call_all(..., quorum=) or host.until",
    "acquire": "write `async with host.lock():`",
}


class SourceLine(NamedTuple):
    """A `line` in the user's `code`."""

    code: CodeType
    line: int

    def __str__(self) -> str:
        return f"{Path(self.code.co_filename).name}, line {self.line}, in {self.code.co_name}"

    def is_in_await(self) -> bool:
        """Return whether this line is a part of an `await` expression."""
        return self.line in _lines_of_awaits(source_of(self.code.co_filename))


@lru_cache(maxsize=8)
def _lines_of_awaits(source: str) -> frozenset[int]:
    awaits = [node for node in nodes_in(source) if isinstance(node, ast.Await)]
    spans = [range(node.lineno, (node.end_lineno or node.lineno) + 1) for node in awaits]
    return frozenset(chain(*spans))


def unawaited_wait(method: str) -> str:
    """Return what is wrong if the result of the host's `method` was not awaited in its step."""
    return (
        f"host.{method}(...) lacks `await`; write `await host.{method}(...)` in an `async def` "
        "method. It cannot be stored and awaited later: to wait for several things at once, write "
        "`await host.gather(...)`"
    )


def advise_await(error: BaseException, problems: list[tuple[str, SourceLine]]) -> None:
    """Add to `error` the first of `problems`, each of which is a missing `await` with its line."""
    if problems:
        problem, line = problems[0]
        error_marks.ADVICE.put(error, f"; {problem} ({line})")


def unsaved_local(name: str, value: object, error: Exception) -> str:
    """Return the problem of the local `name`, whose `value` could not be frozen with `error`."""
    if hasattr(value, "__exit__"):
        advice = "if a `with` waits, its manager must be a dataclass; or write `try` and `finally`"
    elif isinstance(value, Iterator | MappingView):
        advice = "copy its items with list(...)"
    elif callable(value):
        advice = "get it after the await, or write it in this method with `def` or `lambda`"
    else:
        return f"used after this await, but {error}"
    kind = type(value).__name__
    return f"used after this await, but {name} holds a {kind}, which is not plain data; {advice}"


def shared_local(name: str, owner: object) -> str:
    """Return the problem of the local `name`, which shares an object with the inside of `owner`."""
    local = f"`{name}`" if name else "a value"
    return (
        f"{local} is used after this await, but shares a mutable object with the inside of a "
        f"{owner.__class__.__name__}, which is saved as a copy; read it again after the await, or "
        "make a copy, as in list(...)"
    )


def is_users(frame: FrameType) -> bool:
    """Return whether `frame` runs code of the model, and not of Python, happysim or a library."""
    return owner_of_file(frame.f_code.co_filename) in (Owner.USER, Owner.PROTOCOL)


def is_of_asyncio(coroutine: Any) -> bool:
    """Return whether `coroutine`, which has not ended, is one of asyncio's own."""
    return bool(coroutine.cr_frame.f_globals.get("__package__") == "asyncio")


@lru_cache(maxsize=256)
def keeps_result(code: CodeType, offset: int) -> bool:
    """Return whether `code` assigns the result of the call at that `offset`, or reads from it."""
    following = [step.opname for step in instructions(code) if step.offset > offset]
    first, second, *_ = *following, "", ""
    is_to_attribute = first.startswith("LOAD_") and second == "STORE_ATTR"
    return is_to_attribute or first.startswith(("STORE_", "LOAD_ATTR", "LOAD_METHOD"))


def unawaited_call(coroutine: Any) -> str:
    """Return what is wrong if `coroutine` has never begun."""
    if is_of_asyncio(coroutine) or "." not in coroutine.cr_code.co_qualname:
        return _foreign_coroutine(coroutine)
    name = coroutine.cr_code.co_name
    return (
        f"{name}(...) lacks `await`, so it never runs; write `await self.{name}(host, ...)`, or "
        f"`host.start(self.{name}(host, ...))` to run it in the background. It cannot be stored "
        "and awaited later: to wait for several things at once, write `await host.gather(...)`"
    )


def not_awaitable(value: Any, method: str) -> str:
    """Return why `value` cannot be passed to that `method` of the host, or else be awaited."""
    if type(value) is CoroutineType:
        return _foreign_coroutine(value)
    if method == "gather" and isinstance(value, list | tuple | GeneratorType):
        return "pass its parts one by one, or unpack them, as in host.gather(*parts)"
    if type(value) is Lock:
        return "use a lock only as `async with host.lock():`"
    if type(value) is Wait and method == "start":
        return (
            f"it starts an `async def` method of this node; await host.{value.method}(...) in such "
            "a method, or use host.send for a request that needs no answer"
        )
    if type(value) is Wait:
        return f"this host.{value.method}(...) was already awaited; call it again"
    if isinstance(value, RemoteRequest):
        method = type(value).__qualname__.rpartition("<locals>.")[2]
        return f"{method}(...) only builds a request; write `await host.call(name, {method}(...))`"
    if callable(value) and hasattr(value, "__name__"):
        return f"cannot wait for the function {value.__name__} itself; {_AWAITABLE}"
    shown = "None" if value is None else f"a {type(value).__name__}"
    return f"cannot wait for {shown}; {_AWAITABLE}. Call anything else without `await`"


def _foreign_coroutine(value: Any) -> str:
    name = value.cr_code.co_name
    if value.cr_frame is None:
        return f"this call of {name} was already awaited or started; call the method again"
    if is_of_asyncio(value):
        return f"cannot wait for {name} of asyncio; {_INSTEAD_OF_ASYNCIO.get(name, _AWAITABLE)}"
    if value.cr_code.co_freevars and value.cr_code.co_flags & inspect.CO_VARARGS:
        return (
            f"cannot wait for {value.cr_code.co_qualname}; the wrapper of a decorator must name "
            f"the node and the host, as in `async def {name}(self, host, *args, **kwargs)`"
        )
    return (
        f"cannot wait for {value.cr_code.co_qualname}; make it a method of this node's class, "
        f"`async def {name}(self, host, ...)`, and pass it the host"
    )


def not_a_request(value: Any) -> str | None:
    """Return what to write if `value` is a likely mistake for a request, and otherwise None."""
    if type(value) is CoroutineType:
        return (
            "the request is the result of a local call; name the class of a @remote method and "
            'leave out the host, as in host.call("store", Store.get("k"))'
        )
    if isinstance(value, str):
        return (
            f"the request {value!r} is only a text; name the class of a @remote method and call "
            'it, as in host.call("store", Store.get("k"))'
        )
    return None
