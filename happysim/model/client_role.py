"""Which node classes are clients. `worlds/clients.py` answers that for the processes of a world."""

from __future__ import annotations

from enum import Enum
from itertools import pairwise
from types import FunctionType
from typing import Any

from happysim.model.waiting.methods import functions_of
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.sandbox.cpython import instructions, names_in, nested_code


class Role(Enum):
    """What a process is to the properties about clients."""

    SCRIPT = "a script"
    DECLARED = "a node whose class says client=True"
    RECORDING = "a node whose class says nothing, and uses host.invoke"
    UNDECIDED = "a node whose class says nothing"
    SERVER = "a node whose class says client=False"

    @property
    def is_client(self) -> bool:
        """Whether a process with this role is a client."""
        return self in (Role.SCRIPT, Role.DECLARED, Role.RECORDING)


def role_of(kind: Any) -> Role:
    """Return the role of the nodes of the class `kind`."""
    if kind.happysim_client is not None:
        return Role.DECLARED if kind.happysim_client else Role.SERVER
    return Role.RECORDING if uses_invoke(kind) else Role.UNDECIDED


@cache_by_node_class
def uses_invoke(kind: type) -> bool:
    """Return whether a method of `kind`, or a function that those name, has `host.invoke`."""
    methods = [function for _, function in functions_of(kind)]
    functions = list(methods)
    for function in functions:
        if str(function.__module__).startswith("happysim."):
            continue
        names = names_in(function.__code__)
        if "invoke" in names and _invokes_on_host(function, is_method=function in methods):
            return True
        for value in map(function.__globals__.get, names):
            if type(value) is FunctionType and value not in functions and _hosts_of(value):
                functions.append(value)
    return False


def _hosts_of(function: FunctionType) -> list[str]:
    code = function.__code__
    return [name for name in code.co_varnames[: code.co_argcount] if "host" in name]


def _invokes_on_host(function: FunctionType, is_method: bool) -> bool:
    hosts = _hosts_of(function)
    if is_method and not hosts:
        hosts = list(function.__code__.co_varnames[1:2])  # A handler takes the host after `self`.
    for code in nested_code(function.__code__):
        steps = [step for step in instructions(code) if step.opname != "EXTENDED_ARG"]
        for previous, step in pairwise(steps):
            # From Python 3.13 on, one instruction may load two variables.
            is_pair = type(previous.argval) is tuple and "LOAD_FAST" in previous.opname
            loaded = previous.argval[-1] if is_pair else previous.argval
            is_attribute = step.opname in ("LOAD_ATTR", "LOAD_METHOD")
            if is_attribute and step.argval == "invoke" and loaded in hosts:
                return True
    return False
