"""Immutable classes of the standard library that fields and messages may hold.

Each is frozen as a few plain parts. These keep every difference that code can observe, so
`Decimal("1.0")` and `Decimal("1.00")` are two values, as are one instant in two time zones.
Classes are named by text so that their modules are only imported if a protocol uses them.
"""

from __future__ import annotations

import datetime
import sys
from collections.abc import Callable
from importlib import import_module
from pathlib import PosixPath, WindowsPath
from typing import Any, NamedTuple

from happysim.errors import FreezeError


class Form(NamedTuple):
    """How to freeze, thaw and corrupt the values of one standard library class."""

    # Splits a value into plain parts. Saved traces and data folders store these.
    parts: Callable[[Any], tuple[Any, ...]]
    # Rebuilds the value from its class and those parts.
    make: Callable[..., Any] = lambda kind, *parts: kind(*parts)
    # Returns a different value, for a corruption fault.
    other: Callable[[Any], Any] = lambda value: value


def _text(value: Any) -> tuple[str]:
    return (str(value),)


def _clock_parts(value: Any) -> tuple[Any, ...]:
    """Freeze a time or datetime as ISO 8601 text, plus its zone and fold if the text lacks them."""
    zone = value.tzinfo
    is_offset = type(zone) is datetime.timezone and len(_offset_parts(zone)) == 1
    if (zone is None or is_offset) and not value.fold:
        return (value.isoformat(),)
    return value.replace(tzinfo=None).isoformat(), zone, value.fold


def _from_iso(kind: Any, text: str, *more: Any) -> Any:
    value = kind.fromisoformat(text)
    return value.replace(tzinfo=more[0], fold=more[1]) if more else value


def _offset_parts(zone: Any) -> tuple[Any, ...]:
    return zone.__getinitargs__()  # type: ignore[no-any-return]


def _zone_parts(zone: Any) -> tuple[str]:
    if zone.key is None:
        raise FreezeError(f'{zone!r} has no key to save; use ZoneInfo("Area/City") instead')
    return (zone.key,)


_CLOCK = Form(_clock_parts, _from_iso, lambda value: value.replace(second=value.second ^ 1))
_PATH = Form(lambda path: (path.as_posix(),), other=lambda path: path / "?")
# By the name under which `spawn` saves the class.
FORMS = {
    "datetime:datetime": _CLOCK,
    "datetime:time": _CLOCK,
    "datetime:date": Form(_text, _from_iso, lambda date: date.replace(day=1 + (date.day == 1))),
    "datetime:timedelta": Form(
        lambda span: (span.days, span.seconds, span.microseconds),
        other=lambda span: datetime.timedelta(span.days, span.seconds ^ 1, span.microseconds),
    ),
    "datetime:timezone": Form(_offset_parts),
    "zoneinfo:ZoneInfo": Form(_zone_parts),
    "decimal:Decimal": Form(_text, other=lambda number: number.copy_negate() or type(number)(1)),
    "fractions:Fraction": Form(lambda number: number.as_integer_ratio(), other=lambda x: x + 1),
    "uuid:UUID": Form(_text, other=lambda uuid: type(uuid)(int=uuid.int ^ 1)),
    "pathlib:Path": _PATH,
    "pathlib:PurePosixPath": _PATH,
    "pathlib:PureWindowsPath": _PATH,
}


def standard_name(kind: type) -> str:
    """Return the key of `FORMS` for exactly the class `kind`, or "" if there is none.

    A `Path` has the same name on every operating system.
    """
    if kind in (PosixPath, WindowsPath):
        return "pathlib:Path"
    module = str(kind.__module__).partition(".")[0]
    name = f"{module}:{kind.__name__}"
    is_known = name in FORMS and getattr(sys.modules.get(module), kind.__name__, None) is kind
    return name if is_known else ""


def standard_class(name: str) -> type:
    """Return the class for the key `name` of `FORMS`."""
    module, _, attribute = name.partition(":")
    kind: type = getattr(import_module(module), attribute)
    return kind
