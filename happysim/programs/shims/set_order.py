"""Observes the code of a program that sees the order of a set.

Real processes order strings by their hash seeds, and other objects by their addresses. One order
is not all, so such a program has no proof. The order of a set of numbers is the real one.

The order is never changed, because correct code may pair a loop with a read that we do not see:
one at import, in a property, or by C code such as `dict.fromkeys`.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice
from types import FrameType

from happysim.model.adoption.set_orders import ELEMENTS_MAX, Order, ignores_order, order_of
from happysim.model.program_form import SET_ORDERS
from happysim.programs.config import ProgramConfig
from happysim.programs.fidelity.system import SET_ORDER
from happysim.programs.frames import is_aside, place
from happysim.programs.heap.isolated_modules import is_own

# These iterate over a set for their caller.
_HELPER_MODULES = frozenset({"_weakrefset", "collections", "heapq", "happysim.content.stable_set"})
# The other loops of a framework are taken to be over its own sets. These are over the user's.
_SERIALIZERS = {
    "fastapi.encoders": ("jsonable_encoder",),
    "pydantic.main": ("model_dump", "model_dump_json"),
    "pydantic.type_adapter": ("dump_python", "dump_json"),
}
_EXECUTORS = "concurrent.futures._base"


def observe(config: ProgramConfig, elements: Iterable[object], caller: FrameType) -> None:
    """Note it if `caller` is code of the program that sees an arbitrary order of `elements`."""
    while _is_helper(caller) and caller.f_back is not None:
        caller = caller.f_back
    if _is_of_engine(caller) or SET_ORDERS not in config.left_out:
        return
    if not (is_own(config.ownership, caller) or _is_serializer(caller)):
        return
    if order_of(islice(elements, ELEMENTS_MAX)) is Order.FIXED or is_aside():
        return
    if not ignores_order(caller):
        config.notes.gaps.add(SET_ORDER.note(place(caller)))


def _is_helper(frame: FrameType) -> bool:
    module = frame.f_globals.get("__name__")
    return module in _HELPER_MODULES or (module == _EXECUTORS and frame.f_code.co_name == "map")


def _is_serializer(frame: FrameType) -> bool:
    functions = _SERIALIZERS.get(frame.f_globals.get("__name__", ""))
    return functions is not None and frame.f_code.co_name in functions


def _is_of_engine(frame: FrameType) -> bool:
    return str(frame.f_globals.get("__name__")).startswith("happysim.")
