"""Reflection that depends on how CPython lays out objects, classes, code and frames.

Review this module for each new Python version. None of its functions runs user code.
"""

from __future__ import annotations

import builtins
import ctypes
import dis
import gc
import inspect
import sys
import threading
import types
from builtins import id
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import cache, lru_cache
from itertools import count, pairwise
from typing import Any

from happysim.sandbox.annotations import is_annotation_code

# Bound early, because the determinism check replaces the built-in, and these are addresses.
_id = id
# The newest version whose bytecode and memory layout have been reviewed and tested.
NEWEST_PYTHON = (3, 15)
# The flag `CO_NO_MONITORING_EVENTS` of a code object.
_NO_MONITORING_EVENTS = 0x2000000
# How the names of the instructions end that may use a global.
_OF_GLOBALS = ("_GLOBAL", "_GLOBALS", "_NAME")

# Atoms are immutable and hold no other objects. The three sets differ on purpose.
# Equal values of these types are indistinguishable, so each is its own canonical form. That rules
# out bool and float, because 1 == True == 1.0 and 0.0 == -0.0.
EXACT_ATOMS: frozenset[type] = frozenset({type(None), int, str, bytes})
# The atoms that a node's field may hold.
FIELD_ATOMS = EXACT_ATOMS | {bool, float}
# All atoms: a walk over arbitrary objects stops at these.
ATOMS = FIELD_ATOMS | {complex, types.EllipsisType}

# None before Python 3.15.
FROZEN_DICT: Any = getattr(builtins, "frozendict", None)

# Py_TPFLAGS_HEAPTYPE and Py_TPFLAGS_BASETYPE, which every `class` statement sets.
_CLASS_STATEMENT = 1 << 9 | 1 << 10
_IMMUTABLE_TYPE = 1 << 8
_HAVE_VECTORCALL = 1 << 11
# Two calling conventions of built-in functions, and the word of such a function that applies one.
_METH_O = 0x08
_METH_FASTCALL_WITH_KEYWORDS = 0x82
_VECTORCALL_OF_BUILTIN = 6
# The byte offset of `tp_flags` in a type object.
_FLAGS_OFFSET = 21 * ctypes.sizeof(ctypes.c_void_p)
# A class stays immutable for this many changes; see `_allow_many_changes`.
_CHANGES_MAX = 10_000
_METHODS_IN_C = (types.WrapperDescriptorType, types.MethodDescriptorType)
_DESCRIPTORS_IN_C = (types.GetSetDescriptorType, types.MemberDescriptorType)
_GET_DICT = ctypes.PYFUNCTYPE(ctypes.py_object, ctypes.py_object, ctypes.c_void_p)(
    ("PyObject_GenericGetDict", ctypes.pythonapi)
)
_SET_HANDLED = ctypes.PYFUNCTYPE(None, ctypes.py_object)(
    ("PyErr_SetHandledException", ctypes.pythonapi)
)
# Whether `list(a_set)` and `[*a_set]` copy the table of the set, without an iterator.
LISTS_READ_SETS_DIRECTLY = sys.version_info >= (3, 13)
_STORES = frozenset({dis.opmap["STORE_GLOBAL"], dis.opmap["STORE_ATTR"]})
_OF_CALL = (dis.opmap["CACHE"], dis.opmap["EXTENDED_ARG"])


def is_in_c(kind: type) -> bool:
    """Return whether the class `kind` is implemented in C, going by its flags and methods."""
    return kind.__flags__ & (_CLASS_STATEMENT | _IMMUTABLE_TYPE) != _CLASS_STATEMENT or any(
        (type(each) in _METHODS_IN_C and each.__objclass__ is kind)
        or (type(each) is types.BuiltinFunctionType and each.__self__ is kind)
        for each in vars(kind).values()
    )


def is_immutable(kind: type) -> bool:
    """Return whether `setattr` rejects the class `kind`."""
    return bool(kind.__flags__ & _IMMUTABLE_TYPE)


def base_in_c(kind: type) -> type:
    """Return the nearest base of `kind` that stores data in C, or `object` if there is none.

    With `object`, an instance consists of its attributes, and `object.__new__` can create one.
    """
    larger = (each for each in kind.__mro__ if each.__basicsize__ > object.__basicsize__)
    return next(filter(is_in_c, larger), object)


