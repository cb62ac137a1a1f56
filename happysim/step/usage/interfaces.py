"""Explains a wrong use of an object that happysim hands to the user's code, such as `host`."""

from __future__ import annotations

import ast
import inspect
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from types import FunctionType
from typing import Any

from happysim.content.wrong_calls import call_problem, method_usage
from happysim.content.wrong_names import advice
from happysim.sandbox.annotations import signature
from happysim.sandbox.cpython import locals_of
from happysim.step.usage.source import UNKNOWN, FailedCode, value_of


@dataclass(frozen=True)
class Interface:
    """A kind of object that the user's code gets from happysim.

    Attributes:
        word: What the manual calls it, such as "host".
        public: The class that declares its members.
        includes: Returns whether an object is of this kind.
        offered: The members that advice may name; by default all public ones.
    """

    word: str
    public: type
    includes: Callable[[object], bool]
    offered: Sequence[str] = ()

    def members(self) -> dict[str, str]:
        """Return how to write each member, by its name."""
        names = self.offered or [name for name in dir(self.public) if not name.startswith("_")]
        return {name: self.spelling(name) for name in names}

    def spelling(self, name: str, has_optional: bool = False) -> str:
        """Return how to write the member `name`. A method has its required parameters, or all."""
        member = getattr(self.public, name, None)
        text = f"{self.word}.{name}"
        if not inspect.isfunction(member):
            return text
        return f"{text}({method_usage(member, has_optional)})"

    def has_method(self, name: str) -> bool:
        """Return whether the member `name` must be called."""
        return inspect.isfunction(getattr(self.public, name, None))

    def has_property(self, name: str) -> bool:
        """Return whether the member `name` is read without parentheses."""
        return isinstance(getattr(self.public, name, None), property)


def unfit_arguments(call: ast.Call, function: Callable[..., Any], written: str = "") -> str:
    """Return why `call` does not fit `function` and what to write, or "" if it may fit.

    `function` may be a method, whose `self` the call does not have. `written` is its name.
    """
    keywords = [keyword.arg for keyword in call.keywords if keyword.arg is not None]
    is_unpacked = any(isinstance(argument, ast.Starred) for argument in call.args)
    if is_unpacked or len(keywords) < len(call.keywords):
        return ""  # The number of its arguments depends on the state.
    if isinstance(function, type):
        function = function.__init__  # type: ignore[misc]
    count = len(call.args) + ("." in function.__qualname__)
    return call_problem(function, (None,) * count, keywords, written=written)


def wrong_use(error: BaseException, code: FailedCode, interfaces: Sequence[Interface]) -> str:
    """Return how `code` has misused one of `interfaces` and so raised `error`, or else ""."""
    if isinstance(error, AttributeError):
        return _wrong_attribute(error, code, interfaces)
    if isinstance(error, TypeError):
        return _wrong_call(code, interfaces) or _uncalled_operand(code, interfaces)
    return ""


def interface_of(value: object, interfaces: Sequence[Interface]) -> Interface | None:
    """Return the first of `interfaces` that includes `value`, or None."""
    return next((interface for interface in interfaces if interface.includes(value)), None)


def _wrong_attribute(
    error: AttributeError, code: FailedCode, interfaces: Sequence[Interface]
) -> str:
    if target := code.assigned_attribute():
        interface = _interface_at(target.value, code, interfaces)
        if interface is None:
            return ""
        return (
            f"{interface.word}.{target.attr} cannot be assigned; state belongs in the fields of a "
            "node, and only its handlers change them"
        )
    read = code.read_attribute()
    if read is not None and (problem := _uncalled(read.value, code, interfaces)):
        return problem
    interface = interface_of(error.obj, interfaces)
    name = error.name
    if interface is None or not name or name.startswith("_") or hasattr(interface.public, name):
        return ""
    members = interface.members()
    remedy = advice(name, members) or f"it has {', '.join(members)}"
    return f"there is no {interface.word}.{name}; {remedy}"


def _wrong_call(code: FailedCode, interfaces: Sequence[Interface]) -> str:
    call = code.call()
    if call is None or not isinstance(call.func, ast.Attribute):
        return ""
    name = call.func.attr
    interface = _interface_at(call.func.value, code, interfaces)
    if interface is None:
        return ""
    if interface.has_property(name):
        member = interface.spelling(name)
        remedy = "write it without parentheses"
        inner = _interface_at(call.func, code, interfaces)
        if inner is not None and inner.offered:  # Such as `host.random`, which has only methods.
            remedy = f"choose from {', '.join(inner.members().values())}"
        return f"{member} is not a method; {remedy}"
    if not interface.has_method(name):
        return ""
    method = getattr(interface.public, name)
    written = f"{interface.word}.{name}"
    if not code.below:
        return unfit_arguments(call, method, written)
    if _may_be_bad_data(code, method):
        return ""
    remedy = interface.spelling(name, has_optional=True)
    return f"{written}() got an argument of the wrong type; write {remedy}"


def _may_be_bad_data(code: FailedCode, method: FunctionType) -> bool:
    """Return whether a bug of the protocol may explain the arguments of a call of `method`.

    A None usually comes from a field that is not set yet, and an iterator runs the user's logic.
    """
    values = locals_of(code.below[0])
    for name, parameter in signature(method).parameters.items():
        value = values.get(name, UNKNOWN)
        if isinstance(value, Iterator) or (value is None and parameter.default is not None):
            return True
    return False


def _uncalled_operand(code: FailedCode, interfaces: Sequence[Interface]) -> str:
    for _, operand in code.operands():
        if problem := _uncalled(operand, code, interfaces):
            return problem
    return ""


def _uncalled(node: ast.expr, code: FailedCode, interfaces: Sequence[Interface]) -> str:
    """Return what to write if `node`, which is used as a value, is a method. Otherwise ""."""
    if not isinstance(node, ast.Attribute):
        return ""
    interface = _interface_at(node.value, code, interfaces)
    if interface is None or not interface.has_method(node.attr):
        return ""
    return f"{interface.word}.{node.attr} is a method; write {interface.spelling(node.attr)}"


def _interface_at(
    node: ast.expr, code: FailedCode, interfaces: Sequence[Interface]
) -> Interface | None:
    """Return the interface of the value of `node`, or None if it has none or is unknown."""
    if found := interface_of(value_of(node, code.names), interfaces):
        return found
    # Reading a member would run code. So `host.random` and `world[name]` are known by their words.
    if not isinstance(node, ast.Attribute | ast.Subscript):
        return None
    outer = _interface_at(node.value, code, interfaces)
    if outer is None:
        return None
    word = f"{outer.word}.{node.attr}" if isinstance(node, ast.Attribute) else f"{outer.word}[name]"
    return next((interface for interface in interfaces if interface.word == word), None)
