"""Says what to write, if the exception of a handler or a script looks like a misuse of the API.

This reads the source and compares names, so it may be wrong. The exception stays a violation.
"""

from __future__ import annotations

import ast
from collections.abc import Mapping
from dataclasses import FrozenInstanceError, fields, is_dataclass
from types import FunctionType
from typing import Any

from happysim.content.wrong_names import misspelled
from happysim.errors import HappysimError
from happysim.model.host_arguments import takes
from happysim.model.node import Node, own_fields
from happysim.sandbox import error_marks
from happysim.sandbox.cpython import locals_of
from happysim.sandbox.function_marks import HANDLES
from happysim.sandbox.internal_errors import entries_of
from happysim.step.usage.declarations import unsent_request
from happysim.step.usage.exceptions import (
    HOST,
    INTERFACES,
    SCRIPT_REQUESTS,
    is_host,
    missing_on_node,
    mixed_up_parameters,
)
from happysim.step.usage.interfaces import unfit_arguments, wrong_use
from happysim.step.usage.source import READS, FailedCode, is_request_class, value_of


def advice_for(error: BaseException, kind: type[Node] | None = None, name: str = "") -> str:
    """Return the text that follows `error` in a verdict, or "".

    It was raised in the handler `name` of the class `kind`, or else in a script.
    """
    if not isinstance(error, AttributeError | TypeError | NameError):
        return ""
    if isinstance(error, HappysimError) or error_marks.PLACE.is_on(error):
        return ""
    code = FailedCode(error)
    advice = (
        mixed_up_parameters(error, code, kind, name)
        or wrong_use(error, code, INTERFACES)
        or _other_misuse(error, code, kind)
    )
    return advice and f"; {advice}"


def _other_misuse(error: BaseException, code: FailedCode, kind: type[Node] | None) -> str:
    """Explain a misuse of something other than the host, or return ""."""
    match error:
        case TypeError():
            return _wrong_request(code) or _wrong_operand(code)
        case NameError():
            return _missing_variable(error, code)
        case FrozenInstanceError():
            return _changed_message(code, kind)
        case AttributeError(obj=Node() as node) if code.opname in READS:
            return _missing_member(error, node.__class__)
        case AttributeError():
            return _name_as_node(error, code) or _wrong_default(error, code, kind)
    return ""


# -- attributes of the node ----------------------------------------------------------------------


def _missing_member(error: AttributeError, kind: type[Node]) -> str:
    name = error.name or ""
    problem = missing_on_node(kind, name)
    meant = misspelled(name, own_fields(kind))
    if problem and meant:
        return f"did you mean self.{meant}?"
    return problem.partition("; ")[2]  # Python has said what is missing.


def _missing_variable(error: NameError, code: FailedCode) -> str:
    """Explain a method of a node that takes `host` or `world` for a global."""
    if isinstance(error, UnboundLocalError) or not isinstance(code.names.get("self"), Node):
        return ""
    if error.name == "host":
        return "`host` is not a global; give this method a parameter `host`, and pass it on"
    if error.name == "world":
        return (
            "only a property gets `world`; a handler sees its own fields, and learns of other "
            "nodes by messages and from host.peers"
        )
    return ""


def _name_as_node(error: AttributeError, code: FailedCode) -> str:
    """Explain `sender.send(message)` or `sender.term`, in which a name is taken for its node."""
    if not isinstance(error.obj, str) or code.opname not in READS:
        return ""
    frames = [entry.tb_frame for entry in entries_of(error)]
    hosts = [value for frame in frames for value in locals_of(frame).values() if is_host(value)]
    if not hosts or error.obj not in hosts[0]._site.receivers:
        return ""
    name = str(error.obj)
    if error.name in ("name", "id"):
        return f"{name!r} is already the name of a node; leave out .{error.name}"
    problem = f"{name!r} is only the name of a node"
    if error.name in ("send", "reply", "respond", "call"):
        return f"{problem}; write {HOST.spelling(error.name)}"
    if any("call_all" in frame.f_code.co_names for frame in frames):
        return f"{problem}; host.call_all returns a dict by name, so the answers are its .values()"
    return f"{problem}; to learn its {error.name}, send it a message or use host.call"


