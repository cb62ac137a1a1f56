"""Detects tests that pass by accident, by discarding a result or asserting the object itself."""

from __future__ import annotations

import dis
import sys
import warnings
from functools import lru_cache
from types import CodeType, FrameType

from happysim.sandbox.cpython import instructions
from happysim.sandbox.ownership import Owner, owner_of_file

_MAY_DROP = frozenset(dis.opmap[name] for name in ("POP_TOP", "STORE_FAST", "LOAD_ATTR"))

# The modules whose decorators stand between a public function and its caller.
_WRAPPERS = ("contextlib", "happysim.content.wrong_calls")

_ENDS_EXPRESSION = ("POP_TOP", "STORE_", "RETURN_", "LIST_APPEND")


def caller_of(frame: FrameType) -> FrameType | None:
    """Return the frame that called the function of `frame`, skipping the `_WRAPPERS`."""
    caller = frame.f_back
    while caller is not None and caller.f_globals.get("__name__") in _WRAPPERS:
        caller = caller.f_back
    return caller


def warn_if_dropped(frame: FrameType | None, text: str) -> None:
    """Warn with `text` if the user's code in `frame` discards the result of its current call."""
    if frame is None or is_ours(frame):
        return
    # An instruction is two bytes, and the caches behind it are zeros.
    following = next(filter(None, frame.f_code.co_code[frame.f_lasti + 2 :: 2]), 0)
    if following in _MAY_DROP and _drops(frame.f_code, frame.f_lasti):
        _warn(frame, text)


def guarded_truth(frame: FrameType, problem: str, warns: bool = False) -> bool:
    """Return True as the truth value of an object whose truth value is meaningless.

    `if value:` and `value or default` may only be tests for None, so they keep working.

    Args:
        frame: The frame that asks for the truth value.
        problem: The error message.
        warns: Whether to warn if the user's code branches on it.

    Raises:
        TypeError: In an assertion, and in a call of `bool`.
    """
    if is_ours(frame):
        return True
    if frame.f_code.co_name.startswith("assert") or _wants_answer(frame.f_code, frame.f_lineno):
        raise TypeError(problem)
    if warns and owner_of_file(frame.f_code.co_filename) in (Owner.USER, Owner.GENERATED):
        _warn(frame, problem)
    return True


def is_ours(frame: FrameType) -> bool:
    """Return whether `frame` runs code of the engine or of a shipped protocol."""
    return owner_of_file(frame.f_code.co_filename) in (Owner.ENGINE, Owner.PROTOCOL)


def _warn(frame: FrameType, text: str) -> None:
    level, inner = 1, sys._getframe()
    while inner is not frame and inner.f_back is not None:
        level, inner = level + 1, inner.f_back
    warnings.warn(text, stacklevel=level)


@lru_cache(maxsize=256)
def _drops(code: CodeType, offset: int) -> bool:
    steps = dis.get_instructions(code)
    use = next(each for each in steps if each.offset > offset and each.opname != "LOAD_ATTR")
    if use.opname != "STORE_FAST":
        return use.opname == "POP_TOP"
    loads = (each.argval for each in dis.get_instructions(code) if "LOAD_FAST" in each.opname)
    is_read = any(use.argval in (each if isinstance(each, tuple) else [each]) for each in loads)
    return not (is_read or use.argval.startswith("_") or "locals" in code.co_names)


@lru_cache(maxsize=256)
def _wants_answer(code: CodeType, line: int) -> bool:
    """Return whether `line` of `code` is in an `assert`, even a rewritten one, or calls `bool`."""
    for step in instructions(code):
        first, last, *_ = step.positions or (None, None)
        if first is not None and first <= line <= (last or first):
            is_global = step.opname in ("LOAD_GLOBAL", "LOAD_NAME")
            is_named = is_global and step.argval in ("AssertionError", "bool")
            if is_named or step.opname == "LOAD_ASSERTION_ERROR":
                return True
    return False


def is_operand(code: CodeType, offset: int) -> bool:
    """Return whether an expression goes on to use the result of the call at `offset`.

    It does not if the result is dropped, assigned, returned, collected, or given to a decorator.
    """
    # Not `dis.get_instructions`, which would decode a whole module for each of its properties.
    raw = code.co_code
    steps = ((dis.opname[raw[at]], raw[at + 1]) for at in range(offset + 2, len(raw), 2))
    later = (each for each in steps if each[0] not in ("CACHE", "PRECALL", "EXTENDED_ARG"))
    if dis.opname[raw[offset]] == "PRECALL":  # In Python 3.11 it may make the call itself.
        next(later)
    name, argument = next(later, ("RETURN_VALUE", 0))
    return not ((name, argument) == ("CALL", 0) or name.startswith(_ENDS_EXPRESSION))


def applies_decorator(frame: FrameType) -> bool:
    """Return whether the current call of `frame`, which passes one argument, is an `@` line."""
    raw = frame.f_code.co_code
    offset = frame.f_lasti
    while dis.opname[raw[offset]] == "CACHE":
        offset -= 2
    # Python passes the decorated object in the place of `self`, which it does not count.
    return dis.opname[raw[offset]] in ("CALL", "PRECALL") and raw[offset + 1] == 0


def discards_result(frame: FrameType) -> bool:
    """Return whether the current call of `frame` is a statement of its own."""
    following = next(filter(None, frame.f_code.co_code[frame.f_lasti + 2 :: 2]), 0)
    # The last two print the result at an interactive prompt.
    return dis.opname[following] in ("POP_TOP", "PRINT_EXPR", "CALL_INTRINSIC_1")
