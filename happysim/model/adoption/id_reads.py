"""Observes the instructions that look inside a random id.

A branch such as `request_id.startswith("00")` is taken for few ids, so a second value does not
reveal it. So each instruction of the user or a library that has an id as an operand is compared
with a list of the operations that treat all ids alike.
"""

from __future__ import annotations

import operator
import string
import sys
import threading
from collections import Counter, OrderedDict, deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dis import Instruction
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
from typing import Any, NamedTuple

from happysim.model.adoption.id_formats import percent_cuts, spec_cuts, template_cuts
from happysim.model.adoption.id_orders import IdOrders
from happysim.model.adoption.set_orders import is_checked_code
from happysim.model.adoption.unique_ids import mirrored
from happysim.sandbox.cpython import ATOMS, instructions, is_in_c
from happysim.sandbox.current_handler import place_of
from happysim.sandbox.instruction_watch import InstructionWatch
from happysim.sandbox.intercept import here
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.rejecting_sandbox import RejectingSandbox
from happysim.sandbox.stacks import is_supported, operands

# Given the operands of an instruction, returns whether it may tell one id from another by value.
_Test = Callable[..., bool]
_TEXTS = (str, bytes)
_HOLDERS = (list, tuple, dict, set, frozenset, deque, OrderedDict, bytearray, BytesIO, StringIO)
# These store, format or encode their arguments.
_NEUTRAL: tuple[Any, ...] = (
    *(len, isinstance, repr, print, getattr, setattr, hasattr, next, object.__setattr__),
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
_CONVERTING = frozenset({"join", "encode", "decode", "hex", "lower", "upper"})
_FORMATTING: dict[str, _Test] = {
    "format": template_cuts,
    "format_map": template_cuts,
    "__format__": spec_cuts,
}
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
# From Python 3.14 on, a call with `*` has a slot for its keywords even if it has none.
_HAS_KEYWORD_SLOT = sys.version_info >= (3, 14)
# The flag of `FORMAT_VALUE`, before Python 3.13, for a format specification on the stack.
_HAS_SPEC = 4
_ITERATING = ("GET_ITER", "UNPACK_SEQUENCE", "UNPACK_EX", "LIST_EXTEND")
_WITHOUT_PLACE = (Owner.GENERATED, Owner.PYTHON)
# The methods of `UUID` that return or compare its number or a part of it.
_NUMERIC = frozenset(
    {"__int__", "__lt__", "__le__", "__gt__", "__ge__", "node", "time", "time_low", "time_mid"}
    | {"time_hi_version", "clock_seq_hi_variant", "clock_seq_low"}
)


class _Check(NamedTuple):
    """How to check an instruction that has `size` operands.

    `reads` tests for a look inside an id, and `orders` is the method of `IdOrders` for it.
    """

    size: int
    reads: _Test | None
    orders: _Test | None = None


class _Watched(threading.local):
    # Gets the frame that uses a drawn `UUID` as a number.
    report_number: Callable[[FrameType], None] | None = None


_WATCHED = _Watched()


@contextmanager
def reads_inside_ids(orders: IdOrders | None = None) -> Iterator[list[str]]:
    """Collect the first place at which code looks inside an id during the block.

    That is the code of an adopted object. With `orders`, it is that of a handler or a property.
    """
    places: list[str] = [] if is_supported() else ["anywhere, because no frame can be read"]

    def is_watched() -> bool:
        if places or here.sandbox is None:
            return False
        return orders is None or isinstance(here.sandbox, RejectingSandbox)

    def report(frame: FrameType) -> None:
        if is_watched() and _sees_value(frame, orders):
            places.append(_place_of(frame))

    def report_number(frame: FrameType) -> None:
        if is_watched():
            places.append(_place_of(frame))

    with _watching_uuids(report_number), _WATCH.reporting(report):
        yield places


def _sees_value(frame: FrameType, orders: IdOrders | None) -> bool:
    """Return whether the next instruction of `frame` may tell one id from another by value."""
    check = _checks_in(frame.f_code)[frame.f_lasti]
    if check.reads is None and orders is None:
        return False
    values = operands(frame, check.size)
    if check.reads is not None and check.reads(*values):
        return True
    return orders is not None and check.orders is not None and check.orders(orders, frame, *values)


def _place_of(frame: FrameType) -> str:
    """Return the place of `frame`, or of its caller if it is generated code or Python's."""
    while owner_of_file(frame.f_code.co_filename) in _WITHOUT_PLACE and frame.f_back is not None:
        frame = frame.f_back
    return place_of(frame)


@contextmanager
def _watching_uuids(report: Callable[[FrameType], None]) -> Iterator[None]:
    """Call `report` with each frame that uses a drawn `UUID` as a number."""
    kind: Any = getattr(sys.modules.get("uuid"), "UUID", None)
    is_first = kind is not None and "__getattribute__" not in vars(kind)
    outer = _WATCHED.report_number
    _WATCHED.report_number = report
    if is_first:
        kind.__getattribute__ = _attribute_of_uuid
    try:
        yield
    finally:
        _WATCHED.report_number = outer
        if is_first:
            del kind.__getattribute__


def _attribute_of_uuid(uuid: Any, name: str) -> Any:
    value = object.__getattribute__(uuid, name)
    if name == "int" and _WATCHED.report_number is not None and _has_id(value):
        reader = sys._getframe(1)
        if reader.f_code.co_name in _NUMERIC or is_checked_code(reader):
            _WATCHED.report_number(reader)
    return value


@lru_cache(maxsize=4096)
def _checks_in(code: CodeType) -> dict[int, _Check]:
    """Return the checks of the instructions of `code`, by offset."""
    checks = ((step.offset, _check_of(step, code)) for step in instructions(code))
    return {offset: check for offset, check in checks if check is not None}


def _check_of(step: Instruction, code: CodeType) -> _Check | None:
    name = step.opname
    if name in _BESIDE_ARGUMENTS:
        return _call_check(step.argval + _BESIDE_ARGUMENTS[name], _plain_call, code)
    if name == "CALL_FUNCTION_EX":
        has_keywords = _HAS_KEYWORD_SLOT or (step.arg or 0) & 1
        return _call_check(4 if has_keywords else 3, _unpacking_call, code)
    if name == "COMPARE_OP" and step.argval not in ("==", "!="):
        return _Check(2, _comparison_reads, IdOrders.in_comparison)
    if name == "BINARY_OP":
        return _Check(2, _remainder_reads if step.argrepr in ("%", "%=") else _has_numeric_id)
    if name == "FORMAT_WITH_SPEC" or (name == "FORMAT_VALUE" and (step.arg or 0) & _HAS_SPEC):
        is_converted = name == "FORMAT_VALUE" and (step.arg or 0) & ~_HAS_SPEC
        return _Check(2, _converted_spec_cuts if is_converted else spec_cuts)
    return _PLAIN_CHECKS.get(name)


def _call_check(size: int, call_in: Callable[..., list[Any]], code: CodeType) -> _Check:
    """Return the check of a call in `code`. `call_in` gives its function and arguments."""

    def reads(*slots: Any) -> bool:
        return _call_reads(code.co_name == "__hash__", *call_in(*slots))

    def orders(seen: IdOrders, frame: FrameType, *slots: Any) -> bool:
        return seen.in_call(frame, *call_in(*slots))

    return _Check(size, reads, orders)


def _plain_call(*slots: Any) -> list[Any]:
    return [value for value in slots if value is not ...]


def _unpacking_call(*slots: Any) -> list[Any]:
    values = _plain_call(*slots)
    call = values[:1]
    for given in values[1:]:
        if type(given) is dict:
            call += given.values()
        elif type(given) in _SEQUENCES:
            call += given
        else:  # It is spread like the argument of `tuple`.
            return [tuple, given]
    return call


_WATCH = InstructionWatch(_checks_in)


def _has_id(*values: Any) -> bool:
    return any(type(value) in (*_TEXTS, int) and mirrored(value) != value for value in values)


def _has_numeric_id(*values: Any) -> bool:
    return _has_id(*(value for value in values if type(value) is int))


def _remainder_reads(left: Any, right: Any) -> bool:
    return _has_numeric_id(left, right) or percent_cuts(left, right)


def _converted_spec_cuts(value: Any, spec: Any) -> bool:
    """Like `spec_cuts`, for a `value` that the instruction first turns into text."""
    return type(spec) is str and template_cuts(f"{{:{spec}}}", value)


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


def _call_reads(is_in_hash: bool, *values: Any) -> bool:
    """Return whether a call gives an id to unlisted code, which is the first of `values`."""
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
    if callee is format or (owner is str and callee.__name__ in _FORMATTING):
        cuts = _FORMATTING[callee.__name__] if owner is str else spec_cuts
        return bool(arguments) and cuts(*arguments)
    if any(callee is listed for listed in _ORDERING) and any(map(_has_bound_on_id, arguments)):
        return True
    if not _has_id(*arguments):
        return False
    # From Python 3.15 on, a generator expression gets the iterable itself.
    is_generator = type(callee) is FunctionType and callee.__name__ == "<genexpr>"
    if is_generator or any(callee is listed for listed in _SPREADING):
        return True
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


# By the name of an instruction whose argument does not matter.
_PLAIN_CHECKS = {
    **dict.fromkeys(_ITERATING, _Check(1, _has_id, IdOrders.in_loop)),
    **dict.fromkeys(("RETURN_VALUE", "YIELD_VALUE"), _Check(1, None, IdOrders.in_result)),
    "BINARY_SUBSCR": _Check(2, _part_reads),
    "BINARY_SLICE": _Check(3, _slice_reads),
    "CONTAINS_OP": _Check(2, _search_reads),
}
