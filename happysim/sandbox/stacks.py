"""The call stack of a paused thread or greenlet, with the values that its frames hold.

`f_locals` is not enough: `get("a") + get("b")` and every `for` loop keep values on the evaluation
stack. CPython has no API for that stack in a running frame, so it is read from memory. Only slots
below the operands of the current instruction are read, because these are alive.

Review this module for each new Python version. On any other interpreter it raises `Unreadable`.
"""

from __future__ import annotations

import _ctypes
import contextvars
import ctypes
import dis
import inspect
import sys
import sysconfig
import types
from collections.abc import Generator, Iterator
from contextlib import closing, suppress
from functools import cache, lru_cache, partial
from itertools import count
from pathlib import PurePath
from types import CodeType, FrameType
from typing import Any, NamedTuple

from happysim.sandbox.cpython import NEWEST_PYTHON, is_in_c
from happysim.sandbox.ownership import Owner, owner_of_file

# Bound early, because the determinism check replaces the built-in, and these are addresses.
_id = id
_VERSION = sys.version_info[:2]
_IS_TAGGED = _VERSION >= (3, 14)
# A `for` loop has a second slot. Over a sequence, it keeps an index there and makes no iterator.
HAS_LOOP_INDEXES = _VERSION >= (3, 15)
_WORD = 8
# Byte offsets of `PyFrameObject.f_frame`, and of the stack top and the slots in that frame.
_FRAME, _TOP, _SLOTS = 24, 64, 80 if _IS_TAGGED else 72
# All words of the process, by their address in words.
_MEMORY = (ctypes.c_size_t * (sys.maxsize // _WORD)).from_address(0)
_ENDS = frozenset(
    {"RETURN_VALUE", "RETURN_CONST", "RAISE_VARARGS", "RERAISE", "JUMP_FORWARD", "JUMP_BACKWARD"}
    | {"JUMP_BACKWARD_NO_INTERRUPT"}
)
_CALLS = frozenset({"CALL", "CALL_KW", "CALL_FUNCTION_EX", "PRECALL"})
# These call one special method, and leave at least one value or none.
_WITH_RESULT = frozenset(
    {"BEFORE_WITH", "BEFORE_ASYNC_WITH", "LOAD_ATTR", "LOAD_METHOD", "LOAD_SUPER_ATTR", "GET_ITER"}
    | {"BINARY_SUBSCR", "BINARY_OP", "TO_BOOL", "UNARY_NOT", "SEND", "YIELD_VALUE", "RESUME"}
)
_WITHOUT_RESULT = ("STORE_ATTR", "STORE_SUBSCR", "DELETE_ATTR", "DELETE_SUBSCR", "POP_JUMP_")
# The operators that may call a special method before any effect, and how many operands choose it.
_OPERANDS = {
    "BINARY_OP": 2,
    "BINARY_SUBSCR": 2,
    "COMPARE_OP": 2,
    "CONTAINS_OP": 2,
    "DELETE_SUBSCR": 2,
    "STORE_SUBSCR": 2,
    "LOAD_ATTR": 1,
    "LOAD_METHOD": 1,
}
_GENERATORS = (types.GeneratorType, types.CoroutineType)
_BUILTINS = (types.BuiltinFunctionType, types.MethodDescriptorType)
# Functions in C that call one Python function, and keep nothing meanwhile.
_STATELESS = frozenset(
    {"next", "len", "getattr", "setattr", "generator.send", "generator.throw", "generator.close"}
    | {"coroutine.send", "coroutine.throw"}
)
# Modules whose calls of builtins hide no state: it follows from an SQL statement and its data,
# which are hashed.
_COLLECTS_ROWS = ("sqlalchemy.", "happysim.programs.libraries.postgres.")
_COLLECTIONS = (list, tuple, set)
_object_at = _ctypes.PyObj_FromPtr
_add_reference = ctypes.PYFUNCTYPE(None, ctypes.c_void_p)(("Py_IncRef", ctypes.pythonapi))
_drop_reference = ctypes.PYFUNCTYPE(None, ctypes.c_void_p)(("Py_DecRef", ctypes.pythonapi))
_RUN_IN_CONTEXT = contextvars.Context.run.__qualname__


class Unreadable(Exception):
    """The frames of this interpreter, or of this function, cannot be read."""


class _Site(NamedTuple):
    """A bytecode instruction, and how many frame slots stay valid while it makes a call."""

    name: str
    offset: int
    alive: int


class StackState(NamedTuple):
    """The state of a paused call stack: the position and the values of each frame.

    `hidden` names a line at which a builtin keeps further state in C, as `sum(generator)` keeps its
    total.
    """

    values: list[Any]
    hidden: str


def stack_state(
    frames: list[FrameType], traced: FrameType | None = None, is_inside_line: bool = False
) -> StackState:
    """Return the state of `frames`, which are listed innermost first. Raises `Unreadable`.

    The frame `traced` is paused in a trace function: before a line, unless it `is_inside_line`.
    """
    if not is_supported():
        raise Unreadable(f"a paused stack on Python {sys.version.split()[0]}")
    found: list[Any] = []
    inner: FrameType | None = None
    hidden = ""
    for frame in frames:
        code = frame.f_code
        site = _sites(code).get(frame.f_lasti)
        if site is None:
            raise Unreadable(f"a stack that is paused at the start of {code.co_qualname}")
        alive = site.alive
        if frame is traced:
            alive = _tops(code)[site.offset] if is_inside_line else _top(frame)
        if inner is not None and not _is_clear(frame, site, inner):
            if not str(frame.f_globals.get("__name__")).startswith(_COLLECTS_ROWS):
                hidden = _place(frames[frames.index(frame) :])
            # The operands of an instruction that is not listed here may be gone.
            is_known = site.name in _CALLS or site.name == "FOR_ITER"
            alive = alive if is_known else max(len(_slot_names(code)), alive - 2)
        values = (each for each in _slots(frame, 0, alive) if type(each) is not FrameType)
        found += frame.f_globals.get("__name__"), code.co_qualname, site.offset, *values
        inner = frame
    return StackState(found, hidden)


def _place(frames: list[FrameType]) -> str:
    """Return the innermost line of `frames` that is the user's or a library's, if there is one."""
    shown = Owner.USER, Owner.LIBRARY
    at = next(
        (each for each in frames if owner_of_file(each.f_code.co_filename) in shown), frames[0]
    )
    return f"{PurePath(at.f_code.co_filename).name}, line {at.f_lineno}"


def variables_of(frame: FrameType) -> dict[str, Any]:
    """Return the local variables of a running `frame`.

    Before Python 3.13, reading `f_locals` would make a trace function write old values back.
    """
    if not is_supported():
        is_function = frame.f_code.co_flags & inspect.CO_OPTIMIZED
        return dict(frame.f_locals) if is_function and _VERSION >= (3, 13) else {}
    code, found = frame.f_code, {}
    names = _slot_names(code)
    for name, value in zip(names, _slots(frame, 0, len(names)), strict=True):
        is_cell = type(value) is types.CellType and name in (*code.co_cellvars, *code.co_freevars)
        with suppress(ValueError):  # an empty cell
            if value is not ...:
                found[name] = value.cell_contents if is_cell else value
    return found


def function_of(frame: FrameType) -> types.FunctionType | None:
    """Return the function that the running `frame` is a call of, or None if that is unreadable."""
    offset = _function_offset()
    if offset is None:
        return None
    function: types.FunctionType = _object_at(_header_word(frame, offset))
    return function


@cache
def _function_offset() -> int | None:
    """Return the byte offset at which a frame has its function."""

    def probe() -> int | None:
        frame = sys._getframe()
        offsets = range(0, _TOP, _WORD)
        return next((at for at in offsets if _header_word(frame, at) == _id(probe)), None)

    return probe() if is_supported() else None


def _header_word(frame: FrameType, offset: int) -> int:
    return ctypes.c_size_t.from_address(_base(frame) + offset).value & ~1


def loop_indexes(frame: FrameType) -> list[int]:
    """Return the positions of the loops in the suspended `frame` that have no iterator.

    They are not objects, so the garbage collector does not list them. Raises `Unreadable`.
    """
    if not HAS_LOOP_INDEXES:
        return []
    if not is_supported():
        if dis.opmap["GET_ITER"] in frame.f_code.co_code[::2]:
            raise Unreadable(f"a paused loop on Python {sys.version.split()[0]}")
        return []
    return [word >> 2 for word in _words(frame, 0, _top(frame)) if word & 3 == 3]


def operands(frame: FrameType, count: int) -> list[Any]:
    """Return the top `count` stack values of `frame`, which is paused before an instruction.

    Call it only from a trace function, and only if `is_supported()`. An empty slot gives `...`, as
    do all if the bytecode cannot be read.
    """
    top = _tops(frame.f_code).get(frame.f_lasti)
    return [...] * count if top is None else _slots(frame, top - count, top)


def slots_in_use(code: CodeType, offset: int) -> int | None:
    """Return how many slots a frame of `code` uses before the instruction at `offset`, if known."""
    return _tops(code).get(offset)


def class_address_in(frame: FrameType, slot: int) -> int:
    """Return the `id` of the class of the operand in `slot` of `frame`; see `operands`.

    It is several times faster than that function, which calls the audit hooks for each value.
    """
    base = _MEMORY[(_id(frame) + _FRAME) // _WORD]
    address = _MEMORY[(base + _SLOTS) // _WORD + slot]
    class_address: int = _MEMORY[address // _WORD + 1]
    return class_address


def replace_operand(frame: FrameType, slot: int, value: object) -> None:
    """Put `value` in place of the operand in `slot` of `frame`; see `operands`."""
    index = (_base(frame) + _SLOTS) // _WORD + slot
    old = _MEMORY[index]
    # In this order, an interrupt can only leak a reference.
    _add_reference(_id(value))
    _MEMORY[index] = _id(value)
    if not old & 1:  # A slot with that tag has only borrowed its reference.
        _drop_reference(old)


def operand_addresses(frame: FrameType) -> list[int]:
    """Return the `id` of each operand of the operator that `frame` is executing, if it is.

    The operands themselves may have been released by now.
    """
    try:
        site = _sites(frame.f_code).get(frame.f_lasti) if is_supported() else None
    except Unreadable:
        return []
    if site is None or site.name not in _OPERANDS:
        return []
    top = _tops(frame.f_code)[site.offset]
    return [word & ~1 for word in _words(frame, top - _OPERANDS[site.name], top)]


def next_callee(frame: FrameType) -> Any:
    """Return what `frame` is about to call, or None if that is unreadable.

    Call it only from a trace function, while `frame` is paused before a call instruction.
    """
    try:
        site = _sites(frame.f_code).get(frame.f_lasti) if is_supported() else None
    except Unreadable:
        return None
    return None if site is None else _callee(frame, site)


@cache
def is_supported() -> bool:
    """Return whether this interpreter lays out its frames as expected."""
    is_plain = not sysconfig.get_config_var("Py_GIL_DISABLED") and not hasattr(sys, "getobjects")
    if sys.implementation.name != "cpython" or not is_plain or _VERSION > NEWEST_PYTHON:
        return False

    def probe(first: object, second: object) -> bool:
        words = _words(sys._getframe(), 0, 2)
        return [each & ~1 for each in words] == [_id(first), _id(second)]

    return ctypes.sizeof(ctypes.c_void_p) == _WORD and probe(object(), object())


def keeping_on_stack(values: Generator[Any, None, None]) -> Generator[Any, None, None]:
    """Yield `values` and keep them on the stack, so that a half-built `list` of them is visible."""
    seen = []
    with closing(values):
        for each in values:
            seen.append(each)
            yield each


def is_iterated_next(frame: FrameType) -> bool:
    """Return whether `frame` hands the result of its current call to `for`, `list` or the like."""
    sites = _sites(frame.f_code) if is_supported() else {}
    site = sites.get(frame.f_lasti)
    if site is None or site.name not in _CALLS:
        return False
    first, second = _two_after(frame.f_code, site.offset)
    if first.opname in ("PRECALL", "CALL") and first.arg == 1:
        callee = _callee(frame, sites[first.offset])
        return type(callee) is type and callee in _COLLECTIONS
    return (first.opname, second.opname) == ("GET_ITER", "FOR_ITER")


def _is_clear(frame: FrameType, site: _Site, inner: FrameType) -> bool:
    """Return whether the C code between `frame` and its callee `inner` holds no hidden state.

    `site` is the instruction that `frame` is executing.
    """
    if site.name in _CALLS:
        # A call from Python to Python has taken its operands off the stack.
        if 0 <= _top(frame) <= site.alive:
            return True
        callee = _callee(frame, site)
        if (
            inner.f_code is keeping_on_stack.__code__
            and type(callee) is type
            and callee in _COLLECTIONS
        ):
            (argument,) = _slots(frame, site.alive + 2, site.alive + 3)
            return type(argument) is types.GeneratorType and argument.gi_frame is inner
        return _is_stateless(callee, frame, inner)
    if site.name == "FOR_ITER":
        end = site.alive - 1 if HAS_LOOP_INDEXES else site.alive
        (iterator,) = _slots(frame, end - 1, end)
        return type(iterator) in _GENERATORS or not is_in_c(type(iterator))
    if site.name in _WITH_RESULT or site.name.startswith(_WITHOUT_RESULT):
        is_generator = inner.f_code.co_flags & inspect.CO_GENERATOR
        return not is_generator or site.name in ("SEND", "YIELD_VALUE", "RESUME")
    return site.name == "WITH_EXCEPT_START" or inner.f_code.co_name == "__contains__"


def _callee(frame: FrameType, site: _Site) -> Any:
    address = next(filter(None, (each & ~1 for each in _words(frame, site.alive, site.alive + 2))))
    # A finalizer may run while the call releases its operands. The low half is the reference count.
    return _object_at(address) if ctypes.c_uint32.from_address(address).value else len


def _is_stateless(callee: Any, frame: FrameType, inner: FrameType) -> bool:
    # A bound method lends its slot to its first argument for the call.
    if inner.f_code.co_argcount and _words(inner, 0, 1)[0] & ~1 == _id(callee):
        return True
    arguments: tuple[Any, ...] = ()
    while issubclass(type(callee), partial | types.MethodType):
        is_partial = issubclass(type(callee), partial)
        callee, arguments = (callee.func, callee.args) if is_partial else (callee.__func__, ())
    if type(callee) in _BUILTINS and callee.__qualname__ == _RUN_IN_CONTEXT:
        if arguments:
            return _is_stateless(arguments[0], frame, inner)
        # The function that it runs is off the stack by now, so look at the candidates.
        held = variables_of(frame).values()
        candidates = [each for each in held if type(each) in (*_BUILTINS, partial, type)]
        return all(_is_stateless(each, frame, inner) for each in candidates)
    if type(callee) in _BUILTINS:
        return callee.__qualname__ in _STATELESS
    kind: Any = callee if issubclass(type(callee), type) else type(callee)
    if kind is types.FunctionType or not is_in_c(kind):
        return True
    return kind is callee and inner.f_code.co_name in ("__init__", "__new__")


# -- bytecode ------------------------------------------------------------------------------------


@lru_cache(maxsize=4096)
def _slot_names(code: CodeType) -> list[str]:
    found: list[str] = []
    with suppress(IndexError):
        for number in count():
            found.append(code._varname_from_oparg(number))  # type: ignore[attr-defined]
    return found


@lru_cache(maxsize=4096)
def _sites(code: CodeType) -> dict[int, _Site]:
    """Map each byte offset of `code` to its instruction and the number of valid frame slots.

    Offsets of inline caches are included, because a frame may point into one.
    """
    steps = list(dis.get_instructions(code))
    ends = [*(each.offset for each in steps[1:]), len(code.co_code)]
    found: dict[int, _Site] = {}
    for place, before, after in _depths(code, steps):
        step, offset = steps[place], steps[place].offset
        name = step.opname
        if name == "PRECALL":  # Python 3.11 makes the call here or in the next one, as it warms up.
            offset, alive = ends[place], after - 2
        elif name in _CALLS:
            alive = after - 1
        elif name in ("FOR_ITER", "WITH_EXCEPT_START"):
            alive = before
        else:
            alive = after if name.startswith(_WITHOUT_RESULT) else min(before, after) - 1
        site = _Site(name, offset, len(_slot_names(code)) + max(0, alive))
        found |= dict.fromkeys(range(step.offset, ends[place], 2), site)
    return found


@lru_cache(maxsize=4096)
def _tops(code: CodeType) -> dict[int, int]:
    """Map the offset of each instruction of `code` to the number of slots in use before it.

    From Python 3.12 on, a frame does not store that number while an instruction is traced.
    """
    steps, names = list(dis.get_instructions(code)), len(_slot_names(code))
    with suppress(Unreadable):
        return {steps[at].offset: names + depth for at, depth, _ in _depths(code, steps)}
    return {}


@lru_cache(maxsize=4096)
def _two_after(code: CodeType, offset: int) -> tuple[dis.Instruction, dis.Instruction]:
    later = [each for each in dis.get_instructions(code) if each.offset > offset][:2]
    return later[0], later[-1]


def _depths(code: CodeType, steps: list[dis.Instruction]) -> Iterator[tuple[int, int, int]]:
    """Yield each reachable instruction's index, and the stack depth before and after it.

    `steps` are the instructions of `code`.
    """
    places = {each.offset: place for place, each in enumerate(steps)}
    handlers = dis.Bytecode(code).exception_entries  # type: ignore[attr-defined]
    waiting = [(places[each.target], each.depth + 1 + each.lasti) for each in handlers] + [(0, 0)]
    depths: dict[int, int] = {}
    while waiting:
        place, depth = waiting.pop()
        if depths.get(place, depth) != depth or not 0 <= depth <= code.co_stacksize:
            raise Unreadable(f"the bytecode of {code.co_qualname}")
        if place in depths:
            continue
        depths[place], step = depth, steps[place]
        after = depth + dis.stack_effect(step.opcode, step.arg, jump=False)
        after = depth + 1 if step.opname == "RETURN_GENERATOR" else after
        yield place, depth, after
        # In Python 3.14, END_ASYNC_FOR names the start of its loop, but does not jump there.
        if step.opcode in dis.hasjrel and step.opname != "END_ASYNC_FOR":
            effect = dis.stack_effect(step.opcode, step.arg, jump=True)
            waiting.append((places[step.argval], depth + effect))
        if step.opname not in _ENDS:
            waiting.append((place + 1, after))


# -- memory --------------------------------------------------------------------------------------


def _base(frame: FrameType) -> int:
    return ctypes.c_size_t.from_address(_id(frame) + _FRAME).value


def _top(frame: FrameType) -> int:
    """Return how many slots of `frame` hold variables or evaluation stack values.

    Before Python 3.14 it is -1 during a call into C.
    """
    base = _base(frame)
    if _IS_TAGGED:
        return (ctypes.c_size_t.from_address(base + _TOP).value - base - _SLOTS) // _WORD
    return ctypes.c_int.from_address(base + _TOP).value


def _words(frame: FrameType, first: int, end: int) -> list[int]:
    row = (ctypes.c_size_t * end).from_address(_base(frame) + _SLOTS)
    return row[first:]


def _slots(frame: FrameType, first: int, end: int) -> list[Any]:
    """Return the objects in the variable and stack slots `first:end`, with `...` if empty."""
    return [
        word >> 2 if word & 3 == 3 else _object_at(word & ~1) if word > 1 else ...
        for word in _words(frame, first, end)
    ]