@lru_cache(maxsize=4096)
def slots_of(kind: type) -> Mapping[str, Any]:
    """Return the descriptor of each `__slots__` entry of `kind`, by mangled name, bases first."""
    spaces = (vars(base) for base in reversed(kind.__mro__) if "__slots__" in vars(base))
    held = (pair for space in spaces for pair in space.items())
    return {name: each for name, each in held if type(each) is types.MemberDescriptorType}


def dict_of(value: Any) -> Mapping[str, Any]:
    """Return the own `__dict__` of `value`, or an empty mapping.

    Neither `__getattr__` nor a `__dict__` property is called: that of a lazy proxy would create
    its target.
    """
    if type(value) is types.FunctionType:  # A large library has thousands.
        return value.__dict__
    try:
        for each in type(value).__mro__:
            if (found := each.__dict__.get("__dict__")) is not None:
                if type(found) not in _DESCRIPTORS_IN_C:
                    return _GET_DICT(ctypes.py_object(value), None)  # type: ignore[no-any-return]
                break
        return object.__getattribute__(value, "__dict__")  # type: ignore[no-any-return]
    except AttributeError:
        return {}


def empty_slots(value: Any) -> tuple[memoryview, ...]:
    """Return a memory view of each unset slot of `value`, which reads 0 until the slot is set.

    The caller must keep `value` alive for as long as it uses the views.
    """
    size = type.__getattribute__(type(value), "__basicsize__") - object.__basicsize__
    size -= size % ctypes.sizeof(ctypes.c_size_t)
    memory = (ctypes.c_char * size).from_address(_id(value) + object.__basicsize__)
    words = memoryview(memory).cast("B").cast("P")
    return tuple(words[at : at + 1] for at, word in enumerate(words) if not word)


def slot_values(value: Any) -> dict[str, Any]:
    """Return the slots of `value` that are set."""
    found = {}
    kind: type = type(value)
    for name, slot in slots_of(kind).items():
        try:
            found[name] = slot.__get__(value)
        except AttributeError:  # It is empty.
            continue
    return found


def attributes_of(value: Any) -> dict[str, Any]:
    """Return the attributes that `value` stores in its `__dict__` and its slots."""
    return {**dict_of(value), **slot_values(value)}


def behind_proxy(proxy: Any) -> Any:
    """Return the object of a `weakref.proxy`, or None if it is dead."""
    # The object is the first field of every weak reference, and None once it is dead.
    return ctypes.py_object.from_address(_id(proxy) + object.__basicsize__).value


def nested_code(code: types.CodeType) -> Iterator[types.CodeType]:
    """Yield `code` and the code of every function, class and comprehension inside it."""
    yield code
    for each in code.co_consts:
        if isinstance(each, types.CodeType) and not is_annotation_code(each):
            yield from nested_code(each)


def instructions(code: types.CodeType) -> Iterator[dis.Instruction]:
    """Yield the instructions of `code`, with the `opname` and `argval` that they have before 3.14.

    That concerns subscripts, constants and `assert`. The `opcode` and the `arg` stay as they are.
    """
    for step in dis.get_instructions(code):
        if step.opname == "BINARY_OP" and step.argrepr == "[]":
            yield step._replace(opname="BINARY_SUBSCR")
        elif step.opname == "LOAD_SMALL_INT":
            yield step._replace(opname="LOAD_CONST")
        elif step.opname != "LOAD_COMMON_CONSTANT":
            yield step
        elif step.argrepr == "AssertionError":
            yield step._replace(opname="LOAD_ASSERTION_ERROR", argval=None)
        else:
            yield step._replace(opname="LOAD_CONST", argval=dis._common_constants[step.arg])  # type: ignore[attr-defined]


def starts_loop(steps: Sequence[dis.Instruction], index: int) -> bool:
    """Return whether a `for` iterates over the value that `steps[index - 1]` has computed."""
    step = steps[index]
    if sys.version_info < (3, 15):
        return step.opname == "GET_ITER"
    # A comprehension now saves its variables first, and a generator expression gets the iterable.
    if (step.opname, step.arg) == ("CALL", 0):
        return any(
            earlier.opname == "MAKE_FUNCTION" and earlier.positions == step.positions
            for earlier in steps[:index]
        )
    return step.opname in ("GET_ITER", "LOAD_FAST_AND_CLEAR")


