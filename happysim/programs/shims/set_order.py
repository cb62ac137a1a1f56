"""Observes the code of a program that sees the order of a set.

Real processes order strings by their hash seeds, and other objects by their addresses. One order
is not all, so such a program has no proof. The order of a set of numbers is the real one.

The order is never changed, because correct code may pair a loop with a read that we do not see:
one at import, in a property, or by C code such as `dict.fromkeys`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import islice
from types import FrameType
from typing import Any

from happysim.model.adoption.set_orders import ELEMENTS_MAX, Order, ignores_order, order_of
from happysim.model.program_form import SET_ORDERS
from happysim.programs.config import ProgramConfig
from happysim.programs.fidelity.system import SET_ORDER
from happysim.programs.frames import is_aside, place
from happysim.programs.heap.isolated_modules import is_own
from happysim.sandbox.cpython import locals_of
from happysim.sandbox.ownership import Owner, Ownership, owner_of_file, package_of
from happysim.sandbox.set_reads import FROZENSET_ITER, SET_ITER

# These iterate over a set for their caller.
_HELPER_MODULES = frozenset({"_weakrefset", "collections", "heapq", "happysim.content.stable_set"})
# A framework's other loops are over its own sets, unless it has just got the set as an argument.
_SERIALIZERS = {
    "fastapi.encoders": ("jsonable_encoder",),
    "pydantic.main": ("model_dump", "model_dump_json"),
    "pydantic.type_adapter": ("dump_python", "dump_json"),
}
_WRAPPERS_OF_REPR = ("reprlib", "dataclasses")
_EXECUTORS = "concurrent.futures._base"
# Between a program and `Executor.map`.
_SHIMS_OF_MAP = frozenset({"_map", "call"})
# These wait for, copy or log all elements of their argument alike.
_ORDERLESS_PACKAGES = frozenset({"asyncio", "concurrent", "copy", "dataclasses", "logging"})
# So many of the objects in the arguments of a call are searched for a set. More may hold any.
_ARGUMENTS_MAX = 4096
# How to read each container without running the code of a subclass.
_CONTENTS: dict[type, Callable[[Any], Iterable[Any]]] = {
    set: SET_ITER,
    frozenset: FROZENSET_ITER,
    dict: dict.values,
    list: list.__iter__,
    tuple: tuple.__iter__,
}
# Unique among live objects, like `id`, but it calls no audit hook.
_address = object.__hash__


def observe(config: ProgramConfig, elements: Iterable[object], caller: FrameType) -> None:
    """Note it if `caller` is code of the program that sees an arbitrary order of `elements`."""
    while _is_helper(caller) and caller.f_back is not None:
        caller = caller.f_back
    if _is_of_engine(caller) or SET_ORDERS not in config.left_out:
        return
    first = list(islice(elements, ELEMENTS_MAX))
    reader: FrameType | None = caller
    if not (is_own(config.ownership, caller) or _is_serializer(caller)):
        reader = _giver_of(first, caller, config.ownership)
    if reader is None or order_of(first) is Order.FIXED or is_aside():
        return
    if not ignores_order(caller, first):
        config.notes.gaps.add(SET_ORDER.note(place(reader)))


def _giver_of(elements: list[object], frame: FrameType, ownership: Ownership) -> FrameType | None:
    """Return the program's frame, if it has passed a set of `elements` to the code in `frame`."""
    while (caller := frame.f_back) is not None and not is_own(ownership, caller):
        frame = caller
    if caller is None or _is_of_engine(frame) or package_of(frame) in _ORDERLESS_PACKAGES:
        return None
    # Not only the parameters, because the function may have assigned to those.
    return caller if _may_hold(list(locals_of(frame).values()), elements) else None


def _may_hold(values: list[Any], elements: list[object]) -> bool:
    """Return whether a set of `elements` may be among `values`, or in their containers."""
    addresses = set(map(_address, elements))
    seen = set()
    for value in values:
        base: Any = next((kind for kind in _CONTENTS if issubclass(type(value), kind)), None)
        if base is None or _address(value) in seen:
            continue
        seen.add(_address(value))
        if base not in (set, frozenset):
            values += islice(_CONTENTS[base](value), _ARGUMENTS_MAX)
        elif addresses.issubset(map(_address, _CONTENTS[base](value))):
            return True
        if len(values) > _ARGUMENTS_MAX:
            return True
    return False


def _is_helper(frame: FrameType) -> bool:
    module = frame.f_globals.get("__name__")
    if module in _HELPER_MODULES or (module == _EXECUTORS and frame.f_code.co_name == "map"):
        return True
    # The `__repr__` of a dataclass is generated, and is wrapped by a guard against recursion.
    if module in _WRAPPERS_OF_REPR and frame.f_code.co_name == "wrapper":
        return True
    if owner_of_file(frame.f_code.co_filename) is Owner.GENERATED:
        return frame.f_code.co_name == "__repr__"
    return _is_of_engine(frame) and frame.f_code.co_name in _SHIMS_OF_MAP


def _is_serializer(frame: FrameType) -> bool:
    functions = _SERIALIZERS.get(frame.f_globals.get("__name__", ""))
    return functions is not None and frame.f_code.co_name in functions


def _is_of_engine(frame: FrameType) -> bool:
    return str(frame.f_globals.get("__name__")).startswith("happysim.")
