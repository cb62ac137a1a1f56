"""Turns an exception of a handler or a script into a usage error, if it is a misuse of the API.

That is so for a name that a host or the node's class can never have, and for a call that does not
fit a signature of happysim. Any other exception is a bug of the protocol.
"""

from __future__ import annotations

import ast
import inspect
from collections.abc import Mapping
from dataclasses import FrozenInstanceError, fields, is_dataclass
from types import FunctionType
from typing import Any

from happysim.content.wrong_names import advice, likely_names, misspelled
from happysim.errors import ProtocolError
from happysim.model import script
from happysim.model.host import Host
from happysim.model.host_arguments import takes
from happysim.model.host_random import HostRandom
from happysim.model.node import Node, own_fields
from happysim.sandbox.cpython import locals_of, names_in
from happysim.sandbox.function_marks import HANDLES
from happysim.sandbox.internal_errors import entries_of
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.step.usage.declarations import (
    Convention,
    assignment_of,
    conventions_of,
    unsent_request,
    users_function,
    users_methods,
    wrong_parameters,
)
from happysim.step.usage.interfaces import Interface, unfit_arguments, wrong_use
from happysim.step.usage.source import READS, FailedCode, is_request_class, value_of


def _is_host(value: object) -> bool:
    return isinstance(value, Host) or hasattr(type(value), "happysim_wraps_host")


HOST = Interface("host", Host, _is_host)
_RANDOM = Interface(
    "host.random",
    HostRandom,
    lambda value: isinstance(value, HostRandom),
    offered=("choice", "randint", "randrange", "shuffle"),
)
_SCRIPT_REQUESTS = (script.call, script.post, script.sleep, script.choose)
# Code that names one of these can give a node any attribute.
_DYNAMIC = frozenset({"setattr", "__setattr__", "__dict__", "vars"})


def raise_if_misuse(
    where: str, error: BaseException, kind: type[Node] | None = None, name: str = ""
) -> None:
    """Raise `ProtocolError` if a wrong use of the API has caused `error` in the code `where`.

    That is the handler `name` of the class `kind`, or else a script.
    """
    if not isinstance(error, AttributeError | TypeError | NameError):
        return
    if hasattr(error, "happysim_place"):  # A program or a connected object has raised it.
        return
    where = getattr(error, "happysim_where", where)
    if kind is not None and not isinstance(error, NameError):
        _raise_if_parameters_are_wrong(where, error, kind, name)
    code = FailedCode(error)
    if problem := wrong_use(error, code, (HOST, _RANDOM)) or _other_misuse(error, code, kind):
        raise ProtocolError(f"{where}: {problem}") from error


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


# -- the call of the handler itself --------------------------------------------------------------


def _raise_if_parameters_are_wrong(
    where: str, error: BaseException, kind: type[Node], name: str
) -> None:
    """Find what `check_class` cannot: a timer's data, a decorated handler, and a wrong order."""
    convention = dict(conventions_of(kind)).get(name)
    outer = users_function(getattr(kind, name, None))
    if convention is None or outer is None:
        return
    function = inspect.unwrap(outer)
    if type(function) is not FunctionType:
        return
    if isinstance(error, AttributeError):
        is_wrong = function is outer and _has_mixed_up(error, function, convention)
    else:
        is_wrong = _was_not_entered(error, function, outer, convention)
    if is_wrong:
        raise wrong_parameters(where, function, convention) from None


def _was_not_entered(
    error: BaseException, function: FunctionType, outer: FunctionType, convention: Convention
) -> bool:
    """Return whether the call of `function`, or of its decorator `outer`, has raised `error`."""
    if all(takes(function, count) for count in convention.counts):
        return False
    codes = [entry.tb_frame.f_code for entry in entries_of(error)]
    if hasattr(error, "happysim_where") or function.__code__ in codes:
        return False  # The first is set if a handler that waits has raised it.
    if all(owner_of_file(code.co_filename) is Owner.ENGINE for code in codes):
        return True
    # A decorator has passed its arguments on, as in `function(*arguments)`.
    code = FailedCode(error)
    call = code.call()
    return (
        outer is not function and call is not None and value_of(call.func, code.names) is function
    )


def _has_mixed_up(error: AttributeError, function: FunctionType, convention: Convention) -> bool:
    """Return whether `function` has raised `error` because `host` or `sender` is misplaced."""
    code = function.__code__
    declared = code.co_varnames[: code.co_argcount]
    usual = convention.parameters
    misplaced: set[str] = set()
    for name in ("host", "sender"):
        if name in declared and name in usual and declared.index(name) != usual.index(name):
            misplaced.add(name)
            misplaced.update(declared[usual.index(name) :][:1])
    frame = FailedCode(error).frame
    if frame.f_code.co_name != code.co_name:
        return False
    values = locals_of(frame)
    return any(name in values and values[name] is error.obj for name in misplaced)


# -- attributes of the node ----------------------------------------------------------------------


def _missing_member(error: AttributeError, kind: type[Node]) -> str:
    """Explain `self.name`, unless that misspells a field, which is an ordinary bug of a handler."""
    name = error.name or ""
    problem = missing_on_node(kind, name)
    meant = misspelled(name, own_fields(kind))
    if problem and meant and name not in HOST.members():
        error.happysim_advice = f"; did you mean self.{meant}?"  # type: ignore[attr-defined]
        return ""
    return problem


def missing_on_node(kind: type[Node], name: str, has_host: bool = True) -> str:
    """Return what to write for `self.name`, or "" if a node of `kind` may have it in some run.

    Only code that `has_host` is pointed to its members.
    """
    if not name or hasattr(kind, name) or name in ("name", *kind.happysim_fields):
        return ""
    if hasattr(kind, "__getattr__") or _may_assign(kind, name):
        return ""
    of_host = HOST.members()
    known = dict(of_host) if has_host else {}
    for base in kind.__mro__:
        if base not in Node.__mro__:
            own = [member for member in vars(base) if member.isidentifier()]
            known |= {member: f"self.{member}" for member in own if not _is_internal(member, kind)}
    known |= {field: f"self.{field}" for field in ("name", *own_fields(kind))}
    problem = f"{kind.__name__} has no field or method {name!r}"
    declaration = f"define it in the class; a field needs a type, as in `{name}: ... = ...`"
    if name in ("is_up", "timers"):
        return f"{problem}; only a property can read that, as in world[name].{name}"
    if name == "host" and has_host:
        return f"{problem}; write `host`, the first parameter of each handler after `self`"
    if name in of_host and has_host:
        return f"{problem}; write {of_host[name]}"
    if name in of_host:
        return f"{problem}; there is no host here, so let on_start copy what you need to a field"
    if not likely_names(name, known):
        return f"{problem}; {declaration}"
    return f"{problem}; {advice(name, known)} Otherwise {declaration}"


def _is_internal(member: str, kind: type[Node]) -> bool:
    return member.startswith(("__", "happysim_")) or member in kind.happysim_hidden


def _may_assign(kind: type[Node], name: str) -> bool:
    """Return whether a method of `kind` can create the attribute `name`."""
    if assignment_of(kind, name) is not None:
        return True
    return any(_DYNAMIC & names_in(function.__code__) for function in users_methods(kind))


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
    hosts = [value for frame in frames for value in locals_of(frame).values() if _is_host(value)]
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
    if is_request_class(function) or any(function is known for known in _SCRIPT_REQUESTS):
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
        if _is_host(value_of(operand, names)):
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