def constants_in(code: types.CodeType) -> list[Any]:
    """Return the constants that `code` loads. From Python 3.14 on, `co_consts` lacks small ones."""
    steps = instructions(code)
    return [step.argval for step in steps if step.opname in ("LOAD_CONST", "RETURN_CONST")]


@lru_cache(maxsize=8192)
def names_in(code: types.CodeType) -> frozenset[str]:
    """Return the global and attribute names that `code` or its nested code uses."""
    return frozenset(name for each in nested_code(code) for name in each.co_names)


@lru_cache(maxsize=8192)
def global_names_in(code: types.CodeType) -> frozenset[str]:
    """Like `names_in`, but without the names that are only those of attributes."""
    steps = (step for each in nested_code(code) for step in dis.get_instructions(each))
    named = (step for step in steps if step.opcode in dis.hasname)
    return frozenset(step.argval for step in named if step.opname.endswith(_OF_GLOBALS))


def assigned_names(code: types.CodeType) -> set[str]:
    """Return the globals that `code` itself assigns to, and the attributes of all but `self`."""
    names: set[str] = set()
    if _STORES.isdisjoint(code.co_code[::2]):  # Disassembling it takes far longer.
        return names
    for previous, step in pairwise(dis.get_instructions(code)):
        loaded = previous.argval[-1:] if type(previous.argval) is tuple else (previous.argval,)
        if step.opname == "STORE_GLOBAL" or (step.opname == "STORE_ATTR" and loaded != ("self",)):
            names.add(step.argval)
    return names


def stored_attributes(code: types.CodeType) -> set[str]:
    """Return the names of the attributes, of any object, that `code` assigns to."""
    steps = (step for part in nested_code(code) for step in dis.get_instructions(part))
    return {step.argval for step in steps if step.opname == "STORE_ATTR"}


def closure_of(function: Any) -> dict[str, Any]:
    """Return the present values of the variables in the closure of `function`, by name."""
    found = {}
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        with suppress(ValueError):  # The variable is not assigned yet.
            found[name] = cell.cell_contents
    return found


@lru_cache(maxsize=4096)
def imports_in(code: types.CodeType) -> list[tuple[str, Any, int]]:
    """Return the module name, member names and level of each import in or below `code`."""
    found = []
    for part in nested_code(code):
        if dis.opmap["IMPORT_NAME"] in part.co_code[::2]:
            steps = [each for each in instructions(part) if each.opname != "EXTENDED_ARG"]
            for level, members, step in zip(steps, steps[1:], steps[2:], strict=False):
                if step.opname == "IMPORT_NAME":
                    found.append((step.argval, members.argval, level.argval))
    return found


@lru_cache(maxsize=4096)
def makes_set(code: types.CodeType) -> bool:
    """Return whether `code` has a set display, or names the builtin `set` or `frozenset`."""
    if dis.opmap["BUILD_SET"] in code.co_code[::2]:
        return True
    names = {"set", "frozenset"}.intersection(code.co_names)
    steps = dis.get_instructions(code) if names else ()
    return any(each.opname == "LOAD_GLOBAL" and each.argval in names for each in steps)


def awaits_next(frame: types.FrameType) -> bool:
    """Return whether `frame` awaits the result of the call that it is making."""
    later = (each for each in frame.f_code.co_code[frame.f_lasti + 2 :: 2] if each not in _OF_CALL)
    return next(later, None) == dis.opmap["GET_AWAITABLE"]


def is_at_loop(code: types.CodeType, offset: int) -> bool:
    """Return whether the instruction at `offset` makes the iterator of a loop."""
    return code.co_code[offset] == dis.opmap["GET_ITER"]


def is_at_method_call(frame: types.FrameType, name: str) -> bool:
    """Return whether `frame` looks up the method `name` only to call it, from Python 3.12 on."""
    code = frame.f_code
    opcode, argument = code.co_code[frame.f_lasti : frame.f_lasti + 2]
    index, is_called = divmod(argument, 2)
    return opcode == dis.opmap["LOAD_ATTR"] and bool(is_called) and code.co_names[index] == name


def set_handled(error: BaseException | None) -> None:
    """Make `error` the exception that is being handled, until the current `except` block ends."""
    _SET_HANDLED(ctypes.py_object(error))


def locals_of(frame: types.FrameType) -> dict[str, Any]:
    """Return a copy of the local variables of `frame`."""
    cached = frame.f_locals
    found = dict(cached)
    _release(frame, cached)
    return found


