"""Which node classes are clients. `worlds/clients.py` answers that for the processes of a world."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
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
    return Role.RECORDING if _uses_invoke(kind) else Role.UNDECIDED


@dataclass(frozen=True, repr=False)
class CallAll:
    """The operation of a declared client's `call_all` of a `request`, outside any bracket.

    Only the client knows what the answers amount to, so no specification takes it.
    """

    request: str

    def __repr__(self) -> str:
        return f"call_all({self.request})"


def lane_name(client: str, number: int) -> str:
    """Return the name of a lane in a history. A `client` needs several if its calls overlap."""
    return client if number == 1 else f"{client}/{number}"


def has_lanes(kind: Any) -> bool:
    """Return whether the nodes of the class `kind` know which of their operations are open."""
    return kind.happysim_routines is not None and "own_lane" in kind.happysim_hidden


@cache_by_node_class
def _uses_invoke(kind: type) -> bool:
    return calls_host(kind, "invoke")


@cache_by_node_class
def completes_in_place(kind: type) -> bool:
    """Return whether each function of `kind` that has `host.complete` also has `host.invoke`."""
    completing = [methods for methods in _host_methods(kind, {"complete"}) if "complete" in methods]
    return bool(completing) and all("invoke" in methods for methods in completing)


def calls_host(kind: type, *wanted: str) -> bool:
    """Return whether the code of the class `kind` uses one of the `wanted` methods of its host."""
    return any(methods.intersection(wanted) for methods in _host_methods(kind, set(wanted)))


def _host_methods(kind: type, wanted: set[str]) -> Iterator[set[str]]:
    """Yield the host's methods in each function of `kind` that may have a `wanted` one."""
    methods = [function for _, function in functions_of(kind)]
    functions = list(methods)
    for function in functions:
        if str(function.__module__).startswith("happysim."):
            continue
        names = names_in(function.__code__)
        if not wanted.isdisjoint(names):
            yield _host_attributes(function, is_method=function in methods)
        for value in map(function.__globals__.get, names):
            if type(value) is FunctionType and value not in functions and _hosts_of(value):
                functions.append(value)


def _hosts_of(function: FunctionType) -> list[str]:
    code = function.__code__
    return [name for name in code.co_varnames[: code.co_argcount] if "host" in name]


def _host_attributes(function: FunctionType, is_method: bool) -> set[str]:
    hosts = _hosts_of(function)
    if is_method and not hosts:
        hosts = list(function.__code__.co_varnames[1:2])  # A handler takes the host after `self`.
    found = set()
    for code in nested_code(function.__code__):
        steps = [step for step in instructions(code) if step.opname != "EXTENDED_ARG"]
        for previous, step in pairwise(steps):
            # From Python 3.13 on, one instruction may load two variables.
            is_pair = type(previous.argval) is tuple and "LOAD_FAST" in previous.opname
            loaded = previous.argval[-1] if is_pair else previous.argval
            if step.opname in ("LOAD_ATTR", "LOAD_METHOD") and loaded in hosts:
                found.add(step.argval)
    return found
