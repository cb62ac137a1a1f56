"""Keeps checked code from ending the checker, which with exit code 0 would look like a pass."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from traceback import walk_stack, walk_tb
from types import FrameType

from happysim.errors import ProtocolError
from happysim.sandbox import error_marks
from happysim.sandbox.ownership import Owner, owner_of_file

EXIT = "os._exit"
# The modules that call handlers, and the methods of connected objects and CRDTs.
_OF_HANDLERS = ("happysim.sandbox.rejecting_sandbox", "happysim.model.adoption.adopted")
# The blocks of `guarding` that are open in this process. A child that checked code forks has none,
# because it has to end itself.
_GUARDS: set[object] = set()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_GUARDS.clear)


@contextmanager
def guarding(*, may_skip: bool = False) -> Iterator[None]:
    """Raise `ProtocolError` if checked code ends the block as if it had succeeded.

    If it `may_skip`, `pytest.skip` and `pytest.xfail` are passed on, unless a handler calls them.
    """
    guard = object()
    _GUARDS.add(guard)
    try:
        yield
    except BaseException as error:
        call = _quiet_exit(error) or _skip(error)
        frames = list(walk_tb(error.__traceback__))
        is_in_handler = any(frame.f_globals.get("__name__") in _OF_HANDLERS for frame, _ in frames)
        if may_skip and _skip(error) and not is_in_handler:
            error_marks.ALLOWED_SKIP.put(error, True)  # For the blocks around this one.
            raise
        if call and guard in _GUARDS and (place := _place_in(reversed(frames))):
            raise _error(call, place) from error
        raise
    finally:
        _GUARDS.discard(guard)


def guard_until_exit() -> None:
    """Guard this process for good, also against the `atexit` functions of checked code."""
    _GUARDS.add(object())


def objection(call: str, caller: FrameType, is_sandboxed: bool) -> ProtocolError | None:
    """Return the error for the `call` by `caller` that ends this process, or None if it may."""
    if not (_GUARDS or is_sandboxed):
        return None
    return _error(call, _place_in(walk_stack(caller)))


def _quiet_exit(error: BaseException) -> str:
    """Return the call that has raised `error` to exit with code 0, or else ""."""
    if isinstance(error, SystemExit) and (error.code is None or is_success(error.code)):
        return "sys.exit"
    if _is_of_pytest(error, "exit") and is_success(getattr(error, "returncode", None)):
        return "pytest.exit"
    return ""


def _skip(error: BaseException) -> str:
    """Return the call that has raised `error` to skip a test, or "" if there is none to reject."""
    for name in ("skip", "xfail"):
        if _is_of_pytest(error, name) and not error_marks.ALLOWED_SKIP.is_on(error):
            return f"pytest.{name}"
    return ""


def pytest_skips() -> tuple[type[BaseException], ...]:
    """Return the classes that `pytest.skip` and `pytest.xfail` raise, without importing pytest."""
    pytest = sys.modules.get("pytest")
    if pytest is None:
        return ()
    return pytest.skip.Exception, pytest.xfail.Exception


def is_success(code: object) -> bool:
    """Return whether the parent of a process that exits with `code` sees 0."""
    return isinstance(code, int) and code % 256 == 0


def _is_of_pytest(error: BaseException, name: str) -> bool:
    function = getattr(sys.modules.get("pytest"), name, None)
    return isinstance(error, getattr(function, "Exception", ()))


def _place_in(frames: Iterator[tuple[FrameType, int]]) -> str:
    """Describe the first of `frames` that runs checked code, or return "" if none does."""
    for frame, line in frames:
        code = frame.f_code
        is_of_pytest = str(frame.f_globals.get("__name__")).startswith(("_pytest.", "pluggy."))
        if not is_of_pytest and owner_of_file(code.co_filename) not in (Owner.ENGINE, Owner.PYTHON):
            return f"{code.co_qualname} ({Path(code.co_filename).name}, line {line})"
    return ""


def _error(call: str, place: str) -> ProtocolError:
    advice = "raise an exception to report a bug, or set a field to stop a node"
    if call.startswith("pytest."):
        advice = "to skip a property, give it a mark, or call pytest.skip() in its scenario"
    return ProtocolError(
        f"{place or 'checked code'} calls {call}(), which would end the check without a verdict; "
        f"{advice}"
    )