def _release(frame: types.FrameType, cached: dict[str, Any]) -> None:
    """Clear the `f_locals` that a frame caches before 3.13, which keeps dropped objects alive."""
    if sys.version_info < (3, 13) and frame.f_code.co_flags & inspect.CO_OPTIMIZED:
        cached.clear()


def suspended_state(owner: Any, frame: types.FrameType) -> tuple[list[str], list[Any]]:
    """Return the bound variable names and all objects held by a suspended generator or coroutine.

    `frame` is the frame of `owner`. The objects are its name, code and function, its variables,
    its evaluation stack, and the exception that it is handling.
    """
    cached = frame.f_locals
    names = list(cached)
    _release(frame, cached)
    parts = gc.get_referents(owner)
    held = [each for each in parts if each is not frame and each is not cached]
    # Without an exception the last entry is None or absent, depending on what ran earlier.
    while held and held[-1] is None:
        held.pop()
    return names, held


class _Unused(Exception):
    """A thread has not touched a `threading.local` yet."""


@contextmanager
def profiling(function: Any) -> Iterator[None]:
    """Make `function` the profile function of this thread during the block."""
    other: Any = sys.getprofile()
    sys.setprofile(function)
    try:
        yield
    finally:
        sys.setprofile(other if callable(other) else None)
        if hasattr(other, "enable"):  # cProfile, which is written in C
            other.enable()


def local_values(objects: Iterable[threading.local]) -> list[dict[str, Any]]:
    """Return the calling thread's attributes of each of `objects`, without running `__init__`."""
    found = []
    for each in objects:
        values: dict[str, Any] = {}
        with suppress(_Unused), _without_init(type(each)):
            values = dict(threading.local.__getattribute__(each, "__dict__"))
        found.append(values)
    return found


@contextmanager
def _without_init(kind: type) -> Iterator[None]:
    """Block the `__init__` that runs at a thread's first access, so that it has no effect."""

    def reject(*args: object, **how: object) -> None:
        raise _Unused

    owner = next(each for each in kind.__mro__ if "__init__" in vars(each))
    if owner in (object, threading.local):
        yield
        return
    real = vars(owner)["__init__"]
    type.__setattr__(owner, "__init__", reject)
    try:
        yield
    finally:
        type.__setattr__(owner, "__init__", real)


@contextmanager
def mutable(kind: type) -> Iterator[None]:
    """Let `setattr` change the class `kind`, even if it is written in C."""
    flags = ctypes.c_ulong.from_address(_id(kind) + _FLAGS_OFFSET)
    immutable = kind.__flags__ & _IMMUTABLE_TYPE if flags.value == kind.__flags__ else 0
    flags.value &= ~immutable
    try:
        yield
    finally:
        flags.value |= immutable


def _allow_many_changes(kind: type) -> None:
    # Each change costs a version tag. Immutable classes share only 131,071 of these, and when they
    # run out, Python 3.12 confuses the classes.
    flags = ctypes.c_ulong.from_address(_id(kind) + _FLAGS_OFFSET)
    if sys.version_info[:2] == (3, 12) and flags.value == kind.__flags__:
        flags.value &= ~_IMMUTABLE_TYPE


def attribute_writer(kind: type, name: str) -> Callable[[Any], None]:
    """Return a function that sets the method `name` of `kind`, even if that is written in C."""
    space, reference, changes = gc.get_referents(kind.__dict__)[0], ctypes.py_object(kind), count()

    def write(value: Any) -> None:
        if next(changes) == _CHANGES_MAX:
            _allow_many_changes(kind)
        space[name] = value
        _forget_lookups(reference)

    return write


class ClassPatches:
    """A context manager that temporarily patches class attributes, even of classes written in C."""

    def __init__(self, by_class: Mapping[type, Mapping[str, Any]]) -> None:
        self._depth = 0
        for kind in by_class:
            _allow_many_changes(kind)
        # Each class, its real namespace, and the attributes that it does not have at the moment.
        self._swapped = [
            (ctypes.py_object(kind), gc.get_referents(kind.__dict__)[0], dict(attributes))
            for kind, attributes in by_class.items()
        ]

    def __enter__(self) -> None:
        self._depth += 1
        if self._depth == 1:
            self._swap()

    def __exit__(self, *error: object) -> None:
        self._depth -= 1
        if not self._depth:
            self._swap()

    def _swap(self) -> None:
        for kind, space, other in self._swapped:
            for name, value in other.items():
                # Other threads use these classes meanwhile, so a method is never missing.
                other[name] = space.get(name)
                if value is None:
                    del space[name]
                else:
                    space[name] = value
            _forget_lookups(kind)


