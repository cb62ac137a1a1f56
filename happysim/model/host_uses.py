"""Where the code of a node class uses the methods of its host. This reads bytecode."""

from __future__ import annotations

import dis
from collections.abc import Iterator
from functools import lru_cache
from itertools import pairwise
from types import CodeType, FunctionType

from happysim.model.waiting.methods import functions_of
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.sandbox.cpython import instructions, names_in, nested_code

_JUMPS = frozenset(dis.hasjrel + dis.hasjabs)
# After these, the next instruction does not run.
_ENDS = (
    "JUMP_FORWARD",
    "JUMP_BACKWARD",
    "RETURN_VALUE",
    "RETURN_CONST",
    "RAISE_VARARGS",
    "RERAISE",
)


def calls_host(kind: type, *wanted: str) -> bool:
    """Return whether the code of the class `kind` uses one of the `wanted` methods of its host."""
    return any(_uses(function, name) for name in wanted for function in _naming(kind, name))


@cache_by_node_class
def completes_in_place(kind: type) -> bool:
    """Return whether each `host.complete` of `kind` follows a `host.invoke` in its own function."""
    functions = [function for function in _naming(kind, "complete") if _uses(function, "complete")]
    return bool(functions) and not any(may_complete(function, None) for function in functions)


@lru_cache(maxsize=1024)
def may_complete(function: FunctionType, line: int | None) -> bool:
    """Return whether `function` can get to a `host.complete` without passing a `host.invoke`.

    It is at that `line`, or else at its start. If the code does not show it, the answer is True.
    """
    code, *inner = nested_code(function.__code__)
    hosts = _hosts_of(function)
    if any(step.argval == "complete" for part in inner for step in _on_host(part, hosts)):
        return True
    uses = list(_on_host(code, hosts))
    # The whole line counts, because a method is loaded before an await in its arguments.
    lines = {_line_of(step) for step in uses if step.argval == "complete"}
    if not lines:
        return False
    steps = {step.offset: step for step in instructions(code)}
    following = _successors(code)
    seen = {step.offset for step in uses if step.argval == "invoke"}
    pending = [0] if line is None else [at for at, step in steps.items() if _line_of(step) == line]
    if not pending:
        return True
    while pending:
        offset = pending.pop()
        if offset not in seen:
            seen.add(offset)
            if _line_of(steps[offset]) in lines:
                return True
            pending += following[offset]
    return False


def _line_of(step: dis.Instruction) -> int | None:
    return None if step.positions is None else step.positions.lineno


def _successors(code: CodeType) -> dict[int, list[int]]:
    """Return the offsets of the instructions that can run after each one of `code`."""
    steps = list(instructions(code))
    following: dict[int, list[int]] = {step.offset: [] for step in steps}
    for step, after in pairwise(steps):
        if not step.opname.startswith(_ENDS):
            following[step.offset].append(after.offset)
    entries = dis.Bytecode(code).exception_entries  # type: ignore[attr-defined]
    for step in steps:
        if step.opcode in _JUMPS:
            following[step.offset].append(step.argval)
        handlers = (entry for entry in entries if entry.start <= step.offset < entry.end)
        following[step.offset] += [entry.target for entry in handlers]
    return following


def _naming(kind: type, name: str) -> Iterator[FunctionType]:
    """Yield the methods of `kind`, and their helpers that take a host, that have the `name`."""
    functions = [function for _, function in functions_of(kind)]
    for function in functions:
        if str(function.__module__).startswith("happysim."):
            continue
        names = names_in(function.__code__)
        if name in names:
            yield function
        for value in map(function.__globals__.get, names):
            if type(value) is FunctionType and value not in functions and _hosts_of(value):
                functions.append(value)


def _uses(function: FunctionType, method: str) -> bool:
    hosts = _hosts_of(function)
    codes = nested_code(function.__code__)
    return any(step.argval == method for code in codes for step in _on_host(code, hosts))


def _hosts_of(function: FunctionType) -> tuple[str, ...]:
    """Return the parameters of `function` that hold a host. A handler takes it after `self`."""
    code = function.__code__
    parameters = code.co_varnames[: code.co_argcount]
    named = tuple(name for name in parameters if "host" in name)
    return named or (parameters[1:2] if "." in code.co_qualname else ())


def _on_host(code: CodeType, hosts: tuple[str, ...]) -> Iterator[dis.Instruction]:
    """Yield the instructions of `code` that load an attribute of one of the variables `hosts`."""
    steps = [step for step in instructions(code) if step.opname != "EXTENDED_ARG"]
    for previous, step in pairwise(steps):
        # From Python 3.13 on, one instruction may load two variables.
        is_pair = type(previous.argval) is tuple and "LOAD_FAST" in previous.opname
        loaded = previous.argval[-1] if is_pair else previous.argval
        if step.opname in ("LOAD_ATTR", "LOAD_METHOD") and loaded in hosts:
            yield step
