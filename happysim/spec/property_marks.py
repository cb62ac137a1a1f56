"""Marks by which a decorator or a suite describes the function of a property to the engines."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from happysim.sandbox.function_marks import FunctionMark
from happysim.spec.property import Property

# A mark on the function of `together`: the properties that it combines.
PARTS: FunctionMark[tuple[Property, ...]] = FunctionMark("happysim_parts", default=())
# A mark that saves a simulation work: can the named process's last step have violated the property?
IS_NEWS: FunctionMark[Callable[[Any, str], bool] | None] = FunctionMark(
    "happysim_is_news", default=None
)
# A mark for diagrams: returns the frozen values that its accessors read from a node, by name.
ACCESSED: FunctionMark[Callable[[Any], dict[str, Any]] | None] = FunctionMark(
    "happysim_accessed", default=None
)