def hide_frames(function: Any) -> None:
    """Hide the calls of `function` from stacks, tracebacks and tracers, as if it were in C.

    CPython skips a frame until it reaches `RESUME`. It hides a frame of its own in this way, from
    Python 3.13 on.
    """
    code = function.__code__
    first, second, *_ = dis.get_instructions(code)
    assert first.opname == "RESUME"
    nothing = bytes([dis.opmap["NOP"], 0]) * (second.offset // 2)
    function.__code__ = code.replace(
        co_code=nothing + code.co_code[second.offset :],
        co_flags=code.co_flags | _NO_MONITORING_EVENTS,
    )


class PythonSlots:
    """A context manager in which classes written in C look up special methods, as others do.

    `methods` are pairs of a class and a name. A slot is skipped if its memory layout is not the
    expected one. It takes no lock, because inside a program that would be a switch point.
    """

    def __init__(self, methods: Iterable[tuple[type, str]]) -> None:
        self._depth = 0
        # Each slot, with its real function and the one that looks the method up.
        self._slots: list[tuple[ctypes.c_void_p, int | None, int | None]] = []
        for kind, name in methods:
            model = type("Model", (), {name: lambda self: None})
            word, number = _SLOTS[name]
            slot = _word_of(kind, word)
            if slot.value != _slot_of(kind, number):
                continue
            self._slots.append((slot, slot.value, _slot_of(model, number)))
            if name == "__init__":  # The fast path for calls of the class skips it.
                _clear_vectorcall_of_aliases()
                fast_path = _word_of(kind, _SLOTS["vectorcall"][0])
                self._slots.append((fast_path, fast_path.value, None))

    def __enter__(self) -> None:
        self._depth += 1
        for slot, _, in_python in self._slots:
            slot.value = in_python

    def __exit__(self, *error: object) -> None:
        self._depth -= 1
        if not self._depth:
            for slot, real, _ in self._slots:
                slot.value = real


class RedirectedBuiltin:
    """A context manager in which the built-in `function` calls `ours` instead.

    `real` does what `function` did, which takes one argument or an array of them. Nothing is
    redirected if the memory layout is not the expected one.
    """

    def __init__(self, function: Any, ours: Callable[..., Any]) -> None:
        self.real = function
        self._depth = 0
        # The address of its `PyMethodDef`, and the first argument of the C function in that.
        two_words = ctypes.c_void_p * 2
        self._words = memoryview(two_words()).cast("B")
        self._before = self._during = bytes(self._words)
        self._hashes = _kept_hashes()
        if type(function) is not types.BuiltinFunctionType:
            return
        words = two_words.from_address(_id(function) + object.__basicsize__)
        if words[1] != _id(function.__self__):
            return
        self.real = _new_builtin(words[0], function.__self__, function.__module__)
        _FIRST_HASHES[object.__hash__(function)] = _HASH_OF_BUILTIN(function)
        # A function whose first argument is a module is named and pickled as a global.
        kind = type("Module", (types.ModuleType,), {"__call__": staticmethod(ours)})
        module = kind(function.__module__)
        definition = (ctypes.c_void_p * 4)()
        ctypes.memmove(definition, words[0] or 0, ctypes.sizeof(definition))
        convention = ctypes.c_int.from_buffer(definition, 2 * ctypes.sizeof(ctypes.c_void_p))
        if convention.value == _METH_O:
            call = ctypes.pythonapi["PyObject_CallOneArg"]
        else:
            call = ctypes.pythonapi["PyObject_Vectorcall"]
            _pass_keywords_to(function, definition)
        definition[1] = ctypes.cast(call, ctypes.c_void_p)
        # The function holds both without counting, so they must never be freed.
        _add_reference(module)
        _add_reference(definition)
        self._words = memoryview(words).cast("B")
        self._before = bytes(words)
        self._during = bytes(two_words(ctypes.addressof(definition), _id(module)))

    def __enter__(self) -> None:
        self._depth += 1
        self._hashes.__enter__()
        self._words[:] = self._during  # In one step, because other threads call the function.

    def __exit__(self, *error: object) -> None:
        self._depth -= 1
        if not self._depth:
            self._words[:] = self._before
        self._hashes.__exit__()


_HASH_OF_BUILTIN: Any = types.BuiltinFunctionType.__hash__
# By the address of each redirected built-in: its hash, which follows from its C function.
_FIRST_HASHES: dict[int, int] = {}


@cache
def _kept_hashes() -> PythonSlots:
    """Return a context in which a redirected built-in is still found in a set or a dict."""

    def first_hash(function: Any) -> int:
        return _FIRST_HASHES.get(object.__hash__(function)) or int(_HASH_OF_BUILTIN(function))

    attribute_writer(types.BuiltinFunctionType, "__hash__")(first_hash)
    return PythonSlots([(types.BuiltinFunctionType, "__hash__")])


def _pass_keywords_to(function: Any, definition: Any) -> None:
    """Let `function` and its new `definition`, which take an array, be called as `sorted` is.

    The real C function ignores the further argument, if it takes no keywords.
    """
    definition[2] = _METH_FASTCALL_WITH_KEYWORDS
    with_keywords = _word_of(sorted, _VECTORCALL_OF_BUILTIN)
    _word_of(function, _VECTORCALL_OF_BUILTIN).value = with_keywords.value


def _word_of(kind: object, word: int) -> ctypes.c_void_p:
    return ctypes.c_void_p.from_address(_id(kind) + word * ctypes.sizeof(ctypes.c_void_p))


def deallocator_of(kind: type) -> int:
    """Return the address of the C function that frees the objects of `kind`."""
    return int(_slot_of(kind, 52) or 0)  # Py_tp_dealloc


def set_special_method(kind: type, name: str, function: Any) -> None:
    """Permanently set the method `name` of `kind`, `__hash__` or `__init__`, to `function`.

    A class written in C is left unchanged if its memory layout is not the expected one.
    """
    if not is_immutable(kind):
        type.__setattr__(kind, name, function)
        return
    model, (word, number) = type("Model", (), {name: function}), _SLOTS[name]
    slots = [_word_of(each, word) for each in (kind, model)]
    if [each.value for each in slots] == [_slot_of(each, number) for each in (kind, model)]:
        gc.get_referents(kind.__dict__)[0][name] = function
        _forget_lookups(ctypes.py_object(kind))
        slots[0].value = slots[1].value
        if name == "__init__" and sys.version_info >= (3, 14):
            _clear_vectorcall(kind)


def _clear_vectorcall(kind: type) -> None:
    """Remove the fast path for calls of the class `kind`, because it skips `__init__`."""
    word, number = _SLOTS["vectorcall"]
    slot = _word_of(kind, word)
    if slot.value == _slot_of(kind, number):
        _clear_vectorcall_of_aliases()
        slot.value = None


def _clear_vectorcall_of_aliases() -> None:
    """Let aliases such as `list[str]` look up how to call their class, instead of assuming it.

    In Python 3.13.0, calling an older alias would otherwise crash once that fast path is gone.
    """
    flags = ctypes.c_ulong.from_address(_id(types.GenericAlias) + _FLAGS_OFFSET)
    if flags.value == types.GenericAlias.__flags__:
        flags.value &= ~_HAVE_VECTORCALL


# The offsets of some slots in a type, in words, and their numbers in `PyType_GetSlot`.
_SLOTS = {
    "__repr__": (11, 66),
    "__hash__": (15, 59),
    "__iter__": (27, 62),
    "__init__": (37, 60),
    "vectorcall": (50, 82),
}
_new_builtin = ctypes.PYFUNCTYPE(
    ctypes.py_object, ctypes.c_void_p, ctypes.py_object, ctypes.py_object
)(("PyCFunction_NewEx", ctypes.pythonapi))
_add_reference = ctypes.PYFUNCTYPE(None, ctypes.py_object)(("Py_IncRef", ctypes.pythonapi))
_slot_of = ctypes.PYFUNCTYPE(ctypes.c_void_p, ctypes.py_object, ctypes.c_int)(
    ("PyType_GetSlot", ctypes.pythonapi)
)
_forget_lookups = ctypes.pythonapi["PyType_Modified"]
_forget_lookups.restype = None
