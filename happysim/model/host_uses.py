"""Where the code of a node class uses the methods of its host. This reads bytecode."""

from __future__ import annotations

import dis
from collections.abc import Iterable, Iterator
from functools import lru_cache
from itertools import pairwise
from types import CodeType, FunctionType

from happysim.model.waiting.methods import functions_of
from happysim.sandbox.cpython import instructions, names_in, nested_code

_JUMPS = frozenset(dis.hasjrel + dis.hasjabs)
_LOADS = ("LOAD_ATTR", "LOAD_METHOD")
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
    return any(uses_host(function, name) for name in wanted for function in _naming(kind, name))


def uses_other_than_host(function: FunctionType, method: str) -> bool:
    """Return whether `function` may get `method` by `getattr`, or from a renamed host."""
    known = (*_hosts_of(function), "self")
    for code in nested_code(function.__code__):
        if method in code.co_consts and "getattr" in code.co_names:
            return True
        loads = [step for step in instructions(code) if step.opname in _LOADS]
        unknown = {step.offset for step in loads if step.argval == method}
        if unknown - {step.offset for step in _on_host(code, known)}:
            return True
    return False


def uses_host(function: FunctionType, method: str) -> bool:
    """Return whether `function` itself uses that `method` of its host."""
    hosts = _hosts_of(function)
    codes = nested_code(function.__code__)
    return any(step.argval == method for code in codes for step in _on_host(code, hosts))


def _reached(code: CodeType, starts: Iterable[int], stops: set[int]) -> set[int]:
    """Return the offsets in `code` that can run from the offsets `starts` on, before `stops`."""
    following = _successors(code)
    seen: set[int] = set()
    pending = list(starts)
    while pending:
        offset = pending.pop()
        if offset not in seen and offset not in stops:
            seen.add(offset)
            pending += following[offset]
    return seen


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
    invoking = {step.offset for step in uses if step.argval == "invoke"}
    if line is None:
        reached = _reached(code, [0], invoking)
        return any(step.argval == "complete" and step.offset in reached for step in uses)
    steps = {step.offset: step for step in instructions(code)}
    starts = [at for at, step in steps.items() if _line_of(step) == line]
    if not starts:
        return True
    return any(_line_of(steps[offset]) in lines for offset in _reached(code, starts, invoking))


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
        if step.opname in _LOADS and loaded in hosts:
            yield step
