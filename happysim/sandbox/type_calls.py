"""Makes `type(view)` return the real class behind a view: a read-only proxy given to user code.

No object can intercept `type(...)`, so `type(node) is Lamp` would be false for every node, and a
property that filters by it would hold vacuously. The calls are redirected instead: the bytecode of
a function is changed to load another name where it calls the builtin. For any value that is not a
view the result is the same, so the function's other callers notice nothing.
"""

from __future__ import annotations

import builtins
import dis
from collections.abc import Iterable
from types import CodeType
from typing import Any

from happysim.errors import HappysimError
from happysim.sandbox.reachable_code import ReachableCode

# Not an identifier, so it cannot collide with a name of the user's.
_NAME = "@happysim_type"
_LOAD_GLOBAL = dis.opmap["LOAD_GLOBAL"]


class View:
    """The base of proxies for another object, whose class they report as `__class__`."""

    __slots__ = ()


def _type(*arguments: Any, **keywords: Any) -> Any:
    found = type(*arguments, **keywords)
    return arguments[0].__class__ if len(arguments) == 1 and issubclass(found, View) else found


vars(builtins)[_NAME] = _type


def redirect_type_calls(roots: Iterable[object]) -> None:
    """Make `type(proxy)` return the proxied class, in `roots` and the user's code they reach."""
    for function in ReachableCode(roots).functions:
        if "type" not in function.__globals__:
            code = with_redirected_calls(function.__code__)
            if code is not function.__code__:
                function.__code__ = code


def with_redirected_calls(code: CodeType) -> CodeType:
    """Return `code` patched so that `type(proxy)` gives the proxied class, or `code` if unused."""
    constants = tuple(
        with_redirected_calls(c) if type(c) is CodeType else c for c in code.co_consts
    )
    if any(new is not old for new, old in zip(constants, code.co_consts, strict=True)):
        code = code.replace(co_consts=constants)
    offsets = _calls_in(code) if "type" in code.co_names else []
    if not offsets:
        return code
    # The argument of LOAD_GLOBAL is one byte: the index of the name, and a flag for calls.
    argument = len(code.co_names) << 1
    if argument > 0xFF:
        raise HappysimError(
            f"{code.co_qualname} calls type(...) and uses more than 127 names, so type(node) "
            "would not be the node's class; write value.__class__ or isinstance(...) there"
        )
    raw = bytearray(code.co_code)
    for offset in offsets:
        raw[offset + 1] = argument | raw[offset + 1] & 1
    return code.replace(co_code=bytes(raw), co_names=(*code.co_names, _NAME))


def _calls_in(code: CodeType) -> list[int]:
    """Return the offsets that load `type` to call it: `type(x)`, `map(type, xs)`, `key=type`."""
    steps = [each for each in dis.get_instructions(code) if each.opname != "EXTENDED_ARG"]
    found = []
    for before, each, after in zip(steps, steps[1:], steps[2:], strict=False):
        if each.opcode != _LOAD_GLOBAL or each.argval != "type":
            continue
        # The names of a call's keywords follow its last argument.
        has_constant = after.opname in ("KW_NAMES", "LOAD_CONST")
        keywords = code.co_consts[after.arg or 0] if has_constant else ()
        is_key = type(keywords) is tuple and keywords[-1:] == ("key",)
        is_mapped = before.opcode == _LOAD_GLOBAL and before.argval == "map"
        if (each.arg or 0) & 1 or is_key or is_mapped:
            found.append(each.offset)
    return found
