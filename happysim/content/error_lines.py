"""Shows a line of the user's code in an error whose traceback does not pass through it."""

from __future__ import annotations

from pathlib import Path
from types import CodeType
from typing import TypeVar

from happysim.errors import HappysimError
from happysim.sandbox.source_files import source_line

_Error = TypeVar("_Error", bound=HappysimError)


def at_line(error: _Error, code: CodeType, line: int) -> _Error:
    """Return `error` with a note that shows this `line` of `code`."""
    path = Path(code.co_filename)
    if path.is_relative_to(Path.cwd()):
        path = path.relative_to(Path.cwd())
    note = f"at {path.as_posix()}:{line}, in {code.co_name}"
    if text := source_line(code.co_filename, line).strip():
        note += f"\n      {text}"
    error.add_note(note)
    return error
