"""Observes the instructions that look inside a random id.

A branch such as `request_id.startswith("00")` is taken for few ids, so a second value does not
reveal it. While a call is repeated, each instruction of the user or a library that has an id as an
operand is compared with a list of the operations that treat all ids alike.
"""

from __future__ import annotations

import operator
import string
import sys
from collections import Counter, OrderedDict, deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import lru_cache, partial
from io import BytesIO, StringIO
from types import (
    BuiltinFunctionType,
    CodeType,
    FrameType,
    FunctionType,
    MethodType,
    SimpleNamespace,
)
from typing import Any

from happysim.model.adoption.set_orders import is_checked_code
from happysim.model.adoption.unique_ids import mirrored
from happysim.sandbox.cpython import ATOMS, instructions, is_in_c
from happysim.sandbox.instruction_watch import InstructionWatch
from happysim.sandbox.intercept import here
from happysim.sandbox.stacks import is_supported, operands

# Given the operands of an instruction, returns whether it may tell one id from another by value.
_Test = Callable[..., bool]
_TEXTS = (str, bytes)
_HOLDERS = (list, tuple, dict, set, frozenset, deque, OrderedDict, bytearray, BytesIO, StringIO)
# These store, format or encode their arguments.
_NEUTRAL: tuple[Any, ...] = (
    *(len, isinstance, repr, print, format, getattr, setattr, hasattr, next, object.__setattr__),
    *(type, str, bytes, bool, dict, SimpleNamespace, partial, operator.eq, operator.ne),
)
# These take an argument apart, and those compare the elements of one.
_SPREADING: tuple[Any, ...] = (Counter, deque, list.extend, deque.extend, set.update, str.join)
_ORDERING: tuple[Any, ...] = (min, max, sorted)
_SEQUENCES = (tuple, list)
_NEUTRAL_PACKAGES = frozenset(
    {"collections", "copy", "dataclasses", "json", "logging", "_pickle", "queue", "typing", "uuid"}
)
# Methods of text, by what they do with an id in it.
_CONVERTING = frozenset({"format", "join", "encode", "decode", "hex", "lower", "upper"})
_SEARCHING = frozenset(
    {"split", "rsplit", "splitlines", "partition", "rpartition", "replace", "count"}
    | {"find", "rfind", "index", "rindex"}
)
_STRIPPING = frozenset({"strip", "lstrip", "rstrip"})
_AT_START = frozenset({"startswith", "removeprefix"})
_AT_END = frozenset({"endswith", "removesuffix"})
# The characters of ids in hexadecimal, and in Base64 for URLs.
_ALPHABETS = frozenset(string.hexdigits), frozenset(f"{string.ascii_letters}{string.digits}-_")
# What a call has on the stack beside its arguments. Python 3.11 has them all before `PRECALL`.
_BESIDE_ARGUMENTS = {"PRECALL": 2} if sys.version_info < (3, 12) else {"CALL": 2, "CALL_KW": 3}
_ITERATING = ("GET_ITER", "UNPACK_SEQUENCE", "UNPACK_EX", "LIST_EXTEND")
# The methods of `UUID` that return or compare its number or a part of it.
_NUMERIC = frozenset(
    {"__int__", "__lt__", "__le__", "__gt__", "__ge__", "node", "time", "time_low", "time_mid"}
    | {"time_hi_version", "clock_seq_hi_variant", "clock_seq_low"}
)


@contextmanager
def reads_inside_ids() -> Iterator[list[str]]:
    """Collect the names of the functions that look inside an id during the block."""
    reads: list[str] = [] if is_supported() else ["any, because no frame can be read"]

    def report(frame: FrameType) -> None:
        if here.sandbox is not None and not reads:
            count, test = _tests_in(frame.f_code)[frame.f_lasti]
            if test(*operands(frame, count)):
                reads.append(frame.f_code.co_name)

    with _watching_uuids(reads), _WATCH.reporting(report):
        yield reads


