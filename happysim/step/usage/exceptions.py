"""Turns an exception of a handler or a script into a usage error, if every run would raise it.

That is so for a name that a host does not have, for a member of the host that is read from the
node, and for a call whose arguments do not fit a function of happysim or a handler. The source and
the likeness of names decide nothing here. They only choose the words of the error.
"""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from types import FunctionType

from happysim.content.wrong_names import advice, likely_names
from happysim.errors import ProtocolError
from happysim.model import script
from happysim.model.host import Host
from happysim.model.host_arguments import takes
from happysim.model.host_random import HostRandom
from happysim.model.node import Node, own_fields
from happysim.sandbox import error_marks
from happysim.sandbox.annotations import signature
from happysim.sandbox.cpython import locals_of, names_in
from happysim.sandbox.internal_errors import entries_of
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.step.usage.declarations import (
    Convention,
    assignment_of,
    conventions_of,
    users_function,
    users_methods,
    wrong_parameters,
)
from happysim.step.usage.interfaces import Interface, interface_of, unfit_arguments, wrong_use
from happysim.step.usage.source import READS, FailedCode


def is_host(value: object) -> bool:
    """Return whether `value` is a host, or stands for one."""
    return isinstance(value, Host) or hasattr(type(value), "happysim_wraps_host")


HOST = Interface("host", Host, is_host)
_RANDOM = Interface(
    "host.random",
    HostRandom,
    lambda value: isinstance(value, HostRandom),
    offered=("choice", "randint", "randrange", "shuffle"),
)
INTERFACES = (HOST, _RANDOM)
SCRIPT_REQUESTS = (script.call, script.post, script.sleep, script.choose)
# Code that names one of these can give a node any attribute.
_DYNAMIC = frozenset({"setattr", "__setattr__", "__dict__", "vars"})


def raise_if_misuse(
    where: str, error: BaseException, kind: type[Node] | None = None, name: str = ""
) -> None:
    """Raise `ProtocolError` if a wrong use of the API has caused `error` in the code `where`.

    That is the handler `name` of the class `kind`, or else a script.
    """
    if not isinstance(error, AttributeError | TypeError):
        return
    if error_marks.PLACE.is_on(error):  # A program or a connected object has raised it.
        return
    where = error_marks.WHERE.of(error, where)
    if kind is not None and isinstance(error, TypeError):
        _raise_if_parameters_are_wrong(where, error, kind, name)
    code = FailedCode(error)
    if isinstance(error, TypeError):
        problem = _rejected_call(error, code)
    else:
        problem = _missing_member(error, code)
    if problem:
        problem = mixed_up_parameters(error, code, kind, name) or problem
        raise ProtocolError(f"{where}: {problem}") from error


# -- calls ---------------------------------------------------------------------------------------


def _rejected_call(error: TypeError, code: FailedCode) -> str:
    """Explain a call of happysim whose arguments do not fit the parameters, or return ""."""
    # The number of unpacked arguments depends on the state.
    if code.below or not code.is_in_call() or code.opname == "CALL_FUNCTION_EX":
        return ""
    for function, usage in _functions_in_reach(code):
        if _has_rejected(function, error):
            call = code.call()
            unfit = call and unfit_arguments(call, function, usage.partition("(")[0])
            return unfit or f"{error}; write {usage}"
    return ""


def _functions_in_reach(code: FailedCode) -> Iterator[tuple[FunctionType, str]]:
    """Yield each function of the API that `code` names, and how to call it."""
    values = code.names
    hosts = [value for value in values.values() if is_host(value)]
    for name in code.frame.f_code.co_names:
        for request in SCRIPT_REQUESTS:
            if values.get(name) is request:
                yield request, f"{name}({', '.join(signature(request).parameters)})"
        for host in hosts:
            if inspect.isfunction(method := getattr(type(host), name, getattr(Host, name, None))):
                yield method, HOST.spelling(name, has_optional=True)
        if hosts and name in _RANDOM.offered:
            yield getattr(HostRandom, name), _RANDOM.spelling(name)


def _has_rejected(function: FunctionType, error: BaseException) -> bool:
    """Return whether Python has raised `error` because arguments do not fit `function`."""
    # The function has no frame yet, so only the message says which one it is.
    return str(error).startswith(f"{function.__qualname__}() ")


def _raise_if_parameters_are_wrong(
    where: str, error: BaseException, kind: type[Node], name: str
) -> None:
    """Find what `check_class` cannot: a timer's data, and a decorated handler."""
    convention = dict(conventions_of(kind)).get(name)
    outer = users_function(getattr(kind, name, None))
    if convention is None or outer is None:
        return
    function = inspect.unwrap(outer)
    if type(function) is FunctionType and _was_not_entered(error, function, convention):
        raise wrong_parameters(where, function, convention) from None


def _was_not_entered(error: BaseException, function: FunctionType, convention: Convention) -> bool:
    """Return whether the call of the handler `function`, or of its decorator, raised `error`."""
    if all(takes(function, count) for count in convention.counts):
        return False
    codes = [entry.tb_frame.f_code for entry in entries_of(error)]
    if error_marks.WHERE.is_on(error) or function.__code__ in codes:
        return False  # The first is set if a handler that waits has raised it.
    if all(owner_of_file(code.co_filename) is Owner.ENGINE for code in codes):
        return True
    return _has_rejected(function, error)  # A decorator has passed its arguments on.


# -- attributes ----------------------------------------------------------------------------------


def _missing_member(error: AttributeError, code: FailedCode) -> str:
    """Explain `host.name` or `self.name`, if that can never work. Otherwise return ""."""
    if code.opname not in READS:
        return ""
    if interface_of(error.obj, INTERFACES) is not None:
        return wrong_use(error, code, INTERFACES)
    if isinstance(error.obj, Node) and error.name in HOST.members():
        return missing_on_node(error.obj.__class__, error.name or "")
    return ""


def mixed_up_parameters(
    error: BaseException, code: FailedCode, kind: type[Node] | None, name: str
) -> str:
    """Explain an error of the handler `name` that has `host` or `sender` in a wrong place."""
    if kind is None or not isinstance(error, AttributeError):
        return ""
    convention = dict(conventions_of(kind)).get(name)
    function = users_function(getattr(kind, name, None))
    if convention is None or function is None or code.frame.f_code.co_name != name:
        return ""
    if hasattr(function, "__wrapped__"):  # A decorator may pass other arguments.
        return ""
    declared = function.__code__.co_varnames[: function.__code__.co_argcount]
    usual = convention.parameters
    misplaced: set[str] = set()
    for word in ("host", "sender"):
        if word in declared and word in usual and declared.index(word) != usual.index(word):
            misplaced.add(word)
            misplaced.update(declared[usual.index(word) :][:1])
    values = locals_of(code.frame)
    if any(word in values and values[word] is error.obj for word in misplaced):
        return f"its parameters are in the wrong order; {convention.remedy(function)}"
    return ""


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
