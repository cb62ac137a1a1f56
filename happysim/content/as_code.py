"""Values as Python code that rebuilds them, for examples that a user pastes into a test."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import MISSING, fields, is_dataclass
from enum import Enum
from math import isfinite
from typing import Any

from happysim.errors import HappysimError


def code_of(value: Any) -> str:
    """Return an expression for `value`. Classes and functions are named without their module."""
    kind = type(value)
    if kind is float and not isfinite(value):
        return f"float('{value}')"
    if kind in (list, tuple):
        items = ", ".join(map(code_of, value))
        return f"[{items}]" if kind is list else f"({items}{',' if len(value) == 1 else ''})"
    if kind is dict:
        return f"{{{', '.join(f'{code_of(k)}: {code_of(v)}' for k, v in value.items())}}}"
    if isinstance(value, Enum):
        return f"{kind.__name__}.{value.name}"
    if is_dataclass(kind):
        return call_code(getattr(kind, "happysim_maker", kind.__name__), **given_fields(value))
    return str(getattr(value, "__name__", None) or repr(value))


def call_code(name: str, /, *values: Any, **named: Any) -> str:
    """Return the code of a call of the function `name`."""
    parts = [*map(code_of, values), *(f"{key}={code_of(each)}" for key, each in named.items())]
    return f"{name}({', '.join(parts)})"


def given_fields(value: Any) -> dict[str, Any]:
    """Return the arguments that rebuild the dataclass `value`, without those that it implies."""
    known = [each for each in fields(value) if each.init]
    given = {each.name: getattr(value, each.name) for each in known}
    for each in known:
        default = each.default if each.default_factory is MISSING else each.default_factory()
        if repr(given[each.name]) == repr(default):
            del given[each.name]
        elif default is None and each.compare:
            rest = {name: item for name, item in given.items() if name != each.name}
            with suppress(HappysimError, TypeError, ValueError):
                given = rest if type(value)(**rest) == value else given
    return given


def print_as_code(value: Any, printer: Any, cycle: bool) -> None:
    """Serve as `_repr_pretty_`, with which Hypothesis and IPython print `value`."""
    printer.text(code_of(value))
