"""Functions that were taken before a gate stood for them, as in `def wait(clock=time.monotonic)`.

Where a program can reach one, the gate takes its place, for good: outside of runs it is the same.
"""

from __future__ import annotations

from builtins import id
from datetime import datetime
from functools import partial
from operator import is_
from types import BuiltinFunctionType, FunctionType
from typing import Any

from happysim.programs.heap.places import Place
from happysim.sandbox.intercept import REPLACED


def gate_place(place: Place) -> None:
    """Put gates into a place; that is how runs find it at first."""
    held = tuple(map(gated, place.first))
    if not all(map(is_, held, place.first)):
        place.write(held)
        place.first = place.read()


def gate_defaults(function: FunctionType) -> None:
    """Put gates among the defaults of a function."""
    if function.__defaults__:
        function.__defaults__ = tuple(map(gated, function.__defaults__))
    if named := function.__kwdefaults__:
        named.update({name: gated(each) for name, each in named.items()})


def gated(value: Any) -> Any:
    """What stands for a function by now; any other value itself."""
    if not callable(value):
        return value
    kind = type(value)
    if id(value) in REPLACED:
        return gated(REPLACED[id(value)])
    if kind is BuiltinFunctionType and value.__self__ is datetime and "now" in value.__name__:
        return getattr(datetime, value.__name__)
    if kind is staticmethod and (gate := gated(value.__func__)) is not value.__func__:
        return staticmethod(gate)
    if kind is partial and (gate := gated(value.func)) is not value.func:
        return partial(gate, *value.args, **value.keywords)
    return value