@contextmanager
def _watching_uuids(reads: list[str]) -> Iterator[None]:
    """Append to `reads` the functions that use a `UUID` as a number."""
    kind = getattr(sys.modules.get("uuid"), "UUID", None)
    if kind is None or "__getattribute__" in vars(kind):
        yield
        return

    def read(uuid: Any, name: str) -> Any:
        if name == "int" and here.sandbox is not None:
            reader = sys._getframe(1)
            if reader.f_code.co_name in _NUMERIC or is_checked_code(reader):
                reads.append(reader.f_code.co_name)
        return object.__getattribute__(uuid, name)

    kind.__getattribute__ = read
    try:
        yield
    finally:
        del kind.__getattribute__


@lru_cache(maxsize=4096)
def _tests_in(code: CodeType) -> dict[int, tuple[int, _Test]]:
    """Return the number of operands and the test of the instructions of `code`, by offset."""
    tests: dict[int, tuple[int, _Test]] = {}
    call_test = partial(_call_reads, code.co_name == "__hash__")
    for step in instructions(code):
        if step.opname in _BESIDE_ARGUMENTS:
            tests[step.offset] = step.argval + _BESIDE_ARGUMENTS[step.opname], call_test
        elif step.opname == "BINARY_SUBSCR":
            tests[step.offset] = 2, _part_reads
        elif step.opname == "BINARY_SLICE":
            tests[step.offset] = 3, _slice_reads
        elif step.opname == "CONTAINS_OP":
            tests[step.offset] = 2, _search_reads
        elif step.opname == "BINARY_OP":
            tests[step.offset] = 2, _has_numeric_id
        elif step.opname == "COMPARE_OP" and step.argval not in ("==", "!="):
            tests[step.offset] = 2, _comparison_reads
        elif step.opname in _ITERATING:
            tests[step.offset] = 1, _has_id
    return tests


_WATCH = InstructionWatch(_tests_in)


def _has_id(*values: Any) -> bool:
    return any(type(value) in (*_TEXTS, int) and mirrored(value) != value for value in values)


def _has_numeric_id(*values: Any) -> bool:
    return _has_id(*(value for value in values if type(value) is int))


def _comparison_reads(left: Any, right: Any) -> bool:
    return _has_id(left, right) or _is_ordered_by_id(left, right)


def _is_ordered_by_id(left: Any, right: Any) -> bool:
    """Return whether the order of two values depends on an id in one, against text in the other.

    The order of two ids is left to the mirror image, which reverses it.
    """
    if type(left) in _SEQUENCES and type(right) in _SEQUENCES:
        for one, other in zip(left, right, strict=False):
            if _is_ordered_by_id(one, other):
                return True
            if type(one) in ATOMS and type(other) in ATOMS and one != other:
                return False
        return False
    if type(left) not in _TEXTS or type(right) is not type(left) or _has_id(left) == _has_id(right):
        return False
    text, bound = (left, right) if _has_id(left) else (right, left)
    pairs = enumerate(zip(text, mirrored(text), strict=True))
    start = next(index for index, (char, image) in pairs if char != image)
    return len(bound) > start and bound[:start] == text[:start]


def _has_bound_on_id(elements: Any) -> bool:
    """Return whether the order of the collection `elements` depends on an id against other text."""
    if type(elements) not in _SEQUENCES and not issubclass(type(elements), set):
        return False
    values = elements if type(elements) in _SEQUENCES else [*set.__iter__(elements)]
    ids = [value for value in values if _has_id(value)]
    return any(_is_ordered_by_id(one, value) for one in ids for value in values)


def _slice_reads(text: Any, start: Any, stop: Any) -> bool:
    return _part_reads(text, slice(start, stop))


def _part_reads(text: Any, key: Any) -> bool:
    """Return whether `text[key]` has a part of an id that is too short to be an id itself."""
    if type(text) not in _TEXTS or not _has_id(text):
        return False
    try:
        return bool(mirrored(text[key]) != mirrored(text)[key])
    except (IndexError, TypeError, ValueError):  # The instruction raises that too.
        return False


