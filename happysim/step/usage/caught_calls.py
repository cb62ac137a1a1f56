"""Logs the exceptions that Python raises for `host.sned()`, `host.send()` or `Store.put()`.

No code of happysim runs for such a call, so `except Exception` could hide it. As for assertions,
the `__init__` of the exception reports it. That slows these exceptions in the whole process, so it
is set up only for a class with a call that looks wrong. The source thus chooses what is watched,
and `exceptions.py` judges what is raised.
"""

from __future__ import annotations

import ast
import sys
from collections import ChainMap
from collections.abc import Mapping
from functools import cache
from types import CodeType, FunctionType
from typing import Any

from happysim.model.caught_errors import log_error
from happysim.model.host import Host
from happysim.model.host_random import HostRandom
from happysim.model.node import Node
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.sandbox.cpython import closure_of, nested_code, set_special_method
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.reachable_code import ReachableCode
from happysim.step.usage.declarations import users_methods
from happysim.step.usage.exceptions import HOST
from happysim.step.usage.interfaces import unfit_arguments
from happysim.step.usage.source import FailedCode, is_request_class, nodes_of, value_of

# The file and the name of each function of the watched classes, which a compiled method keeps.
# Python 3.11 creates an exception only in the function that catches it.
_WATCHED: set[tuple[str, str]] = set()


@cache_by_node_class
def watch_wrong_calls(kind: type[Node]) -> None:
    """Log the `AttributeError` and `TypeError` of the code of `kind`, if it may hide a misuse."""
    reached = sandboxed(None, ReachableCode, users_methods(kind), [kind])
    codes = [code for function in reached.functions for code in nested_code(function.__code__)]
    if not any(code.co_exceptiontable for code in codes):
        return
    if any(_has_wrong_call(function, kind) for function in reached.functions):
        _WATCHED.update(map(_place_of, codes))
        _report_creation(AttributeError)
        _report_creation(TypeError)


def is_unfit_request(error: BaseException) -> bool:
    """Return whether the hidden `error` is that of a call such as `Store.put()` without a value."""
    if not isinstance(error, TypeError) or error.__traceback__ is None:
        return False
    code = FailedCode(error)
    # A compiled method logs all that it catches, but its real coroutine only what is watched.
    catcher = error.__traceback__.tb_frame.f_code
    is_gathered = owner_of_file(catcher.co_filename) is Owner.ENGINE
    if code.below or not (is_gathered or _place_of(code.frame.f_code) in _WATCHED):
        return False
    call = code.call()
    return call is not None and _is_unfit_request(call, code.names)


def _is_unfit_request(call: ast.Call, variables: Mapping[str, Any]) -> bool:
    request = value_of(call.func, variables)
    return is_request_class(request) and bool(unfit_arguments(call, request))


def _has_wrong_call(function: FunctionType, kind: type[Node]) -> bool:
    variables = ChainMap(closure_of(function), function.__globals__)
    return any(_looks_wrong(node, kind, variables) for node in nodes_of(function.__code__))


def _place_of(code: CodeType) -> tuple[str, str]:
    return code.co_filename, code.co_name


def _looks_wrong(node: ast.AST, kind: type[Node], variables: Mapping[str, Any]) -> bool:
    """Return whether the expression `node`, in the code of `kind`, seems to misuse the API."""
    match node:
        case ast.Attribute(ast.Name("host"), name):
            return not hasattr(Host, name)
        case ast.Attribute(ast.Attribute(ast.Name("host"), "random"), name):
            return not hasattr(HostRandom, name)
        case ast.Attribute(ast.Name("self"), name):
            is_own = hasattr(kind, name) or name in ("name", *kind.happysim_fields)
            return hasattr(Host, name) and not is_own
        case ast.Call(ast.Attribute(ast.Name("host"), name)) if HOST.has_method(name):
            return bool(unfit_arguments(node, getattr(Host, name)))
        case ast.Call():
            return _is_unfit_request(node, variables)
    return False


@cache
def _report_creation(kind: type[Exception]) -> None:
    initialize = kind.__init__

    def record(error: Exception, /, *arguments: object, **keywords: object) -> None:
        initialize(error, *arguments, **keywords)
        creator = sys._getframe().f_back
        if creator is not None and _place_of(creator.f_code) in _WATCHED:
            log_error(error)

    set_special_method(kind, "__init__", record)
