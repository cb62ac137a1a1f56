"""A random draw as a diagram shows it: the value that the code got, and the line that drew it."""

from __future__ import annotations

from types import FrameType
from typing import NamedTuple

from happysim.content.describe import in_python
from happysim.content.freeze import freeze
from happysim.errors import FreezeError
from happysim.model.raised import Line
from happysim.sandbox.ownership import Owner, owner_of_file


class Drawn(NamedTuple):
    """The text of the `value` of a draw. `line` is None if happysim itself has drawn it."""

    value: str
    line: Line | None


def drawing_line(frame: FrameType) -> Line | None:
    """Return the current line of `frame`, or None if that is a line of happysim."""
    file = frame.f_code.co_filename
    owner = owner_of_file(file)
    if owner in (Owner.ENGINE, Owner.PROTOCOL):
        return None
    return Line(file, frame.f_lineno, frame.f_code.co_qualname, is_own=owner is Owner.USER)


def emulated_draw(frame: FrameType, result: object) -> Drawn | None:
    """Return the draw of the call of `VirtualSystem.emulate` in `frame`, which returns `result`.

    Returns None unless it emulates a function of `random` that has no seed.
    """
    variables = frame.f_locals
    module, _, function = variables["reach"].name.partition(".")
    if module != "random" or function == "seed" or variables["self"].seeded is not None:
        return None
    if function == "shuffle" and variables["args"]:
        result = variables["args"][0]
    try:
        value = in_python(freeze(result))
    except FreezeError:
        value = f"<{type(result).__name__}>"
    return Drawn(value, drawing_line(variables["caller"]))
