"""Checks the handlers of a node's class before any of them runs."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from types import CodeType, FunctionType
from typing import Any, NamedTuple

from happysim.content.error_lines import at_line
from happysim.errors import ProtocolError
from happysim.model import script
from happysim.model.host_arguments import takes
from happysim.model.node import Node
from happysim.model.waiting.methods import SERVER_SUFFIX, functions_of, is_coroutine
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.sandbox.cpython import closure_of, instructions, names_in, nested_code
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.step.usage.source import (
    READS,
    at_definition,
    is_request_class,
    nodes_of,
    value_of,
)

# For each request of a script: what a node writes instead.
_INSTEAD_OF_SCRIPT: dict[object, str] = {
    script.call: "`await host.call(to, request)` in an `async def` handler",
    script.post: "host.send(to, message)",
    script.sleep: "`await host.sleep(seconds)` in an `async def` handler, or host.set_timer(name)",
}


class Convention(NamedTuple):
    """How a handler is called: its `role`, and its usual `parameters`.

    `counts` has each number of arguments that it may be called with, including `self`. `advice` is
    for a handler that has more parameters than usual.
    """

    role: str
    parameters: tuple[str, ...]
    counts: tuple[int, ...]
    advice: str = ""

    def remedy(self, function: FunctionType) -> str:
        """Return what to write instead of the handler `function`."""
        code = function.__code__
        usual = f"def {code.co_name}({', '.join(self.parameters)}"
        if self is _ON_TIMER and takes(function, 2) and not takes(function, 3):
            return f"its timer has data, so write `{usual}, data)`"
        advice = self.advice if code.co_argcount > len(self.parameters) else ""
        return f"write `{usual})`{advice}"


_ON_MESSAGE = Convention("the handler of a message", ("self", "host", "sender", "message"), (4,))
_ON_START = Convention("the handler of a start", ("self", "host"), (2,))
_ON_TIMER = Convention(
    "the handler of a timer",
    ("self", "host"),
    (2, 3),
    ". A third parameter is only for the data of host.set_timer(name, data, seconds=...); without "
    "seconds=, the second argument of set_timer is the delay",
)


def conventions_of(kind: type[Node]) -> Iterator[tuple[str, Convention]]:
    """Yield the name of each handler of `kind` but its remote methods, and how it is called."""
    handlers = kind.happysim_handlers
    yield "on_start", _ON_START
    for name in handlers.messages.values():
        if not name.endswith(SERVER_SUFFIX):
            yield name, _ON_MESSAGE
    for name in handlers.timers.values():
        yield name, _ON_TIMER
    for name, action in handlers.actions.items():
        parameters = ("self", "host", *["value"] * action.arity)
        advice = "" if action.arity else "; further parameters get their values from over=[...]"
        yield name, Convention("an action", parameters, (len(parameters),), advice)


def users_function(handler: Any) -> FunctionType | None:
    """Return `handler` without the wrappers of happysim, or None if it is not the user's function.

    The user's own decorators stay, because they may add or remove arguments.
    """
    while type(handler) is FunctionType:
        if owner_of_file(handler.__code__.co_filename) is not Owner.ENGINE:
            return handler
        handler = getattr(handler, "__wrapped__", None)
    return None


def wrong_parameters(where: str, function: FunctionType, convention: Convention) -> ProtocolError:
    """Return the error for the handler `function`, which does not follow its `convention`."""
    code = function.__code__
    declared = ", ".join(code.co_varnames[: code.co_argcount + code.co_kwonlyargcount])
    error = ProtocolError(
        f"{where} takes ({declared}), which does not fit {convention.role}; "
        f"{convention.remedy(function)}"
    )
    return at_definition(error, code)


def check_class(kind: type[Node]) -> None:
    """Raise `ProtocolError` if a handler of `kind` cannot be called, or drops a request."""
    for name, convention in conventions_of(kind):
        member = next((vars(base)[name] for base in kind.__mro__ if name in vars(base)), None)
        function = users_function(member)
        if function and not any(takes(function, count) for count in convention.counts):
            raise wrong_parameters(f"{kind.__name__}.{name}", function, convention)
    _reject_dropped_requests(kind)


def users_methods(kind: type[Node]) -> Iterator[FunctionType]:
    """Yield the functions of the methods of `kind` that neither happysim nor `dataclass` wrote."""
    for _, function in functions_of(kind):
        if owner_of_file(function.__code__.co_filename) not in (Owner.ENGINE, Owner.GENERATED):
            yield function


def assignment_of(kind: type[Node], name: str) -> tuple[CodeType, int] | None:
    """Return the code and the line at which a method of `kind` first sets an attribute `name`.

    A line that reads it too, as in `self.count += 1`, is left out: it cannot create the attribute.
    """
    for function in users_methods(kind):
        for code in nested_code(function.__code__):
            uses = [step for step in instructions(code) if step.argval == name and step.positions]
            lines = [(step.opname, getattr(step.positions, "lineno", 0)) for step in uses]
            reads = {line for opname, line in lines if opname in READS}
            for opname, line in lines:
                if opname == "STORE_ATTR" and line not in reads:
                    return code, line
    return None


@cache_by_node_class
def _reject_dropped_requests(kind: type[Node]) -> None:
    """Raise `ProtocolError` for a statement such as `Store.put(1)`, which has no effect."""
    for function in users_methods(kind):
        code = function.__code__
        names = _request_makers_in(function)
        # Most methods need not be parsed, and the compiler checks those that wait.
        if not names or is_coroutine(function):
            continue
        for node in nodes_of(code):
            if isinstance(node, ast.Expr) and isinstance(node.value, ast.Call):
                maker = value_of(node.value.func, names)
                if problem := _dropped(maker, f"{ast.unparse(node.value.func)}(...)"):
                    error = ProtocolError(f"{kind.__name__}.{code.co_name}: {problem}")
                    raise at_line(error, code, node.lineno)


def _request_makers_in(function: FunctionType) -> dict[str, Any]:
    """Return the globals and free variables through which `function` may build a request."""
    values = dict(closure_of(function))
    for name in names_in(function.__code__):
        values.setdefault(name, function.__globals__.get(name))
    for code in nested_code(function.__code__):
        for local in (*code.co_varnames, *code.co_cellvars):
            values.pop(local, None)
    return {name: value for name, value in values.items() if _makes_requests(value)}


def _makes_requests(value: object) -> bool:
    if isinstance(value, type):
        return issubclass(value, Node) and bool(value.happysim_raises)
    return type(value) is FunctionType and value in _INSTEAD_OF_SCRIPT


def _dropped(maker: object, request: str) -> str:
    """Return what is wrong if `maker` has built the `request` of a statement, or else ""."""
    if is_request_class(maker):
        return unsent_request(request)
    if type(maker) is FunctionType and maker in _INSTEAD_OF_SCRIPT:
        return (
            f"{request} only builds a request for a script to yield, and does nothing here; in a "
            f"node, write {_INSTEAD_OF_SCRIPT[maker]}"
        )
    return ""


def unsent_request(request: str) -> str:
    """Return what to write instead of the text `request`, which was taken for a remote call."""
    return (
        f"{request} only builds a request, and sends nothing; in an `async def` handler, write "
        f"`await host.call(name, {request})`, or host.send(name, {request}) if it needs no answer"
    )