def _wrong_default(error: AttributeError, code: FailedCode, kind: type[Node] | None) -> str:
    """Explain a method of a set on a field that is declared as `votes: set[str] = {}`."""
    read = code.read_attribute()
    if kind is None or read is None or not isinstance(read.value, ast.Attribute):
        return ""
    if not isinstance(error.obj, dict) or not hasattr(set, error.name or ""):
        return ""
    for declared in fields(kind):
        written = declared.type if isinstance(declared.type, str) else repr(declared.type)
        is_meant = declared.name == read.value.attr and "set" in written.partition("[")[0].lower()
        if is_meant and callable(declared.default_factory) and declared.default_factory() == {}:
            return f"the default {{}} of {declared.name} is a dict; write set() for an empty set"
    return ""


# -- messages and requests -----------------------------------------------------------------------


def _changed_message(code: FailedCode, kind: type[Node] | None) -> str:
    target = code.assigned_attribute()
    if target is None or kind is None:
        return ""
    message = type(value_of(target.value, code.names))
    if message not in kind.happysim_handlers.messages:
        return ""
    return (
        f"a {message.__name__} is a message, and so is immutable; make a changed copy with "
        f"dataclasses.replace({ast.unparse(target.value)}, {target.attr}=...)"
    )


def _wrong_request(code: FailedCode) -> str:
    """Explain a call that should build a message, or the request of a script or a remote method."""
    call = code.call()
    if call is None or code.below:
        return ""
    names = code.names
    function = value_of(call.func, names)
    text = ast.unparse(call.func)
    if is_request_class(function) or any(function is known for known in SCRIPT_REQUESTS):
        return unfit_arguments(call, function, text)
    if (field := _field_without_type(function)) and unfit_arguments(call, function):
        return f"{text}.{field} is not a field, because it has no type; write `{field}: ... = ...`"
    if _is_message_class(function):
        return unfit_arguments(call, function, text)
    return _method_as_request(call, names)


def _method_as_request(call: ast.Call, names: Mapping[str, Any]) -> str:
    """Explain `Store.get()` if `get` is a method of a node, but not a remote one."""
    function = value_of(call.func, names)
    text = ast.unparse(call.func)
    if not (isinstance(call.func, ast.Attribute) and type(function) is FunctionType):
        return ""
    owner = value_of(call.func.value, names)
    is_of_class = isinstance(owner, type) and issubclass(owner, Node)
    has_self = bool(call.args) and isinstance(value_of(call.args[0], names), Node)
    is_unpacked = any(isinstance(argument, ast.Starred) for argument in call.args)
    if not is_of_class or has_self or is_unpacked:
        return ""
    if function.__code__.co_varnames[:1] != ("self",) or takes(function, len(call.args)):
        return ""
    if HANDLES.of(function):
        return f"{text} is a handler, which only happysim calls; use host.send(to, message)"
    return (
        f"{text} is not a remote method; to call it on another node, decorate it with @remote, "
        f"and to call it on this one, write self.{call.func.attr}(...)"
    )


def _is_message_class(value: Any) -> bool:
    if not (isinstance(value, type) and is_dataclass(value)):
        return False
    return bool(value.__dataclass_params__.frozen)  # type: ignore[attr-defined]


def _field_without_type(value: Any) -> str:
    """Return a plain value in the message class `value` that lacks an annotation, or ""."""
    if not _is_message_class(value):
        return ""
    for name, member in vars(value).items():
        is_data = not (name.startswith("_") or callable(member) or hasattr(member, "__get__"))
        # A constant is not meant as a field.
        if is_data and name.islower() and name not in value.__dataclass_fields__:
            return str(name)
    return ""


def _wrong_operand(code: FailedCode) -> str:
    """Explain an operation on a request or a host, as in `Store.get() + 1` and `host["b"]`."""
    names = code.names
    for _, operand in code.operands():
        if is_host(value_of(operand, names)):
            return (
                "a host is not a collection of nodes; host.peers has their names, and "
                "host.send(to, message) reaches one"
            )
        if isinstance(operand, ast.Call):
            request = value_of(operand.func, names)
        else:
            request = type(value_of(operand, names))
        if is_request_class(request):
            return unsent_request(f"{request.__qualname__.rpartition('<locals>.')[2]}(...)")
    return ""