def _search_reads(pattern: Any, text: Any) -> bool:
    """Return whether a search for `pattern` could match a part of some id in `text`."""
    if type(text) not in _TEXTS or not _has_id(text) or _has_id(pattern):
        return False
    if type(pattern) not in _TEXTS:
        return True
    pairs = zip(_as_str(text), _as_str(mirrored(text)), strict=True)
    used = {char for pair in pairs if pair[0] != pair[1] for char in pair}
    alphabet = next((alphabet for alphabet in _ALPHABETS if used <= alphabet), None)
    letters = _as_str(pattern)
    return alphabet is None or letters[:1] in alphabet or letters[-1:] in alphabet


def _as_str(text: str | bytes) -> str:
    return text if isinstance(text, str) else text.decode("latin-1")


def _call_reads(is_in_hash: bool, *slots: Any) -> bool:
    """Return whether the call with these stack `slots` gives an id to code that is not listed."""
    values = [value for value in slots if value is not ...]
    if not values:
        return True
    callee, *arguments = values
    while type(callee) in (MethodType, partial):
        callee = callee.func if type(callee) is partial else callee.__func__
    if callee is hash:
        is_uuid = any(type(value).__module__ == "uuid" for value in arguments)
        return not is_in_hash and (is_uuid or _has_id(*arguments))
    owner = getattr(callee, "__objclass__", None) if is_in_c(type(callee)) else None
    if type(callee) is BuiltinFunctionType and issubclass(type(callee.__self__), _TEXTS + _HOLDERS):
        arguments.insert(0, callee.__self__)
        owner = type(callee.__self__)
    if any(callee is listed for listed in _ORDERING) and any(map(_has_bound_on_id, arguments)):
        return True
    if not _has_id(*arguments):
        return False
    if any(callee is listed for listed in _SPREADING):
        return True
    if type(callee) is FunctionType and callee.__name__ == "<genexpr>":
        return True  # From Python 3.15 on, it gets the iterable itself.
    if owner in _TEXTS:
        return _method_reads(callee.__name__, *arguments)
    return not (_is_neutral(callee) or (owner is not None and issubclass(owner, _HOLDERS)))


def _method_reads(name: str, text: Any, pattern: Any = None, *others: Any) -> bool:
    """Return whether the method `name` of `text` may depend on the characters of an id."""
    if name in _CONVERTING or not _has_id(text):
        return False
    if type(pattern) not in (*_TEXTS, tuple):
        pattern = " "
    patterns = pattern if type(pattern) is tuple else (pattern,)
    if name in _SEARCHING:
        return _search_reads(pattern, text)
    if name in _STRIPPING and type(pattern) in _TEXTS:
        return any(_search_reads(char, text) for char in _as_str(pattern))
    if name not in _AT_START | _AT_END or others:
        return True
    lengths = [len(part) for part in patterns if type(part) in _TEXTS and not _has_id(part)]
    keys = (slice(length) if name in _AT_START else slice(-length, None) for length in lengths)
    return any(_has_id(text[key]) or _part_reads(text, key) for key in keys)


def _is_neutral(callee: Any) -> bool:
    """Return whether `callee` treats all ids alike, or is code whose instructions are observed."""
    if any(callee is listed for listed in _NEUTRAL):
        return True
    is_class = issubclass(type(callee), type)
    if is_class and issubclass(callee, BaseException):
        return True
    named = callee if is_class or is_in_c(type(callee)) else type(callee)
    package = str(getattr(named, "__module__", None) or "builtins").partition(".")[0]
    if package in _NEUTRAL_PACKAGES:
        return True
    is_compiled = type(callee) is BuiltinFunctionType or (is_class and is_in_c(callee))
    return not is_compiled and package not in sys.stdlib_module_names
