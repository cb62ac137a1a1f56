"""Stack inspection: finds the handler, property or program that is running, for the watchdog."""

from __future__ import annotations

import inspect
import traceback
from pathlib import Path
from types import FrameType
from typing import NamedTuple

from happysim.sandbox.ownership import Owner, owner_of_file, package_of

# Frames called from these modules run a program, or hold its objects to hash its state.
_OF_PROGRAMS = ("happysim.programs.states.instance", "happysim.programs.states.transition_cache")


class CurrentHandler(NamedTuple):
    """A running call of a handler, property or program. `text` describes it for error messages.

    `frame` identifies that call for as long as this object is held.
    """

    frame: FrameType
    text: str


def running_in(frame: FrameType | None, home: FrameType | None) -> CurrentHandler | None:
    """Return the call of a handler, property or program that `frame` is part of, with its line.

    Frames from `home` outwards belong to the caller of the search, and are ignored.
    """
    # Holding a program's frame, or its locals, would keep alive objects that the program drops.
    stack = [each for each, _ in traceback.walk_stack(frame)] if frame else []
    for at, each in reversed(list(enumerate(stack))):
        if each.f_globals.get("__name__") in _OF_PROGRAMS:
            own = [inside for inside in stack[:at] if _is_user_code(inside)]
            return CurrentHandler(each, f"a program ({place_of(own[0])})") if own else None
    calls: list[FrameType] = []
    while frame is not None and frame is not home:
        code = frame.f_code
        if code.co_name == "explore" and owner_of_file(code.co_filename) is Owner.PROTOCOL:
            # A strategy of a suite is running all the time, and so are its parts.
            package = frame.f_globals.get("__package__")
            while calls and calls[-1].f_globals.get("__package__") == package:
                calls.pop()
            break
        if _is_user_code(frame) or code.co_qualname == "Property.ask":
            calls.append(frame)
        frame = frame.f_back
    if not calls:
        return None
    inner = next(filter(_is_user_code, calls), None)
    where = "" if inner is None else f" ({place_of(inner)})"
    if _is_user_code(calls[-1]):
        return CurrentHandler(calls[-1], _name_of(calls[-1]) + where)
    prop = calls[-1].f_locals.get("self")
    return CurrentHandler(calls[-1], f"property {getattr(prop, 'name', '')}{where}")


def raiser_of(error: BaseException) -> str:
    """Describe the user's code that raised `error`, with its line. Empty if there is none."""
    own = [(at, line) for at, line in traceback.walk_tb(error.__traceback__) if _is_user_code(at)]
    if not own:
        return ""
    return f"{_name_of(own[0][0])} ({Path(own[-1][0].f_code.co_filename).name}, line {own[-1][1]})"


def _is_user_code(frame: FrameType) -> bool:
    owner = owner_of_file(frame.f_code.co_filename)
    if owner is Owner.GENERATED:  # The `__init__` of a dataclass has the globals of its module.
        owner = owner_of_file(frame.f_globals.get("__file__") or "<string>")
    # Holding a frame of the solver would keep its terms alive, and change its results.
    return owner not in (Owner.ENGINE, Owner.PYTHON) and package_of(frame) != "z3"


def node_name_in(frame: FrameType) -> str:
    """Return the `name` of the object whose method runs in `frame`. Empty if there is none."""
    # No code of the object may run: it may be half built, and the handler would get its exception.
    name = inspect.getattr_static(frame.f_locals.get("self"), "name", None)
    return name if type(name) is str else ""


def _name_of(frame: FrameType) -> str:
    name = frame.f_code.co_qualname.replace("<locals>.", "")
    node = node_name_in(frame)
    return f"{name} of {node}" if node else name


def place_of(frame: FrameType) -> str:
    """Format `frame` as `shop.py, line 12`."""
    return f"{Path(frame.f_code.co_filename).name}, line {frame.f_lineno}"
